package overview

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

const maxFetching = 10

// fewPins is a number of pins that this peer can read and compare without a noticeable delay.
var fewPins = 20_000

// Overview returns the verdict, and whether all items have their copies according to the latest reports.
// It fails only if ctx ends.
func (ag *Aggregator) Overview(ctx context.Context) (Overview, error) {
	return ag.overview(ctx, judge.MaxFetchesAge)
}

// overview is Overview with a maximum age of what the members say about their fetches.
func (ag *Aggregator) overview(ctx context.Context, fetchesAge time.Duration) (Overview, error) {
	s, count, err := ag.count(ctx, fetchesAge)
	if err != nil {
		return Overview{}, err
	}

	t := ag.tally(s)
	t.Here = ag.itemsHere(s)
	return ag.finishOverview(t, count, slices.Concat(ag.checkItems(s), ag.checks(), ag.probe(ctx))), nil
}

// countResult says why a snapshot is not current. It is zero if the snapshot is.
type countResult struct {
	isRunning bool
	err       error
}

// count is like latest, but a count that fails is a result, too.
func (ag *Aggregator) count(ctx context.Context, fetchesAge time.Duration) (*snapshot, countResult, error) {
	if ag.isJoining() {
		return ag.last().outdated(), countResult{isRunning: true}, nil
	}

	s, isCounting, err := ag.latest(ctx, fetchesAge)
	if err != nil {
		return ag.last().outdated(), countResult{err: err}, ctx.Err()
	}
	return s, countResult{isRunning: isCounting}, nil
}

func (ag *Aggregator) isJoining() bool {
	return !ag.members.IsMember(ag.self) && !ag.members.IsOut()
}

func (ag *Aggregator) itemsHere(s *snapshot) int {
	if r := ag.reports.Latest(ag.self); r != nil {
		return max(0, int(r.Items)-s.derivedHere)
	}
	return 0
}

// tally returns the sums of a snapshot. The state of newer pins is unknown.
func (ag *Aggregator) tally(s *snapshot) *tally {
	t := s.sum.clone()
	t.Counts = proven(t.Counts, !s.isOutdated)
	if added := int(ag.state.Summary().Count) - int(s.pins); added > 0 {
		t.count(pinset.StateUnknown, added)
	}
	return t
}

// Totals sums up the items for other features. It returns false while counting them takes too long.
func (ag *Aggregator) Totals() (pinset.Totals, bool) {
	s, isCounting, err := ag.latest(ag.tasks.Context(), time.Minute)
	if err != nil {
		return pinset.Totals{}, false
	}
	t := ag.tally(s)
	return pinset.Totals{Items: t.Items, Safe: t.Counts[pinset.StateSafe], Lost: t.Lost(), Bytes: s.bytes}, !isCounting
}

// ShortItems returns the number of items that have too few copies, without those that no member has ever had.
func (ag *Aggregator) ShortItems(ctx context.Context) (int, error) {
	s, err := ag.await(ctx)
	if err != nil {
		return 0, err
	}
	return s.short, nil
}

// Risk says why items are not safe, or why this peer cannot tell, and names none of them. It returns ""
// if every item that has arrived has its copies or is getting them.
func (ag *Aggregator) Risk(ctx context.Context) (string, error) {
	o, err := ag.Overview(ctx)
	if o.CutOff {
		return titleCutOff, err
	}
	title, _ := o.counting(pinset.StateLost, pinset.StateNoCopyOnline, pinset.StateShortOfCopies)
	return title, err
}

