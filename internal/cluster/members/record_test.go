package members_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestChangeRecordWritesOnlyChanges(t *testing.T) {
	r := memberstest.New(t, 2)
	p := r.Peers[1]
	before := len(r.Shared.Commits)
	if err := p.Record.Change(context.Background(), func(*identity.Record) error { return nil }); err != nil || len(r.Shared.Commits) != before {
		t.Errorf("no change: %v, %d deltas", err, len(r.Shared.Commits)-before)
	}
	if err := p.Record.Change(context.Background(), func(rec *identity.Record) error { rec.Lent = 7; return nil }); err != nil {
		t.Fatal(err)
	}
	if m, _ := r.Shared.Current.Member(p.ID()); m.Lent != 7 || m.Seq != 2 {
		t.Errorf("the record lends %d bytes and has seq %d", m.Lent, m.Seq)
	}
	if err := p.Record.Change(context.Background(), func(rec *identity.Record) error { rec.Name = ""; return nil }); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("an invalid record: %v", err)
	}

	r.Shared.Fail = errors.New("disk full")
	if err := p.Record.Change(context.Background(), func(rec *identity.Record) error { rec.Lent = 8; return nil }); err == nil {
		t.Error("no error though nothing could be written")
	}
}

func TestConcurrentRecordChangesAreKept(t *testing.T) {
	r := memberstest.New(t, 1)
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			if err := r.Peers[0].Record.Change(context.Background(), func(rec *identity.Record) error { rec.InPerDay += 1 << i; return nil }); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if m, _ := r.Shared.Current.Member(r.IDs.ID(0)); m.InPerDay != 255 {
		t.Errorf("after eight changes the record says %d, want 255", m.InPerDay)
	}
}
