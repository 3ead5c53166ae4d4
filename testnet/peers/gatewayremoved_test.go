//go:build secondtier

package peers_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// addFiles adds a folder whose files have the given names, which are also their content. It
// returns the CIDs by name, and that of the folder under "".
func addFiles(t *testing.T, p *daemontest.Peer, names ...string) map[string]cid.Cid {
	t.Helper()
	entries := map[string]files.Node{}
	added := map[string]cid.Cid{}
	for _, name := range names {
		entries[name] = files.NewBytesFile([]byte(name))
	}
	for a, err := range p.Add(t.Context(), files.NewMapDirectory(entries), map[string][]string{"wrap-with-directory": {"true"}}) {
		daemontest.NoError(t, err)
		added[a.Name] = cid.MustParse(*a.CID)
	}
	return added
}

func TestStrangersGetNothingFromTheTrash(t *testing.T) {
	t.Parallel()
	for _, frontEnd := range []string{"embedded node", "cluster's node", "cluster's node on Kubo"} {
		t.Run(frontEnd, func(t *testing.T) {
			t.Parallel()
			r := &daemontest.Rig{T: t}
			stranger := kubotest.Start(t)
			set := map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "1GB", "node.listen": daemontest.AnyPort}
			if frontEnd == "cluster's node on Kubo" {
				set["ipfs.node"] = "kubo"
				set["ipfs.api"] = kubotest.Start(t).API
				set["node.private_kubo"] = "true"
			}

			p := r.Join(set)
			r.SetPolicy("public", "true")
			addr := p.AwaitNode(t, 1)[0]
			if frontEnd == "embedded node" {
				addr = daemontest.Must(p.Self(t.Context())).IPFS.Addresses[0]
			}

			stranger.Run("swarm", "connect", addr)
			expect := func(k cid.Cid, want string) {
				t.Helper()
				if got, err := daemontest.KuboCat(t, stranger, k.String(), 90*time.Second, io.Discard); err != nil || string(got) != want {
					t.Fatalf("got %q, want %q: %v", got, want, err)
				}
			}

			removed := addFiles(t, p, "early", "secret", "shared")
			expect(removed["early"], "early")
			addFiles(t, p, "shared")
			daemontest.Must(p.Unpin(t.Context(), pinset.Removal{CID: removed[""]}))
			expect(removed["shared"], "shared")
			body, _, err := p.Read(t.Context(), removed["secret"].String())
			daemontest.NoError(t, err) // the member still has it
			body.Close()
			if got, err := daemontest.KuboCat(t, stranger, removed["secret"].String(), 2*time.Second, io.Discard); err == nil {
				t.Errorf("the stranger has read %q", got)
			}
		})
	}
}

func TestOnlyMembersGivePrivateOrigins(t *testing.T) {
	t.Parallel()
	p := daemontest.NewOverTCP(t, 1, map[string]string{"api.listen": "127.0.0.1:0"}).Peers[0]
	ctx := t.Context()
	base, _, _ := strings.Cut(daemontest.Must(p.LoginLinks(ctx))[0], "/web/")
	const id = "/tcp/4001/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf"
	all := []string{"/ip4/8.8.8.8" + id, "/ip4/127.0.0.1" + id, "/ip4/192.168.1.1" + id, "/dns4/example.org" + id} // the fake node dials none
	expect := func(who string, i int, owner string, want []string) {
		t.Helper()
		if pin, _, err := p.PinOf(ctx, daemontest.SimulatedCID(i), owner); err != nil || !slices.Equal(pin.Origins, want) {
			t.Errorf("%s: the origins are %q, want %q: %v", who, pin.Origins, want, err)
		}
	}

	daemontest.Must(clienttest.Pin(ctx, p, pinset.Pin{CID: daemontest.SimulatedCID(1), Origins: all}, ""))
	expect("the member", 1, "", all)

	pinner := restclient.New(base, daemontest.Must(p.AddToken(ctx, api.Token{Scopes: []string{"pin"}}, "")).Text)
	defer pinner.Close()
	daemontest.Must(clienttest.Pin(ctx, pinner, pinset.Pin{CID: daemontest.SimulatedCID(2), Origins: all}, ""))
	expect("a token", 2, "", all[:1])

	token := daemontest.Must(p.AddToken(ctx, api.PinningToken("laptop", 0), ""))
	body := fmt.Sprintf(`{"cid":%q,"origins":["%s"]}`, daemontest.SimulatedCID(3), strings.Join(all, `","`))
	req := daemontest.Must(http.NewRequestWithContext(ctx, "POST", base+"/psa/pins", strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+token.Text)
	daemontest.Must(http.DefaultClient.Do(req)).Body.Close()
	expect("/psa", 3, token.Owner, all[:1])
}
