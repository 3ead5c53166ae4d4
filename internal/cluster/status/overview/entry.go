package overview

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

// entry is what the catalog keeps of a CID. It is small, because a million CIDs can lack copies.
type entry struct {
	size    uint64
	created int64 // in Unix seconds
	*class
	details *details // nil if the CID has all its copies, and no remarks
}

// class is what many CIDs have in common. They share one value, which is never modified.
type class struct {
	owners        string // of the listed pins, each followed by ownerEnd
	pins          int    // number of these
	items         int    // see countItemsOf; older versions are included
	inLists       bool   // whether a list has one of the pins
	isPlain       bool   // whether it is one entry in the list of items, and follows no other version
	isDerivedHere bool   // whether it has only derived pins, and this peer has it
	worst         worst
	lacksCopy     bool // whether a holder lacks it, or no copy can be reached; it can be safe all the same

	state         pinset.State
	isAlone       bool // whether it has its copy, and no other member could make one
	hasMinimum    bool // see judge.Answer.HasMinimum
	isSought      bool // see judge.Answer.IsSought
	isStalled     bool // see judge.Answer.IsStalled
	isMoving      bool // see judge.Answer.IsMoving
	isShort       bool // whether it has too few copies, although it was added completely, and more can be had
	isPlaceholder bool
	want          int
	had           bool
	firstOwner    string // see firstItem
	formerHolders string // if no member has a copy: names of the former members that had one, separated by ownerEnd
}

const ownerEnd = "\x00"

// allOwners yields the owners of the listed pins.
func (c *class) allOwners(yield func(string) bool) {
	for rest := c.owners; rest != ""; {
		var owner string
		owner, rest, _ = strings.Cut(rest, ownerEnd)
		if !yield(owner) {
			return
		}
	}
}

func (c *class) hasOwner(owner string) bool {
	return strings.Contains(ownerEnd+c.owners, ownerEnd+owner+ownerEnd)
}

// isOnlyInLists reports whether only lists have pinned the CID; see AreRows.
func (c *class) isOnlyInLists() bool { return c.inLists && c.items == 0 }

// details says what a CID lacks.
type details struct {
	since    int64 // since when it is short, in Unix nanoseconds; for a placeholder, when it last grew
	progress progress
	size     uint64 // see Item.Size
	holders  []peer.ID
	missing  []*judge.MissingCopy // shared like a class
	whole    *Item                // set if the fields above are not enough for the overview
	remarks  *remarks             // can be nil
}

// remarks is what can be said about a CID even if it has all its copies.
type remarks struct {
	risk      *householdRisk
	until     time.Time // see judge.Answer
	omitted   int
	isDropped bool // whether only sources have pinned it, and no longer have it
}

// remarksOf returns nil for most CIDs.
func remarksOf(view *allocation.View, pins []pinset.Pin, it *Item) *remarks {
	r := remarks{risk: riskOf(view, pins, it), until: it.Until, omitted: it.Omitted}
	if pins[0].Notes != nil && pins[0].Notes.List { // an archive's list only goes when a newer one has come
		r.until = time.Time{}
	}

	isHeld := slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Notes != nil && p.Notes.Locked != "" })
	if r == (remarks{}) && !isHeld {
		return nil
	}

	isOtherItem := func(p pinset.Pin) bool { return p.Type().Listed() && p.Type().Purpose != pinset.PurposeSource }
	r.isDropped = (isHeld || !r.until.IsZero()) && !slices.ContainsFunc(pins, isOtherItem)
	return new(r)
}

func (e *entry) remarks() remarks {
	if e.details == nil || e.details.remarks == nil {
		return remarks{}
	}
	return *e.details.remarks
}

// since returns details.since, or zero.
func (e *entry) since() time.Time {
	if e.details == nil || e.details.since == 0 {
		return time.Time{}
	}
	return time.Unix(0, e.details.since)
}

// sizeOnDisk returns the size of what the members have of a CID, in bytes.
func (e *entry) sizeOnDisk() uint64 {
	if e.worst.count.Copies > 0 {
		return e.size
	}
	if e.lacksCopy && e.details.whole != nil {
		if r := e.details.whole.Remnant; r != nil && r.Copies > 0 {
			return r.Size
		}
	}
	return 0
}

func (e *entry) lacksFor(cause judge.Cause) bool {
	return e.lacksCopy && slices.ContainsFunc(e.details.missing, func(m *judge.MissingCopy) bool { return m.Cause == cause })
}