// OverviewOf is like Overview, but only looks at the pins of one owner.
func (ag *Aggregator) OverviewOf(ctx context.Context, owner string) (Overview, error) {
	t := newTally(ag.self)
	s, count, err := ag.count(ctx, judge.MaxFetchesAge)
	if err != nil {
		return t.Overview, err
	}

	t.sizes.items = s.sum.sizes.items
	t.isPartial = true
	own := newShortages(s.shortages.situation)
	for k, e := range s.entries.All {
		if e.details == nil || !e.hasOwner(owner) {
			continue
		}
		if until := e.remarks().until; !until.IsZero() {
			t.Ending.add(1, until)
		}
		if !e.lacksCopy {
			continue
		}

		it := e.item(k)
		it.Pin = pinset.Pin{CID: k, Owner: owner}
		current, isOlder := s.older[k]
		if !isOlder {
			current = 1
		}
		a := affected(isRow(it.Pin), 1, min(current, 1))
		t.add(it, a)
		own.add(it, e, a)
	}
	for i := range t.Fetching {
		it := &t.Fetching[i]
		if p, err := ag.state.Pin(ctx, it.Pin.CID, owner); err == nil { // it may have just been removed
			it.Pin = p
		}
	}

	page, _, err := ag.findItems(ctx, ItemQuery{Owner: owner, Owned: true}, s, true)
	if err != nil {
		return t.Overview, err
	}
	if page.All > t.Items { // also count the items that have all their copies
		t.worst.add(s.rest)
	}

	t.Items = page.All
	t.Counts = page.Counts
	t.Here = page.Here
	t.Stalled = own.stalled
	found := ag.checkShortages(&own)
	for i := range found {
		found[i].Detail = found[i].Kind.Detail // the example can have the name that another owner has given it
	}
	for _, f := range slices.Concat(ag.checks(), ag.probe(ctx)) {
		found = append(found, f.WithoutNames())
	}

	o := ag.finishOverview(t, count, found)
	for i := range o.Findings {
		o.Findings[i].Subject = ""
	}
	return o, nil
}

// finishOverview adds the proofs, the states of the problems, and the verdict.
func (ag *Aggregator) finishOverview(t *tally, count countResult, findings []health.Finding) Overview {
	t.finish()
	if !t.isPartial {
		t.Left = max(t.Left, ag.pace.left()) // each fetch knows only its own time
	}
	t.Volunteer = ag.isVolunteer()
	t.Linked = ag.members.ShareLowerCluster()
	t.New = len(ag.state.Authority().EverMembers()) == 1
	t.At = ag.clock.Now().UTC()
	t.Copies = ag.reports.View().Replication().Min

	p := ag.proofs(count)
	t.Counts = proven(t.Counts, p.Heard.Holds)
	t.Counting = !p.Counted.Holds
	if t.Counting {
		t.Age = ag.age()
	}
	t.Reading = count.isRunning && p.Counted.Age == 0 || !p.Heard.Holds && ag.mayStillFindOthers()
	t.CutOff = !p.Heard.Holds && !t.Reading
	if t.CutOff {
		t.At = ag.lastContact()
	}

	// Without current counts, views show neither obstacles nor members.
	for i := range findings {
		findings[i].InOverview = findings[i].InOverview && !t.Reading && !t.CutOff
	}
	findings = ag.members.Present(append(findings, ag.checkProofs(p, t.Reading, count.err)...))

	moment := ag.members.Moment()
	if !t.isPartial {
		ag.problems.Observe(moment, findings)
	}
	t.Findings = withFewTips(ag.problems.Judge(moment, findings))
	t.Conclude(p.Proofs)
	return t.Overview
}

// Conclude asks the judge for State and Verdict, and puts them into words. It reads the counts and the findings.
func (o *Overview) Conclude(p judge.Proofs) {
	o.State = judge.Worst(o.counts(), p)
	o.Verdict = judge.Cluster(o.counts(), o.Findings, p)
	o.setTitle()
}

func (o *Overview) counts() judge.Counts {
	return judge.Counts{States: o.Counts, Stalled: o.Stalled, Coming: o.Coming, Moving: o.Moving.Items, NeverShared: o.New}
}

