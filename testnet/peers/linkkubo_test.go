//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// kuboLevels is a cluster on top of two others. At the bottom are two Kubos.
type kuboLevels struct {
	*testing.T
	kubos          []*kubotest.Daemon
	base, mid, top *daemontest.Rig
	above          *daemontest.Peer // the only peer on top
}

func newKuboLevels(t *testing.T) *kuboLevels {
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	l := &kuboLevels{T: t, base: r.NewCluster("base", 0, nil), mid: r.NewCluster("middle", 0, nil), top: r.NewCluster("top", 0, nil)}
	for range 2 {
		kubo := kubotest.Start(t)
		l.kubos = append(l.kubos, kubo)
		l.base.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubo.API, "tracker.reserve": "0", "tracker.keep": "0s"})
	}
	l.mid.JoinAbove(l.base, nil)
	l.above = l.top.JoinAbove(l.mid, map[string]string{"proxy.listen": "127.0.0.1:0"})
	return l
}

// file adds random data to the first Kubo, without a pin.
func (l *kuboLevels) file(seed byte, size int) cid.Cid {
	l.Helper()
	name := filepath.Join(l.TempDir(), "f")
	if err := os.WriteFile(name, daemontest.Noise(seed, size), 0o600); err != nil {
		l.Fatal(err)
	}
	return cid.MustParse(strings.TrimSpace(l.kubos[0].Run("add", "-Q", "--pin=false", "--cid-version=1", name)))
}

// pin pins a CID on top, and waits until it has its copies.
func (l *kuboLevels) pin(p *daemontest.Peer, pin pinset.Pin) {
	l.Helper()
	if _, err := clienttest.Pin(l.Context(), p, pin, "pinned"); err != nil {
		l.Fatal(err)
	}
}

// pinTypes returns the type of a CID's pin on each Kubo, or "" if there is none.
func (l *kuboLevels) pinTypes(k cid.Cid) (types []string) {
	for _, kubo := range l.kubos {
		found := ""
		if pinned, mode := kubo.PinOf(k); pinned != "" {
			found = mode.String()
		}
		types = append(types, found)
	}
	return types
}

func (l *kuboLevels) awaitTypes(k cid.Cid, want string) {
	l.Helper()
	kubotest.Eventually(l, tiertest.Hang, fmt.Sprintf("the pins of %s on all Kubos are %q", k, want), func() error {
		if got := l.pinTypes(k); got[0] != want || got[1] != want {
			return fmt.Errorf("they are %q", got)
		}
		return nil
	})
}

// emptyTrash empties the trash of each admin, because a removal waits there at every level.
func (l *kuboLevels) emptyTrash(admins ...*daemontest.Peer) {
	l.Helper()
	for _, admin := range admins {
		if _, err := admin.Call(l.Context(), history.EmptyTrash, history.EmptyQuery{All: true}); err != nil {
			l.Fatal(err)
		}
	}
}

// TestThreeLevelsAboveKubo shows that a cluster can use another one like a Kubo, even if there
// is a third one in between.
func TestThreeLevelsAboveKubo(t *testing.T) {
	t.Parallel()
	kubotest.Binary(t)
	l := newKuboLevels(t)
	t.Run("large files arrive complete", l.largeFiles)
	t.Run("names, metadata, expiry and modes survive", l.details)
	t.Run("other owners keep their data", l.owners)
	t.Run("ipfs pin add and pin rm with several CIDs", l.severalPins)
	t.Run("data that nobody has is not pinned", l.missingData)
	t.Run("an audit finds data that the clusters below have lost", l.lostData)
}

func (l *kuboLevels) largeFiles(t *testing.T) {
	for i, size := range []int{5_000_000, 60_000_000} {
		content := daemontest.Noise(byte(i), size)
		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
		var root cid.Cid
		for a, err := range l.above.Add(t.Context(), dir, url.Values{"cid-version": {"1"}}) {
			if err != nil {
				t.Fatal(err)
			}
			root = cid.MustParse(*a.CID)
		}

		l.awaitTypes(root, "recursive")
		for _, kubo := range l.kubos {
			if got := kubo.Run("--offline", "cat", root.String()); got != string(content) {
				t.Errorf("Kubo has %d bytes of the file, want %d", len(got), size)
			}
		}
	}
}

