package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/journal"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxEvents = 1000
	maxItems  = 10 // maximum length of health.Event.Items

	quiet    = 3 * time.Second  // changes of pins become an event when their author has changed nothing for this long
	maxDelay = 10 * time.Minute // maximum time between a change and its event
)

// State contains what a Recorder compares to find events: which members are offline, and
// who has which rights.
type State struct {
	NameOf func(peer.ID) string // tells a former member from its new computer; may be nil

	Members  []Member       // all other members; nil if this peer is not a member
	Rights   *Rights        // nil until this peer has the state of the cluster
	Problems []health.Event // the news about problems
	Repairs  []Repairs

	IsFounder bool // whether all other members have joined after this peer
}

// Member describes another member of the cluster.
type Member struct {
	ID   peer.ID
	Name string
	Away bool // whether the member is offline, and not just restarting

	// Offline is also true for a member that has not sent a message yet since this peer started
	// or its machine woke up.
	Offline          bool
	PresumedReplaced bool // a later member has taken its name
}

// Recorder finds out what has happened, and stores the events. It is safe for concurrent
// use, except that only one goroutine may call Flush and Update.
type Recorder struct {
	stored stored.Value[lastState]
	*journal.Journal[health.Event]
	pins   pinset.PinFinder // may be nil
	last   lastState
	opened time.Time

	mu      sync.Mutex
	changes []Change // changes of the pinset for which there is no event yet
}

// Change describes how one member has changed the pinset, or which copies it has repaired.
type Change struct {
	Code  health.EventCode // EventAdded, EventRemoved, EventRestored, EventExpired or EventRepaired
	By    peer.ID          // member that made the change
	Items []health.EventItem
	Count int                 // number of pins; Items may list fewer
	Files *pinset.FileChanges // what a single new version has changed; nil for other changes

	Of []Version // one for each entry in Items; can be nil

	began, ended time.Time

	touched []*touchedItem // the items in Of, each once
	byKey   map[pinset.ItemKey]*touchedItem
	known   int // number of pins in touched
}

// Version says which version of which item a pin is.
type Version struct {
	Item   pinset.ItemKey
	Number int
}

func versionOf(p pinset.Pin) Version { return Version{p.ItemKey(), p.VersionNumber()} }

// touchedItem is an item of which a change has added or removed some versions.
type touchedItem struct {
	health.EventItem
	key       pinset.ItemKey
	numbers   []int
	hasOthers bool // whether the item also has versions that the change is not about
}

// maxTouched limits Change.touched. Beyond it, each version counts as an item.
const maxTouched = 10_000

// include adds the pins of a later change.
func (c *Change) include(later Change) {
	c.Count += later.Count
	c.Items = append(c.Items, later.Items[:min(len(later.Items), maxItems-len(c.Items))]...)

	for i, v := range later.Of {
		if c.byKey[v.Item] == nil && len(c.touched) < maxTouched {
			c.byKey[v.Item] = &touchedItem{EventItem: later.Items[i], key: v.Item}
			c.touched = append(c.touched, c.byKey[v.Item])
		}
		if item := c.byKey[v.Item]; item != nil {
			item.numbers = append(item.numbers, v.Number)
			c.known++
		}
	}
}

// findOtherVersions sets touchedItem.hasOthers. An item is removed one version after the other, so
// only the whole change can tell. A peer that catches up can already know of later changes.
func (c Change) findOtherVersions(ctx context.Context, state pinset.PinFinder, later []Change) {
	if state == nil || c.Code == health.EventAdded || c.known < c.Count {
		return
	}
	for _, item := range c.touched {
		goesLater := func(o Change) bool {
			isRemoval := o.Code == health.EventRemoved || o.Code == health.EventExpired
			return isRemoval && o.byKey[item.key] != nil && o.byKey[item.key].hasNumberBesides(item.numbers)
		}
		item.hasOthers = slices.ContainsFunc(later, goesLater) || pinset.HasOtherVersion(ctx, state, item.key, item.numbers...)
	}
}

func (t *touchedItem) hasNumberBesides(numbers []int) bool {
	return slices.ContainsFunc(t.numbers, func(n int) bool { return !slices.Contains(numbers, n) })
}

// list names the whole items of a change, and then the versions of other items.
func (c Change) list() string {
	if len(c.touched) == 0 {
		return listItems(c.Items, c.Count)
	}

	var whole, partial []health.EventItem
	var numbers []int
	for _, item := range c.touched {
		if item.hasOthers {
			partial = append(partial, item.EventItem)
			numbers = append(numbers, item.numbers...)
		} else {
			whole = append(whole, item.EventItem)
		}
	}

	var parts []string
	switch items := len(whole) + max(0, c.Count-c.known); {
	case items == 1 && c.Count > 1 && c.Code == health.EventAdded:
		parts = append(parts, fmt.Sprintf("%d versions of %s", c.Count, listItems(whole, 1)))
	case items > 0:
		parts = append(parts, listItems(whole, items))
	}
	if len(partial) == 1 {
		parts = append(parts, pinset.NameVersions(listItems(partial, 1), numbers...))
	} else if len(partial) > 1 {
		parts = append(parts, fmt.Sprintf("%d versions of %s", len(numbers), listItems(partial, len(partial))))
	}
	return strings.Join(parts, ", and ")
}

func stateKey() ds.Key { return ds.NewKey("/events-state") }

