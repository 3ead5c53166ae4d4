package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// shortages sorts the CIDs that are not safe into problems: by their kind, and by the member that they wait for.
type shortages struct {
	situation
	groups  map[shortageKey]*shortage
	stalled int       // number of CIDs for which waiting has become an alarm
	next    time.Time // when that number rises if nothing changes, or zero
	longest map[peer.ID]longestWait
}

// situation is what shortages depend on, besides the catalog.
type situation struct {
	now     time.Time
	unheard []peer.ID
	queues  map[peer.ID]time.Time // when each member's queue has last moved
	lone    *health.Kind          // the kind of a shortage while this peer is the only member, or else nil

	refusing func(cid.Cid) []peer.ID // returns the members whose last report refuses a CID
}

type shortageKey struct {
	kind   *health.Kind
	member peer.ID // "" if it is no single member's fault
}

type shortage struct {
	states  map[pinset.State]Affected
	example oldest
	missing judge.MissingCopy // what the example waits for
	former  map[string]bool   // names of the former members that had one of the CIDs
}

func newShortages(s situation) shortages {
	return shortages{situation: s, groups: map[shortageKey]*shortage{}, longest: map[peer.ID]longestWait{}}
}

// stateNoCopy stands for all states of a CID that only former members had, and that is not found to be lost yet.
const stateNoCopy = pinset.StateUnknown

// add takes a CID that lacks a copy.
func (s *shortages) add(it Item, e *entry, a Affected) {
	var refusing []peer.ID
	if e.lacksFor(judge.CauseOffline) {
		refusing = s.refusing(it.Pin.CID)
	}

	missing := it.WaitsFor(s.now, refusing)
	key := shortageKey{kindCopiesMissing, missing.Peer}
	since := e.since()
	state := e.state
	switch {
	case e.state == pinset.StateLost:
		key = shortageKey{kind: kindLost}
	case e.formerHolders != "": // their disks can be wiped before a search has failed, so do not wait for that
		key = shortageKey{kind: kindLost}
		state = stateNoCopy
	case e.state == pinset.StateNoCopyOnline:
		key.kind = kindNoCopyOnline
		since = missing.Since
	case e.isMoving && e.isStalled:
	case !e.isShort || e.state == pinset.StateNotFound:
		return
	case e.state == pinset.StateShortOfCopies && s.lone != nil:
		key = shortageKey{kind: s.lone}
	case !e.state.IsAlarm() && !s.addWait(it, e.details.progress, missing.Peer):
		key = shortageKey{kind: kindCopiesComing}
	}

	g := s.groups[key]
	if g == nil {
		g = &shortage{states: map[pinset.State]Affected{}, former: map[string]bool{}}
		s.groups[key] = g
	}
	g.states[state] = g.states[state].Plus(a)
	if e.formerHolders != "" {
		for name := range strings.SplitSeq(e.formerHolders, ownerEnd) {
			g.former[name] = true
		}
	}
	g.example.add(it.Pin.CID, e, since)
	if g.example.cid == it.Pin.CID {
		g.missing = missing
	}
}

// addWait reports whether a CID that waits for a member has stalled.
func (s *shortages) addWait(it Item, p progress, member peer.ID) bool {
	for _, m := range it.Missing {
		if moved := s.queues[m.Peer]; !moved.IsZero() && m.AwaitsTurn() {
			p.Moved = max(p.Moved, moved.UnixNano())
		}
	}
	at, ok := it.StallsAt(time.Unix(0, p.Moved), s.unheard)
	if !ok {
		return false
	}

	if longest, exists := s.longest[member]; !exists || p.Moved < longest.Moved {
		s.longest[member] = longestWait{pinset.V1(it.Pin.CID), p}
	}
	if !at.After(s.now) {
		s.stalled++
		return true
	}
	if s.next.IsZero() || at.Before(s.next) {
		s.next = at
	}
	return false
}

// isOutdated reports whether the same catalog would give other shortages now.
func (s *shortages) isOutdated(current situation) bool {
	switch {
	case len(s.groups) == 0:
		return false
	case s.lone != current.lone, !slices.Equal(s.unheard, current.unheard):
		return true
	case s.stalled > 0 && !maps.Equal(s.queues, current.queues):
		return true
	}
	return !s.next.IsZero() && !current.now.Before(s.next)
}

