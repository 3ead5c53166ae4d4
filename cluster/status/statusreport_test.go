package status_test

import (
	"bytes"
	"errors"
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/failstore"
	dssync "github.com/ipfs/go-datastore/sync"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/copies"
	"github.com/pinfold/pinfold/pinset"
)

func TestStatusReportsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := clustertest.New(t, 2)
		p := r.Peers[0]
		p.Holds()
		stop := r.Run(t, 0)
		time.Sleep(time.Hour)
		if n := p.Net.Shares(); n != 1 {
			t.Errorf("%d reports in a quiet hour", n)
		}

		for n := range 100 { // in 10 seconds
			p.Holds(clustertest.CID(n))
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
		if !clustertest.HasProblem(p, "report") || p.Net.Shares() != 0 {
			t.Errorf("faults %v, %d shared", clustertest.Problems(p), p.Net.Shares())
		}

		p.Holds()
		time.Sleep(time.Minute)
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
	r.Peers[0] = r.Open(0, failstore.NewFailstore(dssync.MutexWrap(ds.NewMapDatastore()), func(string) error { return full }))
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
		{"something is missing", func() { p.Holds(clustertest.CID(1)) }, true},
		{"something else is", func() { p.Holds(clustertest.CID(2)) }, true},
		{"a new change was processed", func() { r.Peers[0].MustPin(pinset.Pin{CID: clustertest.CID(3)}); p.Holds(clustertest.CID(2)) }, true},
		{"nothing is missing again", func() { p.Holds() }, true},
		{"a restart", func() { r.Peers[1] = r.Open(1, p.Store); p = r.Peers[1]; p.Holds() }, false},
		{"a restart after the store was lost", func() {
			old := p.StatusReport(p.ID())
			r.Peers[1] = r.Open(1, clustertest.New(t, 1).Peers[0].Store)
			p = r.Peers[1]
			clustertest.Value(p.Accept(t.Context(), old))
			p.Holds()
		}, true},
		{"after restoring an old disk", func() {
			ahead := copies.StatusReport{Seq: 99, Vector: pinset.Vector{}}
			raw, err := ahead.Seal(r.IDs.Keys[1], r.IDs.Founding.ID())
			clustertest.Must(t, raw, err)
			clustertest.Value(p.Accept(t.Context(), raw))
		}, true},
		{"after leaving", func() {
			clustertest.Must(t, 0, p.Leave(t.Context()))
			p.Holds()
		}, false},
	}

	for _, s := range steps {
		s.do()
		before := p.Net.Shares()
		clustertest.Must(t, 0, p.Publish(t.Context()))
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
		r.Peers[1].MustPin(pinset.Pin{CID: clustertest.CID(1), Name: fmt.Sprint(now)})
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
	if s := word(clustertest.CID(1)); !s.CompleteSince.IsZero() || s.Missing != 1 {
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
	r.Peers[1].MustPin(pinset.Pin{CID: clustertest.CID(1)})
	p.Tracker.Holding.Items++
	clustertest.Must(t, 0, p.Publish(t.Context()))
	if s := p.Reports.Latest(p.ID()); s.Digest != nil {
		t.Errorf("digest %x of another state", s.Digest)
	}
}

type pid = peer.ID