func (l *kuboLevels) details(t *testing.T) {
	film, poster := l.file(10, 300_000), l.file(11, 1000)
	expires := time.Now().Add(1000 * time.Hour).UTC().Truncate(time.Second)
	l.pin(l.above, pinset.Pin{CID: film, Name: "summer film", Metadata: map[string]string{"year": "1999"}, ExpireAt: expires})
	l.pin(l.above, pinset.Pin{CID: poster, Name: "poster", Mode: pinset.Direct})
	for _, r := range []*daemontest.Rig{l.mid, l.base} {
		owner := map[*daemontest.Rig]string{l.mid: "top-p1", l.base: "middle-p1"}[r]
		p, _, err := r.Peers[0].PinOf(t.Context(), film, owner)
		switch {
		case err != nil:
			t.Errorf("cluster %s: %v", r.Name, err)
		case p.Name != "summer film":
			t.Errorf("cluster %s: Name = %q, want summer film", r.Name, p.Name)
		case p.Metadata["year"] != "1999":
			t.Errorf("cluster %s: Metadata = %v, want year=1999", r.Name, p.Metadata)
		case p.Metadata["expires"] != expires.Format(time.RFC3339):
			t.Errorf("cluster %s: Metadata = %v, want expires=%s", r.Name, p.Metadata, expires.Format(time.RFC3339))
		}
		if p, _, err := r.Peers[0].PinOf(t.Context(), poster, owner); err != nil || p.Name != "poster" || p.Mode != pinset.Direct {
			t.Errorf("cluster %s: %+v, %v", r.Name, p, err)
		}
	}

	l.awaitTypes(film, "recursive")
	l.awaitTypes(poster, "direct")
}

// owners pins the same file for two clusters and for the cluster at the bottom itself.
func (l *kuboLevels) owners(t *testing.T) {
	other := l.top.NewCluster("other", 0, nil).JoinAbove(l.base, nil)
	shared := l.file(20, 2_000_000)
	for _, p := range []*daemontest.Peer{l.base.Peers[0], l.above, other} {
		l.pin(p, pinset.Pin{CID: shared})
	}

	for i, p := range []*daemontest.Peer{l.above, l.base.Peers[0], other} {
		if _, err := p.Unpin(t.Context(), pinset.Removal{CID: shared}); err != nil {
			t.Fatal(err)
		}
		kubotest.Eventually(t, tiertest.Hang, "the pin is gone at the bottom", func() error {
			l.emptyTrash(l.above, l.mid.Peers[0], other)
			s, err := l.base.Peers[0].Status(t.Context(), shared, false)
			if err == nil && len(s.Pins) != 2-i {
				err = fmt.Errorf("%d pins", len(s.Pins))
			}
			return err
		})
		if i == 2 {
			break
		}

		for _, kubo := range l.kubos {
			kubo.Run("repo", "gc", "--quiet")
			if got := kubo.Run("--offline", "cat", shared.String()); len(got) != 2_000_000 {
				t.Errorf("after %d of 3 owners have removed the file, Kubo has %d bytes", i+1, len(got))
			}
		}
	}

	// A link cannot delete data for good that other owners have removed and may want back.
	l.awaitTypes(shared, "recursive")
	kubotest.Eventually(t, tiertest.Hang, "all members know of the removal", func() error {
		for _, p := range l.base.Peers {
			if s, err := p.Status(t.Context(), shared, true); err != nil || len(s.Pins) > 0 {
				return fmt.Errorf("status = %+v, want no pins: %w", s, err)
			}
		}
		return nil
	})
	if _, err := l.base.Peers[0].Call(t.Context(), history.EmptyTrash, history.EmptyQuery{Query: history.Query{CIDs: []cid.Cid{shared}}}); err != nil {
		t.Fatal(err)
	}
	l.awaitTypes(shared, "")
}

