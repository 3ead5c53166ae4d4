package members

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// Connected returns the members to which this peer has a connection.
func (ms *Members) Connected() map[peer.ID]bool {
	out := map[peer.ID]bool{}
	for _, id := range ms.connectedPeers() {
		if ms.IsMember(id) {
			out[id] = true
		}
	}
	return out
}

// Answering is like Connected, without the members that have fallen silent. A frozen computer stays
// connected for a while after it counts as offline, and no view should wait for it.
func (ms *Members) Answering() map[peer.ID]bool {
	out := ms.Connected()
	limit := ms.clock.Monotonic().Add(-ms.cfg.OnlineTimeout)
	if ms.AwakeSince().After(limit) { // this peer has not listened for long enough
		return out
	}

	for id, s := range ms.States() {
		if !s.LastSeen.IsZero() && s.LastSeen.Before(limit) {
			delete(out, id)
		}
	}
	return out
}

// IsMember reports whether a peer is a member now.
func (ms *Members) IsMember(id peer.ID) bool { return ms.state.Authority().IsMember(id) }

// NameOf returns the name of a current or former member, as users type it in a command.
func (ms *Members) NameOf(id peer.ID) string { return membership.Ref(ms.state.Authority(), id) }

// LastNameOf is like NameOf, but never returns a whole peer ID. It takes the name of a steward that this peer
// does not know from the other members. It returns the end of the peer ID if another member has that name.
// Otherwise a claimer could pose as that member.
func (ms *Members) LastNameOf(id peer.ID) string {
	a := ms.state.Authority()
	if a.EverMember(id) {
		return membership.Ref(a, id)
	}

	name := ms.network.StewardName(id)
	others := slices.Concat(a.Members(), a.FormerMembers())
	if name == "" || slices.ContainsFunc(others, func(m identity.Record) bool { return m.Name == name }) {
		return membership.EndOf(id)
	}
	return name
}

// DiskAway reports whether a member's latest report says that its IPFS node or its disk does not work.
func (ms *Members) DiskAway(id peer.ID) bool {
	r := ms.reports.Latest(id)
	return r != nil && r.DiskAway
}

// States returns what the network knows about each other peer.
func (ms *Members) States() map[peer.ID]pinset.PeerState {
	out := map[peer.ID]pinset.PeerState{}
	for _, s := range ms.peerStates() {
		out[s.ID] = s
	}
	return out
}

// IDs returns all members, and this peer even if it is not a member.
func (ms *Members) IDs() []peer.ID {
	var ids []peer.ID
	for _, m := range ms.state.Authority().Members() {
		ids = append(ids, m.Peer)
	}
	if !slices.Contains(ids, ms.self) {
		ids = append(ids, ms.self)
		slices.Sort(ids)
	}
	return ids
}

// LastSeen returns the time of a member's last message, or zero if there was none.
func (ms *Members) LastSeen(id peer.ID) time.Time {
	at := ms.presence.of(id).lastSeen
	if s := ms.States()[id]; s.LastSeen.After(at) {
		at = s.LastSeen
	}
	if s := ms.reports.Latest(id); s != nil && s.At.After(at) {
		at = s.At
	}
	return at
}

// farewellTime is how long the members may take to drop a peer after its eviction.
const farewellTime = 5 * time.Second

// WasOnlineLast reports whether a member was online when this peer last heard from any. An evicted peer
// has no later news.
func (ms *Members) WasOnlineLast(id peer.ID) bool {
	var last time.Time
	for _, m := range ms.state.Authority().Members() {
		if at := ms.LastSeen(m.Peer); m.Peer != ms.self && at.After(last) {
			last = at
		}
	}

	lost := ms.presence.of(id).unlinked
	return last.Sub(ms.LastSeen(id)) <= ms.cfg.OnlineTimeout && (lost.IsZero() || last.Sub(lost) <= farewellTime)
}

// isOnline reports whether a member is online, even if it is not connected to this peer
// directly. A message from before that connection was lost does not show that the member is still online.
func (ms *Members) isOnline(s pinset.PeerState, anyConnected bool) bool {
	return !s.LastSeen.IsZero() && ms.since(s.LastSeen) <= ms.cfg.OnlineTimeout &&
		(s.Connected || anyConnected && s.LastSeen.After(ms.presence.of(s.ID).unlinked) && !ms.PresumedReplaced()[s.ID])
}

// Count returns which members are online and have the same pinset. It is faster than
// Agreement, and leaves out the groups.
func (ms *Members) Count() pinset.Agreement {
	sum := ms.state.Summary()
	states := ms.States()
	members := ms.state.Authority().Members()
	connected := slices.ContainsFunc(members, func(m identity.Record) bool { return states[m.Peer].Connected })
	out := pinset.Agreement{Count: sum.Count, Digest: hex.EncodeToString(sum.Digest[:]), Members: len(members)}
	for _, m := range members {
		s := states[m.Peer]
		switch {
		case m.Peer != ms.self && !ms.isOnline(s, connected):
			out.Offline = append(out.Offline, m.Peer)
			continue
		case m.Peer == ms.self, s.Digest == sum.Digest:
			out.Agree++
		default:
			out.Behind = append(out.Behind, m.Peer)
		}
		out.Online++
	}
	return out
}

