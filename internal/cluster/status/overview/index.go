package overview

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multibase"
	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/pinfold/pinfold/internal/cluster/status/catalog"
	"github.com/pinfold/pinfold/pinset"
)

// index keeps the most important fields of all pins in memory, to search them and to
// add up their sizes. A million pins need about 190 MB.
type index struct {
	changed changedItems // changed pins whose entries are out of date

	mu      sync.Mutex  // guards the fields below
	entries []pinEntry  // one for each pin, unsorted
	idle    *time.Timer // calls drop after indexIdle; nil if there are no entries
}

type pinEntry struct {
	cid     string // binary CID, converted to CIDv1
	hash    uint64 // hash of the CID (see hashOf)
	key     catalog.Key
	name    string // name of the pin, converted by fold
	owner   string
	size    uint64
	created int64         // in Unix seconds
	item    pinset.ItemID // 0 if the pin is no version
	number  uint64        // see pinset.Pin.Number
	typ     pinset.Type
	follows bool // see pinset.Pin.MayFollowAnother; an item with several versions has such a pin
	here    bool // whether this peer has the data
	further bool // whether an earlier entry contains another owner's pin of the same CID
	hidden  bool // whether the list leaves the entry out, because an earlier one stands for it
}

// furtherOwner returns the owner of a further pin, and "" for all other owners. If several items of the default
// owner have the same CID, each but the first has a further pin under an owner of its own; see
// pinset.IsFurtherOwner. This has nothing to do with pinEntry.further.
func furtherOwner(owner string) string {
	if pinset.IsFurtherOwner(owner) {
		return owner
	}
	return ""
}

func (e *pinEntry) furtherOwner() string { return furtherOwner(e.owner) }

// versionKey is like itemKey, with the hash of the CID.
type versionKey struct {
	hash    uint64
	further string
}

func (e *pinEntry) versionKey() versionKey { return versionKey{e.hash, e.furtherOwner()} }

// appendEntry adds an entry after those of the same CID. The list shows each further pin, and one item for
// the pins of all other owners.
func appendEntry(entries []pinEntry, e pinEntry) []pinEntry {
	e.hidden = !e.typ.Listed()
	for i := len(entries) - 1; i >= 0 && entries[i].cid == e.cid; i-- {
		e.further = true
		if entries[i].typ.Purpose == pinset.PurposeList && e.typ.Purpose != pinset.PurposeList && e.typ.Listed() { // a list must not hide an item
			entries[i].hidden = true
		}
		e.hidden = e.hidden || !entries[i].hidden && entries[i].furtherOwner() == e.furtherOwner()
		if entries[i].owner == "" && entries[i].name == "" && e.typ.Purpose == pinset.PurposeList {
			entries[i].name = e.name
		}
	}
	return append(entries, e)
}

// indexIdle is the time without a query after which the index is dropped.
const indexIdle = 10 * time.Minute

// pinEntries brings the index up to date, and returns its entries. The caller must hold
// ag.index.mu until it no longer needs the entries.
func (ag *Aggregator) pinEntries(ctx context.Context) (entries []pinEntry, err error) {
	t := &ag.index
	if t.idle == nil {
		t.idle = time.AfterFunc(indexIdle, t.drop)
	}

	t.idle.Reset(indexIdle)
	ag.readFeed()
	changed, all, count := t.changed.list()
	switch {
	case t.entries == nil || all:
		entries, err = ag.readEntries(ag.tasks.Context()) // finish even if the request is cancelled, because the next one needs the entries, too
	case len(changed) > 0:
		entries, err = ag.replaceEntries(ctx, changed)
	default:
		return t.entries, nil
	}

	if err != nil {
		return nil, err
	}
	t.entries = entries
	t.changed.forget(count)
	return entries, nil
}

func (t *index) drop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries = nil
	t.idle = nil
}

