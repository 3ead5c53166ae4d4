package fetch_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/pinset"
)

func TestStrangersLeaveTheMembersHalfOfTheUploadLimit(t *testing.T) {
	const perSecond, size = 100_000, 10_000_000
	for name, read := range map[string]func(ctx context.Context, holder, other *member, block cid.Cid){
		"at the holder's gateway": func(ctx context.Context, holder, _ *member, _ cid.Cid) {
			_ = holder.Blocks().WaitToSend(ctx, 250_000) // fails at the end of the test
		},
		"at another gateway": func(ctx context.Context, _, other *member, block cid.Cid) {
			_, _ = other.Blocks().GetShared(ctx, block) // the same
			time.Sleep(31 * time.Second)                // until the block has left the cache
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, 2, func(_ int, cfg *fetch.Config) { cfg.SendRate = perSecond })
			random := rand.NewChaCha8([32]byte{})
			holder, other := r.Peers[1], r.Peers[0]
			add := func(size int) cid.Cid {
				content := make([]byte, size)
				_, _ = random.Read(content) // never fails
				return holder.add(t, content)
			}

			file := add(size)
			ctx, stop := context.WithCancel(t.Context())
			var strangers sync.WaitGroup
			defer strangers.Wait()
			defer stop()

			for range 16 {
				block := add(250_000)
				strangers.Go(func() {
					for ctx.Err() == nil {
						read(ctx, holder, other, block)
					}
				})
			}

			began := time.Now()
			err := other.Copy(ctx, file, []peer.ID{r.IDs.ID(1)}, pinset.CopyOptions{})
			if took := time.Since(began); err != nil || took > 2*size/perSecond*time.Second+10*time.Second {
				t.Errorf("%s: the copy took %s, want 200 s: %v", name, took, err)
			}
		})
	}
}
