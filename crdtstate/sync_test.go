package crdtstate_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Received deltas are not synced one by one. After a power failure, the log still
// contains all ancestors of each delta. All deltas that arrived before a call of Sync, or
// before a delta of this peer, are still there.
func TestReceivedDeltasAfterPowerCut(t *testing.T) {
	for name, row := range map[string]struct {
		settle func(*testing.T, *crdtstatetest.Cluster, *crdtstate.State)
		kept   bool
	}{
		"at once":            {func(*testing.T, *crdtstatetest.Cluster, *crdtstate.State) {}, false},
		"after Sync":         {func(t *testing.T, _ *crdtstatetest.Cluster, s *crdtstate.State) { flush(t, s) }, true},
		"below an own delta": {func(_ *testing.T, c *crdtstatetest.Cluster, s *crdtstate.State) { c.Enter(s, 1) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			c := crdtstatetest.New(t, 2)
			from := c.Founded()
			cfg := c.Config(1)
			fs := vfs.NewCrashableMem()
			s, err := crdtstate.OpenOver(cfg, func() (store.DB, error) { return store.OpenPebble("state", fs) }, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()

			for i := range 20 {
				c.Commit(from, crdtstatetest.PinOp(crdtstatetest.Pin(i)))
				c.Pull(s, from)
			}

			row.settle(t, c, s)
			powerUpWith(t, cfg, fs.CrashClone(vfs.CrashCloneCfg{}), row.kept)
		})
	}
}

func flush(t *testing.T, s *crdtstate.State) {
	t.Helper()
	if err := s.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func powerUpWith(t *testing.T, cfg crdtstate.Config, fs vfs.FS, all bool) {
	t.Helper()
	s, err := crdtstate.OpenOver(cfg, func() (store.DB, error) { return store.OpenPebble("state", fs) }, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	check(t, s)
	for i := range 20 {
		if _, err := s.Pin(context.Background(), crdtstatetest.CID(i), ""); err != nil && all {
			t.Fatalf("received pin %d: %v", i, err)
		}
	}
}

// forgetfulDB is a store whose first sync fails. The next sync reports success, although
// the data was lost. Real disks do the same.
type forgetfulDB struct {
	store.DB
	failed *atomic.Bool
}

func (d forgetfulDB) Apply(b *store.Batch, durable bool) error {
	if durable && len(b.Entries) == 0 && d.failed.CompareAndSwap(false, true) {
		return errTorn
	}
	return d.DB.Apply(b, durable)
}

// After a failed sync, the store is opened again before this peer acknowledges any
// change.
// The next sync would otherwise seem to succeed without the lost writes.
func TestFailedSyncReopensStore(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	from := c.Founded()
	db := storetest.NewMemory()
	var failed atomic.Bool
	var opened atomic.Int32
	s, err := crdtstate.OpenOver(c.Config(1), func() (store.DB, error) { opened.Add(1); return forgetfulDB{db, &failed}, nil }, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	c.Pull(s, from)
	for !failed.Load() { // repeat, because the background sync may have synced first
		_ = s.Sync(t.Context())
	}

	flush(t, s)
	if opened.Load() != 2 {
		t.Errorf("the store was opened %d times, want 2", opened.Load())
	}
	check(t, s)
}

// besideDB is a store whose first sync fails, after other goroutines had time to write.
type besideDB struct {
	forgetfulDB
	begin    func()
	flushing *atomic.Bool
	beside   chan struct{} // receives a value for each write that reached the disk during the sync
}

func (d besideDB) Apply(b *store.Batch, durable bool) error {
	if !durable || len(b.Entries) > 0 || d.failed.Load() {
		err := d.forgetfulDB.Apply(b, durable)
		if durable && d.flushing.Load() {
			d.beside <- struct{}{}
		}
		return err
	}

	d.flushing.Store(true)
	defer d.flushing.Store(false)
	d.begin()
	select {
	case <-d.beside:
		d.beside <- struct{}{}
	case <-time.After(100 * time.Millisecond): // a writer that does not wait for the sync needs less time than this
	}
	return d.forgetfulDB.Apply(b, durable)
}

// No write may happen during a sync. If the sync failed, earlier writes would be missing
// on disk, but this write would be there.
func TestConcurrentWritesDuringSync(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	from := c.Founded()
	var failed, flushing atomic.Bool
	var begun sync.Once
	var s *crdtstate.State
	db := besideDB{forgetfulDB{storetest.NewMemory(), &failed}, nil, &flushing, make(chan struct{}, 2)}
	own := make(chan error, 1)
	ready := make(chan struct{})
	db.begin = func() {
		<-ready
		begun.Do(func() {
			go func() {
				_, err := s.Commit(context.Background(), pinset.Op{Key: identity.MemberKey(c.ID(1)), Value: c.Seal(1, c.Record(1))})
				own <- err
			}()
		})
	}

	s, err := crdtstate.OpenOver(c.Config(1), func() (store.DB, error) { return db, nil }, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	close(ready)
	c.Pull(s, from)
	for !failed.Load() {
		_ = s.Sync(t.Context())
	}

	if err := <-own; err != nil {
		t.Fatal(err)
	}
	if n := len(db.beside); n > 0 {
		t.Errorf("%d writes during a failed sync", n)
	}
	check(t, s)
}
