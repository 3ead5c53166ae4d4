package crdtstate_test

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// This file has what a story prints. It has names instead of hashes.

// report prints what a computer has signed and installed since the last call.
func (s *story) report(c *computer) {
	before := len(s.out)
	for range len(c.state.NewCompactionRecords()) {
		proposal, ack, err := compaction.Open(s.cluster.Founding.ID(), <-c.state.NewCompactionRecords())
		s.must(err)
		switch {
		case ack != nil:
			s.say("%s acknowledges epoch %d", c.name, ack.Epoch)
		case proposal.Seq == 1:
			s.say("%s proposes epoch %d up to %s", c.name, proposal.Epoch, s.deltaNames(proposal.Heads...))
		default:
			s.say("%s proposes epoch %d again, up to %s", c.name, proposal.Epoch, s.deltaNames(proposal.Heads...))
		}
	}

	if epoch := c.state.Epoch(); epoch != c.epoch {
		c.epoch = epoch
		s.histories.noteSnapshot(c)
		s.say("%s begins epoch %d", c.name, epoch)
	}

	for range len(c.state.Announcements()) {
		announcement := <-c.state.Announcements()
		s.reportDelta(c, "signs", valueOf(blocklog.Decode(announcement.Block)))
	}
	s.events += len(s.out) - before
}

// reportDelta gives a new delta its name, and prints it.
func (s *story) reportDelta(c *computer, verb string, b *blocklog.Block) {
	name := fmt.Sprintf("%s#%d", c.name, b.Seq)
	s.deltas = append(s.deltas, namedDelta{b, name})

	var changes []string
	for _, e := range b.Delta.Elements {
		changes = append(changes, s.describeEntry(e))
		if line := identity.CharterSuccession(identity.Entry{Author: b.Author, Key: e.Key, Value: e.Value}); line != nil {
			s.histories.noteCharter(c, line)
		}
	}
	for _, e := range b.Delta.Tombstones {
		changes = append(changes, fmt.Sprintf("-%s of %s", s.itemOf(e.Key), s.deltaNames(valueOf(blocklog.RemovedBlock(e)))))
	}
	s.say("%s %s %s on %s, height %d: %s", c.name, verb, name, s.deltaNames(b.Parents...), b.Delta.Priority, listOr(changes, "no changes"))
}

func (s *story) describeEntry(e *pb.Element) string {
	if term, ok := identity.CharterTerm(e.Key); ok {
		return fmt.Sprintf("charter of term %d", term)
	}

	for _, kind := range []struct{ prefix, words string }{
		{identity.MemberPrefix, "record of"},
		{identity.AdmissionPrefix, "admission of"},
		{"/c/member/", "confirmation of"},
		{"/c/role/", "role of"},
		{"/x/", describeRemoval(e)},
	} {
		if rest, ok := strings.CutPrefix(e.Key, kind.prefix); ok {
			id, _, _ := strings.Cut(rest, "/")
			return kind.words + " " + s.nameOf(valueOf(peer.Decode(id)))
		}
	}

	switch {
	case e.Key == identity.PolicyKey:
		return "policy"
	case e.Key == identity.FormatKey:
		return "feature level"
	case e.Key == identity.RendezvousHashKey:
		return "rendezvous key"
	case strings.HasPrefix(e.Key, identity.InvitePrefix):
		return "invite"
	}
	return "+" + s.describePin(valueOf(pinset.Check(e.Key, e.Value)))
}

func describeRemoval(e *pb.Element) string {
	hasCause := func(c identity.Cause) bool { return slices.Equal(e.Value, valueOf(c.Encode())) }
	switch {
	case hasCause(identity.CauseSelf):
		return "departure of"
	case hasCause(identity.CauseAbsent):
		return "vote on"
	case hasCause(identity.CauseMajority):
		return "absence of"
	case strings.Contains(e.Key, fmt.Sprintf("/%d/", uint64(identity.LastIncarnation))):
		return "eviction of"
	}
	return "removal of"
}

func (s *story) describePin(p pinset.Pin) string {
	details := strings.Fields(p.Name)
	if p.Mode == pinset.Direct {
		details = append(details, "direct")
	}
	if p.Number > 0 {
		details = append(details, fmt.Sprintf("v%d", p.Number))
	}

	if len(details) == 0 {
		return s.itemOf(p.Key())
	}
	return fmt.Sprintf("%s(%s)", s.itemOf(p.Key()), strings.Join(details, " "))
}

func (s *story) itemOf(key string) string {
	for _, item := range s.items {
		if s.pinOf(item).Key() == key {
			return item
		}
	}
	return key
}

func (s *story) nameOf(id peer.ID) string {
	return s.computers[slices.IndexFunc(s.computers, func(c *computer) bool { return c.id == id })].name
}

func (s *story) delta(name string) namedDelta {
	i := slices.IndexFunc(s.deltas, func(d namedDelta) bool { return d.name == name })
	if i < 0 {
		s.t.Fatalf("no delta has the name %q", name)
	}
	return s.deltas[i]
}

// deltaNames lists deltas in the order in which they were signed.
func (s *story) deltaNames(cids ...cid.Cid) string {
	var names []string
	for _, d := range s.deltas {
		if slices.Contains(cids, d.CID) {
			names = append(names, d.name)
		}
	}
	return cmp.Or(strings.Join(names, " "), "nothing")
}

func listOr(words []string, empty string) string { return cmp.Or(strings.Join(words, ", "), empty) }

// errorContext matches the parts of an error that only say where it has happened.
var errorContext = regexp.MustCompile(`(commit|/\w/\S+): |\bbafy\w+:? ?`)

