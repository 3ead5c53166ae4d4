package repair_test

import (
	"context"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// rig is a node that holds one file of several blocks.
type rig struct {
	t          *testing.T
	fake       *ipfsclienttest.Fake
	store      ds.Datastore
	root, leaf cid.Cid
	more       []cid.Cid            // further pins
	change     func(*repair.Config) // can be nil
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, fake: new(ipfsclienttest.World).Node(), store: dssync.MutexWrap(ds.NewMapDatastore())}
	r.add()
	data, err := r.fake.LocalBlock(t.Context(), r.root)
	if err != nil {
		t.Fatal(err)
	}
	links, err := dagwalk.Links(r.root, data)
	if err != nil || len(links) == 0 {
		t.Fatalf("Links = %v, %v; want at least one", links, err)
	}
	r.leaf = links[0].CID
	return r
}

// add stores all blocks of the file.
func (r *rig) add() {
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile([]byte(strings.Repeat("data ", 10)))})
	for e, err := range r.fake.Add(r.t.Context(), dir, pinset.AddOptions{CIDVersion: 1, Chunker: "size-16"}, "ours") {
		if err != nil {
			r.t.Fatal(err)
		}
		r.root = e.CID
	}
}

type holdsEverything struct{ *rig }

func (h holdsEverything) CIDs(context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		for _, c := range append([]cid.Cid{h.root}, h.more...) {
			if !yield(c, nil) {
				return
			}
		}
	}
}

func (holdsEverything) Local(_ context.Context, c cid.Cid) (pinset.Local, error) {
	return pinset.Local{CID: c, Status: pinset.StatusPinned}, nil
}

func (holdsEverything) Recover(context.Context, cid.Cid) error { return nil }
func (holdsEverything) RecoverAll(context.Context) error       { return nil }

func (r *rig) open() *repair.Node {
	cfg := repair.Config{
		Node: r.fake, Store: r.store, Log: slog.New(slog.DiscardHandler),
		Pins: func(context.Context, string) iter.Seq2[pinset.Pin, error] {
			return func(yield func(pinset.Pin, error) bool) {
				for _, c := range append([]cid.Cid{r.root}, r.more...) {
					if !yield(pinset.Pin{CID: c, PlacementKey: 1}, nil) {
						return
					}
				}
			}
		},
		Tracker: holdsEverything{r},
		Block:   func(context.Context, cid.Cid, cid.Cid) ([]byte, error) { return nil, pinset.NotFound("nobody has it") },
	}
	if r.change != nil {
		r.change(&cfg)
	}

	n, err := repair.New(r.t.Context(), cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	return n
}

func (r *rig) wantDamaged(when string, n *repair.Node, want bool) {
	r.t.Helper()
	pin, err := n.PinOf(r.t.Context(), r.root)
	findings := n.Health()
	warns := len(findings) > 0 && findings[0].Code == "damaged-copies"
	if err != nil || pin.Incomplete != want || warns != want {
		r.t.Errorf("%s: Incomplete = %t, warning = %t, error %v; want both %t; findings: %+v", when, pin.Incomplete, warns, err, want, findings)
	}
}

func TestDamageOutlastsARestart(t *testing.T) {
	r := newRig(t)
	r.fake.Lose(r.leaf)
	for range r.open().Verify(t.Context()) {
	}
	n := r.open()
	r.wantDamaged("after a restart", n, true)
	alarm := healthtest.Raised(t, "damaged-copies", n.Health())
	r.add()
	if err := n.Pin(t.Context(), r.root, pinset.PinOptions{Name: "ours"}); err != nil {
		t.Fatal(err)
	}
	r.wantDamaged("after the repair", n, false)
	alarm.Ended(n.Health())
	r.wantDamaged("after the repair and a restart", r.open(), false)
}

func TestIntactRootBlockSaysNothingAboutItsDAG(t *testing.T) {
	r := newRig(t)
	block := pinset.BlockCID(r.root)
	r.more = []cid.Cid{block}
	r.fake.Lose(r.leaf)
	n := r.open()
	for _, err := range n.Verify(t.Context()) {
		t.Log(err)
	}
	if !n.LastRead(t.Context(), r.root).IsZero() {
		t.Error("the DAG counts as read")
	}

	if err := n.Pin(t.Context(), block, pinset.PinOptions{Name: "ours"}); err != nil {
		t.Fatal(err)
	}
	r.wantDamaged("after a pin of the root block", n, true)
}

func TestBackgroundCheckFindsLostBlocks(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	for _, atStart := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			if atStart {
				r.fake.Lose(r.leaf)
			}
			n := r.open()
			go func() { _ = n.Run(t.Context()) }()
			time.Sleep(time.Minute)
			r.wantDamaged("after the start", n, atStart)
			time.Sleep(2 * time.Hour)
			r.fake.Lose(r.leaf)
			time.Sleep(31 * 24 * time.Hour)
			r.wantDamaged("later", n, true)
		})
	}
}

// baseNoter notes the base of the last pin.
type baseNoter struct {
	ipfsclient.Node
	base cid.Cid
}