// item returns what the sums need of a CID that lacks a copy. Its pin may have only a CID and an owner.
func (e *entry) item(k cid.Cid) Item {
	d := e.details
	if d.whole != nil {
		return *d.whole
	}

	it := Item{Pin: pinset.Pin{CID: k, Owner: e.firstOwner}}
	it.Answer = judge.Answer{
		State: e.state, IsStalled: e.isStalled, IsMoving: e.isMoving, Omitted: e.remarks().omitted, Size: d.size, Holders: d.holders, Had: e.had,
		Copies: e.worst.count.Copies, Online: e.worst.count.Online, Want: e.want, MembersNeeded: e.worst.members,
		Missing: make([]judge.MissingCopy, len(d.missing)),
	}
	for i, m := range d.missing {
		it.Missing[i] = *m
	}
	return it
}

// waitsFor reports whether a CID is not safe or has to move, and lacks a member's copy. e can be nil.
func (e *entry) waitsFor(id peer.ID) bool {
	return e != nil && e.lacksCopy && (!e.hasMinimum || e.isMoving) && slices.ContainsFunc(e.details.missing, func(m *judge.MissingCopy) bool { return m.Peer == id })
}

// shared gives equal values the same address.
type shared[T comparable] map[T]*T

func (s shared[T]) of(value T) *T {
	p := s[value]
	if p == nil {
		p = new(value)
		s[value] = p
	}
	return p
}

// lookups makes the entries of one update of the catalog.
type lookups struct {
	ag       *Aggregator
	scan     *scan
	fetches  judge.Fetches
	waited   *waitRecord // as stored, perhaps before a restart
	wasAlone bool        // whether this peer was the only member at the last update, so that no item could have enough copies

	classes shared[class]
	missing shared[judge.MissingCopy]
}

// entryOf is a catalog.Lookup.
func (l *lookups) entryOf(ctx context.Context, pins []pinset.Pin, old *entry) (e entry, found catalog.Found, err error) {
	c := classOf(pins)
	e.size = pins[0].Size
	if !pins[0].Created.IsZero() {
		e.created = pins[0].Created.Unix()
	}

	plain, isPlain := l.scan.read(ctx, pins)
	if isPlain {
		c.worst, found = l.scan.complete(plain)
	}
	if len(pins) == 1 && pins[0].IsAlias() {
		c.worst = l.ag.aliasCopies(ctx, l.scan, pins[0])
	}

	// c.worst exists only if one of the quick checks above has found all copies, and one of them online. Otherwise
	// the judge has to decide, and needs the facts.
	var it *judge.Facts
	if !c.worst.exists {
		if isPlain {
			it = l.ag.inspectQuickly(ctx, l.scan, plain)
		}
		if it == nil {
			if it, err = l.ag.inspect(ctx, pins[0].CID, l.scan.now.Offline); err != nil {
				return e, found, err
			}
		}
		if it == nil { // the pins were removed a moment ago
			return entry{class: l.classes.of(classOf(nil))}, catalog.Found{}, nil
		}
		found = catalog.FoundIn(&it.Summary)
	}

	switch {
	case c.pins == 0:
		var local pinset.Local
		local, err = l.ag.tracker.Local(ctx, pins[0].CID)
		c.isDerivedHere = local.Status == pinset.StatusPinned
	case it == nil:
		complete := Item{Answer: judge.Complete(pins, l.scan.now)}
		complete.Holders = found.Have
		e.details = l.withAllCopies(&c, pins, &complete)
	default:
		answer := itemOf(it.Pins, judge.Item(it, l.scan.now, l.fetches))
		err = l.addLasting(ctx, &answer, plain, isPlain)
		found.IsShort = found.IsShort || answer.IsMoving
		e.details = l.judged(&c, it, answer, old)
		c.formerHolders = l.formerHolders(ctx, it, answer.State)
	}
	e.class = l.classes.of(c)
	return e, found, err
}

// formerHolders returns the value of class.formerHolders.
func (l *lookups) formerHolders(ctx context.Context, f *judge.Facts, state pinset.State) string {
	if state == pinset.StateNoCopyOnline || state == pinset.StatePartlyFound { // members have all that there is
		return ""
	}
	var names []string
	for _, id := range l.ag.lastKnown.FormerHolders(ctx, f) {
		names = append(names, l.ag.members.LastNameOf(id))
	}
	return strings.Join(names, ownerEnd)
}