func (ag *Aggregator) readEntries(ctx context.Context) ([]pinEntry, error) {
	here := map[uint64]bool{}
	for l, err := range ag.tracker.All(ctx) {
		if err != nil {
			return nil, err
		}
		if l.Status == pinset.StatusPinned {
			here[hashOf(l.CID)] = true
		}
	}

	entries := make([]pinEntry, 0, ag.state.Summary().Count)
	for p, err := range ag.state.SizedPins(ctx, "") {
		if err != nil {
			return nil, err
		}
		if isPart(p) {
			continue
		}
		e := ag.newEntry(&p)
		data, err := pinset.DataOf(ctx, ag.state, p.CID)
		if err != nil {
			return nil, err
		}
		e.here = here[hashOf(data)]
		entries = appendEntry(entries, e)
	}
	return entries, ctx.Err()
}

// replaceEntries returns all entries of the index, with new entries for the given CIDs.
func (ag *Aggregator) replaceEntries(ctx context.Context, cids map[cid.Cid]uint64) ([]pinEntry, error) {
	hashes := make(map[uint64]bool, len(cids))
	var entries []pinEntry
	for todo := slices.Collect(maps.Keys(cids)); len(todo) > 0; todo = todo[1:] {
		k := todo[0]
		if hashes[hashOf(k)] {
			continue
		}
		hashes[hashOf(k)] = true
		pins, err := ag.state.PinsOf(ctx, k)
		if err != nil {
			return nil, err
		}
		for _, p := range pins {
			if p.Type().Purpose == pinset.PurposeTarget { // the entry of an alias shows the size of its target, so it changes, too
				todo = append(todo, p.At().Alias())
			}
		}
		if pins = slices.DeleteFunc(slices.Clone(pins), isPart); len(pins) == 0 {
			continue
		}

		size, err := ag.state.Size(ctx, k)
		if err != nil {
			return nil, err
		}

		data, err := pinset.DataOf(ctx, ag.state, k)
		if err != nil {
			return nil, err
		}
		l, err := ag.tracker.Local(ctx, data)
		if err != nil {
			return nil, err
		}

		for _, p := range pins {
			p.Size = cmp.Or(size, p.Size)
			e := ag.newEntry(&p)
			e.here = l.Status == pinset.StatusPinned
			entries = appendEntry(entries, e)
		}
	}
	return append(slices.DeleteFunc(ag.index.entries, func(e pinEntry) bool { return hashes[e.hash] }), entries...), nil
}

func (ag *Aggregator) newEntry(p *pinset.Pin) pinEntry {
	e := pinEntry{cid: pinset.V1(p.CID).KeyString(), hash: hashOf(p.CID), key: catalog.KeyOf(p.CID), name: fold(p.Name), owner: p.Owner, typ: p.Type(), size: max(p.Size, ag.sizes.UnpublishedSize(p.CID))}
	if !p.Created.IsZero() {
		e.created = p.Created.Unix()
	}
	if p.Type().Listed() && !p.IsPlaceholder() {
		e.item = p.ID()
		e.number = p.Number
		e.follows = p.MayFollowAnother()
	}
	return e
}

// countVersions returns the number of versions for the CID of each newest version, and 0 for CIDs
// that are only older versions. It leaves out most items that have only
// one version.
func countVersions(entries []pinEntry, q *ItemQuery) map[versionKey]int {
	ids := map[pinset.ItemID]bool{}
	for i := range entries {
		if entries[i].follows {
			ids[entries[i].item] = true
		}
	}

	if len(ids) == 0 {
		return nil
	}
	counts := func(e *pinEntry) bool {
		if q.Owned {
			return e.owner == q.Owner && e.typ.Listed()
		}
		return e.typ.Listed() && e.typ.Purpose != pinset.PurposeList
	}
	var pins []pinset.Pin
	for i := range entries {
		if e := &entries[i]; ids[e.item] && counts(e) {
			k, _ := cid.Cast([]byte(e.cid)) // the entry was made from a valid CID
			pins = append(pins, pinset.Pin{CID: k, Owner: e.owner, Item: e.item, Number: e.number})
		}
	}

	out := map[versionKey]int{}
	for _, it := range pinset.GroupItems(pins) {
		for i, p := range it.Versions {
			n := 0
			if i == len(it.Versions)-1 {
				n = len(it.Versions)
			}
			key := versionKey{hashOf(p.CID), furtherOwner(p.Owner)}
			out[key] = max(out[key], n)
		}
	}

	for i := range entries { // another owner can have pinned an older version as an item of its own
		e := &entries[i]
		if n, ok := out[e.versionKey()]; ok && n == 0 && !ids[e.item] && counts(e) {
			out[e.versionKey()] = 1
		}
	}
	return out
}

