package audit_test

import (
	"context"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

func accountOf(t *testing.T, a audit.Audit, id peer.ID) audit.AuditedPeer {
	t.Helper()
	for _, m := range a.Members {
		if m.Peer == id {
			return m
		}
	}
	t.Fatalf("%s is not in the audit", id)
	return audit.AuditedPeer{}
}

// The member loses a pin and fetches it again. The auditing peer restarts in between.
func TestAuditListsLostPins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		everywhere := pinset.Replication{Min: 3, Max: 3}
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: "kept", Size: 100, Replication: everywhere})
		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Name: "lost", Owner: "bob", Replication: everywhere})
		liar := r.IDs.ID(1)
		run := func() (audit.Audit, audit.AuditedPeer) {
			t.Helper()
			a, err := r.auditors[0].Audit(t.Context(), 30*24*time.Hour, 0)
			if err != nil {
				t.Fatal(err)
			}
			return a, accountOf(t, a, liar)
		}
		switch _, m := run(); {
		case m.Assigned != 2:
			t.Errorf("before its report: Assigned = %v, want 2", m.Assigned)
		case m.Unreported != 2:
			t.Errorf("before its report: Unreported = %v, want 2", m.Unreported)
		case m.Reports != 0:
			t.Errorf("before its report: Reports = %v, want 0", m.Reports)
		case !m.LastReport.IsZero():
			t.Errorf("before its report: LastReport = %v, want none", m.LastReport)
		}

		r.Peers[1].Says(memberstest.CID(2))
		switch a, m := run(); {
		case m.Missing != 1:
			t.Errorf("not there yet: Missing = %v, want 1", m.Missing)
		case m.Held != 1:
			t.Errorf("not there yet: Held = %v, want 1", m.Held)
		case m.Promised != 1:
			t.Errorf("not there yet: Promised = %v, want 1", m.Promised)
		case m.Bytes != 100:
			t.Errorf("not there yet: Bytes = %v, want 100", m.Bytes)
		case m.IncompleteSince.IsZero():
			t.Error("not there yet: IncompleteSince is not set")
		case a.Broken != 0:
			t.Errorf("not there yet: Broken = %v, want 0", a.Broken)
		}

		time.Sleep(time.Hour)
		r.Peers[1].Says()
		promised := time.Now().UTC().Truncate(time.Second)
		time.Sleep(time.Hour)
		r.Peers[1].Says(memberstest.CID(2))
		lost := time.Now().UTC().Truncate(time.Second)
		time.Sleep(time.Hour)
		r.Peers[1].Tracker.Holding.Items++ // it goes on speaking
		memberstest.Must(t, 0, r.Peers[1].Publish(t.Context()))
		r.auditors[0] = auditorOf(r.Open(0, r.Peers[0].Store)) // restart the auditing peer
		a, m := run()
		switch {
		case m.Lost != 1:
			t.Fatalf("the member's Lost = %v, want 1", m.Lost)
		case m.Held != 1:
			t.Fatalf("Held = %v, want 1", m.Held)
		case m.Promised != 2:
			t.Fatalf("Promised = %v, want 2", m.Promised)
		case a.Broken != 1:
			t.Fatalf("Broken = %v, want 1", a.Broken)
		case len(a.Lost) != 1:
			t.Fatalf("Lost = %+v, want one", a.Lost)
		case m.Reports != 4:
			t.Fatalf("Reports = %v, want 4", m.Reports)
		case len(m.Contradictions) != 0:
			t.Fatalf("Contradictions = %+v, want none", m.Contradictions)
		case !m.Online:
			t.Fatal("Online = false, want true")
		}

		want := audit.LostPromise{CID: memberstest.CID(2).String(), Pin: "lost", Owner: "bob", Peer: liar, Name: m.Name, Promised: promised, Lost: lost}
		if a.Lost[0] != want {
			t.Errorf("%+v, want %+v", a.Lost[0], want)
		}

		r.Peers[1].Says()
		if a, m := run(); m.Lost != 0 || m.Repaired != 1 || a.Broken != 0 {
			t.Errorf("repaired: %+v", m)
		}

		r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(2), Owner: "bob", Name: "changed", Replication: everywhere})
		if _, m := run(); m.Unreported != 1 || m.Held != 1 {
			t.Errorf("changed since: %+v", m)
		}
	})
}

func TestAuditFindsContradictingStatusReports(t *testing.T) {
	r := newRig(t, 3)
	forger := func(seq, items uint64, prev []byte) []byte {
		s := copies.StatusReport{Seq: seq, Items: items, View: r.Peers[0].View().Digest(), At: time.Now(), Vector: pinset.Vector{}}
		if prev != nil {
			h := copies.HashOf(prev)
			s.PrevHash = h[:]
		}
		raw, err := s.Seal(r.IDs.Keys[1], r.IDs.Founding.ID())
		return memberstest.Must(t, raw, err)
	}

	take := func(i int, raws ...[]byte) audit.AuditedPeer {
		for _, raw := range raws {
			if _, err := r.Peers[i].Accept(context.Background(), raw); err != nil {
				t.Fatal(err)
			}
		}
		a, err := r.auditors[i].Audit(t.Context(), time.Hour, 0)
		memberstest.Must(t, a, err)
		return accountOf(t, a, r.IDs.ID(1))
	}

	one := forger(1, 1, nil)
	two, other := forger(2, 5, one), forger(2, 9, one)
	if m := take(0, one, two, forger(3, 5, two)); m.Broken() || len(m.Contradictions) != 0 {
		t.Errorf("honest: %+v", m)
	}
	if m := take(0, other); !m.Broken() || m.Contradictions[0].Seq != 2 {
		t.Errorf("two reports with one number: %+v", m.Contradictions)
	}
	if m := take(2, one, two, forger(3, 9, other)); !m.Broken() || m.Contradictions[0].Seq != 3 {
		t.Errorf("a chain that continues the other report: %+v", m.Contradictions)
	}
}

