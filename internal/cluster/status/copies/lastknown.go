package copies

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/pinset"
)

// LastKnown reads the report of each member against the state that its author knew. What a report proves
// then stays until its author's next one, whatever the others write.
//
// That is what people see. Nothing may be deleted on its word, because the author may give up a copy as soon
// as it hears of a change. A LastKnown has the reports of one moment, and is safe for concurrent use.
type LastKnown struct {
	c       *Coverage
	view    *allocation.View
	state   pinset.StateSummary
	members []peer.ID
	reports []reading // for each of the members
}

// reading is a report with the state that its author knew.
type reading struct {
	*StatusReport // nil if the member has sent none

	past     identity.Past
	then     *allocation.View // the author's members and policy; nil if they cannot be rebuilt
	knowsAll bool             // whether the author knew all of LastKnown.state
	isReborn bool             // whether the author has left and joined again since
}

// isExact reports whether the author knew nothing beyond the report's vector. Otherwise it may have acted on a
// later change, and so may no longer list a pin that it lacks.
func (s *StatusReport) isExact() bool { return len(s.Digest) > 0 }

// lastKnownCache has the last result of Coverage.LastKnown.
type lastKnownCache struct {
	mu   sync.Mutex
	last *LastKnown

	former map[*StatusReport]reading // for the last reports of former members
}

// LastKnown returns the reports that count now.
func (c *Coverage) LastKnown(ctx context.Context) *LastKnown {
	c.lastKnown.mu.Lock()
	defer c.lastKnown.mu.Unlock()
	old := c.lastKnown.last
	if old != nil && old.isCurrent() {
		return old
	}

	ctx = context.WithoutCancel(ctx) // later callers rely on the result
	l := &LastKnown{c: c, state: c.state.Summary(), view: c.View()}
	vector := c.state.Vector()
	knowsPolicy := c.knowledgeOfPolicy(ctx)
	for _, m := range c.state.Authority().Members() {
		r := old.readingOf(m.Peer)
		if s := c.Counted(m.Peer); s != r.StatusReport {
			r = reading{StatusReport: s}
		}
		if r.StatusReport != nil {
			l.complete(&r, knowsPolicy(r.StatusReport))
			r.knowsAll = maps.Equal(r.Vector, vector)
			r.isReborn = r.then != nil && r.then.Incarnation(m.Peer) != m.Incarnation
		}
		l.members = append(l.members, m.Peer)
		l.reports = append(l.reports, r)
	}

	c.lastKnown.last = l
	return l
}

func (l *LastKnown) isCurrent() bool {
	now := l.c.state.Summary()
	if now.Digest != l.state.Digest || now.Blocks != l.state.Blocks || l.c.View() != l.view {
		return false
	}
	for i, id := range l.members {
		if l.c.Counted(id) != l.reports[i].StatusReport {
			return false
		}
	}
	return true
}

// readingOf returns zero for a peer without a report. l can be nil.
func (l *LastKnown) readingOf(id peer.ID) reading {
	if l == nil || !slices.Contains(l.members, id) {
		return reading{}
	}
	return l.reports[slices.Index(l.members, id)]
}

// complete finds the state that the author of a report knew, unless the reading has it.
func (l *LastKnown) complete(r *reading, knowsPolicy bool) {
	if r.past == nil {
		r.past = l.c.state.Past(r.Vector, r.isExact())
	}
	remembered := l.c.ByDigest(r.View)
	if remembered != nil && knowsPolicy {
		r.then = remembered
	}
	if r.then != nil {
		return
	}

	a, err := r.past.Authority()
	if err != nil {
		return // the deltas that the report names may still arrive
	}
	members, policy := membership.AllocationInput(a)
	if remembered != nil {
		members = remembered.Members()
	}
	if then := allocation.NewView(members, policy); then.Digest() == r.View {
		r.then = l.shared(then)
	}
}

// shared returns an equal view that is in use, or else the given one. A new view has to compute its plans again.
func (l *LastKnown) shared(v *allocation.View) *allocation.View {
	inUse := []*allocation.View{l.view, l.c.ByDigest(v.Digest())}
	for _, r := range l.reports {
		inUse = append(inUse, r.then)
	}
	if old := l.c.lastKnown.last; old != nil {
		for _, r := range old.reports {
			inUse = append(inUse, r.then)
		}
	}

	for _, other := range inUse {
		if other != nil && other.Digest() == v.Digest() && other.Policy() == v.Policy() {
			return other
		}
	}
	return v
}

// ViewOf returns the members and the policy that a member's report is read with, or nil. isLoose is true if
// the report proves only the copies that are assigned to the member in the present view, too.
func (l *LastKnown) ViewOf(id peer.ID) (then *allocation.View, isLoose bool) {
	r := l.readingOf(id)
	return r.then, r.then != nil && l.isLoose(&r)
}

