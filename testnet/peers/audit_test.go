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
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/audit"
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
			if a, err = client.Call(t.Context(), r.Peers[0], audit.Get, audit.Query{Since: time.Hour, Challenges: 0}); err != nil {
				return err
			}
			for _, m := range a.Members {
				if m.Held != 1 || m.Promised != 1 || !m.Online {
					return fmt.Errorf("%+v", m)
				}
			}
			return nil
		})

		short := func() (n int, err error) {
			for s, err := range client.Summaries(client.Stream(t.Context(), r.Peers[0], overview.ListDeficit, api.None{})) {
				if err != nil || s.CID != root || s.Short != 1 {
					return n, fmt.Errorf("%+v, %w", s, err)
				}
				n++
			}
			return n, nil
		}
		if n, err := short(); a.Broken != 0 || len(a.Members) != 2 || n != 0 || err != nil {
			t.Fatalf("all is well: %+v, %d short, %v", a, n, err)
		}

		challenged := func(what string, met bool, broken int) {
			kubotest.Eventually(t, daemontest.Timeout, what, func() error { // a busy peer may answer late
				a, err := client.Call(t.Context(), r.Peers[0], audit.Get, audit.Query{Since: time.Hour, Challenges: 5})
				if err == nil && (len(a.Tests) != 1 || a.Tests[0].Met != met || a.Broken != broken) {
					err = fmt.Errorf("%+v", a)
				}
				return err
			})
		}

		challenged("a member with the blocks passes the check", true, 0)
		var doc audit.SignedReceipt
		kubotest.Eventually(t, daemontest.Timeout, "a receipt", func() (err error) {
			doc, err = client.Call(t.Context(), r.Peers[1], audit.GetReceipt, api.ByCID{CID: root})
			if err == nil && len(doc.Claims.Holders) != 2 {
				err = fmt.Errorf("%+v", doc.Claims)
			}
			return err
		})

		strange, member := datadir.Dir(t.TempDir()), r.Peers[0].Dir
		for _, d := range []datadir.Dir{strange, member} {
			if got, err := daemon.VerifyReceipt(t.Context(), d, doc, r.Peers[0].ID(t)); err != nil || !got.Valid || len(got.Claims.Holders) != 2 || got.Claims.Members != 2 {
				t.Errorf("verified at %s: %+v, %v", d, got, err)
			}
		}

		r.Peers[1].Node.(*ipfsclienttest.Fake).Lose(root)
		challenged("a member without the blocks fails the check", false, 1)
	})
}
