package crdtstate_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// After a power failure, all acknowledged changes and all announced heads are still
// there, however much unsynced data was lost.
func TestPowerCut(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	cfg := c.Config(0)
	fs := vfs.NewCrashableMem()
	s, err := crdtstate.OpenOver(cfg, func() (store.DB, error) { return store.OpenPebble("state", fs) }, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	c.Enter(s, 0)
	var mu sync.Mutex
	acked := map[int]string{}
	var heads []cid.Cid
	var wg, reader sync.WaitGroup
	turns := make(chan struct{}) // limits how fast the writers write, so that the checks are not too slow
	reader.Go(func() {
		for a := range s.Announcements() {
			mu.Lock()
			heads = append(heads, a.Head)
			mu.Unlock()
		}
	})

	for w := range 3 {
		wg.Go(func() {
			i := 0
			for range turns {
				i++
				p := crdtstatetest.Pin(w*1_000_000 + i)
				if _, err := s.Commit(context.Background(), crdtstatetest.PinOp(p)); err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				acked[w*1_000_000+i] = p.Name
				mu.Unlock()
			}
		})
	}

	rng := rand.New(rand.NewPCG(1, 2))
	for cut := range tiertest.Pick(t, 8, 25) {
		for range 20 + rng.IntN(20) {
			turns <- struct{}{} // up to three writes may still be running after the loop
		}
		mu.Lock()
		want := make([]int, 0, len(acked))
		for n := range acked {
			want = append(want, n)
		}
		announced := append([]cid.Cid(nil), heads...)
		mu.Unlock()
		dead := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
		powerUp(t, cfg, dead, cut, want, announced)
	}

	close(turns)
	wg.Wait()
	if err := s.Close(); err != nil {
		t.Error(err)
	}

	reader.Wait()
	t.Logf("%d acknowledged in all", len(acked))
}

func powerUp(t *testing.T, cfg crdtstate.Config, fs vfs.FS, cut int, want []int, heads []cid.Cid) {
	t.Helper()
	s, err := crdtstate.OpenOver(cfg, func() (store.DB, error) { return store.OpenPebble("state", fs) }, nil)
	if err != nil {
		t.Fatalf("cut %d: %v", cut, err)
	}
	defer s.Close()

	check(t, s)
	for _, n := range want {
		if _, err := s.Pin(context.Background(), crdtstatetest.CID(n), ""); err != nil {
			t.Fatalf("cut %d: acknowledged pin %d of %d: %v", cut, n, len(want), err)
		}
	}

	for _, h := range heads {
		if ok, err := s.Known(context.Background(), h); err != nil || !ok {
			t.Fatalf("cut %d: announced head %s: known %v, %v", cut, h, ok, err)
		}
	}
}

// tornDB writes only the first entries of one batch, and then fails. A crash can have the
// same effect on a large batch in badger.
type tornDB struct {
	store.DB
	left int // number of calls of Apply up to the one that fails
	keep int // number of entries that the failing call writes
}

var errTorn = errors.New("torn")

func (d *tornDB) Apply(b *store.Batch, durable bool) error {
	if len(b.Entries) == 0 {
		return d.DB.Apply(b, durable)
	}
	d.left--
	if d.left > 0 {
		return d.DB.Apply(b, durable)
	}
	if d.left == 0 {
		if err := d.DB.Apply(&store.Batch{Entries: b.Entries[:min(d.keep, len(b.Entries))]}, durable); err != nil {
			return err
		}
	}
	return errTorn
}

// Only a part of a batch reaches the store. After the store is opened again, the state
// matches its log, with or without the changes of this batch. Later writes succeed.
func TestPartlyWrittenBatch(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	for keep := range 80 {
		t.Run(fmt.Sprint(keep), func(t *testing.T) {
			db := storetest.NewMemory()
			torn := &tornDB{DB: db, left: 6, keep: keep / 2}
			first := true
			s, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) {
				if first {
					first = false
					return torn, nil
				}
				return db, nil
			}, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()

			c.Enter(s, 0)
			for i := range 4 {
				c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(i)), crdtstatetest.PinOp(crdtstatetest.Pin(i+1)))
			}

			ops := []pinset.Op{
				crdtstatetest.UnpinOp(crdtstatetest.Pin(0)), crdtstatetest.PinOp(crdtstatetest.Pin(3)),
				crdtstatetest.UnpinOp(crdtstatetest.Pin(2)), crdtstatetest.PinOp(crdtstatetest.Pin(9)),
			}
			if keep%2 == 1 { // a control block has no other changes
				ops = []pinset.Op{{Key: identityKey(c), Value: c.Seal(0, nextRecord(c))}}
			}
			if _, err := s.Commit(context.Background(), ops...); pinset.KindOf(err) != pinset.KindUnavailable {
				t.Fatalf("the partly written commit: %v", err)
			}
			alarm := healthtest.Raised(t, "state-store", s.Health())
			if len(s.Health()) != 1 {
				t.Errorf("health %+v", s.Health())
			}

			// Either the background sync or the next write opens the store again.
			if keep%4 < 2 {
				flush(t, s)
			}

			c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(20)))
			check(t, s)
			alarm.Ended(s.Health())
			if len(s.Health()) != 0 {
				t.Errorf("health after recovery %+v", s.Health())
			}

			again, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) { return db, nil }, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer again.Close()

			check(t, again)
			agree(t, s, again)
		})
	}
}
