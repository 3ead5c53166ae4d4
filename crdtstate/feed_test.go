package crdtstate_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func next(t *testing.T, f *crdtstate.Feed) pinset.Changes {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 60*time.Second)
	defer cancel()
	c, err := f.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestFeed(t *testing.T) {
	tiertest.Second(t, "takes seconds")
	c := crdtstatetest.New(t, 2)
	s := c.All()
	f := s[1].Subscribe()
	defer f.Close()

	p := crdtstatetest.Pin(1)
	r := c.Commit(s[0], crdtstatetest.PinOp(p), crdtstate.SizeOp(crdtstatetest.CID(2), 5))
	c.Pull(s[1], s[0])
	got := next(t, f)
	if len(got.CIDs) != 1 {
		t.Errorf("CIDs = %v, want one", got.CIDs)
	}
	if want := crdtstatetest.CID(2); len(got.Sized) != 1 || !got.Sized[0].Equals(want) {
		t.Errorf("Sized = %v, want only %v", got.Sized, want)
	}
	if got.Rescan || got.Authority {
		t.Errorf("Rescan = %v and Authority = %v, want neither", got.Rescan, got.Authority)
	}
	if seq := got.Vector[c.ID(0)].Seq; seq != r.Seq {
		t.Errorf("the author's Seq = %d, want %d", seq, r.Seq)
	}

	c.Commit(s[1], crdtstatetest.UnpinOp(p))
	if got := next(t, f); len(got.CIDs) != 1 || !got.CIDs[0].Equals(p.CID) {
		t.Errorf("own removal: %+v", got)
	}

	c.Commit(s[1], crdtstatetest.PinOp(crdtstatetest.Pin(9)))
	if first, second := f.Pending(), f.Pending(); len(first.CIDs) != 1 || len(second.CIDs) != 0 {
		t.Errorf("pending changes: %+v, and then %+v", first, second)
	}

	// A small size is reported separately if nothing else about the CID has changed.
	c.Commit(s[1], crdtstate.SizeOp(p.CID, 5), crdtstatetest.PinOp(p), crdtstate.SizeOp(crdtstatetest.CID(3), pinset.LargeDAG))
	if got := next(t, f); len(got.CIDs) != 2 || len(got.Sized) != 0 {
		t.Errorf("a pin with its size, and a great size: %+v", got)
	}

	// If a pin is set again without a change, its copies are only reported once every member
	// has seen the new delta. So the feed has to deliver the new vector.
	r = c.Commit(s[1], crdtstatetest.PinOp(p))
	if got := next(t, f); len(got.CIDs) != 1 || got.Vector[c.ID(1)].Seq != r.Seq {
		t.Errorf("the same pin again: %+v", got)
	}

	c.Commit(s[1], crdtstate.SizeOp(p.CID, 6))
	c.Commit(s[1], crdtstatetest.UnpinOp(p))
	c.Commit(s[1], crdtstate.SizeOp(p.CID, 7))
	if got := next(t, f); len(got.CIDs) != 1 || !got.CIDs[0].Equals(p.CID) || len(got.Sized) != 0 {
		t.Errorf("a removal between two sizes: %+v", got)
	}

	rec := c.Record(1)
	rec.Seq = 2
	c.Commit(s[1], pinset.Op{Key: identity.MemberKey(c.ID(1)), Value: c.Seal(1, rec)})
	if got := next(t, f); !got.Authority || len(got.CIDs) != 0 {
		t.Errorf("a record: %+v", got)
	}

	// The feed is not read here, so it has to limit its memory.
	for i := 0; i < 36000; i += 450 {
		var ops []pinset.Op
		for j := i; j < i+450; j++ {
			ops = append(ops, crdtstatetest.PinOp(crdtstatetest.Pin(100+j)))
		}
		c.Commit(s[1], ops...)
	}

	if got := next(t, f); !got.Rescan || len(got.CIDs) != 0 {
		t.Errorf("36,000 changes: %d named, rescan %v", len(got.CIDs), got.Rescan)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := f.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("nothing changed, and ctx ended: %v", err)
	}

	f.Close()
	if _, err := f.Next(context.Background()); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("after Close: %v", err)
	}
}

func TestAnnouncementsKeepTheNewest(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	var last cid.Cid
	for i := range 100 {
		last = c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(i))).Head
	}

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	n := 0
	var newest cid.Cid
	for a := range s.Announcements() {
		newest = a.Head
		n++
	}

	if newest != last || n > 64 {
		t.Errorf("%d announcements end with %s, want %s", n, newest, last)
	}
	if _, err := s.Commit(context.Background(), crdtstatetest.PinOp(crdtstatetest.Pin(1))); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("commit after Close: %v", err)
	}
	if _, err := s.Pin(context.Background(), crdtstatetest.CID(1), ""); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("read after Close: %v", err)
	}
}

