package repair_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// answer returns what a member hears about the copy, which has the given size.
func (r *rig) answer(n *repair.Node, size uint64) string {
	for _, l := range n.Readable(r.t.Context(), []pinset.Local{{CID: r.root, Size: size, Status: pinset.StatusPinned}}) {
		return l.Status.String()
	}
	return "no"
}

func (r *rig) wantAnswer(when string, n *repair.Node, size uint64, want string) {
	r.t.Helper()
	if got := r.answer(n, size); got != want {
		r.t.Errorf("%s: the answer is %s, want %s", when, got, want)
	}
}

func (r *rig) run() *repair.Node {
	n := r.open()
	go func() { _ = n.Run(r.t.Context()) }()
	return n
}

func (r *rig) leaves() (out []cid.Cid) {
	data, _ := r.fake.LocalBlock(r.t.Context(), r.root)
	links, _ := dagwalk.Links(r.root, data)
	for _, l := range links {
		out = append(out, l.CID)
	}
	return out
}

const large = 1 << 40

func TestSmallCopyIsReadAtTheFirstRequest(t *testing.T) {
	for want, spoil := range map[string]func(*rig){"pinned": func(*rig) {}, "no": func(r *rig) { r.fake.BadSector(r.leaf) }} {
		r := newRig(t)
		spoil(r)
		n := r.open()
		r.wantAnswer("at first", n, 50, want)
		r.wantDamaged("afterwards", n, want == "no")
	}
}

func TestLargeCopyIsReadBeforeItIsConfirmed(t *testing.T) {
	for name, age := range map[string]func(*rig, *repair.Node) *repair.Node{
		"a day":          func(_ *rig, n *repair.Node) *repair.Node { time.Sleep(25 * time.Hour); return n },
		"a restart":      func(r *rig, _ *repair.Node) *repair.Node { return r.run() },
		"damage near it": func(_ *rig, n *repair.Node) *repair.Node { n.ReadFailed(ipfsclienttest.CID(1)); return n },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			n := r.run()
			r.wantAnswer("at first", n, large, "pin_queued")
			synctest.Wait()
			r.wantAnswer("after reading", n, large, "pinned")
			n = age(r, n)
			r.wantAnswer("after "+name, n, large, "pin_queued")
			synctest.Wait()
			r.wantAnswer("after reading again", n, large, "pinned")
			for _, leaf := range r.leaves() {
				r.fake.BadSector(leaf)
			}
			r.wantAnswer("if the sample cannot be read", n, large, "no")
		})
	}
}

func TestSlowCopyIsReadInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.fake.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Slow(4*time.Second), ipfsclienttest.OpBlock)})
		n := r.run()
		r.wantAnswer("at first", n, 0, "pin_queued")
		time.Sleep(time.Minute)
		r.wantAnswer("later", n, 0, "pinned")
	})
}

func TestDiskThatIsAwayDamagesNoCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		n := r.run()
		r.wantDamaged("at first", n, false)
		r.wantAnswer("at first", n, 50, "pinned")
		r.fake.FailDisk()
		r.wantAnswer("at once", n, 50, "no")
		r.fake.RestoreDisk()
		time.Sleep(time.Minute)
		r.fake.FailDisk()
		time.Sleep(20 * time.Second)
		if err := n.DiskError(); !errors.Is(err, pinset.ErrDiskAway) {
			t.Errorf("%v, want a disk that is away", err)
		}

		r.fake.RestoreDisk()
		time.Sleep(20 * time.Second)
		if err := n.DiskError(); err != nil {
			t.Error(err)
		}
		r.wantDamaged("after its return", n, false)
	})
}

func TestDiskThatHangsIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.change = func(cfg *repair.Config) { cfg.CheckDisk = func() error { <-t.Context().Done(); return nil } }
		n := r.run()
		time.Sleep(time.Minute)
		if err := n.DiskError(); !errors.Is(err, pinset.ErrDiskAway) {
			t.Errorf("%v, want a disk that is away", err)
		}
	})
}

func TestCachedRootDoesNotHideADeadDiskOfKubo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.change = func(cfg *repair.Config) { cfg.SampleOften = true }
		n := r.run()
		time.Sleep(time.Minute)
		r.wantDamaged("at first", n, false)
		for _, leaf := range r.leaves() {
			r.fake.Lose(leaf)
		}
		time.Sleep(time.Minute)
		r.wantDamaged("a minute later", n, true)
	})
}

func TestKuboCollectsNoGarbageBesideADamagedCopy(t *testing.T) {
	r := newRig(t)
	r.change = func(cfg *repair.Config) { cfg.TrustsBlocks = true }
	n := r.open()
	r.fake.Lose(r.leaf)
	for range n.Verify(t.Context()) {
	}
	var last error
	for _, last = range n.GC(t.Context()) {
	}
	if last == nil || pinset.KindOf(last) != pinset.KindConflict {
		t.Errorf("%v, want a refusal", last)
	}
}

func TestBackgroundCheckTakesTheOldestCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.more = r.leaves()[1:3]
		n := r.open()
		want := []cid.Cid{r.more[1], r.root, r.more[0]}
		for _, c := range want {
			n.Readable(t.Context(), []pinset.Local{{CID: c}})
			time.Sleep(time.Hour)
		}

		time.Sleep(40 * 24 * time.Hour)
		r.fake.Break(ipfsclienttest.Faults{Before: ipfsclienttest.Slow(time.Millisecond)})
		ctx, stop := context.WithCancel(t.Context())
		defer stop()

		n = r.open()
		if read := n.LastRead(ctx, r.root); time.Since(read) != 40*24*time.Hour+2*time.Hour {
			t.Errorf("after a restart, the copy was read at %v", read)
		}

		go func() { _ = n.Run(ctx) }()
		time.Sleep(2 * time.Hour)
		inOrder := slices.IsSortedFunc(want, func(a, b cid.Cid) int { return n.LastRead(ctx, a).Compare(n.LastRead(ctx, b)) })
		if !inOrder || time.Since(n.LastRead(ctx, want[0])) > time.Hour {
			t.Error("the copies were not read in the order of their dates")
		}
	})
}