// replacedBy makes a member answer each request for a block with the given data.
func replacedBy(block []byte) memberstest.Fault {
	return func(context.Context, iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) { yield(cbor.Marshal(block)) }
	}
}

// Peer 0 challenges peer 1, which says that it holds the file.
func TestChallengeFindsMissingBlocks(t *testing.T) {
	for _, tc := range []struct {
		name   string
		has    []int
		do     func(r *rig)
		met    bool
		away   bool
		broken bool
		say    string
	}{
		{"it has it", []int{0, 1}, nil, true, false, false, ""},
		{"it has nothing of it", []int{0}, nil, false, false, true, "does not have block"},
		{"only it has the data", []int{1}, nil, true, false, false, ""},
		{"it sends another block", []int{0, 1}, func(r *rig) {
			r.Peers[0].Net.Set(1, replacedBy([]byte("else")))
		}, false, false, true, "does not have block"},
		{"it is away", []int{0, 1}, func(r *rig) { r.Split(1) }, false, true, false, "not connected"},
		{"it breaks off", []int{0, 1}, func(r *rig) { r.Peers[0].Net.Set(1, memberstest.TornAfter(0)) }, false, true, false, "broke off"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, 3)
			r.AddFile(tc.has...)
			r.Peers[1].Says()
			if tc.do != nil {
				tc.do(r)
			}

			a, err := r.auditors[0].Audit(t.Context(), 1, 5)
			memberstest.Must(t, a, err)
			if len(a.Tests) != 1 { // peer 2 has made no status report, and peer 0 does not challenge itself
				t.Fatalf("challenges = %+v, want one", a.Tests)
			}

			got := a.Tests[0]
			m := accountOf(t, a, r.IDs.ID(1))
			switch {
			case got.Met != tc.met:
				t.Errorf("Met = %v, want %v", got.Met, tc.met)
			case got.Inconclusive != tc.away:
				t.Errorf("Inconclusive = %v, want %v", got.Inconclusive, tc.away)
			case !strings.Contains(got.Error, tc.say):
				t.Errorf("Error = %q, want %q in it", got.Error, tc.say)
			case got.Peer != r.IDs.ID(1):
				t.Errorf("Peer = %v, want %v", got.Peer, r.IDs.ID(1))
			}

			if (a.Broken == 1) != tc.broken || (m.Failed == 1) != tc.broken {
				t.Errorf("%d broken, %+v", a.Broken, m)
			}
		})
	}
}

// A member is not blamed if it has reported in the meantime that it lost the data.
func TestChallengeAcceptsChangedStatusReport(t *testing.T) {
	r := newRig(t, 3)
	p := r.AddFile(0)
	r.Peers[1].Says()
	r.Peers[0].Net.Set(1, func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		r.Peers[1].Says(p.CID)
		return frames
	})
	a, err := r.auditors[0].Audit(t.Context(), 1, 1)
	memberstest.Must(t, a, err)
	if len(a.Tests) != 1 || !a.Tests[0].Inconclusive || a.Broken != 0 {
		t.Errorf("challenges = %+v, Broken = %d; want one that is inconclusive, and 0", a.Tests, a.Broken)
	}
}

// A member keeps reporting a copy that it cannot send. The copy counts again when it can.
func TestFailedChallengeStopsTheCopyFromCounting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		p := r.AddFile(0, 1)
		me := r.Peers[0]
		r.Peers[1].Says()
		want := func(when string, copies, findings int) {
			t.Helper()
			reported, err := me.ReportedCopies(t.Context(), p.CID)
			memberstest.Must(t, reported, err)
			asked, err := me.Status(t.Context(), p.CID, false)
			memberstest.Must(t, asked, err)
			if reported.Copies != copies || asked.Copies != copies || len(r.auditors[0].Health()) != findings {
				t.Errorf("%s: %d copies by reports, %d by answers, %+v", when, reported.Copies, asked.Copies, r.auditors[0].Health())
			}
		}

		r.Peers[1].Tracker.Set(pinset.Local{CID: p.CID, Status: pinset.StatusPinned})
		want("before", 1, 0)
		me.Net.Set(1, replacedBy([]byte("else")))
		ctx, cancel := context.WithCancel(t.Context())
		go func() { _ = r.auditors[0].Run(ctx) }()
		time.Sleep(4 * time.Hour)
		cancel()
		synctest.Wait()
		me.Net.Set(1, nil)
		want("after the hourly challenges", 0, 1)
		alarm := healthtest.Raised(t, "failed-challenge", r.auditors[0].Health())
		go func() { _ = r.auditors[0].Run(t.Context()) }()
		time.Sleep(25 * time.Minute) // the pause between two requests is a tenth of the dispute's age
		want("after the repair", 1, 1)
		if r.auditors[0].Health()[0].IsAlarm() {
			t.Error("a repaired block is an alarm")
		}

		me.Net.Set(1, replacedBy([]byte("else")))
		time.Sleep(25 * time.Hour)
		me.Net.Set(1, nil)
		time.Sleep(2 * time.Hour)
		want("after the second repair", 1, 1)
		if !r.auditors[0].Health()[0].IsAlarm() {
			t.Error("a second loss is no alarm")
		}
		time.Sleep(25 * time.Hour)
		alarm.Ended(r.auditors[0].Health())
	})
}
