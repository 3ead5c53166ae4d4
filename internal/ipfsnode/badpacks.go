package ipfsnode

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/packs"
	"github.com/pinfold/pinfold/pinset"
)

// A pack that the store could not read to its end may have blocks that nobody knows of. An own one with a bad sector is
// given up when nothing lacks a block. Any other is unlisted data, under a CID that no block has.

func (n *Node) packFindings() (all []health.Finding) {
	if n.store.Packs().IsStalled() {
		all = append(all, kindSpaceNotFreed.Found(health.Args{"dir": n.cfg.Blocks}))
	}
	problems := n.store.Packs().Problems()
	if len(problems) == 0 {
		return all
	}

	var lines []string
	for _, p := range problems[:min(len(problems), namedPacks)] {
		lines = append(lines, p.Path+": "+causeOf(p))
	}
	return append(all, kindUnreadablePacks.Found(health.Args{"files": english.Plural(len(problems), "file", "")}).Counting(len(problems)).Because(strings.Join(lines, "; ")))
}

const namedPacks = 5

func causeOf(p packs.Problem) string {
	if failed, ok := errors.AsType[*fs.PathError](p.Err); ok {
		return failed.Err.Error()
	}
	if errors.Is(p.Err, packs.ErrDamaged) {
		return "a part of it cannot be read"
	}
	return p.Err.Error()
}

func hasBadSector(p packs.Problem) bool { return !p.IsForeign && errors.Is(p.Err, packs.ErrDamaged) }

// unlistedPacks returns the paths of the packs that are unlisted data, by their CIDs.
func (n *Node) unlistedPacks() map[cid.Cid]string {
	paths := map[cid.Cid]string{}
	for _, p := range n.store.Packs().Problems() {
		if p.HidesBlocks && !hasBadSector(p) {
			hash, _ := multihash.Sum([]byte(p.Path), multihash.SHA2_256, -1) // this hash is always available
			paths[cid.NewCidV1(cid.Raw, hash)] = p.Path
		}
	}
	return paths
}

// giveUpBadSectors lets the unreadable bytes of own packs die, unless somebody may need a block in them.
func (n *Node) giveUpBadSectors(ctx context.Context) {
	bad := slices.DeleteFunc(n.store.Packs().Problems(), func(p packs.Problem) bool { return !hasBadSector(p) })
	if len(bad) == 0 || n.checkPacks() != nil || !n.lacksNothing(ctx) {
		return
	}
	for _, p := range bad {
		n.store.Packs().GiveUp(p.Path)
	}
}

// lacksNothing reports whether the pins, the unlisted data and the MFS are known to be complete.
func (n *Node) lacksNothing(ctx context.Context) bool {
	isWhole := func(c cid.Cid, mode pinset.Mode) bool {
		_, err := n.DAGSize(ctx, c, mode)
		return err == nil
	}
	if _, why := n.claimOfUnpinned(); why != nil {
		return false
	}

	for _, bucket := range [][]byte{pinsBucket, unlistedBucket} {
		for r, err := range n.pins.allIn(ctx, bucket) {
			if err != nil || !isWhole(r.cid, r.mode) {
				return false
			}
		}
	}
	root, err := n.mfsRoot()
	return err == nil && (!root.Defined() || isWhole(root, pinset.Recursive))
}
