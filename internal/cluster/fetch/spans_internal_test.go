package fetch

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/pinset"
)

func TestSpansAreCutFromTheBlocksThatTheyOverlap(t *testing.T) {
	var shard parts.Shard
	var all []byte
	for _, block := range []string{"abc", "", "d", "efghij", "kl"} {
		shard.Entries = append(shard.Entries, parts.Entry{CID: merkledag.NewRawNode([]byte(block)).Cid(), Size: uint64(len(block)), Data: []byte(block)})
		all = append(all, block...)
	}

	load := func(e parts.Entry) ([]byte, error) { return e.Data, nil }
	for from := range len(all) {
		for to := from + 1; to <= len(all); to++ {
			got, err := readSpan(shard, span{uint32(from), uint32(to - from)}, load)
			if err != nil || !bytes.Equal(got, all[from:to]) {
				t.Errorf("bytes %d to %d: %q, %v", from, to, got, err)
			}
		}
	}

	if got, err := readSpan(shard, span{10, 3}, load); err == nil {
		t.Errorf("a span beyond the end: %q", got)
	}
	shard.Entries[0].Size = 2
	if got, err := readSpan(shard, span{0, 2}, load); err == nil {
		t.Errorf("a block that is larger than its link says: %q", got)
	}
}

func TestStrangersCannotHaveBlocksRebuiltWithoutLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := newParityLimits()
		rebuild := func(w wanted, blocks int, size uint32) time.Duration {
			began := time.Now()
			for range blocks {
				release, err := limits.take(t.Context(), w, size, pinset.UsualRaid)
				if err != nil {
					t.Fatal(err)
				}
				release()
			}
			return time.Since(began)
		}
		if took := rebuild(wanted{kind: sharedBlockRequest}, 100, 1<<20); took < 10*time.Second {
			t.Errorf("100 MiB for a share link took %s", took)
		}
		if took := rebuild(wanted{kind: publicBlockRequest}, 10_000, 1); took < 10*time.Second {
			t.Errorf("10,000 tiny blocks for the cluster's node took %s", took)
		}
		if took := rebuild(wanted{kind: blockRequest}, 100, 1<<20); took > 0 {
			t.Errorf("a member has waited %s", took)
		}
	})
}
