package httpapi

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/pinset"
)

// filter selects CIDs by their status on the members.
type filter struct {
	any      bool // whether the filter has any condition; without conditions it selects all CIDs
	statuses [pinset.StatusClusterError + 1]bool
	short    bool
	oneCopy  bool
	states   []pinset.State
	newest   pinset.Newest // without conditions, and for states, older versions are left out if they have enough copies
}

// filter reads a list of status names. It accepts the names of pinset.Status, the groups
// "error" and "queued" of ipfs-cluster, "short" for CIDs with too few copies, "one-copy" for those
// that have one and need no more, and the names of pinset.State.
func (c *call) filter(param string) (f filter) {
	p := c.params
	for _, name := range p.words(param) {
		name = strings.TrimSpace(name)
		var match []pinset.Status
		switch name {
		case "all", "undefined":
			continue
		case "error":
			match = []pinset.Status{pinset.StatusClusterError, pinset.StatusPinError, pinset.StatusUnpinError}
		case "queued":
			match = []pinset.Status{pinset.StatusQueued, pinset.StatusUnpinQueued}
		case "short":
			f.short = true
		case "one-copy", "one_copy":
			f.oneCopy = true
		case "sharded": // this status selects nothing, because pinfold has no sharded pins
		default:
			s, err := pinset.ParseStatus(name)
			state, stateErr := pinset.ParseState(name)
			if err != nil && stateErr != nil {
				p.fail(pinset.Invalid("query parameter %s: %w, error, queued, short for CIDs with too few copies, one-copy, or the state of an item, such as not-found; separate several values with commas", param, err))
				return f
			}
			if err == nil {
				match = []pinset.Status{s}
			}
			if stateErr == nil {
				f.states = append(f.states, state)
			}
		}

		f.any = true
		for _, s := range match {
			f.statuses[s] = true
		}
	}
	return f
}

func (f *filter) matches(s *pinset.Summary) bool {
	isCurrent := func(p pinset.Pin) bool { return !f.newest.Replaces(p) }
	if !f.any && s.Short == 0 && len(s.Pins) > 0 {
		return s.State == pinset.StateNoCopyOnline || slices.ContainsFunc(s.Pins, isCurrent)
	}
	if !f.any || f.short && s.Short > 0 {
		return true
	}
	if f.oneCopy && len(s.Pins) > 0 && s.Copies == 1 && s.Short == 0 {
		return true
	}
	if len(s.Pins) > 0 && slices.Contains(f.states, s.State) {
		hasMinimum := s.State == pinset.StateSafe || s.State.LacksKeys() || s.State == pinset.StatePartlyFound && s.Omitted > 0 && s.Remnant == nil
		isAlone := s.Copies > 0 && s.Shortage == pinset.ReasonTooFewMembers && len(s.Holdings) == 1 // then all versions lack the same
		return !hasMinimum && !isAlone || slices.ContainsFunc(s.Pins, isCurrent)
	}

	hasOwnWord := func(h pinset.Holding) bool {
		return f.selects(h) && (h.Status == pinset.StatusWaiting || h.Status == pinset.StatusRefused)
	}
	m := api.Translate(s)
	return slices.ContainsFunc(m.Entries, f.selects) || slices.ContainsFunc(m.Details, hasOwnWord)
}

func (f *filter) selects(h pinset.Holding) bool {
	return h.Status <= pinset.StatusClusterError && f.statuses[h.Status]
}

func (s *Server) statuses(c *call) error {
	f := c.filter("filter")
	local := c.params.flag("local")
	ids := c.params.cids("cids")
	q := c.pinFilter()
	var err error
	if f.newest, err = c.newestVersions(q); err != nil {
		return err
	}
	if q.given || c.params.Has("owner") {
		if len(ids) > 0 {
			return pinset.Invalid("query parameter cids can be combined only with filter and local")
		}
		seq := api.Filter(c.withRemotes(c.pinStatuses(q, local)), f.matches)
		return c.statusLines(f, withLimit(c, q, seq, func(s *pinset.Summary) *pinset.Pin { return &s.Pins[len(s.Pins)-1] }))
	}

	seq := c.withRemotes(c.daemon.StatusAll(c.ctx(), local))
	if len(ids) > 0 {
		seq = c.statusesOf(ids, local)
	}
	return c.statusLines(f, api.Filter(seq, func(s *pinset.Summary) bool { return (c.hideOtherOwners(s) || len(ids) > 0) && f.matches(s) }))
}

