package membership

import (
	"cmp"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// refLength is how many characters at the end of a peer id tell the members apart.
const refLength = 6

// Ref returns what people call a current or former member, in sentences and in commands. That is its
// name, as in "alice", or "alice (x7Kq2p)" if another member has the name. If one of the two asks for the place
// of the other, it is "alice (new computer)". For any other peer, it returns the ID.
func Ref(a *identity.Authority, id peer.ID) string {
	text := id.String()
	r, isKnown := a.LastRecord(id)
	if !isKnown {
		return text
	}

	var others []peer.ID
	for _, m := range a.Members() {
		if m.Peer != id && m.Name == r.Name {
			others = append(others, m.Peer)
		}
	}
	if len(others) == 0 {
		return r.Name
	}

	ref := r.Name + " (new computer)"
	if byJoining(a)(id, others[0]) < 0 {
		ref = r.Name + " (old computer)"
	}
	isTaken := slices.ContainsFunc(a.Members(), func(m identity.Record) bool { return m.Name == ref })
	if len(others) > 1 || isTaken || a.Original(id) != a.Original(others[0]) {
		return r.Name + " (" + text[len(text)-refLength:] + ")"
	}
	return ref
}

// byJoining sorts the peer that has joined first to the front.
func byJoining(a *identity.Authority) func(x, y peer.ID) int {
	return func(x, y peer.ID) int {
		return cmp.Or(cmp.Compare(a.JoinHeight(x), a.JoinHeight(y)), cmp.Compare(x, y))
	}
}

// holders returns the current and former members that match, the oldest first. It leaves out a peer that claims to
// replace another one, unless it was confirmed.
func holders(a *identity.Authority, matches func(identity.Record) bool) (out []peer.ID) {
	for _, id := range a.EverMembers() {
		if r, _ := a.LastRecord(id); matches(r) && (r.Replaces == "" || wasConfirmed(a, id)) {
			out = append(out, id)
		}
	}
	slices.SortFunc(out, byJoining(a))
	return out
}

func wasConfirmed(a *identity.Authority, id peer.ID) bool {
	return a.IsConfirmed(id) || slices.ContainsFunc(a.Vouchers(), func(v identity.Voucher) bool { return v.Peer == id })
}

// Computers returns the peers that have replaced each other in the place that a peer has or asks for,
// the oldest first.
func Computers(a *identity.Authority, id peer.ID) []peer.ID {
	original := a.Original(id)
	return holders(a, func(r identity.Record) bool { return a.Original(r.Peer) == original })
}

// EarlierComputers is like Computers, but ends before the peer.
func EarlierComputers(a *identity.Authority, id peer.ID) []peer.ID {
	return slices.DeleteFunc(Computers(a, id), func(other peer.ID) bool {
		return other == id || a.JoinHeight(other) > a.JoinHeight(id)
	})
}

// Predecessor returns the peer whose place a peer has taken or asks for, or "". Record.Replaces
// names only the first computer in that place.
func Predecessor(a *identity.Authority, id peer.ID) peer.ID {
	own, _ := a.LastRecord(id)
	if own.Replaces == "" {
		return ""
	}

	earlier := EarlierComputers(a, id)
	if i := slices.IndexFunc(earlier, func(old peer.ID) bool { return WasRemovedFor(a, old, id) }); i >= 0 {
		return earlier[i]
	}

	// A member that has only handed its data to one with another name can stay for long.
	namesakes := slices.DeleteFunc(slices.Clone(earlier), func(old peer.ID) bool {
		r, _ := a.LastRecord(old)
		return r.Name != own.Name
	})
	return cmp.Or(lastHolder(a, namesakes), lastHolder(a, earlier))
}

// lastHolder returns the first active member among the computers of one place, or else the last one, or "".
func lastHolder(a *identity.Authority, computers []peer.ID) (last peer.ID) {
	for _, last = range computers {
		if m, ok := a.Member(last); ok && m.State == identity.Active {
			break
		}
	}
	return last
}

// WasRemovedFor reports whether an admin has removed one peer in the change that has confirmed another.
func WasRemovedFor(a *identity.Authority, old, id peer.ID) bool {
	all := a.Decisions()
	for _, d := range all {
		isRemoval := d.Peer == old && (d.Kind == identity.Evicts || d.Kind == identity.RemovesAsAbsent)
		confirms := func(c identity.Decision) bool { return c.Peer == id && c.Kind == identity.Confirms && c.SharesBlock(d) }
		if isRemoval && slices.ContainsFunc(all, confirms) {
			return true
		}
	}
	return false
}

// FindLast is like Find, but also finds former members. A name that no member has, or that a newcomer
// only asks for, means the last one who had it.
func FindLast(a *identity.Authority, text string) (peer.ID, error) {
	if id, err := peer.Decode(text); err == nil && a.EverMember(id) {
		return id, nil
	}

	named := holders(a, func(r identity.Record) bool { return r.Name == text })
	current := slices.DeleteFunc(slices.Clone(named), func(id peer.ID) bool { return !a.IsMember(id) })
	if len(named) > 0 && len(current) <= 1 {
		return lastHolder(a, named), nil
	}

	r, err := Find(a, text)
	return r.Peer, pinset.Wrap(pinset.KindOf(err), err, "find the old computer")
}

// LastName returns the name of a current or former member, and otherwise the end of the peer ID.
func LastName(a *identity.Authority, id peer.ID) string {
	if m, ok := a.LastRecord(id); ok {
		return m.Name
	}
	return EndOf(id)
}

// EndOf returns the end of a peer ID, which users can type in place of a name.
func EndOf(id peer.ID) string {
	text := id.String()
	return text[max(0, len(text)-6):]
}

// IsHost reports whether a member has founded the cluster, or came with a shared secret.
func IsHost(a *identity.Authority, id peer.ID) bool {
	return id == a.Founding().Founder() || a.CameWithSecret(id)
}
