package status_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/failstore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

func TestStatusReportsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		r.Attest(0, p.Index) // its first duties change the state, and so the report
		p.Holds()
		stop := r.Run(t, 0)
		time.Sleep(time.Hour)
		if n := p.Net.Shares(); n != 1 {
			t.Errorf("%d reports in a quiet hour", n)
		}

		for n := range 100 { // in 10 seconds
			p.Holds(memberstest.CID(n))
			time.Sleep(100 * time.Millisecond)
		}

		if n := p.Net.Shares(); n < 5 || n > 7 {
			t.Errorf("%d reports in ten busy seconds, want about 5 more", n)
		}
		stop()
	})
}

func TestFailedStatusReportIsRetriedAndReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		p.Holds()
		p.Tracker.Holding.Vector = pinset.Vector{}
		for i := range 9000 { // more authors than a status report may contain
			p.Tracker.Holding.Vector[pid(fmt.Sprintf("%08d%064d", i, i))] = pinset.DeltaSet{Seq: 1}
		}

		stop := r.Run(t, 0)
		time.Sleep(time.Minute)
		alarm := healthtest.Raised(t, "report", p.Health(t.Context()))
		if !clustertest.HasProblem(p, "report") || p.Net.Shares() != 0 {
			t.Errorf("faults %v, %d shared", clustertest.Problems(p), p.Net.Shares())
		}

		p.Holds()
		time.Sleep(time.Minute)
		alarm.Ended(p.Health(t.Context()))
		if clustertest.HasProblem(p, "report") || p.Net.Shares() != 1 {
			t.Errorf("afterwards: faults %v, %d shared", clustertest.Problems(p), p.Net.Shares())
		}
		stop()
	})
}

// A peer with a full disk does not blame the members whose status reports it cannot save.
func TestStatusReportWithAFullDisk(t *testing.T) {
	r := clustertest.New(t, 2)
	var full error
	r.Open(0, failstore.NewFailstore(dssync.MutexWrap(ds.NewMapDatastore()), func(string) error { return full }))
	full = syscall.ENOSPC
	r.Peers[1].Says() // fails if a peer does not accept the report
	id := r.IDs.ID(1)
	if report := r.Peers[0].StatusReport(id); report == nil || !bytes.Equal(report, r.Peers[1].StatusReport(id)) {
		t.Error("the report is not in memory")
	}
}

func TestStatusReportsArePublishedWhenChanged(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[1]
	steps := []struct {
		name string
		do   func()
		said bool
	}{
		{"not ready", func() { p.Tracker.Holding = pinset.HoldingReport{} }, false},
		{"ready", func() { p.Holds() }, true},
		{"the same again", func() { p.Holds() }, false},
		{"something is missing", func() { p.Holds(memberstest.CID(1)) }, true},
		{"something else is", func() { p.Holds(memberstest.CID(2)) }, true},
		{"a new change was processed", func() { r.Peers[0].MustPin(pinset.Pin{CID: memberstest.CID(3)}); p.Holds(memberstest.CID(2)) }, true},
		{"nothing is missing again", func() { p.Holds() }, true},
		{"a restart", func() { r.Open(1, p.Store); p = r.Peers[1]; p.Holds() }, false},
		{"a restart after the store was lost", func() {
			old := p.StatusReport(p.ID())
			r.Open(1, clustertest.New(t, 1).Peers[0].Store)
			p = r.Peers[1]
			memberstest.Value(p.Accept(t.Context(), old))
			p.Holds()
		}, true},
		{"after restoring an old disk", func() {
			ahead := copies.StatusReport{Seq: 99, Vector: pinset.Vector{}}
			raw, err := ahead.Seal(r.IDs.Keys[1], r.IDs.Founding.ID())
			memberstest.Must(t, raw, err)
			memberstest.Value(p.Accept(t.Context(), raw))
		}, true},
		{"after leaving", func() {
			memberstest.Must(t, 0, p.Rights.Departure.Leave(t.Context()))
			p.Holds()
		}, false},
	}

	for _, s := range steps {
		s.do()
		before := p.Net.Shares()
		memberstest.Must(t, 0, p.Publish(t.Context()))
		if said := p.Net.Shares() > before; said != s.said {
			t.Errorf("%s: said %v", s.name, said)
		}
	}
}

// A status report must not refer to changes that a power cut may undo.
func TestStatusReportsWaitForTheDisk(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	p.Holds()
	r.Shared.Unsynced = errors.New("disk failed")
	if err := p.Publish(t.Context()); err == nil || p.Net.Shares() != 0 || p.Reports.Latest(p.ID()) != nil {
		t.Errorf("said: %v", err)
	}
	r.Shared.Unsynced = nil
	if err := p.Publish(t.Context()); err != nil || p.Net.Shares() != 1 {
		t.Errorf("not published: %v", err)
	}
}