// openRecorder reads the stored events.
func openRecorder(ctx context.Context, store ds.Datastore, now time.Time) (*Recorder, error) {
	j, err := journal.Open[health.Event](ctx, store, "/events", maxEvents)
	if err != nil {
		return nil, fmt.Errorf("read events: %w", err)
	}

	r := &Recorder{stored: stored.JSON[lastState](store, stateKey()), Journal: j, opened: now}
	r.last, err = r.stored.Load(ctx) // begin without a previous state at the first start, or if the stored one is damaged
	if err != nil {
		return nil, fmt.Errorf("read events: %w", err)
	}
	return r, nil
}

// Changed records a change of the pinset. Changes that the same member makes shortly after
// each other become a single event.
func (r *Recorder) Changed(now time.Time, c Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.Files != nil {
		c.began, c.ended = now, now
		r.changes = append(r.changes, c)
		return
	}

	i := slices.IndexFunc(r.changes, func(o Change) bool { return o.Code == c.Code && o.By == c.By && o.Files == nil })
	if i < 0 {
		i = len(r.changes)
		c.began = now
		r.changes = append(r.changes, Change{Code: c.Code, By: c.By, began: now, byKey: map[pinset.ItemKey]*touchedItem{}})
	}

	r.changes[i].include(c)
	r.changes[i].ended = now
}

// Flush stores recorded changes as events. Unless all is set, it keeps the latest changes
// for later, because similar ones may follow.
func (r *Recorder) Flush(ctx context.Context, now time.Time, name func(peer.ID) string, all bool) error {
	r.mu.Lock()
	var due []Change
	r.changes = slices.DeleteFunc(r.changes, func(c Change) bool {
		isDue := all || now.Sub(c.ended) >= quiet || now.Sub(c.began) >= maxDelay
		if isDue {
			due = append(due, c)
		}
		return isDue
	})

	r.mu.Unlock()
	var err error
	for i, c := range due {
		c.findOtherVersions(ctx, r.pins, due[i+1:])
		err = errors.Join(err, r.add(ctx, c.ended, c.event(name(c.By))))
	}
	return err
}

func (c Change) event(author string) health.Event {
	e := health.Event{Code: c.Code, Severity: health.Info, Peer: c.By, Name: author, Items: c.Items, Count: c.Count}
	switch list := c.list(); c.Code {
	case health.EventAdded:
		e.Text = author + " added " + list
		if c.Files != nil {
			e.Text = versionText(author, list, *c.Files)
		}
	case health.EventRemoved:
		e.Text = author + " removed " + list
	case health.EventRestored:
		e.Text = author + " restored " + list
	case health.EventRepaired:
		e.Text = repairText(author, c)
		e.Todo = pinset.Advise("to see what was damaged, and when: %s", pinset.DoAuditReport.With("--html", shell.Text(">"), "report.html"))
	default:
		e.Text = list + " expired"
		e.Peer = ""
		e.Name = ""
	}
	return e
}

// Update compares the state of the cluster with the state at the last call, and stores an
// event for each difference.
func (r *Recorder) Update(ctx context.Context, now time.Time, s State) error {
	isFirst := r.last.Members == nil && s.Members != nil
	if isFirst && s.IsFounder {
		r.last.Members = map[string]lastMember{}
	}

	hasNewRights := s.Rights != nil && !sameRights(r.last.Rights, s.Rights)
	found := slices.Concat(r.last.updateMembers(s.Members, s.NameOf), r.last.updateRights(s.Rights), s.Problems)
	var errs error
	for _, e := range found {
		errs = errors.Join(errs, r.add(ctx, now, e))
	}

	repairs, hasNewRepairs := r.last.updateRepairs(s.Repairs, r.opened)
	for _, c := range repairs {
		r.Changed(now, c)
	}

	hasChanged := len(found) > 0 || isFirst || hasNewRights || hasNewRepairs
	if errs != nil || !hasChanged {
		return errs
	}
	return r.stored.Save(ctx, r.last)
}

func (r *Recorder) add(ctx context.Context, now time.Time, e health.Event) error {
	e.ID = r.Latest().ID + 1
	e.Time = now.UTC().Truncate(time.Second)
	for _, text := range []*string{&e.Text, &e.Detail, &e.Name} { // replace control characters, because names of members and pins can contain them
		*text = strings.Join(strings.FieldsFunc(*text, unicode.IsControl), " ")
	}
	e.Advice = oneCommandPerLine(e.Todo)
	return r.Add(ctx, e)
}

// oneCommandPerLine returns advice in which nothing follows a command on its line, so that people can copy
// it from a message.
func oneCommandPerLine(todo pinset.Todo) string {
	texts := todo.Split()
	out := texts[0]
	for i, action := range todo.Actions {
		out += action.String() + "\n" + strings.TrimLeft(texts[i+1], " ,;.\n")
	}
	return strings.TrimSpace(out)
}

// listItems names one or two items, and counts the others.
func listItems(items []health.EventItem, count int) string {
	var names []string
	for _, i := range items[:min(2, len(items))] {
		if i.Name == "" {
			names = append(names, i.CID)
		} else {
			names = append(names, "“"+i.Name+"”")
		}
	}

	switch others := count - len(names); {
	case others == 1:
		return strings.Join(names, ", ") + " and 1 other item"
	case others > 0:
		return fmt.Sprintf("%s and %d other items", strings.Join(names, ", "), others)
	}
	return strings.Join(names, " and ")
}
