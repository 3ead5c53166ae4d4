package overview

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

const maxFetching = 10

// fewPins is a number of pins that this peer can read and compare without a noticeable delay.
var fewPins = 20_000

// Overview returns whether all items have their copies, according to the latest reports.
func (sv *Surveyor) Overview(ctx context.Context) (Overview, error) {
	if joining := !sv.members.IsMember(sv.self) && !sv.members.IsEvicted(); joining {
		t := newTally(sv.self)
		t.Reading, t.Items = true, int(sv.state.Summary().Count)
		return sv.finishOverview(t), nil
	}

	s, isCounting, err := sv.latest(ctx, fetchesAge)
	if err != nil {
		return Overview{}, err
	}

	t := sv.tally(s)
	t.Here = sv.itemsHere(s)
	t.Short = s.short - s.notFound
	t.Counting = isCounting
	return sv.finishOverview(t), nil
}

func (sv *Surveyor) itemsHere(s *snapshot) int {
	if r := sv.reports.Latest(sv.self); r != nil {
		return max(0, int(r.Items)-s.derivedHere)
	}
	return 0
}

// tally returns the sums of a snapshot. Pins that are newer count as waiting.
func (sv *Surveyor) tally(s *snapshot) *tally {
	t := s.sum.clone()
	if added := int(sv.state.Summary().Count) - int(s.pins); added > 0 {
		t.count(ItemWaiting, Waiting, added)
	}
	return t
}

// Collection is the size and the state of all items.
type Collection struct {
	Items  int
	Counts map[ItemState]int // number of items in each state
	Bytes  uint64            // total size of the items, without those of unknown size

	NotFound int // see Overview.NotFound
}

// Collection counts the items. While that takes too long, it returns the last figures, if any, and false.
func (sv *Surveyor) Collection() (Collection, bool) {
	s, isCounting, err := sv.latest(sv.tasks.Context(), time.Minute)
	if err != nil || sv.snapshot.Load() == nil {
		return Collection{}, false
	}
	t := sv.tally(s)
	return Collection{t.Items, t.Counts, s.bytes, t.NotFound}, !isCounting
}

// Totals sums up Collection for other features.
func (sv *Surveyor) Totals() (pinset.Totals, bool) {
	all, counted := sv.Collection()
	lost := all.Counts[ItemLost] + all.Counts[ItemFailed] - all.NotFound
	return pinset.Totals{Items: all.Items, Safe: all.Counts[ItemSafe], Lost: lost, Bytes: all.Bytes}, counted
}

// ShortItems returns the number of items that have too few copies, without those that no member has ever had.
func (sv *Surveyor) ShortItems(ctx context.Context) (int, error) {
	s, err := sv.await(ctx)
	if err != nil {
		return 0, err
	}
	return s.short - s.notFound, nil
}

// OverviewOf is like Overview, but only looks at the pins of one owner.
func (sv *Surveyor) OverviewOf(ctx context.Context, owner string) (Overview, error) {
	t := newTally(sv.self)
	s, isCounting, err := sv.latest(ctx, fetchesAge)
	if err != nil {
		return t.Overview, err
	}

	t.sizes.items = s.sum.sizes.items
	for k, e := range s.rows.All {
		if !e.lacksCopy || !e.hasOwner(owner) {
			continue
		}
		it := e.item(k)
		it.Pin = pinset.Pin{CID: k, Owner: owner}
		t.add(it)
	}
	for i := range t.Fetching {
		it := &t.Fetching[i]
		if p, err := sv.state.Pin(ctx, it.Pin.CID, owner); err == nil { // it may have just been removed
			it.Pin = p
		}
	}

	page, _, err := sv.findItems(ctx, ItemQuery{Owner: owner, Owned: true}, s)
	if err != nil {
		return t.Overview, err
	}
	if page.All > t.Items { // also count the items that have all their copies
		t.worst.add(s.rest)
	}

	t.Items, t.Counts, t.Here = page.All, page.Counts, page.Here
	t.Words = page.Words
	t.Counting = isCounting
	return sv.finishOverview(t), nil
}

