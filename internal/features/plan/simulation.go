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

// Apply applies one change, such as "join:2TB@home3", "leave:alice" or "replication=3". An error does not repeat it.
func (s *Simulation) Apply(text string) error {
	if count, ok := strings.CutPrefix(text, "replication="); ok {
		return s.setReplication(count)
	}
	verb, rest, _ := strings.Cut(text, ":")
	apply, ok := map[string]func(rest string) error{
		"join": s.join, "leave": s.leave, "drain": s.drain, "give": s.give, "mirror": s.mirror,
	}[verb]
	if !ok || rest == "" {
		e := pinset.Invalid("%q: want join:SIZE, leave:NAME, drain:NAME, give:NAME=SIZE, mirror:NAME=OTHER or replication=N", text)
		if ok {
			return e
		}
		return e.Suggest(verb, []string{"join", "leave", "drain", "give", "mirror", "replication"})
	}
	return apply(rest)
}

// join adds a member. The argument rest contains its disk space and location, as in 2TB
// or 2TB@fr/home3.
func (s *Simulation) join(rest string) error {
	amount, home, hasHome := strings.Cut(rest, "@")
	size, err := parseLent(amount)
	if err != nil {
		return err
	}
	if hasHome && (home == "" || slices.Contains(strings.Split(home, "/"), "")) {
		return pinset.Invalid("household %q: want the place where the new member is, such as home3 or fr/home3", home)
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

func (s *Simulation) leave(name string) error {
	i, err := s.find(name)
	if err == nil {
		s.leavers = append(s.leavers, s.members[i].ID)
		s.members = slices.Delete(s.members, i, i+1)
	}
	return err
}

func (s *Simulation) drain(name string) error {
	i, err := s.find(name)
	if err == nil {
		s.members[i].State = allocation.Draining
	}
	return err
}

func (s *Simulation) give(rest string) error {
	name, amount, ok := strings.Cut(rest, "=")
	if !ok {
		return pinset.Invalid("want give:NAME=SIZE")
	}

	size, err := parseLent(amount)
	if err != nil {
		return err
	}

	i, err := s.find(name)
	if err == nil {
		s.members[i].Cap, s.lent[s.members[i].ID] = size>>20, size
	}
	return err
}

func (s *Simulation) mirror(rest string) error {
	name, other, ok := strings.Cut(rest, "=")
	if !ok {
		return pinset.Invalid("want mirror:NAME=OTHER, or mirror:NAME=* for all items")
	}

	i, err := s.find(name)
	if err != nil {
		return err
	}
	if other == pinset.MirrorAll {
		s.members[i].Mirror = true
		return nil
	}

	j, err := s.find(other)
	if err == nil {
		s.members[i].Mirrors = append(slices.Clone(s.members[i].Mirrors), s.members[j].ID)
	}
	return err
}

func (s *Simulation) setReplication(count string) error {
	r, err := pinset.ParseReplication(count)
	if err != nil || r.IsDefault() {
		return pinset.Invalid("invalid number of copies %q: want a number such as 2, a range such as 2..3, 'all' for a copy on every member, or 'per-region' for a copy in each region", count)
	}
	s.policy.Replication = r
	return nil
}

func (s *Simulation) find(name string) (int, error) {
	r, err := membership.Find(s.authority, name)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(s.members, func(m allocation.Member) bool { return m.ID == r.Peer })
	if i < 0 {
		return 0, pinset.Invalid("%s has already left in this plan", name)
	}
	return i, nil
}

func parseLent(amount string) (uint64, error) {
	size, err := pinset.ParseTypedSize(amount)
	if err != nil {
		return 0, pinset.Invalid("%w", err)
	}
	if size < 1<<20 {
		return 0, pinset.Invalid("%s: want at least 1 MiB (is the unit missing?)", pinset.FormatSize(size))
	}
	return size, nil
}

// Members returns how the applied changes affect each member, sorted by name. It adds to the warnings.
func (s *Simulation) Members(c *Comparison) []PlannedMember {
	var out []PlannedMember
	for id, m := range c.members {
		s.describe(id, m)
		if assigned := c.assigned[id]; assigned > m.Lent.After && m.Lent.After > 0 {
			s.Warnings = append(s.Warnings, fmt.Sprintf("%s would be assigned %s but lends only %s, so they would refuse the rest",
				m.Name, pinset.FormatSize(assigned), pinset.FormatSize(m.Lent.After)))
		}
		if why, ok := c.heldBack[id]; ok && m.In.Copies > 0 {
			s.Warnings = append(s.Warnings, why.Text(m.Name)+", so the copies there come only later")
		}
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
