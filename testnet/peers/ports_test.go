//go:build secondtier

package peers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Each peer only knows the other's old address. If both got new ports, neither would find
// the other.
func TestPeersOnAnyPortMeetAfterRestart(t *testing.T) {
	tiertest.Second(t, "waits for seconds in real time")
	t.Parallel()
	r := daemontest.NewOverTCP(t, 2, nil)
	a, b := r.Peers[0], r.Peers[1]
	eventuallyAt(t, a, b, "the peers are connected", func(p pinset.Peer) bool { return !p.LastSeen.IsZero() })
	for tries := 3; ; tries-- {
		where := reachedBy(t, a)
		restartBoth(t, r, a, b)
		now := reachedBy(t, a)
		if now == where {
			return
		}
		if tries == 1 { // another program may have taken the port meanwhile
			t.Fatalf("it listens at %s, and before at %s", now, where)
		}
	}
}

// restartBoth stops two peers, starts them again, and waits until they are connected.
func restartBoth(t *testing.T, r *daemontest.Rig, a, b *daemontest.Peer) {
	t.Helper()
	for _, pair := range [][2]*daemontest.Peer{{a, b}, {b, a}} {
		kubotest.Eventually(t, daemontest.Timeout, "each peer has saved the other's address", func() error {
			books, err := filepath.Glob(filepath.Join(string(pair[0].Dir), "clusters", "*", "addresses"))
			if err != nil || len(books) != 1 {
				return fmt.Errorf("books: %v, %v", books, err)
			}
			text, err := os.ReadFile(books[0])
			if err == nil && !strings.Contains(string(text), pair[1].ID(t).String()) {
				err = fmt.Errorf("it has %s", text)
			}
			return err
		})
	}

	r.End(a)
	r.End(b)
	started := time.Now()
	joinAnew(r, a)
	joinAnew(r, b)
	for _, pair := range [][2]*daemontest.Peer{{a, b}, {b, a}} {
		eventuallyAt(t, pair[0], pair[1], "the peers are connected after the restart", func(p pinset.Peer) bool { return p.LastSeen.After(started) })
	}
}

func reachedBy(t *testing.T, p *daemontest.Peer) string {
	t.Helper()
	self, err := p.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(self.Addresses)
}