func (sv *Surveyor) finishOverview(t *tally) Overview {
	t.Volunteer = sv.isVolunteer()
	t.New = len(sv.state.Authority().EverMembers()) == 1
	offline, isolated := sv.members.OfflineSince()
	if sv.isIncomplete() && len(offline) == len(sv.members.IDs())-1 { // nobody can send what is missing
		isolated = true
	}
	t.At, t.Copies = sv.members.Now().UTC(), sv.reports.View().Replication().Min
	if isolated {
		t.At = sv.lastContact()
	}
	if !isolated && sv.isCutOff() && !sv.members.IsEvicted() { // the peer has just started, and may still find the others
		t.Reading = true
	}
	if t.Counting {
		t.Age = sv.age()
		t.Reading = t.Reading || sv.snapshot.Load() == nil
	}
	t.finish(sv.isCutOff())
	return t.Overview
}

// isCutOff reports whether this peer lacks news from the others, so that it must call nothing safe.
func (sv *Surveyor) isCutOff() bool {
	return sv.members.IsAlone() || sv.members.IsEvicted() || sv.isIncomplete()
}

// isIncomplete reports whether items can be missing from the state, as after a restore from a backup.
func (sv *Surveyor) isIncomplete() bool { return sv.state.SigningPaused() != nil }

func (sv *Surveyor) lastContact() (last time.Time) {
	for _, id := range sv.members.IDs() {
		if at := sv.members.LastSeen(id); id != sv.self && at.After(last) {
			last = at
		}
	}
	return last.UTC()
}

// tally is an overview that is being computed.
type tally struct {
	Overview
	self  peer.ID
	worst worst
	sizes sharedSizes // clones share it, so they may only count items
}

func newTally(self peer.ID) *tally {
	return &tally{self: self, sizes: newSharedSizes(), Overview: Overview{
		Counts: map[ItemState]int{}, Words: map[Word]int{}, Reasons: map[pinset.Reason]Affected{}, Obstacles: []Obstacle{}, Fetching: []Item{},
	}}
}

func (t *tally) clone() *tally {
	c := *t
	c.Counts = maps.Clone(t.Counts)
	c.Words = maps.Clone(t.Words)
	c.Obstacles = slices.Clone(t.Obstacles)
	c.Fetching = slices.Clone(t.Fetching)
	c.NeedAt = slices.Clone(t.NeedAt)
	return &c
}

// count adds n items in a state. n can be negative.
func (t *tally) count(state ItemState, word Word, n int) {
	t.Items += n
	t.Counts[state] += n
	if t.Counts[state] == 0 {
		delete(t.Counts, state)
	}

	t.Words[word] += n
	if t.Words[word] == 0 {
		delete(t.Words, word)
	}
}

// countRows counts an item n times.
func (t *tally) countRows(it Item, n int) {
	t.count(it.State, it.Word(), n)
	if it.IsNotFound() {
		t.NotFound += n
	}
}

func (t *tally) add(it Item) {
	t.countRows(it, 1)
	t.addFetches(it)
	t.addHoles(it)
	t.addCopies(it)
}

func (t *tally) addHoles(it Item) {
	isPartlyFound := it.Remnant != nil && it.Copies == 0
	t.Holes = t.Holes || isPartlyFound || it.IsNotFound()
}

func (t *tally) addFetches(it Item) {
	isFetching := false
	for _, m := range it.Missing {
		switch m.Cause {
		case CauseFetching, CauseUnconfirmed, CauseQueued:
			t.Missing += t.sizes.growth(sumKey{field: "Missing", member: m.Peer}, it.Pin.CID, it.toFetch(m))
			isFetching = isFetching || m.Cause == CauseFetching
			t.Left = max(t.Left, m.Left)
		}
	}

	if isFetching && it.Missing[0].Cause != CauseUnfinished {
		t.Fetching = append(t.Fetching, it)
	}
}

func (t *tally) addCopies(it Item) {
	t.worst.add(worstOf(&it))
	if it.State != ItemSafe && it.State != ItemPartial {
		t.addObstacles(it)
	}
}