func TestCommitRefuses(t *testing.T) {
	c := crdtstatetest.New(t, 2)
	founder := c.Founded()
	joiner := c.Open(1)
	many := make([]pinset.Op, crdtstate.MaxOps+1)
	for i := range many {
		many[i] = crdtstatetest.PinOp(crdtstatetest.Pin(i))
	}

	pin := crdtstatetest.PinOp(crdtstatetest.Pin(1))
	policy, err := identity.DefaultPolicy().Encode()
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		name string
		s    *crdtstate.State
		ops  []pinset.Op
		want pinset.Kind
	}{
		{"nothing arrived yet", joiner, []pinset.Op{pin}, pinset.KindUnavailable},
		{"too many", founder, many, pinset.KindInvalid},
		{"foreign key", founder, []pinset.Op{{Key: "/q/x", Value: []byte("x")}}, pinset.KindInvalid},
		{"not a pin", founder, []pinset.Op{{Key: pin.Key, Value: []byte("x")}}, pinset.KindInvalid},
		{"empty value", founder, []pinset.Op{{Key: pin.Key, Value: []byte{}}}, pinset.KindInvalid},
		{"removal of a record", founder, []pinset.Op{{Key: identity.MemberKey(c.ID(0))}}, pinset.KindInvalid},
		{"another's record", founder, []pinset.Op{{Key: identity.MemberKey(c.ID(1)), Value: c.Seal(1, c.Record(1))}}, pinset.KindForbidden},
	} {
		if _, err := tc.s.Commit(context.Background(), tc.ops...); pinset.KindOf(err) != tc.want {
			t.Errorf("%s: %v (%s), want %s", tc.name, err, pinset.KindOf(err).Info().Name, tc.want.Info().Name)
		}
		check(t, tc.s)
	}

	c.Pull(joiner, founder)
	if _, err := joiner.Commit(context.Background(), pin); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("a peer that is not a member pins: %v", err)
	}

	c.Enter(joiner, 1)
	c.Commit(joiner, pin)
	if _, err := joiner.Commit(context.Background(), pinset.Op{Key: identity.PolicyKey, Value: policy}); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("a member that is not an admin changes the policy: %v", err)
	}
	check(t, joiner)
}

// heldDB is a store that blocks one durable write until the test releases it.
type heldDB struct {
	store.DB
	hold    atomic.Bool
	release chan struct{}
}

func (d *heldDB) Apply(b *store.Batch, durable bool) error {
	if durable && d.hold.CompareAndSwap(true, false) {
		<-d.release
	}
	return d.DB.Apply(b, durable)
}

// Calls of Commit that arrive during a write share the next delta. If one of them is
// invalid, only this call fails. A call that changes nothing creates no delta.
func TestCallsShareDeltas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 1)
		db := &heldDB{DB: storetest.NewMemory(), release: make(chan struct{})}
		s, err := crdtstate.OpenOver(c.Config(0), func() (store.DB, error) { return db, nil }, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		c.Enter(s, 0)
		db.hold.Store(true)
		var wg sync.WaitGroup
		for _, refused := range []bool{false, true} { // a control change ends a group, so these come last
			for i := range 200 {
				if refused == (i%10 == 0) {
					wg.Go(func() { commitOne(t, s, i) })
				}
			}
			synctest.Wait()
		}

		close(db.release)
		wg.Wait()
		check(t, s)
		if got := s.Summary(); got.Count != 180 || got.Blocks > 3 { // at most three: the member record, the first call, and all other calls
			t.Errorf("%v in %d deltas", got, got.Blocks)
		}

		before := s.Summary().Blocks
		r := c.Commit(s, crdtstatetest.UnpinOp(crdtstatetest.Pin(5000)))
		if r.Head.Defined() || s.Summary().Blocks != before {
			t.Errorf("removing nothing: %+v", r)
		}
	})
}

// commitOne pins a CID. Every tenth call instead tries to write the record of another
// member, which is refused.
func commitOne(t *testing.T, s *crdtstate.State, i int) {
	op := crdtstatetest.PinOp(crdtstatetest.Pin(i))
	want := pinset.KindInternal
	if i%10 == 0 {
		op = pinset.Op{Key: identity.MemberKey(outsiderKey(t).ID()), Value: []byte("x")}
		want = pinset.KindForbidden
	}
	if _, err := s.Commit(context.Background(), op); (err != nil) != (i%10 == 0) || err != nil && pinset.KindOf(err) != want {
		t.Errorf("commit %d: %v", i, err)
	}
}

