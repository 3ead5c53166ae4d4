package overview

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/catalog"
	"github.com/pinfold/pinfold/pinset"
)

// entry is what the catalog keeps of a CID. It is small, because a million CIDs can lack copies.
type entry struct {
	size    uint64
	created int64 // in Unix seconds
	*class
	details *details // nil if the CID has all its copies, in more than one household
}

// class is what many CIDs have in common. They share one value, which is never modified.
type class struct {
	owners        string // of the listed pins, each followed by ownerEnd
	pins          int    // number of these
	items         int    // see rowsOf; older versions are included
	inLists       bool   // whether a list has one of the pins
	isPlain       bool   // whether it is one row in the list of items, and follows no other version
	isDerivedHere bool   // whether it has only derived pins, and this peer has it
	worst         worst
	lacksCopy     bool // whether a holder lacks it, or no copy can be reached; it can be safe all the same

	// These follow from the reports alone.
	standing                                                    Standing
	isShort, isNotFound, isSought, isOnlyOffline, isPlaceholder bool

	// These also include what the members have said about their fetches.
	state, asRow ItemState
	word         Word
	want         int
	had          bool
	firstOwner   string // see firstItem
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

// isOnlyInLists is like AreRows.
func (c *class) isOnlyInLists() bool { return c.inLists && c.items == 0 }

// details says what a CID lacks.
type details struct {
	since   time.Time // since when it is short; for a placeholder, when it last grew
	size    uint64    // see Item.Size
	holders []peer.ID
	missing []*MissingCopy // shared like a class
	whole   *Item          // set if the fields above are not enough for the overview
	risk    *householdRisk
}

// item returns what the sums need of a CID that lacks a copy. Its pin may have only a CID and an owner.
func (e *entry) item(k cid.Cid) Item {
	d := e.details
	if d.whole != nil {
		return *d.whole
	}

	it := Item{
		Pin: pinset.Pin{CID: k, Owner: e.firstOwner}, State: e.state, Size: d.size, Holders: d.holders, Had: e.had,
		Copies: e.worst.count.Copies, Online: e.worst.count.Online, Want: e.want, MembersNeeded: e.worst.members,
		Missing: make([]MissingCopy, len(d.missing)),
	}
	for i, m := range d.missing {
		it.Missing[i] = *m
	}
	return it
}

// waitsFor reports whether a CID is not safe, and lacks a member's copy. e can be nil.
func (e *entry) waitsFor(id peer.ID) bool {
	return e != nil && e.state != ItemSafe && slices.ContainsFunc(e.details.missing, func(m *MissingCopy) bool { return m.Peer == id })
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
	sv       *Surveyor
	scan     *scan
	fetches  memberFetches
	wasAlone bool // whether this peer was the only member at the last update, so that no item could have enough copies

	classes shared[class]
	missing shared[MissingCopy]
}

// entryOf is a catalog.Lookup.
func (l *lookups) entryOf(ctx context.Context, pins []pinset.Pin, old *entry) (e entry, found catalog.Found, err error) {
	c := classOf(pins)
	e.size = pins[0].Size
	if !pins[0].Created.IsZero() {
		e.created = pins[0].Created.Unix()
	}

	c.worst, found.Have = l.scan.copies(ctx, pins)
	if len(pins) == 1 && pins[0].IsRow() {
		c.worst = l.sv.rowCopies(ctx, l.scan, pins[0])
	}
	var it *incomplete
	if !c.worst.exists {
		if it, err = l.inspect(ctx, pins); err != nil {
			return e, found, err
		}
		if it == nil { // the pins were removed a moment ago
			return entry{class: l.classes.of(classOf(nil))}, catalog.Found{}, nil
		}
		found = catalog.FoundIn(&it.Summary)
	}

	switch {
	case c.pins == 0:
		var local pinset.Local
		local, err = l.sv.tracker.Local(ctx, pins[0].CID)
		c.isDerivedHere = local.Status == pinset.StatusPinned
	case it == nil:
		e.details = riskOf(l.scan.view, pins, &Item{Holders: found.Have}).details()
	default:
		e.details = l.judge(&c, it, old)
	}
	e.class = l.classes.of(c)
	return e, found, err
}

func (l *lookups) inspect(ctx context.Context, pins []pinset.Pin) (*incomplete, error) {
	if it := l.sv.inspectQuickly(ctx, l.scan, pins); it != nil {
		return it, nil
	}
	return l.sv.inspect(ctx, pins[0].CID, l.scan.offline)
}

// classOf returns the class of a CID that has all its copies.
func classOf(pins []pinset.Pin) class {
	c := class{items: rowsOf(pins, nil), isPlain: true, state: ItemSafe, asRow: ItemSafe, word: Safe, standing: Standing{State: ItemSafe}}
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

// judge writes the state of a CID into its class, and returns the details.
func (l *lookups) judge(c *class, it *incomplete, old *entry) *details {
	reported := it.item(l.scan.now, nil)
	risk := riskOf(l.scan.view, it.Pins, &reported)
	c.worst = worstOf(&reported)
	if reported.State == ItemSafe && len(reported.Missing) == 0 {
		return risk.details()
	}

	it.state = reported.State
	it.isSought = it.isSoughtRow(reported)
	c.lacksCopy = true
	c.standing = it.standing(it.state)
	c.isShort = it.isShort()
	c.isSought = it.isSought
	c.isNotFound = reported.IsNotFound()
	c.isOnlyOffline = isOnlyOffline(reported)
	c.isPlaceholder = it.IsPlaceholder()

	shown := reported
	hasPieces := it.Split != nil || it.Remnant != nil
	if hasPieces || it.Path != nil || l.fetches[pinset.V1(it.CID)] != nil {
		shown = it.item(l.scan.now, l.fetches)
	}
	c.state, c.asRow = shown.State, it.asRow(shown)
	c.word = shown.Word()
	c.want = shown.Want
	c.had = shown.Had
	c.firstOwner = shown.Pin.Owner

	d := &details{size: shown.Size, holders: shown.Holders, risk: risk, since: l.since(c, shown.Size, old)}
	isFetching := false
	for _, m := range shown.Missing {
		d.missing = append(d.missing, l.missing.of(m))
		isFetching = isFetching || m.Cause == CauseFetching
	}
	if hasPieces || isFetching {
		d.whole = new(shown)
	}
	if a := shown.Split; a != nil { // these would take memory for each part of each version
		a.Each, a.Thin = nil, nil
	}
	return d
}

// since returns the value of details.since.
func (l *lookups) since(c *class, size uint64, old *entry) time.Time {
	switch {
	case !c.isShort && !c.isPlaceholder:
		return time.Time{}
	case old == nil:
	case c.isPlaceholder && old.isPlaceholder && old.details.size == size, c.isShort && old.isShort && !l.wasAlone:
		return old.details.since
	}
	return l.scan.now.now
}
