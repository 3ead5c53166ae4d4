package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// Simulation is a copy of the members and the policy, for trying out changes.
type Simulation struct {
	Warnings []string

	authority *identity.Authority
	members   []allocation.Member
	policy    allocation.Policy
	lent      map[peer.ID]uint64 // disk space in bytes that each member lends
	joiners   []peer.ID
	leavers   []peer.ID
}

// Simulate returns a copy of the current members and policy, for trying out changes.
func Simulate(a *identity.Authority) *Simulation {
	s := &Simulation{authority: a, lent: map[peer.ID]uint64{}}
	s.members, s.policy = membership.AllocationInput(a)
	for _, r := range a.Members() {
		s.lent[r.Peer] = r.Lent
	}
	return s
}

// View returns the allocation after all applied changes.
func (s *Simulation) View() *allocation.View { return allocation.NewView(s.members, s.policy) }

// Apply applies one change, such as "join:2TB@home3", "leave:alice" or "replication=3".
func (s *Simulation) Apply(text string) error {
	if count, ok := strings.CutPrefix(text, "replication="); ok {
		return s.setReplication(text, count)
	}
	verb, rest, _ := strings.Cut(text, ":")
	apply, ok := map[string]func(text, rest string) error{
		"join": s.join, "leave": s.leave, "drain": s.drain, "give": s.give, "mirror": s.mirror,
	}[verb]
	if !ok || rest == "" {
		e := pinset.Invalid("--if %q: want join:SIZE, leave:NAME, drain:NAME, give:NAME=SIZE, mirror:NAME=OTHER or replication=N", text)
		if ok {
			return e
		}
		return e.Suggest(verb, []string{"join", "leave", "drain", "give", "mirror", "replication"})
	}
	return apply(text, rest)
}

// join adds a member. The argument rest contains its disk space and location, as in 2TB
// or 2TB@fr/home3.
func (s *Simulation) join(text, rest string) error {
	amount, home, hasHome := strings.Cut(rest, "@")
	size, err := parseLent(text, amount)
	if err != nil {
		return err
	}
	if hasHome && (home == "" || slices.Contains(strings.Split(home, "/"), "")) {
		return pinset.Invalid("--if %q: household %q: want the place where the new member is, such as home3 or fr/home3", text, home)
	}

	sum := sha256.Sum256(fmt.Appendf(nil, "pinfold/joiner/%d", len(s.joiners)+1))
	id := peer.ID(sum[:])
	s.joiners = append(s.joiners, id)
	s.members = append(s.members, allocation.Member{ID: id, Cap: size >> 20, Domains: s.domains(home)})
	s.lent[id] = size
	return nil
}

// domains splits a location such as "fr/home3" into failure domains. For a known home, it
// adds the region.
func (s *Simulation) domains(home string) []string {
	if home == "" {
		return nil
	}
	var known []string
	for _, m := range s.members {
		if n := len(m.Domains); n > 0 && (strings.EqualFold(m.Domains[n-1], home) || strings.EqualFold(allocation.Site(m.Domains), home)) {
			return slices.Clone(m.Domains)
		}
		known = append(known, m.Domains...)
	}

	slices.Sort(known)
	out := strings.Split(home, "/")
	for _, d := range out {
		if near := spelling.Nearest(d, known); near != "" && near != d {
			s.Warnings = append(s.Warnings, fmt.Sprintf("no member lives at %q; did you mean %s?", d, near))
		}
	}

	if len(out) == 1 {
		return []string{"", home}
	}
	return out
}

func (s *Simulation) leave(text, name string) error {
	i, err := s.find(text, name)
	if err == nil {
		s.leavers = append(s.leavers, s.members[i].ID)
		s.members = slices.Delete(s.members, i, i+1)
	}
	return err
}

func (s *Simulation) drain(text, name string) error {
	i, err := s.find(text, name)
	if err == nil {
		s.members[i].State = allocation.Draining
	}
	return err
}

func (s *Simulation) give(text, rest string) error {
	name, amount, ok := strings.Cut(rest, "=")
	if !ok {
		return pinset.Invalid("--if %q: want give:NAME=SIZE", text)
	}

	size, err := parseLent(text, amount)
	if err != nil {
		return err
	}

	i, err := s.find(text, name)
	if err == nil {
		s.members[i].Cap, s.lent[s.members[i].ID] = size>>20, size
	}
	return err
}

func (s *Simulation) mirror(text, rest string) error {
	name, other, ok := strings.Cut(rest, "=")
	if !ok {
		return pinset.Invalid("--if %q: want mirror:NAME=OTHER, or mirror:NAME=* for all items", text)
	}

	i, err := s.find(text, name)
	if err != nil {
		return err
	}
	if other == pinset.MirrorAll {
		s.members[i].Mirror = true
		return nil
	}

	j, err := s.find(text, other)
	if err == nil {
		s.members[i].Mirrors = append(slices.Clone(s.members[i].Mirrors), s.members[j].ID)
	}
	return err
}

func (s *Simulation) setReplication(text, count string) error {
	r, err := pinset.ParseReplication(count)
	if err != nil || r.IsDefault() {
		return pinset.Invalid("--if %q: invalid number of copies %q: want a number such as 2, a range such as 2..3, 'all' for a copy on every member, or 'per-region' for a copy in each region", text, count)
	}
	s.policy.Replication = r
	return nil
}

