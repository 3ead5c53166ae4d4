package uplink

import (
	"bytes"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"

	"github.com/pinfold/pinfold/internal/dag/parts"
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
			got, err := readSpan(shard, Span{uint32(from), uint32(to - from)}, load)
			if err != nil || !bytes.Equal(got, all[from:to]) {
				t.Errorf("bytes %d to %d: %q, %v", from, to, got, err)
			}
		}
	}

	if got, err := readSpan(shard, Span{10, 3}, load); err == nil {
		t.Errorf("a span beyond the end: %q", got)
	}
	shard.Entries[0].Size = 2
	if got, err := readSpan(shard, Span{0, 2}, load); err == nil {
		t.Errorf("a block that is larger than its link says: %q", got)
	}
}
