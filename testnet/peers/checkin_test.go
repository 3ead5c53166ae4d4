//go:build secondtier

package peers_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// claimTheOnlyUnit checks in as a new stranger, as docs/protocol.md describes it.
func claimTheOnlyUnit(t *testing.T, at identity.Invite, publisher peer.ID, root cid.Cid) error {
	key := daemontest.Must(identity.NewKey())
	host := daemontest.Must(libp2p.New(libp2p.Identity(key.Private()), libp2p.NoListenAddrs, libp2p.DisableMetrics()))
	defer host.Close()
	for _, p := range at.Peers {
		daemontest.NoError(t, host.Connect(t.Context(), p))
	}

	deflated := func(bits byte) []byte { return []byte{1, 1, 0, 0xfe, 0xff, bits} }
	payload := daemontest.Must(cbor.Marshal(map[string]any{"root": root.Bytes(), "time": 1, "name": "Eve", "claim": deflated(1), "lack": deflated(0)}))
	s, err := host.NewStream(t.Context(), publisher, "/pinfold/volunteer/1")
	if err != nil {
		return err
	}

	_, err = s.Write(daemontest.Must(identity.Seal(key, "check-in", at.Cluster, payload)))
	if err := errors.Join(err, s.CloseWrite()); err != nil {
		return err
	}
	_, err = io.ReadAll(s)
	return err
}

func TestReportedCopiesAreShownButDoNotCount(t *testing.T) {
	ctx := t.Context()
	r := daemontest.NewOverTCP(t, 2, map[string]string{"gateway.listen": "127.0.0.1:0"})
	admin, member := r.Peers[0], r.Peers[1]
	r.SetPolicy("public", "true")
	item := admin.AddNamed(t, "letter", "dear archive")
	daemontest.Must(admin.PinWith(ctx, item.String(), url.Values{"merge": {"true"}, "replication": {"3"}}))
	r.HeldBy(item, admin.ID(t), member.ID(t))

	invite := daemontest.Must(identity.ParseInvite(r.Invite()))
	if claimTheOnlyUnit(t, invite, admin.ID(t), item) == nil {
		t.Error("a cluster that does not publish answers")
	}

	list := daemontest.Must(admin.Get(ctx, publish.Start))
	for range 3 {
		daemontest.NoError(t, claimTheOnlyUnit(t, invite, admin.ID(t), cid.MustParse(list.CID)))
	}
	list = daemontest.Must(admin.Get(ctx, publish.Start))

	copies := daemontest.Must(admin.Call(ctx, volunteer.ListCopies, api.ByCID{CID: item}))
	if len(copies) != 3 || copies[0].Nickname != "Eve" || copies[0].Amount() != "all of it" {
		t.Errorf("the item's volunteers: %+v", copies)
	}
	if s := daemontest.Must(admin.Status(ctx, item, false)); s.Copies > 2 || s.Short == 0 {
		t.Errorf("the item has %d copies, and lacks %d", s.Copies, s.Short)
	}
	if daemontest.Must(admin.Get(ctx, overview.Get)).State == pinset.StateSafe {
		t.Error("volunteers have made the archive safe")
	}

	kubotest.Eventually(t, tiertest.Hang, "the other member has the sums", func() error {
		if p := publish.Reported(daemontest.Must(member.Get(ctx, publish.List))); p == nil || p.Volunteers.Count != 3 {
			return fmt.Errorf("got %+v", p)
		}
		return nil
	})

	shared := daemontest.Must(admin.Call(ctx, gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: item.String()})))
	host := daemontest.Must(url.Parse(shared.Shares[0].URL)).Host
	for _, address := range []string{"/ipfs/" + list.CID, list.Share} {
		resp := daemontest.Must(http.Get("http://" + host + address + "/page"))
		page := string(daemontest.Must(io.ReadAll(resp.Body)))
		daemontest.NoError(t, resp.Body.Close())
		if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") || !strings.Contains(page, "volunteers report copies of 100") {
			t.Errorf("%s/page: %s, %v, %s", address, resp.Status, resp.Header, page)
		}
	}

	r.SetPolicy("public", "false")
	kubotest.Eventually(t, tiertest.Hang, "a private cluster does not answer", func() error {
		if claimTheOnlyUnit(t, invite, admin.ID(t), item) == nil {
			return errors.New("it answers")
		}
		return nil
	})
}