func (l *kuboLevels) severalPins(t *testing.T) {
	a, b := l.file(30, 1000), l.file(31, 2000)
	ipfs := func(command string) string {
		t.Helper()
		r, err := http.Post(l.above.Daemon.StartInfo(t.Context()).Proxy[0]+"/api/v0/"+command+"?arg="+a.String()+"&arg="+b.String(), "", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		var body bytes.Buffer
		if _, err := body.ReadFrom(r.Body); err != nil || r.StatusCode != http.StatusOK {
			t.Errorf("%s answers %s %s, %v; want 200", command, r.Status, &body, err)
		}
		return body.String()
	}
	if got := ipfs("pin/add"); !strings.Contains(got, a.String()) || !strings.Contains(got, b.String()) {
		t.Errorf("pin/add: %s", got)
	}

	l.awaitTypes(a, "recursive")
	l.awaitTypes(b, "recursive")

	// An admin below has already removed one of the pins.
	if _, err := l.mid.Peers[0].Unpin(t.Context(), pinset.Removal{CID: a, Owner: "top-p1"}); err != nil {
		t.Fatal(err)
	}

	ipfs("pin/rm")

	// The admin's removal can be undone, until the trash is emptied.
	l.awaitTypes(a, "recursive")
	kubotest.Eventually(t, tiertest.Hang, "the Kubos have unpinned both", func() error {
		l.emptyTrash(l.above, l.mid.Peers[0], l.base.Peers[0])
		if got := slices.Concat(l.pinTypes(a), l.pinTypes(b)); strings.Join(got, "") != "" {
			return fmt.Errorf("the pins are %q", got)
		}
		return nil
	})
	kubotest.Eventually(t, tiertest.Hang, "both are unpinned without an error", func() error {
		for _, k := range []cid.Cid{a, b} {
			if s, err := l.above.Status(t.Context(), k, true); err != nil || len(s.Holdings) != 1 || s.Holdings[0].Status != pinset.StatusUnpinned {
				return fmt.Errorf("status = %+v, want one unpinned holding: %w", s, err)
			}
		}
		return nil
	})
}

func (l *kuboLevels) missingData(t *testing.T) {
	k := daemontest.SimulatedCID(1)
	if _, err := clienttest.Pin(t.Context(), l.above, pinset.Pin{CID: k}, ""); err != nil {
		t.Fatal(err)
	}
	const want = "cluster middle: 0 of 1 copies: p1: cluster base: 0 of 2 copies: "
	kubotest.Eventually(t, tiertest.Hang, "the reason arrives on top", func() error {
		s, err := l.above.Status(t.Context(), k, false)
		switch {
		case err != nil:
			return err
		case s.Copies > 0:
			return fmt.Errorf("copies = %d, want 0", s.Copies)
		case len(s.Holdings) != 1:
			return fmt.Errorf("holdings = %+v, want one", s.Holdings)
		}
		for _, part := range []string{want, "no provider found"} {
			if !strings.Contains(s.Holdings[0].Error, part) {
				return fmt.Errorf("reason = %q, want %q in it", s.Holdings[0].Error, part)
			}
		}
		return nil
	})
}

// lostData removes a file from all Kubos, while the clusters still report that they have it.
func (l *kuboLevels) lostData(t *testing.T) {
	auditor := l.top.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "tracker.reserve": "0"})
	k := l.file(40, 1000)
	l.pin(l.above, pinset.Pin{CID: k, Replication: pinset.Replication{Min: 1, Max: 1}, Include: []peer.ID{l.above.ID(t)}})
	proven := func(want bool) {
		t.Helper()
		kubotest.Eventually(t, tiertest.Hang, fmt.Sprintf("the member proves that it has the data: %v", want), func() error {
			a, err := auditor.Call(t.Context(), audit.Get, audit.Query{Since: time.Hour, Challenges: 100})
			if err != nil {
				return err
			}
			met := false
			for _, c := range a.Tests {
				met = met || c.CID == k.String() && c.Met
			}
			if met != want {
				return fmt.Errorf("met = %v, want %v: %+v", met, want, a.Tests)
			}
			return nil
		})
	}

	proven(true)
	for _, kubo := range l.kubos {
		pinned, _ := kubo.PinOf(k)
		kubo.Run("pin", "rm", pinned)
		kubo.Run("repo", "gc", "--quiet")
	}
	proven(false)
}