// mayStillFindOthers reports whether this peer hears nobody only because it has just started.
func (ag *Aggregator) mayStillFindOthers() bool {
	offline, isolated := ag.members.OfflineSince()
	lacksSender := ag.isIncomplete() && len(offline) == len(ag.members.IDs())-1 // nobody can send what is missing
	return !isolated && !lacksSender && !ag.members.IsOut()
}

// isIncomplete reports whether items can be missing from the state, as after a restore from a backup.
func (ag *Aggregator) isIncomplete() bool { return ag.state.SigningPaused() != nil }

func (ag *Aggregator) lastContact() (last time.Time) {
	for _, id := range ag.members.IDs() {
		if at := ag.members.LastSeen(id); id != ag.self && at.After(last) {
			last = at
		}
	}
	return last.UTC()
}

// tally is an overview that is being computed.
type tally struct {
	Overview
	self   peer.ID
	worst  worst
	queued int         // number of missing copies that members fetch, or will
	sizes  sharedSizes // clones share it, so they may only count items

	isPartial bool // whether it has only the pins of one owner
}

func newTally(self peer.ID) *tally {
	return &tally{self: self, sizes: newSharedSizes(), Overview: Overview{
		Counts: map[pinset.State]int{}, Reasons: map[pinset.Reason]Affected{}, Obstacles: []Obstacle{}, Fetching: []Item{},
	}}
}

func (t *tally) clone() *tally {
	c := *t
	c.Counts = maps.Clone(t.Counts)
	c.Obstacles = slices.Clone(t.Obstacles)
	c.Fetching = slices.Clone(t.Fetching)
	c.NeedAt = slices.Clone(t.NeedAt)
	return &c
}

// count adds n items in a state.
func (t *tally) count(state pinset.State, n int) {
	if n > 0 {
		t.Items += n
		t.Counts[state] += n
	}
}

// countOlder notes that n of the counted items are older versions. Clones share the map, so they may not call it.
func (t *tally) countOlder(state pinset.State, n int) {
	if n == 0 {
		return
	}
	if t.Older == nil {
		t.Older = map[pinset.State]int{}
	}
	t.Older[state] += n
}

// recount moves n items to another state.
func (t *tally) recount(from, to pinset.State, n int) {
	t.count(to, n)
	t.Items -= n
	t.Counts[from] -= n
	if t.Counts[from] == 0 {
		delete(t.Counts, from)
	}
}

func (t *tally) add(it Item, a Affected) {
	t.count(it.State, 1)
	if !it.HasMinimum() {
		t.countOlder(it.State, a.Older)
	}
	t.Coming += it.Coming()
	t.addFetches(it, a)
	t.addHoles(it)
	t.addCopies(it, a)
}

func (t *tally) addHoles(it Item) {
	isPartlyFound := it.Remnant != nil && it.Copies == 0
	t.Holes = t.Holes || isPartlyFound || it.State == pinset.StateNotFound
}

func (t *tally) addFetches(it Item, a Affected) {
	if it.IsMoving {
		t.Moving = t.Moving.Plus(a)
	}

	isFetching := false
	for _, m := range it.Missing {
		switch m.Cause {
		case judge.CauseFetching, judge.CauseUnconfirmed, judge.CauseQueued:
			t.Missing += t.sizes.growth(sumKey{field: "Missing", member: m.Peer}, it.Pin.CID, it.toFetch(m))
			isFetching = isFetching || m.Cause == judge.CauseFetching
			t.Left = max(t.Left, m.Left)
			t.queued++
		}
	}

	if isFetching && it.Missing[0].Cause != judge.CauseUnfinished {
		t.Fetching = append(t.Fetching, it)
	}
}

func (t *tally) addCopies(it Item, a Affected) {
	t.worst.add(worstOf(&it))
	if it.IsMoving || it.State != pinset.StateSafe && it.State != pinset.StatePartlyFound && !it.State.LacksKeys() {
		t.addObstacles(it, a)
	}
}