func TestStatusReportTellsSinceWhenItIsComplete(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	now := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	p.Clock = func() time.Time { return now }
	word := func(missing ...cid.Cid) *copies.StatusReport {
		r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1), Name: fmt.Sprint(now)})
		p.Says(missing...)
		now = now.Add(time.Hour)
		return p.Reports.Latest(p.ID())
	}

	first := word()
	if !first.CompleteSince.Equal(now.Add(-time.Hour)) || first.Missing != 0 {
		t.Errorf("at first: %+v", first)
	}
	if s := word(); !s.CompleteSince.Equal(first.CompleteSince) {
		t.Errorf("an hour later: since %s", s.CompleteSince)
	}
	if s := word(memberstest.CID(1)); !s.CompleteSince.IsZero() || s.Missing != 1 {
		t.Errorf("with one missing: %+v", s)
	}
	if s := word(); !s.CompleteSince.Equal(now.Add(-time.Hour)) {
		t.Errorf("whole again: since %s", s.CompleteSince)
	}
}

// The digest must belong to exactly the changes in the vector.
func TestStatusReportHasDigestOnlyIfItFits(t *testing.T) {
	r := clustertest.New(t, 2)
	p := r.Peers[0]
	p.Says()
	sum := p.State.Summary()
	if s := p.Reports.Latest(p.ID()); string(s.Digest) != string(sum.Digest[:]) {
		t.Errorf("digest %x, want %x", s.Digest, sum.Digest)
	}

	p.Holds()
	r.Peers[1].MustPin(pinset.Pin{CID: memberstest.CID(1)})
	p.Tracker.Holding.Items++
	memberstest.Must(t, 0, p.Publish(t.Context()))
	if s := p.Reports.Latest(p.ID()); s.Digest != nil {
		t.Errorf("digest %x of another state", s.Digest)
	}
}

type pid = peer.ID

// A member has no space for a temporary copy. The others then try the next one, and show why
// the copy is missing.
func TestRefusedTemporaryCopyIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 4)
		one := pinset.Pin{CID: memberstest.CID(1), Replication: pinset.Replication{Min: 1, Max: 1}}
		line := r.Peers[0].View().Ranked(allocation.ItemOf(one, 0))
		at := func(rank int) *clustertest.Peer {
			return r.Peers[slices.IndexFunc(r.Peers, func(p *clustertest.Peer) bool { return p.ID() == line[rank] })]
		}
		gone, full, p := at(0), at(1), at(2)
		defer r.Run(t, p.Index)()

		for _, o := range r.Peers {
			o.Says()
		}
		r.Split(gone.Index)
		p.Net.Hears(gone.Index, &pinset.PeerState{LastSeen: time.Now()})
		time.Sleep(11 * time.Minute)
		p.MustPin(one)
		_, _, changed := p.Away()
		if got := p.Declined(memberstest.CID(1)); len(got) > 0 {
			t.Errorf("refused by %v before any report", got)
		}

		full.Holds()
		full.Tracker.Mu.Lock()
		full.Tracker.Holding.Reasons = map[cid.Cid]pinset.Reason{memberstest.CID(1): pinset.ReasonDiskFull}
		full.Tracker.Holding.RefusedTemporary = []cid.Cid{memberstest.CID(1)}
		full.Tracker.Mu.Unlock()
		memberstest.Must(t, 0, full.Publish(t.Context()))
		full.Tracker.Set(pinset.Local{CID: memberstest.CID(1), Status: pinset.StatusRefused, Error: "all of the 1 GB lent by this computer are used"})
		time.Sleep(80 * time.Second)
		if got := p.Declined(memberstest.CID(1)); !slices.Equal(got, []peer.ID{full.ID()}) || len(p.Declined(memberstest.CID(2))) > 0 {
			t.Errorf("refused by %v, and another CID by %v", got, p.Declined(memberstest.CID(2)))
		}

		select {
		case <-changed:
		default:
			t.Error("the refusal was not announced")
		}

		s, err := p.Status(t.Context(), memberstest.CID(1), false)
		memberstest.Must(t, 0, err)
		if s.Short != 1 || s.Reason != p.NameOf(full.ID())+" refuses a temporary copy: all of the 1 GB lent by this computer are used" {
			t.Errorf("short by %d: %q", s.Short, s.Reason)
		}

		s = clustertest.DeficitOf(t, p)[memberstest.CID(1)]
		if s.Short != 1 || s.Reason != p.NameOf(full.ID())+" refuses a temporary copy: this member has no disk space left" {
			t.Errorf("short by %d: %q", s.Short, s.Reason)
		}

		full.Says()
		if got := p.Declined(memberstest.CID(1)); len(got) > 0 {
			t.Errorf("still refused by %v, which has space again", got)
		}
	})
}
