package audit

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxLostListed  = 1000 // maximum number of lost pins that an audit lists
	challengeLimit = 4    // maximum number of concurrent challenges
)

// Audit lists lost pins, and counts the losses that were repaired within maxAge. It also
// asks members for random blocks of some pins.
func (au *Auditor) Audit(ctx context.Context, maxAge time.Duration, challenges int) (Audit, error) {
	now := au.cfg.Clock.Now()
	out := Audit{From: now.Add(-maxAge).UTC(), At: now.UTC()}
	offline := au.members.Count().Offline
	statusReports := map[peer.ID][]*copies.StatusReport{}
	rows := map[peer.ID]int{}
	for _, m := range au.state.Authority().Members() {
		row, current, err := au.auditStatusReports(ctx, m)
		if err != nil {
			return out, err
		}
		row.Online = !slices.Contains(offline, m.Peer)
		statusReports[m.Peer] = current
		rows[m.Peer] = len(out.Members)
		out.Members = append(out.Members, row)
	}

	counter := pinset.Counter{}
	for item, err := range pinset.Items(au.state.Pins(ctx, "")) {
		if err != nil {
			return out, err
		}
		if counter.IsNew(item) {
			out.Pins++
		}
	}

	view := au.reports.View()
	sample := sample{size: challenges}
	splitPins := splitLosses{}
	for p, err := range au.state.Pins(ctx, "") {
		if err != nil {
			return out, err
		}
		size, err := au.state.Size(ctx, p.CID)
		if err != nil {
			return out, err
		}

		it := allocation.ItemOf(p, size)
		knows, err := au.reports.KnowledgeOf(ctx, p)
		if err != nil {
			return out, err
		}

		splitPins.notePin(p)
		placed := view.Allocate(it)
		holders := placed.Holders
		for i, id := range holders {
			row, ok := rows[id]
			if !ok || slices.Contains(holders[:i], id) {
				continue
			}

			v := JudgePin(statusReports[id], copies.ItemHash(p.CID), knows)
			Count(&out.Members[row], v, it.Size, out.From)
			if v.Standing == Held && id != au.self {
				sample.add(reportedPin{row: row, member: id, pin: p})
			}
			if v.Standing == Lost {
				out.Lost = splitPins.add(out.Lost, p, LostPromise{
					CID: p.CID.String(), Pin: p.Name, Owner: p.Owner, Peer: id, Name: out.Members[row].Name, Promised: v.Promised, Lost: v.Lost,
				})
			}
		}
	}

	splitPins.name(out.Lost, sample.chosen)
	au.challengeAll(ctx, &out, sample.chosen)
	slices.SortFunc(out.Members, func(x, y AuditedPeer) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.Peer, y.Peer))
	})
	for i := range out.Members {
		if out.Members[i].Broken() {
			out.Broken++
		}
	}
	return out, nil
}

// auditStatusReports returns a summary of a member's status reports. It also returns the
// reports that the member made under the current policy and list of members.
func (au *Auditor) auditStatusReports(ctx context.Context, m identity.Record) (AuditedPeer, []*copies.StatusReport, error) {
	chain, err := au.reports.Earlier(ctx, m.Peer)
	if err != nil {
		return AuditedPeer{}, nil, err
	}

	row := AuditedPeer{Peer: m.Peer, Name: m.Name, Reports: len(chain), Contradictions: FindContradictions(chain, au.reports.Forks(m.Peer))}
	last := au.reports.Latest(m.Peer)
	if len(chain) > 0 {
		row.Since = chain[0].At
	}
	if last == nil {
		return row, nil, nil
	}

	row.LastReport = last.At
	row.Refused = last.Refused
	var current []*copies.StatusReport
	var incompleteSince time.Time
	view := au.reports.View().Digest()
	for _, l := range chain {
		if l.View != view || !au.reports.KnowsPolicy(ctx, l.StatusReport) {
			continue
		}
		current = append(current, l.StatusReport)
		if l.Missing == 0 {
			incompleteSince = time.Time{}
		} else if incompleteSince.IsZero() {
			incompleteSince = l.At
		}
	}

	if len(current) == 0 || current[len(current)-1].Seq != last.Seq {
		return row, nil, nil
	}
	row.IncompleteSince = incompleteSince
	return row, current, nil
}

