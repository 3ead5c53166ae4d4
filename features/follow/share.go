package follow

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// indexFavour says how many times likelier a volunteer is to take an index part. These parts are
// small, and the others cannot be read without them.
const indexFavour = 16

// itemOverhead is what an item can take on the disk in addition to its size: the rest of its last
// file system block, and a new directory of the block store. The disk quota counts both.
const itemOverhead = 8 << 10

// rank returns the position of an item in a volunteer's order. Every volunteer has another order,
// so they take different items without talking to each other.
func (it item) rank(self peer.ID) uint64 {
	sum := sha256.Sum256(append([]byte(self), it.cid.Hash()...))
	rank := binary.BigEndian.Uint64(sum[:])
	if it.isIndex {
		rank /= indexFavour
	}
	return rank
}

// choose returns the items that a volunteer keeps in the given number of bytes. Each item takes
// overhead bytes more than its size.
func (a *archive) choose(self peer.ID, space, overhead uint64) (chosen []item) {
	type ranked struct {
		rank uint64
		key  string
	}
	order := make([]ranked, 0, len(a.items))
	for key, it := range a.items {
		if !a.removed[key] {
			order = append(order, ranked{it.rank(self), key})
		}
	}

	slices.SortFunc(order, func(x, y ranked) int { return cmp.Or(cmp.Compare(x.rank, y.rank), cmp.Compare(x.key, y.key)) })
	for _, r := range order {
		if it := a.items[r.key]; it.size > 0 && it.size <= space && overhead <= space-it.size {
			chosen, space = append(chosen, it), space-it.size-overhead
		}
	}
	return chosen
}

// shareRules contains the inputs of planShare that do not come from the archive.
type shareRules struct {
	self      peer.ID
	space     uint64     // bytes for all pins of the source
	overhead  uint64     // bytes that each pin takes in addition to its size
	template  pinset.Pin // options of new pins
	percent   uint64     // the policy mass_removal
	force     bool       // let pins expire that the archive has lost, however many they are
	soon      time.Time  // when pins expire that make room for others
	afterHold time.Time  // when pins expire that the archive no longer has
}

// planShare returns the pins that must change, so that a volunteer has its share of an archive.
// list is the pin of the list itself.
func planShare(a *archive, existing []pinset.Pin, list pinset.Pin, r shareRules) (changed []pinset.Pin) {
	space := r.space - min(r.space, list.Size+r.overhead)
	replaceable := map[string]pinset.Pin{}
	var gone []pinset.Pin
	for _, p := range existing {
		it, listed := a.items[pinset.Key(p.CID, "")]
		if isList(p) || listed && it.size > 0 {
			replaceable[p.Key()] = p
			continue
		}
		space -= min(space, p.Size+r.overhead) // the pin stays for now
		if !listed && !a.unread[p.Noted().Manifest] && p.ExpireAt.IsZero() && (r.force || !isHeld(p)) {
			gone = append(gone, p)
		}
	}

	changed = planGone(gone, len(existing), r)
	keep := func(p pinset.Pin) {
		if old, ok := replaceable[p.Key()]; !ok || !isSame(old, p) || old.Size != p.Size {
			changed = append(changed, p)
		}
		delete(replaceable, p.Key())
	}

	keep(list)
	for _, it := range a.choose(r.self, space, r.overhead) {
		p, ok := replaceable[pinset.Key(it.cid, r.template.Owner)]
		if !ok {
			p = r.template
			p.CID, p.Mode = it.cid, it.mode
		}
		p.Name, p.Size, p.Mode, p.ExpireAt = it.name, it.size, min(p.Mode, it.mode), time.Time{} // a recursive pin cannot become direct
		keep(withHold(p, "").WithNotes(func(n *pinset.Notes) { n.Manifest = it.manifest }))
	}

	for _, p := range existing {
		if _, unwanted := replaceable[p.Key()]; unwanted && (p.ExpireAt.IsZero() || p.ExpireAt.After(r.soon)) {
			p.ExpireAt = r.soon
			changed = append(changed, withHold(p, ""))
		}
	}
	return changed
}

// planGone lets the pins expire that the archive no longer has. If they are too many, they are held.
func planGone(gone []pinset.Pin, total int, r shareRules) (changed []pinset.Pin) {
	for _, p := range gone {
		if !r.force && isMassLoss(uint64(len(gone)), uint64(total), r.percent) {
			p = withHold(p, fmt.Sprintf("the published list no longer has %d of the items that this peer keeps", len(gone)))
		} else {
			p = withHold(p, "")
			p.ExpireAt = r.afterHold
		}
		changed = append(changed, p)
	}
	return changed
}