// isLoose reports whether the author may have given up copies that r.then assigns to it. That is so if it has left
// and joined again since. It is also so if the policy has changed and the report is not exact, because the author
// may already have acted on the new policy.
func (l *LastKnown) isLoose(r *reading) bool {
	return r.isReborn || !r.isExact() && r.then.Policy() != l.view.Policy()
}

// Proofs is what the reports say about a CID.
type Proofs struct {
	Copies []Proof

	// Behind has the members whose next report can prove something else, even if it does not name the CID.
	Behind []peer.ID
}

// Proof is a copy that its member has reported.
type Proof struct {
	Member peer.ID
	Mode   pinset.Mode
}

// Of returns the mode of a member's copy.
func (p Proofs) Of(id peer.ID) (mode pinset.Mode, hasCopy bool) {
	for _, c := range p.Copies {
		if c.Member == id {
			return c.Mode, true
		}
	}
	return mode, false
}

// Proofs returns the copies of a CID, also those of members to which it is not assigned. The caller decides
// whether a member still counts. A copy has less than a.Mode only if no more is assigned to its member.
func (l *LastKnown) Proofs(ctx context.Context, a Assignment) (out Proofs) {
	if len(a.Pins) == 0 {
		return out
	}
	q := l.newQuestion(a)
	out.Copies = make([]Proof, 0, len(a.Holders))
	for i, id := range l.members {
		r := &l.reports[i]
		if !q.isOpenFor(r) {
			continue
		}

		found := q.read(ctx, r)
		if found.isBehind {
			out.Behind = append(out.Behind, id)
		}
		if found.hasCopy && q.isEnough(id, found.mode) && !l.c.store.Disputed(id, q.hash) {
			out.Copies = append(out.Copies, Proof{id, found.mode})
		}
	}
	return out
}

// MayHave reports whether a member's report proves a copy of a CID, or may be about one but cannot be read with certainty.
func (l *LastKnown) MayHave(ctx context.Context, a Assignment, id peer.ID) bool {
	q := l.newQuestion(a)
	return q.mayHave(ctx, l.readingOf(id))
}

// FormerHolders returns the former members for which MayHave was true when they went.
func (l *LastKnown) FormerHolders(ctx context.Context, a Assignment) (ids []peer.ID) {
	q := l.newQuestion(a)
	for _, s := range l.c.store.ofFormerMembers() {
		if q.mayHave(ctx, l.formerReading(ctx, s)) {
			ids = append(ids, s.Author)
		}
	}
	return ids
}

func (l *LastKnown) formerReading(ctx context.Context, s *StatusReport) reading {
	cache := &l.c.lastKnown
	cache.mu.Lock()
	defer cache.mu.Unlock()
	r, isRead := cache.former[s]
	if !isRead {
		r.StatusReport = s
		l.complete(&r, l.c.KnowsPolicy(ctx, s))
		cache.former[s] = r
	}
	return r
}

func (q *question) mayHave(ctx context.Context, r reading) bool {
	if !q.isOpenFor(&r) || q.c.store.Disputed(r.Author, q.hash) {
		return false
	}

	a, id := q.a, r.Author
	found := q.read(ctx, &r)
	if found.hasCopy {
		return q.isEnough(id, found.mode) && found.mode == a.Mode
	}

	// A pin keeps its time when it is changed or restored.
	mayHaveHeld := func(p pinset.Pin) bool {
		wasHolder := r.then == nil || a.Includes(id) || r.then.Holds(id, allocation.ItemOf(p, a.Size))
		return wasHolder && p.Type().HasHolders() && !p.Created.After(r.At)
	}
	return found.isUnsure && slices.ContainsFunc(a.Pins, mayHaveHeld)
}

// question is one CID, about which the reports of all members are read.
type question struct {
	*LastKnown
	a           Assignment
	hash        uint64
	isUnchanged bool        // whether the state is still that of the LastKnown; otherwise the pins can be newer
	pins        []pinOrigin // for each of a.Pins; nil until a report needs them
}

// pinOrigin is what it takes to tell whether the author of a report knew a pin. It is read once for all reports.
type pinOrigin struct {
	author    peer.ID
	seq       uint64
	err       error
	isNew     bool                     // whether the pin is known to have no earlier value
	knowsSize func(*StatusReport) bool // nil until it is needed
}

func (l *LastKnown) newQuestion(a Assignment) question {
	return question{LastKnown: l, a: a, hash: ItemHash(a.Pins[0].CID), isUnchanged: l.c.state.Summary().Digest == l.state.Digest}
}

// isOpenFor reports whether a report can prove a copy at all.
func (q *question) isOpenFor(r *reading) bool {
	return r.StatusReport != nil && !r.DiskAway && !r.Except.Lacks(q.hash)
}

