package gateway

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/pinset"
)

func TestOnlyTheBlocksOnOnePathAddUp(t *testing.T) {
	manyMaps := []byte("\x99\xff\xff" + strings.Repeat("\xa0", 0xffff))
	var all []blocks.Block
	var links []pinset.Link
	for i := range 10 {
		k := cid.NewCidV1(cid.DagCBOR, blocks.NewBlock(fmt.Append(nil, i)).Cid().Hash())
		b, _ := blocks.NewBlockWithCid(manyMaps, k) // does not check the hash
		all = append(all, b)
		links = append(links, pinset.Link{CID: k})
	}

	var wide, deep treeRoom
	wideErr := wide.enter(all[0], links[1:])
	deepErr := deep.enter(all[0], links[1:2])
	for i := 1; i < 9; i++ {
		wideErr = errors.Join(wideErr, wide.enter(all[i], links[9:]))
		deepErr = errors.Join(deepErr, deep.enter(all[i], links[i+1:i+2]))
	}
	if wideErr != nil || !errors.Is(deepErr, dagblock.ErrTooLarge) {
		t.Errorf("side by side: %v; below each other: %v", wideErr, deepErr)
	}
}