func (c *call) statusesOf(ids []cid.Cid, local bool) iter.Seq2[pinset.Summary, error] {
	return func(yield func(pinset.Summary, error) bool) {
		for _, id := range ids {
			s, err := c.daemon.Status(c.ctx(), id, local)
			if !yield(s, err) || err != nil {
				return
			}
		}
	}
}

// statusLines responds with statuses that match a filter. Clients of ipfs-cluster get only the members that match, too.
func (c *call) statusLines(f filter, seq iter.Seq2[pinset.Summary, error]) error {
	var e api.Encoder
	return lines(c, seq, func(b []byte, s pinset.Summary) []byte {
		m := api.Translate(&s)
		if c.isForeign && slices.ContainsFunc(m.Entries, f.selects) {
			m.Entries = slices.DeleteFunc(m.Entries, func(h pinset.Holding) bool { return !f.selects(h) })
		}
		return e.StatusWith(b, s, m)
	})
}

// withRemotes makes a list that of ipfs-cluster, for its clients: it also has the members that do not hold a
// pin, and lacks the CIDs that are only in the trash.
func (c *call) withRemotes(seq iter.Seq2[pinset.Summary, error]) iter.Seq2[pinset.Summary, error] {
	if !c.isForeign {
		return seq
	}

	var online []pinset.Peer
	if !c.params.flag("local") {
		online = slices.DeleteFunc(c.daemon.KnownPeers(c.ctx()), func(p pinset.Peer) bool { return !p.Self && !p.Connected })
	}

	return api.Filter(seq, func(s *pinset.Summary) bool {
		s.Holdings = slices.Clip(s.Holdings)
		for _, p := range online {
			if !slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool { return h.Peer == p.ID }) {
				s.Holdings = append(s.Holdings, pinset.Holding{Peer: p.ID, Name: p.Name, IPFS: p.IPFS.Peer, Local: pinset.Local{Status: pinset.StatusRemote}})
			}
		}
		return len(s.Pins) > 0 || unsettled(s)
	})
}

// hideOtherOwners removes the pins that the client may not see. It returns false if the
// client may see none.
func (c *call) hideOtherOwners(s *pinset.Summary) bool {
	_, only := c.caller().Bound()
	s.Pins = c.caller().VisiblePins(s.Pins)
	return !only || len(s.Pins) > 0
}

func (s *Server) status(c *call) error {
	local := c.params.flag("local")
	goal := c.params.copiesGoal()
	if goal.Quorum != pinner.None && !c.grant.Has(pinset.ScopePin) && !c.grant.Has(pinset.ScopeAdd) { // a wait also protects the data on this peer's node
		return pinset.Forbidden("%s may not wait for copies: this needs scope %s or %s", c.grant.Name(), pinset.ScopePin, pinset.ScopeAdd)
	}
	owner, isNamed := c.listedOwner()
	if !isNamed {
		owner = c.grant.Owner
	}

	return c.statusBy(func(ctx context.Context, id cid.Cid) (pinset.Summary, error) {
		awaited := pinset.Pin{CID: id, Owner: owner}
		if goal.Quorum != pinner.None && !isNamed {
			found, _ := s.deps.Pinner.Find(ctx, pinner.Own, id, owner) // the wait reports a missing pin
			awaited.Owner = cmp.Or(found.Owner, owner)
		}
		if err := s.deps.Pinner.Wait(ctx, pinner.Result{Pin: awaited}, goal, nil); err != nil {
			return pinset.Summary{}, err
		}
		return c.daemon.Status(ctx, id, local)
	})
}

func (s *Server) recover(c *call) error { return c.statusBy(c.daemon.Recover) }

// statusBy responds with the status that ask returns for the CID in the URL's path.
func (c *call) statusBy(ask func(context.Context, cid.Cid) (pinset.Summary, error)) error {
	id, err := c.resolve()
	if err != nil {
		return err
	}
	st, err := ask(c.ctx(), id)
	c.hideOtherOwners(&st)
	return c.json(api.NewStatus(st), err)
}

// recoverAll retries all failed pins, and lists the CIDs that some members still have to
// pin.
func (s *Server) recoverAll(c *call) error {
	local := c.params.flag("local")
	if err := c.daemon.RecoverAll(c.ctx()); err != nil {
		return err
	}
	return c.statusLines(filter{}, api.Filter(c.daemon.StatusAll(c.ctx(), local), func(st *pinset.Summary) bool {
		return c.hideOtherOwners(st) && unsettled(st)
	}))
}

func unsettled(s *pinset.Summary) bool {
	return slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool {
		return h.Status != pinset.StatusPinned && h.Status != pinset.StatusRemote && h.Status != pinset.StatusUnpinned
	})
}
