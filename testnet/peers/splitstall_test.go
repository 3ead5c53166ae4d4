//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// After a change of the policy, the last report of a dead member no longer counts. But it has kept
// others from standing in, so the next version waited for that member for days.
func TestNewVersionDoesNotWaitForADeadHolder(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		for range 3 {
			r.Join(map[string]string{"give": "5MB"})
		}
		addFiles := func(count int) {
			folder := map[string]files.Node{}
			for i := range count {
				folder[fmt.Sprint(i)] = files.NewBytesFile(daemontest.Noise(byte(i), 50_000))
			}

			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
			defer cancel()
			options := url.Values{"name": {"mirror"}, "from": {"here"}, "split": {"true"}, "replication-min": {"2"}, "replication-max": {"2"}}
			collect(t, r.Peers[0].Add(ctx, files.NewMapDirectory(map[string]files.Node{"mirror": files.NewMapDirectory(folder)}), options))
		}

		addFiles(20)
		time.Sleep(time.Minute)
		r.End(r.Peers[2])
		r.Peers = r.Peers[:2]
		r.SetPolicy("replication", "2..4")
		addFiles(21)
	})
}

func TestSplitAddWhileTheOthersAreOffline(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, map[string]string{"give": "5MB"})
		alice := r.Peers[0]
		daemontest.AwaitMembers(t, alice, 3)
		r.End(r.Peers[1])
		r.End(r.Peers[2])

		add := func(seed byte, options url.Values) error {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			file := map[string]files.Node{fmt.Sprint(seed): files.NewBytesFile(daemontest.Noise(seed, 1_000_000))}
			for _, err := range alice.Add(ctx, files.NewMapDirectory(file), options) {
				if err != nil {
					return err
				}
			}
			return nil
		}
		daemontest.NoError(t, add(1, url.Values{"split": {"true"}}))

		coded := make(chan error)
		go func() { coded <- add(2, url.Values{"raid": {"2+1"}}) }()
		time.Sleep(time.Minute)
		if f := daemontest.Finding(t, alice, "part-waits"); f == nil || !strings.Contains(f.Detail, "(offline)") {
			t.Errorf("the health check does not say for whom the shards wait: %+v", f)
		}
		if <-coded == nil {
			t.Error("the shards of a stripe have gathered on one member")
		}
	})
}
