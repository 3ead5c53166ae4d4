package daemon_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Each peer only knows the other's old address. If both got new ports, neither would find
// the other.
func TestPeersOnAnyPortMeetAfterRestart(t *testing.T) {
	t.Parallel()
	r := newRigOverTCP(t, 2, nil)
	a, b := r.peers[0], r.peers[1]
	a.eventually(t, b, "the peers are connected", func(p pinset.Peer) bool { return !p.LastSeen.IsZero() })
	for tries := 3; ; tries-- {
		where := a.reached(t)
		r.restartBoth(t, a, b)
		now := a.reached(t)
		if now == where {
			return
		}
		if tries == 1 { // another program may have taken the port meanwhile
			t.Fatalf("it listens at %s, and before at %s", now, where)
		}
	}
}

// restartBoth stops two peers, starts them again, and waits until they are connected.
func (r *rig) restartBoth(t *testing.T, a, b *rigPeer) {
	t.Helper()
	for _, pair := range [][2]*rigPeer{{a, b}, {b, a}} {
		kubotest.Eventually(t, rigPatience, "each peer has saved the other's address", func() error {
			books, err := filepath.Glob(filepath.Join(string(pair[0].dir), "clusters", "*", "addresses"))
			if err != nil || len(books) != 1 {
				return fmt.Errorf("books: %v, %v", books, err)
			}
			text, err := os.ReadFile(books[0])
			if err == nil && !strings.Contains(string(text), pair[1].id(t).String()) {
				err = fmt.Errorf("it has %s", text)
			}
			return err
		})
	}
	r.end(a)
	r.end(b)
	started := time.Now()
	r.again(a)
	r.again(b)
	for _, pair := range [][2]*rigPeer{{a, b}, {b, a}} {
		pair[0].eventually(t, pair[1], "the peers are connected after the restart", func(p pinset.Peer) bool { return p.LastSeen.After(started) })
	}
}

func (p *rigPeer) reached(t *testing.T) string {
	t.Helper()
	self, err := p.Self(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(self.Addresses)
}