// Offline returns the members that have sent no message for Config.OnlineTimeout, or none since
// this peer has lost its connection to them.
func (ms *Members) Offline() []peer.ID { return ms.Count().Offline }

// Agreement groups the members by their pinset. This peer's group comes first, and
// offline members come last.
func (ms *Members) Agreement(ctx context.Context) (pinset.Agreement, error) {
	out := ms.Count()
	states := ms.States()
	for _, s := range states { // look at all peers, because a peer that is joining does not have the list of members yet
		if s.Sync != nil {
			out.Sync = s.Sync.String()
		}
	}

	own := pinset.AgreeingGroup{Online: true, Count: out.Count, Digest: out.Digest}
	for _, m := range ms.state.Authority().Members() {
		if !slices.Contains(out.Offline, m.Peer) && !slices.Contains(out.Behind, m.Peer) {
			own.Members = append(own.Members, m.Peer)
		}
	}

	var others []pinset.AgreeingGroup
	for _, id := range out.Behind {
		s := states[id]
		digest := hex.EncodeToString(s.Digest[:])
		i := slices.IndexFunc(others, func(g pinset.AgreeingGroup) bool { return g.Digest == digest })
		if i < 0 {
			i = len(others)
			others = append(others, pinset.AgreeingGroup{Online: true, Since: ms.lags.since(id), Count: s.Count, Digest: digest})
			for _, head := range s.Heads {
				known, err := ms.state.Known(ctx, head)
				if err != nil {
					return out, err
				}
				if !known {
					others[i].Unknown++
				}
			}
		}

		others[i].Members = append(others[i].Members, id)
		others[i].Behind = max(others[i].Behind, ms.ChangesBehind(ctx, s))
	}

	slices.SortFunc(others, func(a, b pinset.AgreeingGroup) int {
		return cmp.Or(cmp.Compare(len(b.Members), len(a.Members)), cmp.Compare(a.Digest, b.Digest))
	})
	out.Groups = append([]pinset.AgreeingGroup{own}, others...)
	for _, id := range out.Offline {
		out.Groups = append(out.Groups, pinset.AgreeingGroup{Members: []peer.ID{id}, Since: ms.LastSeen(id), Count: states[id].Count})
	}
	return out, nil
}

// SyncLag returns the longest time for which this peer and a member that is online have come no closer.
func (ms *Members) SyncLag() (longest time.Duration) {
	for _, id := range ms.Count().Behind {
		if since := ms.lags.since(id); !since.IsZero() {
			longest = max(longest, ms.clock.Monotonic().Sub(since))
		}
	}
	return longest
}

// ChangesBehind returns how many of this peer's changes a member lacks. Its last heartbeat tells that
// exactly if this peer has all that the member had. Otherwise its status report does, which can be older.
func (ms *Members) ChangesBehind(ctx context.Context, s pinset.PeerState) uint64 {
	isUnknown := func(head cid.Cid) bool {
		known, err := ms.state.Known(ctx, head)
		return err != nil || !known
	}
	if own := ms.state.Summary().Blocks; len(s.Heads) > 0 && s.Blocks < own && !slices.ContainsFunc(s.Heads, isUnknown) {
		return own - s.Blocks
	}
	return ms.UnconfirmedChanges(s.ID)
}

// UnconfirmedChanges returns how many known changes are missing in another member's
// latest status report.
func (ms *Members) UnconfirmedChanges(id peer.ID) uint64 { return ms.unreported(id, ms.state.Vector()) }

func (ms *Members) unreported(id peer.ID, changes pinset.Vector) (n uint64) {
	s := ms.reports.Latest(id)
	if s == nil {
		return 0
	}
	for author, p := range changes {
		if s.Vector[author].Seq <= p.Seq { // a member that is ahead of this peer lacks nothing
			n += p.Seq - ms.reports.KnownUpTo(s, author)
		}
	}
	return n
}

// OfflineSince returns the offline members with the time of their last message. isolated
// is true if probably only this peer is offline. While this peer is starting, the result leaves
// out the members that it has not heard from yet, unless they are presumed replaced.
func (ms *Members) OfflineSince() (offline map[peer.ID]time.Time, isolated bool) {
	a := ms.Count()
	if len(a.Offline) > 0 && ms.Starting() {
		awake := ms.AwakeSince()
		presumedReplaced := ms.PresumedReplaced()
		a.Offline = slices.DeleteFunc(a.Offline, func(id peer.ID) bool { return !presumedReplaced[id] && !ms.LastSeen(id).After(awake) })
	}
	if len(a.Offline) == 0 {
		return nil, false
	}
	if ms.isAlone(a) {
		return nil, true
	}

	offline = make(map[peer.ID]time.Time, len(a.Offline))
	for _, id := range a.Offline {
		offline[id] = ms.LastSeen(id)
	}
	return offline, false
}