func (t *tally) addObstacles(it Item) {
	if it.State == ItemShort && mayNeedSpace(it.Missing[0]) {
		t.NeedSpace += t.sizes.growth(sumKey{field: "NeedSpace"}, it.Pin.CID, it.lacking())
		t.addNeeds(it)
	}

	missing := it.Missing
	if it.State == ItemFailed || it.State == ItemLost { // no member can make a copy, and missing[0] contains the reason
		missing = missing[:1]
	}

	var counted []pinset.Reason
	for _, m := range missing {
		switch m.Cause {
		case CauseFetching, CauseUnconfirmed, CauseQueued, CauseUnfinished:
			continue
		case CauseNoProvider: // nobody has the data, so list this once and not for each member
			m.Peer, m.Name = "", ""
			if m.Reason == pinset.ReasonSearching || m.Reason == pinset.ReasonNoNetwork {
				m.Reason = pinset.ReasonNotFound
			}
		}

		i := slices.IndexFunc(t.Obstacles, func(o Obstacle) bool { return o.Cause == m.Cause && o.Reason == m.Reason && o.Peer == m.Peer })
		if i < 0 {
			i, m.Progress, m.Left = len(t.Obstacles), pinset.Progress{}, 0
			t.Obstacles = append(t.Obstacles, Obstacle{MissingCopy: m})
		}

		o := &t.Obstacles[i]
		if m.Since.Before(o.Since) {
			o.Since, o.Error = m.Since, m.Error
		}
		if !m.Retry.IsZero() && (o.Retry.IsZero() || m.Retry.Before(o.Retry)) {
			o.Retry = m.Retry
		}

		o.Items++
		o.Bytes += t.sizes.growth(sumKey{field: "Obstacles", cause: m.Cause, reason: m.Reason, member: m.Peer}, it.Pin.CID, it.Size)
		if isRow(it.Pin) {
			o.Rows++
		}
		if !slices.Contains(counted, m.Reason) {
			counted = append(counted, m.Reason)
			t.Reasons[m.Reason] = t.Reasons[m.Reason].with(it)
		}
	}
}

// mayNeedSpace reports whether more lent space can make up for a missing copy.
func mayNeedSpace(m MissingCopy) bool {
	return m.Cause != CauseTooFew && m.Cause != CauseDiskAway && !m.refusesAnyway()
}

// addNeeds counts an item for the members that would make a copy of it if they had space. These
// are the ones that refuse it. If none does, this peer can help, unless it has a copy already.
func (t *tally) addNeeds(it Item) {
	var helpers []MissingCopy
	for _, m := range it.Missing {
		if m.Cause == CauseFull && !m.refusesAnyway() {
			helpers = append(helpers, m)
		}
	}

	if len(helpers) == 0 && !slices.Contains(it.Holders, t.self) {
		helpers = []MissingCopy{{Peer: t.self}}
	}
	for _, m := range helpers {
		i := slices.IndexFunc(t.NeedAt, func(n SpaceNeed) bool { return n.Peer == m.Peer })
		if i < 0 {
			i = len(t.NeedAt)
			t.NeedAt = append(t.NeedAt, SpaceNeed{Peer: m.Peer, Self: m.Peer == t.self})
		}
		t.NeedAt[i].Name = cmp.Or(t.NeedAt[i].Name, m.Name)
		t.NeedAt[i].Bytes += t.sizes.growth(sumKey{field: "NeedAt", member: m.Peer}, it.Pin.CID, cmp.Or(it.Share(m.Peer).Refused, it.Size))
	}
}

func (t *tally) finish(isolated bool) {
	t.Fewest, t.FewestOnline = t.worst.count.Copies, t.worst.count.Online
	t.Coded, t.MembersNeeded = t.worst.coded, t.worst.members
	slices.SortFunc(t.NeedAt, func(a, b SpaceNeed) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Peer, b.Peer)) })
	slices.SortFunc(t.Obstacles, func(a, b Obstacle) int {
		return cmp.Or(cmp.Compare(b.Items, a.Items), cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Peer, b.Peer))
	})
	slices.SortFunc(t.Fetching, func(a, b Item) int { // oldest first, so that a new fetch does not move the others in the list
		return cmp.Or(a.Missing[0].Since.Compare(b.Missing[0].Since), pinset.CompareCIDs(a.Pin.CID, b.Pin.CID))
	})
	t.Fetching = t.Fetching[:min(len(t.Fetching), maxFetching)]
	switch {
	case isolated || t.Reading:
		t.State = SafetyUnknown
	case t.Lost() > 0:
		t.State = SafetyLost
	case t.Counts[ItemShort] > 0:
		t.State = SafetyShort
	case t.Counts[ItemFetching]+t.Counts[ItemWaiting] > 0:
		t.State = SafetyBusy
	case t.Counting:
		t.State = SafetyUnknown
	case t.NotFound+t.Partial() > 0:
		t.State = SafetyNotFound
	default:
		t.State = SafetySafe
	}
}