func TestSizes(t *testing.T) {
	ctx := context.Background()
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	id := crdtstatetest.CID(1)
	for _, tc := range []struct{ write, want uint64 }{{100, 100}, {50, 50}, {1 << 40, 1 << 40}, {7, 7}} {
		c.Commit(s, crdtstate.SizeOp(id, tc.write))
		if got, err := s.Size(ctx, id); err != nil || got != tc.want {
			t.Errorf("after %d: size %d, %v, want %d", tc.write, got, err, tc.want)
		}
	}

	if got, err := s.Size(ctx, crdtstatetest.CID(2)); got != 0 || err != nil {
		t.Errorf("size of what nobody measured: %d, %v", got, err)
	}
	check(t, s)
}

func TestOwnersAndPages(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	ctx := context.Background()
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	for _, owner := range []string{"", "ann", "bob"} {
		for i := 0; i < 1200; i += 400 {
			var ops []pinset.Op
			for j := i; j < i+400; j++ {
				p := crdtstatetest.Pin(j)
				p.Owner = owner
				ops = append(ops, crdtstatetest.PinOp(p))
			}
			c.Commit(s, ops...)
		}
	}

	pins, err := s.PinsOf(ctx, crdtstatetest.CID(7))
	if err != nil || len(pins) != 3 {
		t.Fatalf("pins of one CID: %+v, %v", pins, err)
	}

	var all []string
	for p, err := range s.Pins(ctx, "") {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, p.Key())
	}

	if len(all) != 3600 {
		t.Fatalf("%d pins", len(all))
	}
	for _, at := range []int{0, 1, 1023, 1024, 3598, 3599} {
		var rest []string
		for p, err := range s.Pins(ctx, all[at]) {
			if err != nil {
				t.Fatal(err)
			}
			rest = append(rest, p.Key())
		}
		if fmt.Sprint(rest) != fmt.Sprint(all[at+1:]) {
			t.Errorf("after pin %d: %d pins, want %d", at, len(rest), len(all)-at-1)
		}
	}
	check(t, s)
}

// When a feed returns a vector, it has already reported all changes up to that vector.
func TestConcurrentFeedMatchesVector(t *testing.T) {
	tiertest.Second(t, "writes thousands of changes")
	c := crdtstatetest.New(t, 1)
	s := c.Founded()
	f := s.Subscribe()
	defer f.Close()

	const pins = 4000
	first := s.Vector()[c.ID(0)].Seq
	go func() {
		for i := range pins {
			_, _ = s.Commit(t.Context(), crdtstatetest.PinOp(crdtstatetest.Pin(i)))
		}
	}()

	named := uint64(0)
	for named < pins {
		got := next(t, f)
		named += uint64(len(got.CIDs))
		if told := got.Vector[c.ID(0)].Seq - first; told != named {
			t.Fatalf("the feed has reported %d pins, but the vector covers %d", named, told)
		}
	}
}

func TestFeedOfRecordsIgnoresPins(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.All()[0]
	f := s.SubscribeRecords()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(1)), crdtstate.SizeOp(crdtstatetest.CID(2), 5))
	if got, err := f.Next(ended); err == nil {
		t.Errorf("a pin and a size: %+v", got)
	}

	note, _ := pinset.RecordKind[string]("note").Set("a", "one")
	c.Commit(s, note, crdtstatetest.PinOp(crdtstatetest.Pin(3)))
	if got := next(t, f); !got.Records || len(got.CIDs) != 0 {
		t.Errorf("a record and a pin: %+v", got)
	}
}

func TestFeedOfBatchesPausesAfterEachResult(t *testing.T) {
	c := crdtstatetest.New(t, 1)
	s := c.All()[0]
	f := s.SubscribeBatches(time.Hour)
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(1)))
	next(t, f) // the first change comes at once
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(2)))
	c.Commit(s, crdtstatetest.PinOp(crdtstatetest.Pin(3)))
	short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()

	got, err := f.Next(short)
	if short.Err() == nil {
		t.Error("Next returned before the pause or its context had ended")
	}
	if err != nil || len(got.CIDs) != 2 {
		t.Errorf("a reader that stops during the pause got %+v, %v", got, err)
	}
}
