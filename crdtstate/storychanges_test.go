package crdtstate_test

import (
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"

	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

// This file has the steps of a story that sign something.

// commit reports whether the computer has acknowledged the changes.
func (s *story) commit(c *computer, st step, ops ...pinset.Op) bool {
	if parents := st.options["forged-on"]; parents != nil {
		s.forgeDelta(c, parents, ops)
		return false
	}

	_, err := c.state.Commit(s.t.Context(), ops...)
	if err != nil {
		s.say("%s cannot: %s", c.name, s.explain(err))
	}
	s.settle()
	return err == nil
}

// forgeDelta signs a delta with any parents, as a changed program could. No state has it yet.
func (s *story) forgeDelta(c *computer, parentNames []string, ops []pinset.Op) {
	delta := &pb.Delta{}
	for _, op := range ops {
		delta.Elements = append(delta.Elements, &pb.Element{Key: op.Key, Value: op.Value})
	}

	var parents []cid.Cid
	for _, name := range parentNames {
		parent := s.delta(name)
		parents = append(parents, parent.CID)
		delta.Priority = max(delta.Priority, parent.Delta.Priority+1)
	}

	envelope := blocklog.Envelope{Author: c.id, Seq: 1}
	for _, d := range s.deltas {
		if d.Author == c.id {
			envelope.Seq = max(envelope.Seq, d.Seq+1)
		}
	}

	b, err := blocklog.Sign(string(s.cluster.Founding.ID()), s.cluster.Keys[c.key].Private(), envelope, delta, parents)
	s.must(err)
	s.reportDelta(c, "forges", b)
}

// pinOf returns a pin of the item with the given name.
func (s *story) pinOf(item string) pinset.Pin {
	if !slices.Contains(s.items, item) {
		s.items = append(s.items, item)
	}
	n := slices.Index(s.items, item)
	return crdtstatetest.Pin(n).AsNewItem(pinset.ItemID(n + 1))
}

// write pins or unpins an item, and notes for verify what that promises.
func (s *story) write(c *computer, st step) {
	item := st.word(0)
	pin := s.pinOf(item)
	pin.Name = st.option("name")
	pin.Number = s.number(cmp.Or(st.option("version"), "0"))
	mode, err := pinset.ParseMode(cmp.Or(st.option("mode"), "recursive"))
	s.must(err)
	pin.Mode = mode

	op := crdtstatetest.PinOp(pin)
	if st.verb == "unpin" {
		op = crdtstatetest.UnpinOp(pin)
	}
	seen := liveNames(s.t, c.state, pin.Key())
	if !s.commit(c, st, op) {
		return
	}

	signed := s.deltas[len(s.deltas)-1]
	if s.promised[item] == nil {
		s.promised[item] = map[string]namedDelta{}
	}
	for _, name := range seen {
		delete(s.promised[item], name)
		s.removed[item+" "+name] = signed
	}
	if st.verb == "pin" {
		s.promised[item][pin.Name] = signed
		delete(s.removed, item+" "+pin.Name)
	}
}

// join writes a member record, unless the computer believes that it is a member.
func (s *story) join(c *computer, further ...pinset.Op) {
	a := c.state.Authority()
	if a.IsMember(c.id) {
		return
	}

	r := s.cluster.Record(c.key)
	r.Name = s.nameOf(c.id)
	r.Seq = max(a.NextSeq(c.id), c.recordSeq+1)
	r.Incarnation = min(a.NextIncarnation(c.id), identity.LastIncarnation-1) // an evicted peer tries the highest one
	record := pinset.Op{Key: identity.MemberKey(c.id), Value: s.cluster.Seal(c.key, r)}
	if s.commit(c, step{}, append([]pinset.Op{record}, further...)...) {
		c.recordSeq = r.Seq
	}
}

// inviteOf returns the only invite that a member can make in a story.
func (s *story) inviteOf(maker *computer) identity.Invite {
	return identity.Invite{Cluster: s.cluster.Founding.ID(), Key: identitytest.Key(s.t, 100+maker.key)}
}

// rightsChange returns the control entries that a step writes.
func (s *story) rightsChange(c *computer, st step) ([]identity.Element, error) {
	a := c.state.Authority()
	one := func(e identity.Element, err error) ([]identity.Element, error) { return []identity.Element{e}, err }
	nextTerm := func() identity.SignedSuccession { return valueOf(a.NextTerm(s.cluster.Keys[c.key])) }

	switch st.verb {
	case "copies":
		policy := a.Policy()
		policy.Min = int(s.number(st.word(0)))
		policy.Max = policy.Min
		value, err := policy.Encode()
		return one(identity.Element{Key: identity.PolicyKey, Value: value}, err)
	case "invite":
		return one(identity.Terms{Uses: 1}.Element(s.inviteOf(c).Key.ID()))
	case "open-secret":
		key := identity.RendezvousKey{1}
		terms := valueOf(identity.Terms{Rendezvous: string(key.Hash())}.Element(s.secret().Key.ID()))
		change, err := a.RendezvousChange(key)
		return []identity.Element{terms, change}, err
	case "close-secret":
		closing := identity.CloseInvite(s.secret().Key.ID())
		return append(a.Ratify(c.id, a.After(c.id, closing)), closing), nil
	case "leave":
		return one(a.Departure(c.id))
	case "take-over":
		return one(a.NewCharter(nextTerm(), a.AllAdmins(), ""))
	case "claim":
		charter, err := a.NewCharter(nextTerm(), nil, "")
		return []identity.Element{charter, identity.Eviction(a.Steward(), c.id)}, err
	}

	if len(st.words) == 0 {
		s.t.Fatalf("the step %q is unknown, or needs a member", st.verb)
	}
	target := s.computer(st.word(0)).id
	switch st.verb {
	case "role":
		role, err := identity.ParseRole(st.word(1))
		s.must(err)
		return identitytest.RoleChange(s.t, a, target, role), nil
	case "admit":
		ticket := valueOf(s.inviteOf(s.computer(st.option("invite"))).Ticket(target))
		return one(a.Admit(target, ticket, time.Now()))
	case "confirm":
		return one(a.Confirm(target), nil)
	case "evict":
		return one(identity.Eviction(target, c.id), nil)
	case "remove":
		record, _ := a.LastRecord(target)
		value, err := identity.CauseAdmin.Encode()
		return one(identity.Element{Key: identity.RemovalKey(target, record.Incarnation, c.id), Value: value}, err)
	case "vote-absent":
		return one(a.AbsenceVote(target, c.id))
	case "declare-absent":
		return one(a.LastingAbsence(target, c.id))
	case "hand-over":
		return one(a.NewCharter(a.SignedSuccession(), append(a.AllAdmins(), target), target))
	}
	panic(interruption(fmt.Sprintf("unknown step %q", st.verb)))
}

// forgeSnapshot offers a snapshot for the next epoch, which is the current one without some keys.
func (s *story) forgeSnapshot(c *computer, st step) {
	var signers []identity.Key
	for _, signer := range s.named(st.options["signers"]) {
		signers = append(signers, s.cluster.Keys[signer.key])
	}

	for _, victim := range s.running(st.options["to"]) {
		prefix, ok := map[string]string{
			"pins":    pinset.PinPrefix,
			"policy":  identity.PolicyKey,
			"charter": identity.CharterPrefix,
			"record":  identity.MemberKey(victim.id),
		}[st.option("without")]
		if !ok {
			s.t.Fatalf("without=%s, want pins, policy, charter or record", st.option("without"))
		}

		forgery := forged(s.cluster, c.state, prefix, signers...)
		if err := s.download(victim, func() error { return forgery.InstallAt(s.t.Context(), victim.state) }); err != nil {
			s.say("%s objects: %s", victim.name, s.explain(err))
		}
	}
}

// randomWrite returns a step that pins or unpins one of four items. Each write needs a number of its own.
func randomWrite(rng *rand.Rand, who string, number int) string {
	item := rng.Intn(4)
	if rng.Intn(100) < 40 {
		return fmt.Sprintf("%s: unpin item%d", who, item)
	}
	options := []string{"", "", "", " mode=direct", " version=1"}
	return fmt.Sprintf("%s: pin item%d name=n%d%s", who, item, number, options[rng.Intn(len(options))])
}