var hashSeed = maphash.MakeSeed()

// hashOf returns a short hash of a CID. After a restart of the program, the same CID has
// a different hash.
func hashOf(k cid.Cid) uint64 { return maphash.String(hashSeed, pinset.V1(k).KeyString()) }

func (e *pinEntry) compare(o *pinEntry, order ItemOrder) int {
	result := 0
	switch order {
	case ItemsOldest:
		result = cmp.Compare(e.created, o.created)
	case ItemsByName:
		result = strings.Compare(e.name, o.name)
	case ItemsLargest:
		result = cmp.Compare(o.size, e.size)
	default:
		result = cmp.Compare(o.created, e.created)
	}
	return cmp.Or(result, strings.Compare(e.cid, o.cid), strings.Compare(e.owner, o.owner))
}

// fold converts a text for a search that ignores upper and lower case.
func fold(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) < 0 {
		return strings.ToLower(s) // for ASCII texts, ToLower does the same as the slower Fold
	}
	return cases.Fold().String(norm.NFC.String(s))
}

// search returns a function that reports whether an entry's name contains all words of the
// text, or its CID begins with the text.
func search(text string) func(*pinEntry) bool {
	words := strings.Fields(fold(text))
	hasCID := cidPrefix(text)
	return func(e *pinEntry) bool {
		for _, word := range words {
			if !strings.Contains(e.name, word) {
				return hasCID(e.cid)
			}
		}
		return true
	}
}

// minCIDPrefix is long, because the first characters are the same for most CIDs.
const minCIDPrefix = 8

// cidPrefix returns a function that reports whether a CID of version 1 begins with text.
func cidPrefix(text string) func(cid string) bool {
	if a, err := pinset.ParseAddress(text); err == nil && a.Path == "" {
		text = a.Root.String()
	}
	text = strings.TrimPrefix(pinset.ContentPath(strings.TrimSpace(text)), "/ipfs/")
	first, last := text, text // smallest and largest CID that begin with the text

	// A CID of version 0 has 46 characters in base58, whose lowest digit is 1 and whose highest is z.
	if n := len(text); n >= minCIDPrefix && n < 46 && strings.HasPrefix(text, "Qm") {
		first, last = text+strings.Repeat("1", 46-n), text+strings.Repeat("z", 46-n)
	}

	from, err := cid.Decode(first)
	to, err2 := cid.Decode(last)
	if err == nil && err2 == nil {
		from, to = pinset.V1(from), pinset.V1(to)
		return func(c string) bool { return c >= from.KeyString() && c <= to.KeyString() }
	}
	if len(text) < minCIDPrefix || text[0] != multibase.Base32 {
		return func(string) bool { return false }
	}

	_, raw, _ := multibase.Decode(text[:1+(len(text)-1)/8*8]) // 8 characters encode 5 bytes; invalid text matches no CID below
	begin := string(raw)
	return func(c string) bool {
		if !strings.HasPrefix(c, begin) {
			return false
		}
		k, err := cid.Cast([]byte(c))
		return err == nil && strings.HasPrefix(pinset.CIDText(k), text)
	}
}

// Owned returns the number and size of the pins that use an owner's quota, and the size of all pins.
func (ag *Aggregator) Owned(ctx context.Context, owner string) (own pinset.Amount, all uint64, err error) {
	ag.index.mu.Lock()
	defer ag.index.mu.Unlock()
	entries, err := ag.pinEntries(ctx)
	for _, e := range entries {
		if e.owner == owner && e.typ.Quota() == pinset.OwnersQuota {
			own.Add(e.size)
			if e.typ.Form == pinset.FormAlias { // its target counts below, and only once
				own.Bytes -= e.size
			}
		}
		if !e.further {
			all += e.size
		}
	}

	counted := cid.NewSet()
	for p, err := range ag.state.QueryPins(ctx, pinset.PinQuery{Kind: pinset.PathPins, Family: pinset.FamilyOf(owner), Sized: true}) {
		if err != nil {
			return own, all, err
		}
		if counted.Visit(p.CID) {
			own.Bytes += p.Size
		}
	}
	return own, all, err
}