func (b *baseNoter) Pin(_ context.Context, _ cid.Cid, opts pinset.PinOptions) error {
	b.base = opts.Base.CID
	return nil
}

func (b *baseNoter) PinAdded(_ context.Context, _ cid.Cid, _ string, base pinset.Base) error {
	b.base = base.CID
	return nil
}

func TestDamagedCopyIsNoBase(t *testing.T) {
	r := newRig(t)
	node := &baseNoter{Node: r.fake}
	r.change = func(cfg *repair.Config) { cfg.Node = node }
	n := r.open()
	next := pinset.PlaceholderCID("next")
	base := pinset.Base{CID: r.root}
	wantBase := func(want cid.Cid) {
		t.Helper()
		if err := n.Pin(t.Context(), next, pinset.PinOptions{Base: base}); err != nil || node.base != want {
			t.Errorf("Pin has used the base %s, %v; want %s", node.base, err, want)
		}
		if err := n.PinAdded(t.Context(), next, "", base); err != nil || node.base != want {
			t.Errorf("PinAdded has used the base %s, %v; want %s", node.base, err, want)
		}
	}

	wantBase(r.root)
	r.fake.Lose(r.leaf)
	for _, err := range n.Verify(t.Context()) {
		t.Log(err)
	}
	wantBase(cid.Undef)
}

// incompleteNode has found by itself that its pins have lost blocks.
type incompleteNode struct{ ipfsclient.Node }

func (n incompleteNode) PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error) {
	pin, err := n.Node.PinOf(ctx, c)
	pin.Incomplete = true
	return pin, err
}

type hasStatus struct {
	holdsEverything
	status pinset.Status
}

func (h hasStatus) Local(_ context.Context, c cid.Cid) (pinset.Local, error) {
	return pinset.Local{CID: c, Status: h.status}, nil
}

func TestVerifyNamesWhatTheNodeHasFoundLostBefore(t *testing.T) {
	for status, want := range map[pinset.Status]int{pinset.StatusPinning: 1, pinset.StatusRemote: 0} {
		r := newRig(t)
		r.change = func(cfg *repair.Config) {
			cfg.Node, cfg.FindsLosses, cfg.Tracker = incompleteNode{r.fake}, true, hasStatus{holdsEverything{r}, status}
		}
		r.fake.Lose(r.leaf)
		n := r.open()
		if _, err := n.PinOf(t.Context(), r.root); err != nil {
			t.Fatal(err)
		}

		found := 0
		for _, err := range n.Verify(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			found++
		}
		if found != want {
			t.Errorf("with the status %v, Verify names %d blocks, want %d", status, found, want)
		}
	}
}

// verifying is a node that finds some damaged blocks.
type verifying struct {
	*ipfsclienttest.Fake
	damaged []cid.Cid
}

func (v verifying) Verify(context.Context) iter.Seq2[cid.Cid, error] {
	return func(yield func(cid.Cid, error) bool) {
		_ = slices.IndexFunc(v.damaged, func(k cid.Cid) bool { return !yield(k, nil) })
	}
}

func TestRepairDeletesNothingThatMembersCannotReplace(t *testing.T) {
	r := newRig(t)
	r.fake.SetOwner(true)
	var film cid.Cid
	for e, err := range r.fake.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile([]byte("her film"))}), pinset.AddOptions{CIDVersion: 1}, "film") {
		if err != nil {
			t.Fatal(err)
		}
		film = e.CID
	}
	leaf, _ := r.fake.LocalBlock(t.Context(), r.leaf)
	r.fake.BadSector(r.leaf)
	r.fake.BadSector(film)

	drops, hasFilm := 0, false
	r.change = func(c *repair.Config) {
		c.Node = verifying{r.fake, []cid.Cid{r.leaf, film}}
		c.DropDamaged = func(ctx context.Context) error {
			drops++
			defer r.add()
			return r.fake.DropDamaged(ctx)
		}
		c.Block = func(_ context.Context, _, k cid.Cid) ([]byte, error) {
			switch {
			case k.Hash().String() == r.leaf.Hash().String():
				return leaf, nil
			case hasFilm:
				return []byte("her film"), nil
			}
			return nil, pinset.NotFound("nobody has it")
		}
	}
	n := r.open()
	for _, err := range n.Verify(t.Context()) {
		t.Log(err)
	}

	err := n.Pin(t.Context(), r.root, pinset.PinOptions{Name: "ours"})
	alarm := healthtest.Raised(t, "repair-blocked", n.Health())
	if err == nil || drops > 0 || !strings.Contains(alarm.Detail, film.String()+" film") {
		t.Fatalf("the repair gives %v after %d drops, and health says %q", err, drops, alarm.Detail)
	}

	hasFilm = true
	if err := n.Pin(t.Context(), r.root, pinset.PinOptions{Name: "ours"}); err != nil || !r.fake.Has(film) {
		t.Errorf("with a replacement, the repair gives %v; her film is there: %t", err, r.fake.Has(film))
	}
	alarm.Ended(n.Health())
}