func (s *Simulation) find(text, name string) (int, error) {
	r, err := membership.Find(s.authority, name)
	if err != nil {
		return 0, pinset.Wrap(pinset.KindOf(err), err, "--if %q", text)
	}
	i := slices.IndexFunc(s.members, func(m allocation.Member) bool { return m.ID == r.Peer })
	if i < 0 {
		return 0, pinset.Invalid("--if %q: %s has already left in this plan", text, name)
	}
	return i, nil
}

func parseLent(text, amount string) (uint64, error) {
	size, err := pinset.ParseTypedSize(amount)
	if err != nil {
		return 0, pinset.Invalid("--if %q: %w", text, err)
	}
	if size < 1<<20 {
		return 0, pinset.Invalid("--if %q: %s: want at least 1 MiB (is the unit missing?)", text, pinset.FormatSize(size))
	}
	return size, nil
}

// Comparison counts how a change of the members or the policy affects the pins.
type Comparison struct {
	Totals        Plan // only the fields that count pins or bytes are set
	before, after *allocation.View
	members       map[peer.ID]*PlannedMember
}

// Compare returns a Comparison, which counts the data that moves when the members or the
// policy change. Pass each pin to its method Add.
func Compare(before, after *allocation.View) *Comparison {
	c := &Comparison{before: before, after: after, members: map[peer.ID]*PlannedMember{}}
	for _, m := range slices.Concat(before.Members(), after.Members()) {
		c.members[m.ID] = &PlannedMember{Peer: m.ID}
	}
	return c
}

// Add adds a pin to the comparison. It returns the members that hold the pin after the
// change.
func (c *Comparison) Add(it allocation.Item) allocation.Placement {
	m := c.move(it)
	c.count(it, m)
	return m.is
}

// move says what a change does to one pin.
type move struct {
	was, is allocation.Placement
	atRisk  bool
}

// judge says what the change does to a pin. It counts nothing.
func (c *Comparison) judge(it allocation.Item) move {
	was := c.before.Allocate(it)
	is := was
	if c.after != c.before {
		is = c.after.Allocate(it)
	}

	had := was.Holders
	left := 0 // number of existing copies that remain after the change
	for _, id := range had {
		if c.after.Has(id) {
			left++
		}
	}
	return move{was, is, left < is.Required+is.Short}
}

// move is like judge, and counts the copies of the pin for its members.
func (c *Comparison) move(it allocation.Item) move {
	m := c.judge(it)
	had, has := m.was.Holders, m.is.Holders
	for _, id := range had {
		c.members[id].Before.Add(it.Size)
		if !slices.Contains(has, id) {
			c.members[id].Out.Add(it.Size)
		}
	}

	for _, id := range has {
		c.members[id].After.Add(it.Size)
		if !slices.Contains(had, id) {
			c.members[id].In.Add(it.Size)
			c.Totals.Moved.Add(it.Size)
		}
	}
	return m
}

func (c *Comparison) count(it allocation.Item, m move) {
	if m.atRisk {
		c.Totals.AtRisk++
	}

	c.Totals.Pins++
	c.Totals.Bytes += it.Size
	if it.Size == 0 {
		c.Totals.Unsized++
	}
	if m.was.Short > 0 {
		c.Totals.Short.Before++
	}
	if m.is.Short > 0 {
		c.Totals.Short.After++
	}
}

// Members returns how the applied changes affect each member, sorted by name.
func (s *Simulation) Members(c *Comparison) []PlannedMember {
	var out []PlannedMember
	for id, m := range c.members {
		s.describe(id, m)
		out = append(out, *m)
	}
	slices.SortFunc(out, func(a, b PlannedMember) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.Peer, b.Peer))
	})
	return out
}

func (s *Simulation) describe(id peer.ID, p *PlannedMember) {
	if r, ok := s.authority.Member(id); ok {
		p.Name = r.Name
		p.Site = allocation.Site(r.Domains())
		p.Lent.Before = r.Lent
	} else {
		p.Peer = ""
		p.Name = fmt.Sprintf("joiner %d", 1+slices.Index(s.joiners, id))
		p.Note = NoteJoins
	}

	i := slices.IndexFunc(s.members, func(m allocation.Member) bool { return m.ID == id })
	if i < 0 {
		p.Note = NoteLeaves
		return
	}

	switch m := s.members[i]; {
	case m.State == allocation.Draining:
		p.Note = NoteDraining
	case m.Mirror || len(m.Mirrors) > 0:
		p.Note = "mirror"
	}
	p.Site = allocation.Site(s.members[i].Domains)
	p.Lent.After = s.lent[id]
}

// usable returns how much data fits into the cluster with one to five copies of each pin,
// before and after a change.
func usable(before, after *allocation.View) []Usable {
	var out []Usable
	for copies := 1; copies <= 5; copies++ {
		bytes := BeforeAfter{Before: before.Usable(copies) << 20, After: after.Usable(copies) << 20}
		if bytes != (BeforeAfter{}) {
			out = append(out, Usable{Copies: copies, Bytes: bytes})
		}
	}
	return out
}
