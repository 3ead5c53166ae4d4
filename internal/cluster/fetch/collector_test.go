//go:build secondtier

package fetch_test

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

type noAccount struct{}

func (noAccount) CountBatches(_, _ uint64) {}
func (noAccount) CountGarbage(uint64)      {}

func TestCopyBetweenHomesOutlastsKubosCollector(t *testing.T) {
	kubo := kubotest.Start(t)
	node := memberstest.Value(ipfsclient.New(ipfsclient.Config{API: kubo.API}))
	defer node.Close()
	pinsBefore := kubo.Run("pin", "ls", "--type=recursive")
	batches := batch.NewRegistry("test", node, noAccount{})
	node.UseBatches(batches)

	r := memberstest.New(t, 2)
	cfg := farConfig(r.Peers[0], "")
	cfg.Node = node
	cfg.Job = batches.Job
	to := fetch.New(r.Peers[0].Members, cfg)
	defer to.StopBackground()
	content := make([]byte, 8_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	file := withFetcher(r.Peers[1]).add(t, content)

	// Each attempt breaks off, and Kubo collects after it.
	var left atomic.Int64 // bytes that the line still carries
	r.Peers[0].Net.Set(1, func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for frame, err := range frames {
				if left.Add(-int64(len(frame))) < 0 {
					frame, err = nil, errors.New("the line is down")
				}
				if !yield(frame, err) {
					return
				}
			}
		}
	})
	var total uint64
	attempts := 0
	for err := errors.New("not begun"); err != nil; attempts++ {
		if attempts > 5 {
			t.Fatalf("the copy gets nowhere: %v", err)
		}
		left.Store(3_000_000)
		var received uint64
		opts := pinset.CopyOptions{Job: "copy", PinOptions: pinset.PinOptions{Received: func(bytes uint64) { received = bytes }}}
		err = to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1)}, opts)
		total += received
		kubo.Run("repo", "gc")
	}

	const inFlight = 256 << 10 // see TestInterruptedCopyContinues
	if total > uint64(len(content)+attempts*inFlight) {
		t.Errorf("%d attempts have fetched %d bytes, want each block once", attempts, total)
	}
	if _, err := node.DAGSize(t.Context(), file, pinset.Recursive); err != nil {
		t.Errorf("Kubo lacks a block: %v", err)
	}

	batches.EndJob(t.Context(), "copy")
	if pins := kubo.Run("pin", "ls", "--type=recursive"); pins != pinsBefore {
		t.Errorf("batches are left: %s", pins)
	}
}
