package ipfsnode

import (
	"bytes"
	"context"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ipfs/go-cid"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/storage/packs/packstest"
	"github.com/pinfold/pinfold/pinset"
)

// damageFile changes a byte of a block.
func damageFile(t *testing.T, n *Node, c cid.Cid) {
	t.Helper()
	packstest.Flip(t, n.cfg.Blocks, c)
}

func TestDamagedBlockIsFetchedAgain(t *testing.T) {
	a, b := testNode(t), testNode(t)
	connect(t, a, b)
	data := noise(50, 1<<20)
	root := add(t, a, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	if err := b.Pin(t.Context(), root, pinset.PinOptions{}); err != nil {
		t.Fatal(err)
	}

	links, err := dagwalk.Links(root, mustGet(t, a, root))
	if err != nil {
		t.Fatal(err)
	}

	damageFile(t, a, links[1].CID)
	if !bytes.Equal(read(t, a, root.String()), data) {
		t.Error("read wrong data from a damaged block")
	}
	if len(a.Health()) != 1 {
		t.Errorf("health findings after damage: %v", a.Health())
	}

	damageFile(t, a, links[2].CID)
	var damaged []cid.Cid
	for c, err := range a.Verify(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		damaged = append(damaged, c)
	}

	if len(damaged) != 1 || !damaged[0].Equals(links[2].CID) {
		t.Errorf("Verify found %v, want %s", damaged, links[2].CID)
	}
	if p, err := a.PinOf(t.Context(), root); err != nil || !p.Incomplete {
		t.Errorf("pin that has lost a block: %+v, %v", p, err)
	}

	for p, err := range a.Pins(t.Context()) {
		t.Errorf("a pin that has lost a block is still listed: %+v, %v", p, err)
	}
	if n := collect(t, a); n != 0 {
		t.Errorf("garbage collection deleted %d blocks of an incomplete pin", n)
	}
	if err := a.Pin(t.Context(), root, pinset.PinOptions{Name: "x"}); err != nil {
		t.Fatal(err)
	}
	if p, err := a.PinOf(t.Context(), root); err != nil || p.Name != "x" || p.Incomplete {
		t.Errorf("pin after its missing block was fetched: %+v, %v", p, err)
	}

	for c, err := range a.Verify(t.Context()) {
		t.Errorf("damaged again: %s, %v", c, err)
	}
	if len(a.Health()) != 0 {
		t.Errorf("health findings after all blocks were verified: %v", a.Health())
	}

	damageFile(t, a, links[3].CID)
	for k, err := range a.BlocksOutside(t.Context(), func(context.Context, cid.Cid) bool { return false }) {
		check(t, err)
		_, _ = a.LocalBlock(t.Context(), k) // as the monthly check does
	}
	if len(a.Health()) != 1 {
		t.Error("the background check did not find a damaged block")
	}
}

func TestPinsAreCheckedAgainIfABlockCannotBeRead(t *testing.T) {
	disk := packstest.NewBadDisk(vfs.Default)
	n := testNode(t, func(c *Config) { c.FS = disk })
	root := add(t, n, file(noise(51, 1<<20)), pinset.AddOptions{}, "x")
	if err := n.recordDamage(mustHash(t, "a damaged block")); err != nil {
		t.Fatal(err)
	}

	heal := disk.Fail(packstest.Find(t, n.cfg.Blocks, root), syscall.EMFILE)
	for _, unchecked := range []bool{true, false} {
		if err := n.checkPins(t.Context()); err != nil {
			t.Fatal(err)
		}
		n.pins.db.View(func(tx *bolt.Tx) error {
			if got := tx.Bucket(stateBucket).Get(uncheckedKey) != nil; got != unchecked {
				t.Errorf("after the check: %v, want unchecked = %v", got, unchecked)
			}
			return nil
		})
		heal()
	}
}