// explain returns the text of an error, with names instead of hashes.
func (s *story) explain(err error) string {
	what := "a delta"
	if strings.HasPrefix(err.Error(), "install snapshot") {
		what = "the snapshot"
	}
	switch {
	case errors.Is(err, identity.ErrOtherSteward):
		return what + " has the charter of a steward who is not accepted"
	case errors.Is(err, crdtstate.ErrNotAcknowledged):
		return "the steward has not acknowledged the snapshot"
	case errors.Is(err, identity.ErrLacksRights):
		return "the snapshot would take a right away"
	case errors.Is(err, crdtstate.ErrIncomplete):
		return "a head or a parent is missing"
	case errors.Is(err, crdtstate.ErrNotMember):
		return "the author of a delta is no member, and no member has built on it"
	}

	text, _, _ := strings.Cut(err.Error(), "\n")
	for _, d := range s.deltas {
		text = strings.ReplaceAll(text, "block "+d.CID.String(), d.name)
	}
	for _, c := range s.computers {
		text = strings.ReplaceAll(text, c.id.String(), c.name)
	}
	return errorContext.ReplaceAllString(text, "")
}

// show prints a view of some computers. Those that see the same share a line.
func (s *story) show(names []string, view func(*crdtstate.State) string) {
	if len(s.running(names)) < len(names) {
		s.t.Fatalf("one of %v has crashed, and shows nothing", names)
	}

	var texts []string
	viewers := map[string][]string{}
	for _, c := range s.running(names) {
		text := view(c.state)
		if viewers[text] == nil {
			texts = append(texts, text)
		}
		viewers[text] = append(viewers[text], c.name)
	}

	for _, text := range texts {
		s.say("at %s: %s", strings.Join(viewers[text], ", "), text)
	}
}

// pins shows the value that wins for each item, and those that have lost but were not removed.
func (s *story) pins(state *crdtstate.State) string {
	var out []string
	for _, item := range s.items {
		pin, err := state.Pin(s.t.Context(), s.pinOf(item).CID, "")
		if pinset.KindOf(err) == pinset.KindNotFound {
			continue
		}
		s.must(err)

		text := s.describePin(pin)
		var losers []string
		for _, value := range valueOf(state.LiveValues(pin.Key())) {
			losers = append(losers, s.describePin(valueOf(pinset.Check(pin.Key(), value))))
		}
		slices.Sort(losers)
		if winner := slices.Index(losers, text); winner >= 0 {
			losers = slices.Delete(losers, winner, winner+1)
		}

		if len(losers) > 0 {
			text += " hides " + strings.Join(losers, " ")
		}
		out = append(out, text)
	}
	return listOr(out, "no pins")
}

func (s *story) rights(state *crdtstate.State) string {
	a := state.Authority()
	var out []string
	for _, key := range s.cluster.Keys {
		if a.EverMember(key.ID()) {
			out = append(out, s.nameOf(key.ID())+" "+standing(a, key.ID()))
		}
	}

	text := listOr(out, "no members")
	if copies := a.Policy().Min; copies != identity.DefaultPolicy().Min {
		text += fmt.Sprintf("; copies=%d", copies)
	}
	return text
}

func standing(a *identity.Authority, id peer.ID) string {
	role := a.Role(id).String()
	if a.Steward() == id {
		role = "steward"
	} else if a.IsGuest(id) {
		role += " (guest)"
	}

	switch {
	case a.IsMember(id):
		return role
	case a.IsEvicted(id):
		return "evicted"
	case !a.IsEntitled(id):
		return "without a place"
	case a.HasLeft(id):
		return "has left"
	case a.IsOutvoted(id):
		return role + " (outvoted)"
	case a.MayReturn(id):
		return role + " (absent)"
	}
	return "removed"
}

// stewards shows the succession that a computer has accepted.
func (s *story) stewards(state *crdtstate.State) string {
	var names []string
	for _, id := range state.Stewards() {
		names = append(names, s.nameOf(id))
	}
	return "the line is " + strings.Join(names, ", then ")
}

func (s *story) log(state *crdtstate.State) string {
	var blocks []cid.Cid
	for _, b := range valueOf(state.LogBlocks()) {
		blocks = append(blocks, b.CID)
	}
	if state.Epoch() == 0 {
		return s.deltaNames(blocks...)
	}

	var dropped []cid.Cid
	for _, d := range s.deltas {
		if !slices.Contains(blocks, d.CID) && valueOf(state.Known(s.t.Context(), d.CID)) {
			dropped = append(dropped, d.CID)
		}
	}
	kept := state.KeptBlocks()
	return fmt.Sprintf("snapshot %d keeps %s; tombstones of %s; then %s", state.Epoch(), s.deltaNames(blocks[:kept]...), s.deltaNames(dropped...), s.deltaNames(blocks[kept:]...))
}

func (s *story) compaction(state *crdtstate.State) string {
	list := func(peers []pinset.NamedPeer) string {
		var names []string
		for _, p := range peers {
			names = append(names, p.Name)
		}
		slices.Sort(names)
		return listOr(names, "nobody")
	}

	info := valueOf(state.Info())
	if info.Next == nil {
		return fmt.Sprintf("epoch %d", info.Epoch)
	}
	return fmt.Sprintf("epoch %d; the next is proposed by %s; acknowledged by %s; waits for %s", info.Epoch, list(info.Next.Proposed), list(info.Next.Acknowledged), list(info.Next.Waiting))
}

func (s *story) health(state *crdtstate.State) string {
	var codes []string
	for _, finding := range state.Health() {
		codes = append(codes, finding.Code)
	}
	return listOr(codes, "no problems")
}
