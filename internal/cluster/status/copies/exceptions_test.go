package copies

import (
	"math/rand"
	"testing"
	"testing/synctest"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

// hashNumber returns the hash of the pin with a number.
func hashNumber(n int) uint64 { return uint64(n) << 8 }

// waiting returns a set in which the pins from one number up to another are missing.
func waiting(from, to int) Exceptions {
	var entries []uint64
	for n := from; n < to; n++ {
		entries = append(entries, Waiting.Entry(hashNumber(n)))
	}
	return NewExceptions(entries...)
}

func TestExceptionsAreExact(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	reasons := map[uint64]Kind{}
	var entries []uint64
	for i := range 50_000 {
		hash := rnd.Uint64()
		reasons[hash] = Kind(i % 5)
		entries = append(entries, reasons[hash].Because(hash, pinset.Reason(i%32)))
	}

	x := NewExceptions(entries...)
	for hash, why := range reasons {
		refused := why == Refused || why == RefusedTemporary
		switch {
		case !x.Has(hash, why):
			t.Fatalf("%x has lost its reason %d", hash, why)
		case x.Lacks(hash) != (why <= Refused):
			t.Fatalf("Lacks(%x) = %t for reason %d, want the opposite", hash, x.Lacks(hash), why)
		case x.Refuses(hash) != refused:
			t.Fatalf("Refuses(%x) = %t for reason %d, want %t", hash, x.Refuses(hash), why, refused)
		}

		if other := rnd.Uint64(); x.Lacks(other) {
			t.Fatalf("%x was never added", other)
		}
	}
}

// exchange is a member that signs reports, and another one that reads them.
type exchange struct {
	t              *testing.T
	ids            *identitytest.Cluster
	id             peer.ID // of the author
	author, reader *Store
	disk           ds.Datastore // of the reader
}

func newExchange(t *testing.T) *exchange {
	c := identitytest.New(t, 2)
	disk := store()
	return &exchange{t, c, c.ID(1), open(t, c, 1, store(), 0, 1), open(t, c, 0, disk, 0, 1), disk}
}

func (e *exchange) sign(x Exceptions) []byte {
	return must(e.author.Sign(e.t.Context(), StatusReport{Except: x}))
}

func (e *exchange) send(x Exceptions) { must(e.reader.Accept(e.t.Context(), e.sign(x))) }

// fetch completes a report, and returns how many entries that has cost.
func (e *exchange) fetch(r Incomplete) int {
	e.t.Helper()
	entries, isWhole, ok := e.author.Difference(e.id, r.Base.Digest(), r.Except.Digest())
	if !ok {
		e.t.Fatal("the author does not know its set")
	}
	if isWhole {
		r.Base = Exceptions{}
	}
	e.reader.Complete(r.StatusReport, must(r.Except.Rebuild(r.Base, EncodeEntries(entries))))
	return len(entries)
}

func (e *exchange) counted() Exceptions {
	return e.reader.counted(e.id, func(*StatusReport) bool { return false }).Except
}

func (e *exchange) expect(when string, want Exceptions) {
	e.t.Helper()
	if got := e.counted(); !got.Equal(want) {
		e.t.Errorf("%s, a set of %d counts (known: %v), want %d", when, got.Len(), got.IsKnown(), want.Len())
	}
}

func TestLargeSetIsSentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExchange(t)
		e.send(waiting(0, maxDifference))
		e.send(waiting(0, 20_000))
		e.expect("before the set has arrived", waiting(0, maxDifference))

		time.Sleep(maxReportLead)
		if !e.counted().Lacks(hashNumber(99_999)) {
			t.Error("a report counts without its set")
		}

		e.fetch(e.reader.Incomplete()[0])
		e.expect("after the set has arrived", waiting(0, 20_000))

		e.send(waiting(maxDifference, 20_000))
		e.expect("after a report with the difference", waiting(maxDifference, 20_000))

		e.sign(waiting(600, 20_000))
		e.send(waiting(700, 20_000))
		if n := e.fetch(e.reader.Incomplete()[0]); n != 700-maxDifference {
			t.Errorf("a lost report costs %d entries", n)
		}
		e.expect("after a lost report", waiting(700, 20_000))
	})
}

func TestSetCountsAlthoughItsAuthorHasMovedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExchange(t)
		e.send(waiting(0, 20_000))
		for done := 0; done < 10_000; done += 1000 {
			asked := e.reader.Incomplete()[0]
			e.send(waiting(done+1000, 20_000))
			e.fetch(asked)
			time.Sleep(maxReportLead / 2)
			e.expect("while the reader is one report behind", waiting(done, 20_000))
		}
	})
}

func TestWrongSetIsRefused(t *testing.T) {
	e := newExchange(t)
	e.send(waiting(0, 1000))
	if _, err := e.reader.Incomplete()[0].Except.Rebuild(Exceptions{}, waiting(1, 1001).Bytes()); err == nil {
		t.Error("another set passes for the one in the report")
	}
}

func TestOversizedSetIsNotFetched(t *testing.T) {
	e := newExchange(t)
	huge := Exceptions{digest: [32]byte{1}, size: spareEntries + 1}
	must(e.reader.Accept(t.Context(), sealed(t, e.ids, 1, StatusReport{Seq: 1, Except: huge})))
	if len(e.reader.Incomplete()) > 0 || !e.counted().Lacks(hashNumber(1)) {
		t.Error("the set is fetched, or its author holds something")
	}
}

func TestSetIsSavedEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExchange(t)
		survivesRestart := func(isLast bool) bool {
			if err := e.reader.SaveExceptions(t.Context(), isLast); err != nil {
				t.Fatal(err)
			}
			return open(t, e.ids, 0, e.disk, 0, 1).Latest(e.id).Except.IsKnown()
		}

		for i, step := range []struct {
			after        time.Duration
			isLast, want bool
		}{{0, false, true}, {time.Minute, false, false}, {saveInterval, false, true}, {time.Minute, true, true}} {
			time.Sleep(step.after)
			e.send(waiting(1000*i, 20_000))
			e.fetch(e.reader.Incomplete()[0])
			if got := survivesRestart(step.isLast); got != step.want {
				t.Errorf("step %d: the set is known after a restart: %v", i, got)
			}
		}
	})
}