// reportedPin is a pin that a member says it holds.
type reportedPin struct {
	row    int // index of the member in the list Audit.Members
	member peer.ID
	pin    pinset.Pin
	partOf string // see Challenge.PartOf
}

// sample keeps a random selection of the pins that are passed to add.
type sample struct {
	size   int
	chosen []reportedPin
	seen   int
}

func (s *sample) add(p reportedPin) {
	s.seen++
	if len(s.chosen) < s.size {
		s.chosen = append(s.chosen, p)
	} else if i := rand.IntN(s.seen); i < s.size {
		s.chosen[i] = p
	}
}

func (au *Auditor) challengeAll(ctx context.Context, a *Audit, pins []reportedPin) {
	tests := make([]Challenge, len(pins))
	g := new(errgroup.Group)
	g.SetLimit(challengeLimit)
	for i, p := range pins {
		g.Go(func() error { tests[i] = au.challenge(ctx, p, a.Members[p.row].Name); return nil })
	}

	_ = g.Wait()
	for i, t := range tests {
		if !t.Met && !t.Inconclusive {
			a.Members[pins[i].row].Failed++
		}
	}
	a.Tests = append(a.Tests, tests...)
}

// challenge asks a member for the root block of a pin, then for a random block below it,
// and so on down to a leaf. The hashes prove that the blocks are right.
func (au *Auditor) challenge(ctx context.Context, p reportedPin, name string) Challenge {
	ctx, cancel := context.WithTimeout(ctx, 2*members.NodeTimeout)
	defer cancel()
	t := Challenge{CID: p.pin.CID.String(), Peer: p.member, Name: name, PartOf: p.partOf}
	var last cid.Cid
	for k := p.pin.CID; k.Defined() && t.Error == ""; {
		t.Blocks++
		last = k
		block, err := au.cfg.Blocks.From(ctx, p.member, p.pin.CID, k)
		if err != nil {
			t.Error = pinset.Message(err)
		}
		if err != nil && pinset.KindOf(err) != pinset.KindNotFound {
			t.Inconclusive = true
			return t
		}

		k = RandomLink(k, block)
		if p.pin.Mode == pinset.Direct {
			break
		}
	}

	t.Met = t.Error == ""
	switch {
	case t.Met:
	case au.reports.Covered(ctx, p.pin, p.member) || au.reports.Disputed(p.member, copies.ItemHash(p.pin.CID)):
		au.openDispute(dispute{p.member, p.pin.CID, last}, t)
	default:
		t.Inconclusive = true
		t.Error = "since the request, this member has reported that it does not hold the item"
	}
	return t
}

// Receipt returns a signed document that shows to people outside the cluster which
// members hold a CID. For a split pin, that is a report, because no member has all of it.
func (au *Auditor) Receipt(ctx context.Context, k cid.Cid) (SignedReceipt, error) {
	k, err := pinset.DataOf(ctx, au.state, k)
	if err != nil {
		return SignedReceipt{}, err
	}
	pins, err := au.state.PinsOf(ctx, k)
	if err != nil {
		return SignedReceipt{}, err
	}
	if slices.ContainsFunc(pins, func(p pinset.Pin) bool { return p.Split }) {
		return au.Report(ctx, k)
	}
	return au.issuer().Issue(ctx, k, au.cfg.Clock.Now(), au.members.Count().Offline)
}

func (au *Auditor) issuer() Issuer {
	return Issuer{Key: au.cfg.Key, Founding: au.state.Authority().Founding(), State: au.state, Store: au.reports.Store}
}

// VerifyReceipt is like Verify with this peer's state.
func (au *Auditor) VerifyReceipt(doc SignedReceipt, steward peer.ID) (ReceiptCheck, error) {
	return Verify(doc, au.state.Authority(), steward)
}
