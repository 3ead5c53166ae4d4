package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/pinset"
)

const (
	// oldPeerRequest returns the ID of the ipfs-cluster peer that has used the member's Kubo, or "".
	oldPeerRequest ask.Kind[ask.None, string] = "old-peer"
	// storedRequest returns how many bytes the member's IPFS node stores.
	storedRequest ask.Kind[ask.None, uint64] = "stored"
)

func (c *Cluster) oldPeer(ctx context.Context, _ peer.ID, _ ask.None) (string, error) {
	return c.cfg.OldPeer(ctx).String(), nil
}

func (c *Cluster) stored(ctx context.Context, _ peer.ID, _ ask.None) (uint64, error) {
	stat, err := c.node.RepoStat(ctx)
	return stat.Used, err
}

// move keeps the pins of one import from ipfs-cluster on the Kubos that have them, and counts what moves anyway.
type move struct {
	c     *Cluster
	view  *allocation.View
	pairs pinset.OldPeers
	notes []string

	allocated map[peer.ID]uint64 // number of pins of each old peer
	shares    map[peer.ID]*pinset.MoveShare
	usual     usualReplication
}

// newMove asks the members which old peers they were. The given pairs win over their answers.
func (c *Cluster) newMove(ctx context.Context, given pinset.OldPeers) (*move, error) {
	m := &move{c: c, view: c.reports.View(), pairs: pinset.OldPeers{}, allocated: map[peer.ID]uint64{}, shares: map[peer.ID]*pinset.MoveShare{}}
	for _, member := range given {
		if member != "" && !c.members.IsMember(member) {
			return nil, pinset.Invalid("%s is not a member", member).WithHint("%s", pinset.DoPeers)
		}
	}
	maps.Copy(m.pairs, given)

	answers := c.members.AskConnected(ctx, oldPeerRequest, ask.None{})
	answers[c.self], _ = c.oldPeer(ctx, c.self, ask.None{}) // never fails
	for _, member := range m.view.Members() {
		_, hasAnswered := answers[member.ID]
		if !hasAnswered && member.State == allocation.Active && !slices.Contains(m.pairedMembers(), member.ID) {
			m.notef("%s has not said which old peer it was, because it is offline or must be updated.", c.members.NameOf(member.ID))
		}
	}
	m.pair(answers, c.state.Authority().IsGuest, c.members.NameOf)
	return m, nil
}

// pair adds the answers that can be believed to the pairs that the user has given.
func (m *move) pair(answers map[peer.ID]string, isGuest func(peer.ID) bool, nameOf func(peer.ID) string) {
	given := slices.Collect(maps.Values(m.pairs))
	claims := map[peer.ID][]peer.ID{}
	for _, member := range slices.Sorted(maps.Keys(answers)) {
		old, err := peer.Decode(answers[member])
		switch named, isGiven := m.pairs[old]; {
		case err != nil, named == member:
		case isGiven, slices.Contains(given, member):
			m.notef("%s says that it was %s. That is ignored, because --old-peer says otherwise.", nameOf(member), old)
		case isGuest(member):
			m.notef("%s says that it was %s. That is ignored, because it is a guest.", nameOf(member), old)
		default:
			claims[old] = append(claims[old], member)
		}
	}

	for _, old := range slices.Sorted(maps.Keys(claims)) {
		if len(claims[old]) == 1 {
			m.pairs[old] = claims[old][0]
			continue
		}
		var names []string
		for _, member := range claims[old] {
			names = append(names, nameOf(member))
		}
		m.notef("%s each say that they were %s. That is ignored.", english.WordSeries(names, "and"), old)
	}
}

func (m *move) notef(format string, args ...any) {
	m.notes = append(m.notes, fmt.Sprintf(format, args...))
}

// read counts a line of the import. It returns those old holders of the line that neither have a member nor are
// known to be gone. As long as no old peer has a member, it returns none.
func (m *move) read(l pinset.ImportLine) (unknown []peer.ID) {
	m.usual.add(l.Pin.Replication)
	for _, old := range l.OldHolders {
		m.allocated[old]++
		if _, isKnown := m.pairs[old]; !isKnown && len(m.pairedMembers()) > 0 {
			unknown = append(unknown, old)
		}
	}
	return unknown
}

func (m *move) pairedMembers() []peer.ID { return m.membersOf(slices.Collect(maps.Keys(m.pairs))) }

