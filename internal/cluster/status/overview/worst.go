package overview

import "github.com/pinfold/pinfold/internal/cluster/status/copies"

// worst describes the least safe of some items. The zero value stands for no items.
type worst struct {
	exists  bool
	count   copies.Count
	coded   bool // whether any of the items has an erasure code
	members int  // largest number of members that one of the items needs
}

func worstOf(it *Item) worst {
	return worst{
		exists: true, count: copies.Count{Copies: it.Copies, Online: it.Online}, coded: it.IsCoded(), members: it.MembersNeeded,
	}
}

func (w *worst) add(o worst) {
	if !o.exists {
		return
	}
	if !w.exists {
		*w = o
	}
	w.count = copies.Count{Copies: min(w.count.Copies, o.count.Copies), Online: min(w.count.Online, o.count.Online)}
	w.coded = w.coded || o.coded
	w.members = max(w.members, o.members)
}
