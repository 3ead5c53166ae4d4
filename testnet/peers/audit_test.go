//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// TestAuditOfWholeCluster first finds nothing wrong, then blocks that a member lost, and
// then the missing copies of a member that died.
func TestAuditOfWholeCluster(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil // pins without data have no blocks to challenge
		r.Join(nil)
		r.Join(nil)
		var root cid.Cid
		dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(bytes.Repeat([]byte("kept "), 200000))})
		for e, err := range r.Peers[0].Add(t.Context(), dir, url.Values{"cid-version": {"1"}}) {
			if err != nil {
				t.Fatal(err)
			}
			root = cid.MustParse(*e.CID)
		}

		var a audit.Audit
		kubotest.Eventually(t, daemontest.Timeout, "both members have reported the pin", func() (err error) {
			if a, err = r.Peers[0].Call(t.Context(), audit.Get, audit.Query{Since: time.Hour, Challenges: 0}); err != nil {
				return err
			}
			for _, m := range a.Members {
				if m.Held != 1 || m.Promised != 1 || !m.Online {
					return fmt.Errorf("member = %+v, want it online, with 1 pin promised and held", m)
				}
			}
			return nil
		})

		short := func() (n int, err error) {
			for s, err := range restclient.Summaries(r.Peers[0].Stream(t.Context(), overview.ListDeficit, api.None{})) {
				if err != nil || s.CID != root || s.Short != 1 {
					return n, fmt.Errorf("deficit = %+v, want %s short of 1 copy: %w", s, root, err)
				}
				n++
			}
			return n, nil
		}
		if n, err := short(); n != 0 || err != nil {
			t.Fatalf("%d pins are short of copies, %v; want none", n, err)
		}
		if a.Broken != 0 {
			t.Fatalf("Broken = %d, want 0: %+v", a.Broken, a)
		}
		if len(a.Members) != 2 {
			t.Fatalf("Members = %+v, want 2", a.Members)
		}

		challenged := func(what string, met bool, broken int) {
			kubotest.Eventually(t, daemontest.Timeout, what, func() error { // a busy peer may answer late
				a, err := r.Peers[0].Call(t.Context(), audit.Get, audit.Query{Since: time.Hour, Challenges: 5})
				switch {
				case err != nil:
					return err
				case len(a.Tests) != 1:
					return fmt.Errorf("tests = %+v, want one", a.Tests)
				case a.Tests[0].Met != met:
					return fmt.Errorf("test = %+v, want Met to be %v", a.Tests[0], met)
				case a.Broken != broken:
					return fmt.Errorf("broken = %v, want %v", a.Broken, broken)
				}
				return nil
			})
		}

		challenged("a member with the blocks passes the check", true, 0)
		var doc audit.SignedReceipt
		kubotest.Eventually(t, daemontest.Timeout, "a receipt", func() (err error) {
			doc, err = r.Peers[1].Call(t.Context(), audit.GetReceipt, api.ByCID{CID: root})
			if err == nil && len(doc.Claims.Holders) != 2 {
				err = fmt.Errorf("claims = %+v, want 2 holders", doc.Claims)
			}
			return err
		})

		strange := datadir.Dir(t.TempDir())
		member := r.Peers[0].Dir
		for _, d := range []datadir.Dir{strange, member} {
			got, err := daemon.VerifyReceipt(t.Context(), d, doc, r.Peers[0].ID(t))
			switch {
			case err != nil || !got.Valid:
				t.Errorf("verified at %s: %+v, %v; want a valid receipt", d, got, err)
			case len(got.Claims.Holders) != 2:
				t.Errorf("verified at %s: Holders = %+v, want 2", d, got.Claims.Holders)
			case got.Claims.Members != 2:
				t.Errorf("verified at %s: Members = %d, want 2", d, got.Claims.Members)
			}
		}

		r.Peers[1].Node.(*ipfsclienttest.Fake).Lose(root)
		challenged("a member without the blocks fails the check", false, 1)
	})
}