// IsAlone reports whether this peer hears no other member, and cannot tell whether they or this
// computer are offline. Unlike OfflineSince, it also does so just after a start.
func (ms *Members) IsAlone() bool { return ms.isAlone(ms.Count()) }

func (ms *Members) isAlone(a pinset.Agreement) bool {
	if a.Online != 1 || len(a.Offline) == 0 {
		return false
	}
	return len(a.Offline) > 1 || !ms.network.Connectivity().Online
}

// startTime is how long a peer connects to the others before it reports them as offline.
// firstCountTime in package cli must be longer.
const startTime = 30 * time.Second

// Starting reports whether this peer has just started or woken up, and still connects to the
// others.
func (ms *Members) Starting() bool { return ms.clock.Monotonic().Sub(ms.AwakeSince()) < startTime }

// FirstHeads returns, for each other member, the heads that it had when this peer heard from it
// again. It leaves out those that are still apart: not heard since the connection was lost, or out of
// sync for a long time.
func (ms *Members) FirstHeads() map[peer.ID][]cid.Cid {
	out := map[peer.ID][]cid.Cid{}
	for id, s := range ms.States() {
		if seen := ms.presence.of(id); s.FirstHeads != nil && !seen.isLong(ms.clock.Monotonic()) {
			out[id] = s.FirstHeads
		}
	}
	return out
}

// ClockAhead returns how far this machine's clock is ahead of the median clock of the
// online members, or 0 if no other member is online.
func (ms *Members) ClockAhead() time.Duration {
	offsets := []time.Duration{0} // the median includes this machine, which is 0 ahead of itself
	return -lowerMedian(slices.AppendSeq(offsets, maps.Values(ms.clockOffsets())))
}

// clockOffsets returns how far the clock of each other online member is ahead of this machine's.
func (ms *Members) clockOffsets() map[peer.ID]time.Duration {
	offsets := map[peer.ID]time.Duration{}
	for _, s := range ms.network.Peers() {
		if s.ID != ms.self && ms.IsMember(s.ID) && !s.LastSeen.IsZero() && ms.since(s.LastSeen) < ms.cfg.OnlineTimeout {
			offsets[s.ID] = s.ClockAhead
		}
	}
	return offsets
}

func lowerMedian(offsets []time.Duration) time.Duration {
	slices.Sort(offsets)
	return offsets[(len(offsets)-1)/2]
}

// CorrectedNow returns the current time, or the members' median if this machine's clock
// is ahead. Use it only to decide whether a deadline has passed. Set deadlines with Now, or a
// member with a slow clock could shorten them.
func (ms *Members) CorrectedNow() time.Time { return ms.clock.Now().Add(-max(0, ms.ClockAhead())) }

// AwakeSince returns when this peer has started, or its computer has last woken up.
func (ms *Members) AwakeSince() time.Time { return ms.presence.awakeSince(ms.clock.Monotonic()) }

// CannotWrite returns the members that can store nothing new, according to their last heartbeats, each
// with the reason. It includes this peer. Do not modify the map.
func (ms *Members) CannotWrite() map[peer.ID]pinset.Reason {
	if known := ms.cannotWrite.Load(); known != nil {
		return *known
	}
	return nil
}

func (ms *Members) noteWhoCannotWrite(states map[peer.ID]pinset.PeerState) {
	all := map[peer.ID]pinset.Reason{}
	if ms.cfg.CannotWrite != nil {
		all[ms.self] = ms.cfg.CannotWrite()
	}
	for id, s := range states {
		all[id] = s.CannotWrite
	}

	maps.DeleteFunc(all, func(_ peer.ID, why pinset.Reason) bool { return why == pinset.NoReason })
	ms.cannotWrite.Store(&all)
}

// IsLongOffline reports whether this peer has not seen another one for the policy's time `absent`.
//
// The offline times of presence stand still while this peer is alone, as the survivor of two
// members is. So the time since the last message also counts, once this peer has looked for a while.
func (ms *Members) IsLongOffline(a *identity.Authority, id peer.ID) bool {
	if id == ms.self || !a.IsMember(ms.self) || ms.IsEvicted() {
		return false
	}
	if !a.IsMember(id) {
		return true
	}
	limit := cmp.Or(a.Policy().Absent, identity.DefaultPolicy().Absent)
	awake := ms.AwakeSince()
	hasLooked := ms.clock.Monotonic().Sub(awake) >= min(limit, ms.cfg.Outage)
	isSilent := hasLooked && ms.clock.Now().Sub(cmp.Or(ms.LastSeen(id), awake)) >= limit
	return slices.Contains(ms.Offline(), id) && (isSilent || ms.presence.of(id).offline >= limit)
}

// IsServer reports whether a member is expected never to sleep: this peer lists hosts, and the member
// has founded the cluster, or came with a shared secret. A server's copies stop counting after
// Config.Outage. That causes temporary copies and alarms, but never a deletion.
func (ms *Members) IsServer(id peer.ID) bool {
	return ms.cfg.ListsHosts && membership.IsHost(ms.state.Authority(), id)
}