// isEnough reports whether a copy has all that the CID needs, or all that is assigned to its member.
func (q *question) isEnough(id peer.ID, mode pinset.Mode) bool {
	needsMore := func(p pinset.Pin) bool {
		return p.Mode == pinset.Recursive && q.view.Holds(id, allocation.ItemOf(p, q.a.Size))
	}
	return mode == pinset.Recursive || q.a.Mode == pinset.Direct || q.a.Includes(id) && !slices.ContainsFunc(q.a.Pins, needsMore)
}

// finding is what one report says about a CID.
type finding struct {
	hasCopy  bool
	mode     pinset.Mode
	isBehind bool // see Proofs.Behind
	isUnsure bool // whether the member may have a copy that the report does not prove
}

func (f *finding) add(mode pinset.Mode) {
	if !f.hasCopy || mode == pinset.Recursive {
		f.mode = mode
	}
	f.hasCopy = true
}

func (q *question) read(ctx context.Context, r *reading) (f finding) {
	isSurplus, isTemporary := r.Except.Has(q.hash, Surplus), r.Except.Has(q.hash, HeldTemporary)
	knewRecursive := false
	for i := range q.a.Pins {
		p := &q.a.Pins[i]
		if !q.knows(ctx, r, i) {
			p = q.earlier(r, i)
			f.isBehind = f.isBehind || !q.pins[i].isNew || isSurplus || isTemporary
		}
		if p == nil {
			f.isUnsure = true
			continue
		}

		knewRecursive = knewRecursive || p.Mode == pinset.Recursive
		q.addAssigned(ctx, r, i, p, &f)
	}

	// A surplus copy is as deep as the deepest pin that its member knew. A temporary one that is not also listed
	// as surplus can be for a direct pin, even for one that has been removed since.
	switch {
	case !isSurplus && !isTemporary, r.isReborn:
	case knewRecursive && isSurplus:
		f.add(pinset.Recursive)
	default:
		f.add(pinset.Direct)
	}
	return f
}

// addAssigned adds the copy that was assigned to the author of a report. known is its value of q.a.Pins[i].
func (q *question) addAssigned(ctx context.Context, r *reading, i int, known *pinset.Pin, f *finding) {
	current := &q.a.Pins[i]
	switch {
	case r.then == nil:
		f.isUnsure = true
	case !q.holds(r.then, r.Author, known): // the pin was not assigned to the author
	case !q.knowsSize(ctx, r, i): // a large size changes the holders, and the author may not have known it
		f.isUnsure = true
		f.isBehind = true
	case !r.isExact() && known != current && !q.holds(r.then, r.Author, current): // the author may have known the present pin; see isExact
		f.isUnsure = true
	case q.isLoose(r) && !q.holds(q.view, r.Author, current):
		f.isUnsure = true
	default:
		f.add(known.Mode)
	}
}

func (q *question) holds(view *allocation.View, id peer.ID, p *pinset.Pin) bool {
	if view == q.view && len(q.a.Pins) == 1 && p == &q.a.Pins[0] {
		return q.a.Includes(id)
	}
	return view.Holds(id, allocation.ItemOf(*p, q.a.Size))
}

// knows reports whether the author of a report knew the present value of a pin.
func (q *question) knows(ctx context.Context, r *reading, i int) bool {
	if r.knowsAll && q.isUnchanged {
		return true
	}
	if q.pins == nil {
		q.pins = make([]pinOrigin, len(q.a.Pins))
		for i := range q.pins {
			o := &q.pins[i]
			o.author, o.seq, o.err = q.c.state.Origin(ctx, q.a.Pins[i].Key())
		}
	}
	o := &q.pins[i]
	return o.err == nil && r.Knows(q.c.state, o.author, o.seq)
}

// knowsSize must be called after knows.
func (q *question) knowsSize(ctx context.Context, r *reading, i int) bool {
	if r.knowsAll && q.isUnchanged {
		return true
	}
	o := &q.pins[i]
	if o.knowsSize == nil {
		o.knowsSize = q.c.knowledgeOfSize(ctx, q.a.Pins[i])
	}
	return o.knowsSize(r.StatusReport)
}

// earlier returns the value that a pin had for the author of a report, who did not know the present one. It
// returns nil if there was none, or if that is not certain.
func (q *question) earlier(r *reading, i int) *pinset.Pin {
	p := &q.a.Pins[i]
	if q.pins[i].isNew {
		return nil
	}

	value, hasHistory := r.past.Value(p.Key())
	q.pins[i].isNew = !hasHistory
	if value == nil {
		return nil
	}
	old, err := pinset.Decode(p.CID, p.Owner, value)
	if err != nil {
		return nil
	}
	if p.Size >= pinset.LargeDAG && q.a.Size == 0 { // the caller has put the published size into the pin
		old.Size = p.Size
	}
	return &old
}