// newPinTime is how long a new pin may lack copies before that is mentioned.
const newPinTime = 30 * time.Second

// checkShortages returns a finding for each group.
func (ag *Aggregator) checkShortages(s *shortages) (out []health.Finding) {
	if !ag.members.IsMember(ag.self) || ag.members.IsEvicted() { // it no longer gets reports
		return nil
	}

	for key, g := range s.groups {
		if key.kind == kindCopiesComing && ag.clock.Now().Sub(g.example.began) < newPinTime {
			continue
		}
		if key.kind == kindNoCopyOnline && ag.members.IsServer(key.member) {
			key.kind = kindNoServerOnline
		}

		f := g.finding(key.kind, ag.self).About(key.member.String())
		if key.member != "" && key.member != ag.self {
			f = f.On(key.member)
		}
		out = append(out, f)
	}

	slices.SortFunc(out, func(a, b health.Finding) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subject, b.Subject))
	})
	return out
}

func (g *shortage) finding(kind *health.Kind, self peer.ID) health.Finding {
	var clauses []string
	count := 0
	for _, state := range slices.Backward(slices.Sorted(maps.Keys(g.states))) {
		clause := describe(state, g.states[state])
		if state == pinset.StateSafe || state == pinset.StatePartlyFound {
			clause = describeMoving(g.states[state])
		} else if kind == kindLost && state == stateNoCopy {
			a := g.states[state]
			clause = a.String() + " " + english.PluralWord(a.Items, "has", "have") + " no copy"
		}
		clauses = append(clauses, clause)
		count += g.states[state].Items
	}

	it := g.example.item(g.example.cid)
	missing := g.missing
	f := kind.Found(health.Args{"summary": strings.Join(clauses, ", "), "member": missing.Name}).Counting(count).From(g.example.began)
	switch {
	case len(g.former) > 0:
		names := english.WordSeries(slices.Sorted(maps.Keys(g.former)), "and")
		f.Detail = "former members may still have the data: " + names
		f.Todo = pinset.Advise("keep the disks of %s. To save the files, name them and those of the members, each with --disk: %s\nThen add the files again. To see which: %s\nTo give one up: %s",
			names, pinset.DoGet.With("--all", "--disk", "DIR", "-o", "rescued"), pinset.DoStatusFilterShort, pinset.DoPinRm.With("NAME"))
		f.InOverview = false
		return f
	case kind.Code == judge.CodeNoCopyOnline && missing.Cause == judge.CauseOffline:
		f.Detail = reasonFor(missing)
		f.LastGood = missing.Since
	case kind.Code == judge.CodeNoCopyOnline:
		f.Detail = reasonFor(missing)
		f.Todo = pinset.Advise("to see which and why: %s", show(pinset.StateNoCopyOnline))
	case kind.Code == judge.CodeCopiesMissing:
		f.Detail = reasonFor(missing)
		if it.Split != nil {
			f.Detail = fmt.Sprintf("parts of %q lack copies: %s", cmp.Or(it.Pin.Name, it.Pin.CID.String()), f.Detail)
		}
		if count > 1 && f.Detail != "" { // the reason explains only the item that has lacked copies longest
			f.Detail = "for example, " + f.Detail
		}
	}

	helper := missing.Name
	if missing.Peer == self {
		helper = ""
	}
	cure := missing.Reason.Cure(helper)
	if it.IsMoving { // the list of short items does not have it
		f.Todo = cure.Or("to see the members: %s", pinset.DoPeers)
	} else if kind == kindCopiesMissing && cure.Advice != "" {
		f.Todo = pinset.Advise("%s\nTo see which: %s", cure, pinset.DoStatusFilterShort)
	}
	return f
}

func reasonFor(m judge.MissingCopy) string {
	switch {
	case m.Cause == "":
		return ""
	case m.Reason == pinset.ReasonNodeError && m.Error != "":
		return m.Reason.Text(m.Name) + ": " + m.Error
	}
	return m.Reason.Text(m.Name)
}
