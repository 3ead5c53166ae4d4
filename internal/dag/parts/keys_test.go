package parts

import (
	"fmt"
	"testing"

	"github.com/ipfs/go-cid"
)

func TestSeenSetIsLikeAMap(t *testing.T) {
	var set seenSet
	twin := map[cid.Cid]bool{}
	for i := range 30_000 {
		k := rawEntry(fmt.Append(nil, i%7001)).CID
		if i%2 == 0 {
			k = cid.NewCidV1(cid.DagProtobuf, k.Hash())
		}
		if set.has(k) != twin[k] || set.add(k) == twin[k] {
			t.Fatalf("step %d: the set is wrong about %s", i, k)
		}
		twin[k] = true
	}
}

func TestFullSeenSetBeginsAgain(t *testing.T) {
	set := seenSet{count: maxSeen - 1}
	last, next := rawEntry([]byte("last")).CID, rawEntry([]byte("next")).CID
	if !set.add(last) || set.add(last) {
		t.Error("a repeated CID has emptied the set")
	}
	if !set.add(next) || !set.has(next) || set.has(last) {
		t.Error("a new CID has not replaced the others")
	}
}