// classOf returns the class of a CID, without its state.
func classOf(pins []pinset.Pin) class {
	c := class{items: countItemsOf(pins, nil), isPlain: true}
	for _, p := range pins {
		if p.Type().Listed() {
			c.pins++
			c.owners += p.Owner + ownerEnd
		}
		c.inLists = c.inLists || isRow(p)
		if p.MayFollowAnother() || pinset.IsFurtherOwner(p.Owner) || c.inLists {
			c.isPlain = false
		}
	}
	return c
}

// withAllCopies writes the state of a CID that lacks no copy into its class, and returns the details.
func (l *lookups) withAllCopies(c *class, pins []pinset.Pin, it *Item) *details {
	c.state = it.State
	c.hasMinimum = true
	c.isSought = it.IsSought()
	if r := remarksOf(l.scan.view, pins, it); r != nil {
		return &details{remarks: r}
	}
	return nil
}

// addLasting lets the judge look at an item again without its surplus copies, if it can depend on them.
func (l *lookups) addLasting(ctx context.Context, it *Item, plain plainPin, isPlain bool) (err error) {
	if !it.HasMinimum() && it.State != pinset.StatePartlyFound {
		return nil
	}

	var lasting *judge.Facts
	if isPlain && it.Remnant == nil {
		all := plain.proofs.Copies
		plain.proofs.Copies = slices.DeleteFunc(slices.Clone(all), func(c copies.Proof) bool { return !l.ag.lastKnown.IsLasting(plain.Assignment, c.Member) })
		if len(plain.proofs.Copies) == len(all) {
			return nil
		}
		lasting = l.ag.inspectQuickly(ctx, l.scan, plain)
	}
	if lasting == nil {
		lasting, err = l.ag.lastKnown.LastingFacts(ctx, it.Pin.CID, l.scan.now.Offline)
	}
	if lasting != nil && err == nil {
		it.AddLasting(judge.Item(lasting, l.scan.now, l.fetches), l.scan.now.Now)
	}
	return err
}

// judged writes the judge's answer for a CID into its class, and returns the details.
func (l *lookups) judged(c *class, f *judge.Facts, it Item, old *entry) *details {
	c.worst = worstOf(&it)
	if it.HasMinimum() && len(it.Missing) == 0 && !it.IsMoving {
		return l.withAllCopies(c, f.Pins, &it)
	}

	c.lacksCopy = true
	c.state = it.State
	c.hasMinimum = it.HasMinimum()
	c.isAlone = len(l.scan.view.Members()) == 1 && it.Copies > 0
	c.isSought, c.isStalled = it.IsSought(), it.IsStalled
	c.isMoving = it.IsMoving
	c.isPlaceholder = f.IsPlaceholder()
	lacksData := it.State == pinset.StatePartlyFound || c.isSought && c.isOnlyInLists()
	c.isShort = f.Short > 0 && !c.isPlaceholder && !lacksData
	c.want = it.Want
	c.had = it.Had
	c.firstOwner = it.Pin.Owner

	d := &details{size: it.Size, holders: it.Holders, remarks: remarksOf(l.scan.view, f.Pins, &it)}
	l.setTimes(d, c, &it, old)
	isFetching := false
	for _, m := range it.Missing {
		d.missing = append(d.missing, l.missing.of(m))
		isFetching = isFetching || m.Cause == judge.CauseFetching
	}
	if it.Split != nil || it.Remnant != nil || isFetching {
		d.whole = new(it)
	}
	if a := it.Split; a != nil { // these would take memory for each part of each version
		a.Each = nil
		a.Thin = nil
	}
	return d
}

// setTimes sets details.since and details.progress.
func (l *lookups) setTimes(d *details, c *class, it *Item, old *entry) {
	if !c.isShort && !c.isPlaceholder {
		return
	}

	now := l.scan.now.Now
	d.since = now.UnixNano()
	switch {
	case old == nil:
		d.progress = l.waited.of(it.Pin.CID)
		d.since = cmp.Or(d.progress.Moved, d.since)
	case c.isPlaceholder && old.isPlaceholder && old.details.size == d.size:
		d.since = old.details.since
	case c.isShort && old.isShort && !l.wasAlone:
		d.since = old.details.since
		if old.state != pinset.StateNotFound { // nobody can copy data that is not found, so that time is no wait
			d.progress = old.details.progress
		}
	}
	d.progress = d.progress.after(it, now)
}
