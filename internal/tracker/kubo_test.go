//go:build secondtier

package tracker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/reclaimer"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

const kuboTime = 5 * time.Minute

// kuboRig is a tracker with a real Kubo, in real time.
type kuboRig struct {
	*rig
	kubo   *kubotest.Daemon
	client *ipfsclient.Client
	files  int
}

func newKuboRig(t *testing.T, change ...kubotest.Config) *kuboRig {
	k := &kuboRig{rig: newRig(t, self, other), kubo: kubotest.Start(t, change...)}
	client, err := ipfsclient.New(ipfsclient.Config{API: k.kubo.API, HasOwner: true})
	if err != nil {
		t.Fatal(err)
	}
	k.client = client
	k.deps = func(d *Deps) { d.Node = client }
	k.start()
	t.Cleanup(func() { k.stop() })
	return k
}

// add adds a new file without a pin, as the node's owner would.
func (k *kuboRig) add(text string) cid.Cid {
	k.t.Helper()
	k.files++
	at := filepath.Join(k.kubo.Repo, fmt.Sprintf("file-%d", k.files))
	if err := os.WriteFile(at, []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
	c, err := cid.Decode(strings.TrimSpace(k.kubo.Run("add", "--pin=false", "--cid-version=1", "-Q", at)))
	if err != nil {
		k.t.Fatal(err)
	}
	return c
}

func (k *kuboRig) pinned(c cid.Cid) string { return k.pinnedOn(k.client, c) }

func (k *kuboRig) awaitPinned(c cid.Cid, what, want string) {
	k.t.Helper()
	kubotest.Eventually(k.t, kuboTime, what, func() error {
		if got := k.pinned(c); got != want {
			return fmt.Errorf("pinned as %q, want %q", got, want)
		}
		return nil
	})
}

// awaitStatus waits for the status, and then until the workers have written the ledger.
func (k *kuboRig) awaitStatus(c cid.Cid, what string, want pinset.Status) {
	k.t.Helper()
	kubotest.Eventually(k.t, kuboTime, what, func() error {
		if l := k.status(c); l.Status != want {
			return fmt.Errorf("%s (%s), want %s", l.Status, l.Error, want)
		}
		if q, err := k.Queue(k.t.Context(), 1); err != nil || len(q.Running) > 0 {
			return errors.Join(err, errors.New("a worker is still running"))
		}
		return nil
	})
}

func TestKuboKilledAndBack(t *testing.T) {
	k := newKuboRig(t, kubotest.Unix(t)) // a fixed address, so that Kubo has the same one after a restart
	c := k.add("some text")
	k.kubo.Kill()
	k.sets.pin(pinAt(c, "x", self))
	kubotest.Eventually(t, kuboTime, "the node is seen to be away", func() error {
		if h := k.Health(); len(h) == 0 || h[0].Code != "ipfs-offline" {
			return fmt.Errorf("health %+v", h)
		}
		return nil
	})
	if err := os.Remove(strings.TrimPrefix(k.kubo.API, "/unix")); err != nil { // Kubo leaves its socket behind when it is killed
		t.Fatal(err)
	}

	k.kubo.Start()
	k.awaitStatus(c, "caught up", pinset.StatusPinned)
	k.awaitPinned(c, "caught up", "recursive "+k.PinName("x"))
	if l := k.status(c); l.Size == 0 {
		t.Errorf("no size: %+v", l)
	}
	if s := k.Stats(); s.Used == 0 {
		t.Errorf("stats %+v", s)
	}
}

// The owner of a real Kubo lends 8 MB. The cluster pins 40 MB of unknown sizes, while the
// owner adds files too. pinfold never uses more than 8 MB.
func TestKuboStaysBelowQuota(t *testing.T) {
	const lent, files = 8 << 20, 40
	source, home := kubotest.Start(t), kubotest.Start(t)
	from, at := kuboClient(t, source), kuboClient(t, home)
	r := newRig(t)
	r.store = mapStore()
	r.cfg.Lent = func() uint64 { return lent }
	r.deps = func(d *Deps) { d.Node = at }
	id, err := from.Identity(t.Context())
	if err == nil {
		err = at.Connect(t.Context(), id.Addresses...)
	}
	if err != nil {
		t.Fatal(err)
	}

	used := func() uint64 {
		stat, err := at.RepoStat(context.Background())
		if err != nil {
			t.Error(err)
		}
		return stat.Used
	}

	base := used()
	for i := range files {
		c := addNoise(t, source, fmt.Sprint("file ", i), 1<<20+i*977)
		r.sets.pin(pinAt(c, fmt.Sprint(i)))
	}

	r.start()
	defer r.stop()
	const own, step = 10, 300_000
	var mine atomic.Uint64 // bytes of the owner's files, counted before they are added
	added := make(chan struct{})
	go func() {
		defer close(added)
		for i := range own {
			mine.Add(step + step/20)
			addNoise(t, home, fmt.Sprint("own ", i), step)
		}
	}()

	var most uint64
	held := func() uint64 { return r.Stats().Used }
	kubotest.Eventually(t, kuboTime, "the room is used as far as blocks fit", func() error {
		now := used()
		most = max(most, now-base)
		if now-base > lent+mine.Load() {
			t.Fatalf("%d bytes came, %d are lent and %d the owner's", now-base, lent, mine.Load())
		}

		select {
		case <-added:
		default:
			return errors.New("the owner still adds")
		}

		if n := held(); n > lent || n < lent-pinset.MaxBlock-1_200_000 { // the space left is too small for the next file or for a root block of maximum size
			return fmt.Errorf("%d of %d bytes", n, lent)
		}
		return nil
	})
	t.Logf("at most %d bytes came, the owner's %d among them; %d of %d lent are used", most, own*step, held(), lent)
}

func kuboClient(t *testing.T, d *kubotest.Daemon) *ipfsclient.Client {
	client, err := ipfsclient.New(ipfsclient.Config{API: d.API, HasOwner: true})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// addNoise adds a file with random content, as the node's owner would.
func addNoise(t *testing.T, d *kubotest.Daemon, name string, size int) cid.Cid {
	t.Helper()
	at := filepath.Join(t.TempDir(), "noise")
	if err := os.WriteFile(at, ipfsclienttest.Noise(name, size), 0o600); err != nil {
		t.Error(err)
	}
	c, err := cid.Decode(strings.TrimSpace(d.Run("add", "--cid-version=1", "-Q", at)))
	if err != nil {
		t.Error(err)
	}
	return c
}

// After leaving a cluster with a real Kubo, copies that others hold are unpinned. Copies
// that no other member holds stay, and the owner's pins are unchanged.
func TestKuboLeaving(t *testing.T) {
	k := newKuboRig(t)
	held := k.add("held by others")
	alone := k.add("held here alone")
	mine := k.add("mine")
	k.kubo.Run("pin", "add", "--name=mine", mine.String())
	k.sets.pin(pinAt(held, "ours", self, other), pinAt(alone, "ours", self, other), pinAt(mine, "ours", self, other))
	for _, c := range []cid.Cid{held, alone, mine} {
		k.awaitStatus(c, "pinned", pinset.StatusPinned)
	}

	k.stop()
	k.sets.setMembers(other)
	k.sets.coveredEarlier = map[cid.Cid]bool{held: true, mine: true}
	k.ConsentToLeave(true)
	w, err := k.Leave(t.Context(), true)
	if err != nil || w.Needed.Copies != 1 {
		t.Errorf("Leave = %+v, %v; want one copy needed", w, err)
	}

	for c, want := range map[cid.Cid]string{held: "", alone: "recursive " + k.PinName("ours"), mine: "recursive mine"} {
		if got := k.pinned(c); got != want {
			t.Errorf("%s is %q, want %q", c, got, want)
		}
	}
}

// A real Kubo that lends 8 MB never has much more, whatever is pinned, added or uploaded
// through pinfold. Everything counts until garbage is collected.
func TestKuboKeepsItsLimitForUnpinnedData(t *testing.T) {
	const lent, size = 8 << 20, 3 << 20
	const unwritten = 8 << 20 // Kubo receives this much before it writes, and its disk usage grows only then
	k := newKuboRig(t)
	k.stop()
	k.cfg.Lent = func() uint64 { return lent }
	k.cfg.KeepsUnpinned = true
	k.cfg.ResyncInterval = time.Second
	k.start()
	k.client.CountUploads(func(ctx context.Context, data io.Reader) ipfsclient.Upload { return k.Upload(ctx, data) })
	onDisk := func() uint64 {
		stat, err := k.client.RepoStat(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return stat.Used
	}

	base := onDisk()
	refused := func(what string, try func(i int) error) {
		t.Helper()
		failed := false
		for i := range 6 {
			err := try(i)
			if err != nil && pinset.KindOf(err) == pinset.KindRefused {
				failed = true
			}
			if err != nil && !failed {
				t.Fatalf("%s: error = %v, want none or KindRefused", what, err)
			}
		}

		if got := onDisk() - base; !failed || got > lent+size+unwritten || k.Stats().Used < lent/2 {
			t.Errorf("%s: %d bytes on the disk, %d lent, refused %v, %+v", what, got, lent, failed, k.Stats())
		}
		k.kubo.Run("repo", "gc")
		kubotest.Eventually(t, kuboTime, what+": nothing counts after a garbage collection", func() error {
			if s := k.Stats(); s.Used > reclaimer.UploadStep {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
	}

	refused("add, and remove at once", func(i int) error {
		for a, err := range k.client.Add(t.Context(), noiseDir(fmt.Sprint("pinned ", i), size), pinset.AddOptions{CIDVersion: 1}, k.PinName("x")) {
			if err != nil {
				return err
			}
			if err := k.bringIn(t.Context(), a.CID, k.PinName("x"), size); err != nil {
				return err
			}
			k.sets.unpin(a.CID, "")
			k.awaitPinned(a.CID, "unpinned", "")
		}
		return nil
	})

	refused("add without a pin", func(i int) error {
		for _, err := range k.client.Add(t.Context(), noiseDir(fmt.Sprint("unpinned ", i), size), pinset.AddOptions{CIDVersion: 1}, "") {
			if err != nil {
				return err
			}
		}
		return nil
	})

	refused("one large file", func(i int) error {
		for _, err := range k.client.Add(t.Context(), noiseDir(fmt.Sprint("large ", i), 5*lent), pinset.AddOptions{CIDVersion: 1}, k.PinName("x")) {
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func noiseDir(name string, size int) files.Directory {
	return files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(ipfsclienttest.Noise(name, size))})
}

// Kubo has one pin for each CID, so the second daemon must not rely on that of the first.
func TestTwoDaemonsShareOneKubo(t *testing.T) {
	a := newKuboRig(t)
	b := &kuboRig{rig: newRig(t), kubo: a.kubo, client: a.client}
	b.cfg.PinPrefix = "0123456789abcdef"
	b.cfg.Cluster = "second"
	b.deps = a.deps
	b.start()
	defer b.stop()

	hasData := func(c cid.Cid) bool {
		for _, err := range a.client.GC(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
		}
		_, err := a.client.DAGSize(t.Context(), c, pinset.Direct)
		return err == nil
	}

	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		p := pinAt(a.add("shared "+mode.String()), "x")
		p.Mode = mode
		a.sets.pin(p)
		a.awaitStatus(p.CID, "the first daemon pins", pinset.StatusPinned)
		b.sets.pin(p)
		b.awaitStatus(p.CID, "the second daemon pins", pinset.StatusPinned)
		a.sets.unpin(p.CID, "")
		a.awaitPinned(p.CID, "the first daemon unpins", "")
		switch kept, err := b.Kept(t.Context(), []cid.Cid{p.CID}); {
		case !hasData(p.CID):
			t.Fatalf("%s: the second daemon has lost its data", mode)
		case err != nil:
			t.Fatalf("%s: Kept: %v", mode, err)
		case len(kept) != 1:
			t.Fatalf("%s: kept = %+v, want one", mode, kept)
		case kept[0].Mode != mode:
			t.Fatalf("%s: kept[0].Mode = %v, want %v", mode, kept[0].Mode, mode)
		}

		b.sets.unpin(p.CID, "")
		b.awaitStatus(p.CID, "the second daemon unpins", pinset.StatusUnpinned)
		if hasData(p.CID) {
			t.Errorf("%s: the data stays after both have unpinned it", mode)
		}
	}
}