func (t *tally) addObstacles(it Item, a Affected) {
	needsHelp := it.State == pinset.StateShortOfCopies || it.State == pinset.StateRefused || it.IsStalled
	if needsHelp && mayNeedSpace(it.Missing[0]) {
		t.NeedSpace += t.sizes.growth(sumKey{field: "NeedSpace"}, it.Pin.CID, it.lacking())
		t.addNeeds(it)
	}

	var counted []pinset.Reason
	for _, m := range it.Causes() {
		switch m.Cause {
		case judge.CauseFetching, judge.CauseUnconfirmed, judge.CauseQueued, judge.CauseUnfinished:
			continue
		case judge.CauseNoProvider: // nobody has the data, so list this once and not for each member
			m.Peer = ""
			m.Name = ""
			if m.Reason == pinset.ReasonSearching || m.Reason == pinset.ReasonNoNetwork {
				m.Reason = pinset.ReasonNotFound
			}
		}

		i := slices.IndexFunc(t.Obstacles, func(o Obstacle) bool { return o.Cause == m.Cause && o.Reason == m.Reason && o.Peer == m.Peer })
		if i < 0 {
			i = len(t.Obstacles)
			m.Progress = pinset.Progress{}
			m.Left = 0
			t.Obstacles = append(t.Obstacles, Obstacle{MissingCopy: m})
		}

		o := &t.Obstacles[i]
		if m.Since.Before(o.Since) {
			o.Since = m.Since
			o.Error = m.Error
		}
		if !m.Retry.IsZero() && (o.Retry.IsZero() || m.Retry.Before(o.Retry)) {
			o.Retry = m.Retry
		}

		o.HasData = o.HasData || m.HasData
		o.Items += a.Items
		o.Rows += a.Rows
		o.Older += a.Older
		o.Bytes += t.sizes.growth(sumKey{field: "Obstacles", cause: m.Cause, reason: m.Reason, member: m.Peer}, it.Pin.CID, it.Size)
		if !slices.Contains(counted, m.Reason) {
			counted = append(counted, m.Reason)
			t.Reasons[m.Reason] = t.Reasons[m.Reason].Plus(a)
		}
	}
}

// mayNeedSpace reports whether more lent space can make up for a missing copy.
func mayNeedSpace(m judge.MissingCopy) bool {
	return m.Cause != judge.CauseTooFew && m.Cause != judge.CauseDiskAway && !m.RefusesAnyway()
}

// addNeeds counts an item for the members that would make a copy of it if they had space. These
// are the ones that refuse it. If none does, this peer can help, unless it has a copy already.
func (t *tally) addNeeds(it Item) {
	var helpers []judge.MissingCopy
	for _, m := range it.Missing {
		if m.Cause == judge.CauseFull && !m.RefusesAnyway() {
			helpers = append(helpers, m)
		}
	}

	if len(helpers) == 0 && !slices.Contains(it.Holders, t.self) {
		helpers = []judge.MissingCopy{{Peer: t.self}}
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

func (t *tally) finish() {
	t.Coming = max(t.Coming, t.Moving.Items) // scripts wait for 0 before the next host goes
	t.Fewest = t.worst.count.Copies
	t.FewestOnline = t.worst.count.Online
	t.Coded = t.worst.coded
	t.MembersNeeded = t.worst.members
	slices.SortFunc(t.NeedAt, func(a, b SpaceNeed) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Peer, b.Peer)) })
	slices.SortFunc(t.Obstacles, func(a, b Obstacle) int {
		return cmp.Or(cmp.Compare(b.Items, a.Items), cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Peer, b.Peer))
	})
	slices.SortFunc(t.Fetching, func(a, b Item) int { // oldest first, so that a new fetch does not move the others in the list
		return cmp.Or(a.Missing[0].Since.Compare(b.Missing[0].Since), pinset.CompareCIDs(a.Pin.CID, b.Pin.CID))
	})
	t.Fetching = t.Fetching[:min(len(t.Fetching), maxFetching)]
}
