//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// groupCounter is a log that adds up the items that groups have pinned.
type groupCounter struct{ items atomic.Int64 }

func (*groupCounter) Enabled(context.Context, slog.Level) bool { return true }
func (c *groupCounter) WithAttrs([]slog.Attr) slog.Handler     { return c }
func (c *groupCounter) WithGroup(string) slog.Handler          { return c }

func (c *groupCounter) Handle(_ context.Context, r slog.Record) error {
	r.Attrs(func(a slog.Attr) bool {
		if r.Message == "pinned a group" && a.Key == "items" {
			c.items.Add(a.Value.Int64())
		}
		return true
	})
	return nil
}

// An item that fails in a group goes alone, so its copy does not show that groups work.
func TestGroupsRunOnRealNodes(t *testing.T) {
	for _, kind := range []string{"embedded", "kubo"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			r := &daemontest.Rig{T: t}
			set := map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "2GB", "tracker.reserve": "0"}
			alice := uploader{t, r.Add(r.Prepare(set), ""), rand.New(rand.NewPCG(1, 0))}
			if kind == "kubo" {
				set = map[string]string{"ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "give": "2GB", "tracker.reserve": "0"}
			}
			var grouped groupCounter
			bob := r.Prepare(set)
			bob.Log = slog.New(&grouped)
			r.Add(bob, "")

			// A busy computer can make a whole group late, so this adds further rounds until one has worked.
			notes := 0
			kubotest.Eventually(t, tiertest.Hang, "groups have pinned items", func() error {
				if grouped.items.Load() >= 10 {
					return nil
				}
				daemontest.NoError(t, bob.Pause(ctx, time.Hour))
				for range 20 {
					notes++
					alice.add(files.NewBytesFile(fmt.Append(nil, "note ", notes)), "replication=2")
				}
				awaitAgreement(r)
				daemontest.NoError(t, bob.Resume(ctx))
				kubotest.Eventually(t, tiertest.Hang, "Bob has all copies", func() error {
					held := 0
					for _, err := range bob.Daemon.Node().Pins(ctx) {
						daemontest.NoError(t, err)
						held++
					}
					if held < notes {
						return fmt.Errorf("he has %d of %d", held, notes)
					}
					return nil
				})
				return fmt.Errorf("groups have pinned %d of %d items", grouped.items.Load(), notes)
			})
		})
	}
}
