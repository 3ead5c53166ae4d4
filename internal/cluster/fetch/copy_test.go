package fetch_test

import (
	"context"
	"iter"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestInterruptedCopyContinues(t *testing.T) {
	r := newRig(t, 2)
	from, to := r.Peers[1], r.Peers[0]
	content := make([]byte, 5_000_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	file := from.add(t, content)

	var first, second uint64
	copyCounting := func(received *uint64) error {
		opts := pinset.CopyOptions{PinOptions: pinset.PinOptions{Received: func(bytes uint64) { *received = bytes }}}
		return to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1)}, opts)
	}
	to.Net.Set(1, memberstest.TornAfter(7))
	if err := copyCounting(&first); err == nil || first == 0 {
		t.Fatalf("interrupted copy: %d bytes, %v", first, err)
	}

	// A copy sends a member two requests at once. When one breaks off, the other may have received a
	// block that it has not stored yet.
	const inFlight = 256 << 10
	to.Net.Set(1, nil)
	if err := copyCounting(&second); err != nil || first+second > 5_010_000+inFlight {
		t.Errorf("%d and %d bytes, %v, want each block once", first, second, err)
	}
	if size, err := to.Node.DAGSize(t.Context(), file, pinset.Recursive); err != nil || size.Bytes < uint64(len(content)) {
		t.Errorf("the copy has %d bytes: %v", size.Bytes, err)
	}
}

func TestCopyKeepsTheRateLimits(t *testing.T) {
	for _, limits := range []struct{ send, receive uint64 }{{send: 10_000}, {receive: 10_000}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2, func(_ int, cfg *fetch.Config) { cfg.SendRate, cfg.FetchRate = limits.send, limits.receive })
			from, to := r.Peers[1], r.Peers[0]
			content := make([]byte, pinset.MaxSentBlock+3_000_000) // the limits allow a burst of one block
			_, _ = rand.NewChaCha8([32]byte{}).Read(content)       // never fails
			file := from.add(t, content)
			began := time.Now()
			err := to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1)}, pinset.CopyOptions{})
			if took := time.Since(began); err != nil || took < 300*time.Second || took > 330*time.Second {
				t.Errorf("limits %+v: the copy took %s, want 5 minutes: %v", limits, took, err)
			}
		})
	}
}

// An older member says yes to a copy as soon as it has the root, and then lacks most blocks.
func TestBlocksThatOneHolderLacksDoNotWaitForAnotherThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 4)
		to := r.Peers[0]
		defer to.StopBackground()
		content := make([]byte, 8_000_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
		r.Peers[1].add(t, content)
		file := r.Peers[3].add(t, content)
		to.Net.Set(1, memberstest.Hang)
		to.Net.Set(3, func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
			time.Sleep(100 * time.Millisecond)
			return frames
		})

		began := time.Now()
		err := to.Copy(t.Context(), file, []peer.ID{r.IDs.ID(1), r.IDs.ID(2), r.IDs.ID(3)}, pinset.CopyOptions{})
		if took := time.Since(began); err != nil || took > 15*time.Second {
			t.Errorf("the copy took %s: %v", took, err)
		}
	})
}
