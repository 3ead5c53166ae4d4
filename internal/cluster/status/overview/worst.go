package overview

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

// worst describes the least safe of some items. The zero value stands for no items.
type worst struct {
	exists  bool
	count   copies.Count
	coded   bool // whether any of the items has an erasure code
	members int  // largest number of members that one of the items needs

	elsewhere bool // whether this peer lacks data that another member has
}

func worstOf(it *Item, self peer.ID) worst {
	return worst{
		exists: true, count: copies.Count{Copies: it.Copies, Online: it.Online}, coded: it.IsCoded(), members: it.MembersNeeded,
		elsewhere: !it.isAllOn(self),
	}
}

// isAllOn reports whether a member has all that exists of an item.
func (it *Item) isAllOn(id peer.ID) bool {
	switch {
	case it.Split != nil:
		return slices.Contains(it.Split.Whole, id) || it.Share(id).Held >= it.Split.Bytes
	case it.State == pinset.StateNotFound:
		return true
	}
	return slices.Contains(it.Holders, id) || slices.Contains(it.RemnantHolders, id)
}

func (w *worst) add(o worst) {
	if !o.exists {
		return
	}
	if !w.exists {
		*w = o
	}
	w.count = copies.Count{Copies: min(w.count.Copies, o.count.Copies), Online: min(w.count.Online, o.count.Online)}
	w.coded, w.members = w.coded || o.coded, max(w.members, o.members)
	w.elsewhere = w.elsewhere || o.elsewhere
}