func (m *move) membersOf(oldPeers []peer.ID) (found []peer.ID) {
	for _, old := range oldPeers {
		if member := m.pairs[old]; member != "" && !slices.Contains(found, member) {
			found = append(found, member)
		}
	}
	return found
}

// place returns a line's pin with its salt, and counts its copies. existing has the pins of the same CID.
func (m *move) place(l pinset.ImportLine, p pinset.Pin, existing []pinset.Pin) pinset.Pin {
	have := m.membersOf(l.OldHolders)
	if p.Replication.Max == pinset.Everywhere { // ipfs-cluster lists no holders for such a pin
		have = m.pairedMembers()
	}

	if len(existing) > 0 || len(have) == 0 || p.Replication.Max == pinset.Everywhere {
		p.Salt = m.c.chooseSalt(p, existing)
	} else {
		p.Salt = m.view.SaltFor(allocation.ItemOf(p, 0), have)
	}

	for _, id := range m.view.Allocate(allocation.ItemOf(p, 0)).Holders {
		if m.shares[id] == nil {
			m.shares[id] = &pinset.MoveShare{ID: id, Name: m.c.members.NameOf(id)}
		}
		m.shares[id].Holds++
		if !slices.Contains(have, id) {
			m.shares[id].Fetches++
		}
	}
	return p
}

// result returns nil if neither the lines nor the members know of an old peer.
func (m *move) result(ctx context.Context) *pinset.Move {
	ids := slices.Concat(slices.Collect(maps.Keys(m.allocated)), slices.Collect(maps.Keys(m.pairs)))
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)

	out := &pinset.Move{OldPeers: []pinset.OldPeer{}, Members: []pinset.MoveShare{}}
	for _, id := range slices.Compact(ids) {
		member, isKnown := m.pairs[id]
		old := pinset.OldPeer{ID: id, Copies: m.allocated[id], Member: member, IsGone: isKnown && member == ""}
		if member != "" {
			old.Name = m.c.members.NameOf(member)
		}
		out.OldPeers = append(out.OldPeers, old)
	}

	for _, share := range m.shares {
		out.Members = append(out.Members, *share)
		out.Staying += share.Holds - share.Fetches
		out.Moving += share.Fetches
	}
	slices.SortFunc(out.Members, func(a, b pinset.MoveShare) int { return strings.Compare(a.Name, b.Name) })

	if out.Staying > 0 && out.Check() == nil {
		m.noteLentSpace(ctx)
	}
	out.Notes = m.notes
	return out
}

// noteLentSpace says which moves no salt can prevent, because they follow from what the members lend.
func (m *move) noteLentSpace(ctx context.Context) {
	stored := m.c.members.AskConnectedSlow(ctx, storedRequest, ask.None{})
	stored[m.c.self], _ = m.c.stored(ctx, m.c.self, ask.None{}) // without an answer, there is no note

	active := slices.DeleteFunc(m.view.Members(), func(member allocation.Member) bool { return member.State != allocation.Active })
	var total uint64
	for _, member := range active {
		total += member.Cap << 20
	}

	copies := uint64(max(m.usual.value.Or(m.view.Replication()).Max, 0))
	paired := m.pairedMembers()
	var smallest *allocation.Member
	for _, member := range active {
		name := m.c.members.NameOf(member.ID)
		lent := member.Cap << 20
		share := m.shares[member.ID]

		getsAll := copies > 1 && copies < uint64(len(active)) && lent*copies >= total
		if getsAll && share != nil && share.Fetches > 0 {
			m.notef("%s lends at least 1/%d of all space, so it gets every pin with %d copies. To prevent that, lend less than %s there before the import.",
				name, copies, copies, pinset.FormatSize((total-lent)/(copies-1)))
		}
		if slices.Contains(paired, member.ID) && lent < stored[member.ID] {
			m.notef("%s lends %s, but its Kubo stores %s. What does not fit is not taken over. To prevent that, lend at least %[3]s there before the import.",
				name, pinset.FormatSize(lent), pinset.FormatSize(stored[member.ID]))
		}
		if share != nil && (smallest == nil || member.Cap < smallest.Cap) {
			smallest = &member
		}
	}

	if smallest != nil {
		m.notef("An item of %s or more is too large for what %s lends. It can move, or be split, once take-over has measured it. To prevent that, let each member lend eight times the largest item.",
			pinset.FormatSize(smallest.SizeLimit()), m.c.members.NameOf(smallest.ID))
	}
}
