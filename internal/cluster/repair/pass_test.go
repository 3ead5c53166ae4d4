package repair_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

const (
	filesPerVersion = 100
	readTime        = time.Second
	day             = 24 * time.Hour
)

// countingNode counts the reads of the blocks that contain the shared files.
type countingNode struct {
	ipfsclient.Node
	mu    sync.Mutex
	reads map[cid.Cid]int
}

func (c *countingNode) LocalBlock(ctx context.Context, k cid.Cid) ([]byte, error) {
	c.mu.Lock()
	_, shared := c.reads[k]
	if shared {
		c.reads[k]++
	}
	c.mu.Unlock()
	if shared {
		time.Sleep(readTime)
	}
	return c.Node.LocalBlock(ctx, k)
}

// take returns the number of reads since the last call.
func (c *countingNode) take() (sum int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, n := range c.reads {
		sum += n
		c.reads[k] = 0
	}
	return sum
}

// versionsRig has versions of a folder, which differ in one file.
type versionsRig struct {
	*rig
	node   *countingNode
	shared cid.Cid // one of the files that they share
}

func newVersionsRig(t *testing.T, versions int) *versionsRig {
	r := &versionsRig{rig: newRig(t)}
	r.node = &countingNode{Node: r.fake, reads: map[cid.Cid]int{}}
	r.change = func(cfg *repair.Config) { cfg.Node, cfg.TrustsBlocks = r.node, true }
	for range versions {
		r.addVersion()
	}
	return r
}

func (r *versionsRig) addVersion() {
	entries := map[string]files.Node{"own": files.NewBytesFile(fmt.Append(nil, "version ", len(r.more)))}
	for i := range filesPerVersion {
		entries[fmt.Sprint(i)] = files.NewBytesFile(fmt.Append(nil, "file ", i))
	}

	dir := files.NewMapDirectory(map[string]files.Node{"d": files.NewMapDirectory(entries)})
	for e, err := range r.fake.Add(r.t.Context(), dir, pinset.AddOptions{}, "ours") {
		switch {
		case err != nil:
			r.t.Fatal(err)
		case e.Path == "d":
			r.more = append(r.more, e.CID)
		case e.Path != "d/own":
			r.node.reads[e.CID] = 0
			r.shared = e.CID
		}
	}
}

// runFor starts the node, and stops it after the given time. It returns the number of reads,
// without those of the samples after the start.
func (r *versionsRig) runFor(d time.Duration) int {
	ctx, stop := context.WithTimeout(r.t.Context(), d)
	defer stop()
	defer time.AfterFunc(time.Hour, func() { r.node.take() }).Stop()
	_ = r.open().Run(ctx)
	return r.node.take()
}

func (r *versionsRig) wantReads(when string, got, want int) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("%s: %d reads, want %d", when, got, want)
	}
}

// samplesOver is a time at which the samples of one version have been read, and the first round has begun.
const samplesOver = time.Hour + 64*21*readTime + time.Minute

func TestVerifyReadsSharedBlocksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 4)
		n := r.open()
		for k, err := range n.Verify(t.Context()) {
			t.Errorf("Verify reported %v, %v; want nothing", k, err)
		}
		r.wantReads("verify", r.node.take(), filesPerVersion)
		if got := n.Readable(t.Context(), []pinset.Local{{CID: r.more[1], Size: large}}); got[0].Status != pinset.StatusQueued {
			t.Errorf("a copy is confirmed without being read: %v", got)
		}
	})
}

func TestMonthlyCheckReadsSharedBlocksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 4)
		r.wantReads("at first", r.runFor(day), filesPerVersion)
		time.Sleep(15 * day)
		r.addVersion()
		r.wantReads("after a new version", r.runFor(day), 0)
		r.more = r.more[len(r.more)-1:]
		time.Sleep(13 * day)
		r.wantReads("a month after the data was read", r.runFor(day), filesPerVersion)
	})
}

func TestMonthlyCheckPausesAndGoesOnAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 1)
		before := r.runFor(samplesOver + 10*time.Minute)
		if before == 0 || before > filesPerVersion/2 {
			t.Errorf("%d reads in ten minutes", before)
		}
		r.wantReads("after a restart", r.runFor(day), filesPerVersion-before)
	})
}

func TestGenerationOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 2)
		r.runFor(day)
		r.open().ReadFailed(r.shared)
		r.wantReads("after a restart", r.runFor(day), filesPerVersion)
	})
}

func TestLossCountsForAllCopiesThatShareTheBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 3)
		n := r.run()
		time.Sleep(day)
		r.fake.BadSector(r.shared)
		n.Suspect(t.Context(), r.more[0])
		time.Sleep(time.Minute)
		for i, version := range r.more {
			if pin, err := n.PinOf(t.Context(), version); err != nil || !pin.Incomplete {
				t.Errorf("version %d: %+v, %v", i, pin, err)
			}
		}

		if pin, err := n.PinOf(t.Context(), r.root); err != nil || pin.Incomplete {
			t.Errorf("a pin without the block: %+v, %v", pin, err)
		}
	})
}

func TestMonthlyCheckReadsTheBlocksOutsideTheCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 1)
		trashed := r.more[0]
		others := slices.Collect(maps.Keys(r.node.reads))
		r.more = nil
		r.change = func(cfg *repair.Config) {
			cfg.Node = r.node
			cfg.BlocksOutside = func(ctx context.Context, chosen func(context.Context, cid.Cid) bool) iter.Seq2[cid.Cid, error] {
				if !chosen(ctx, r.root) || chosen(ctx, trashed) {
					t.Error("the check must leave out exactly the copies that it has read")
				}
				return func(yield func(cid.Cid, error) bool) {
					for _, k := range others {
						if !yield(k, nil) {
							return
						}
					}
				}
			}
		}

		before := r.runFor(time.Hour + 10*time.Minute)
		if before == 0 || before > filesPerVersion/2 {
			t.Errorf("%d reads in ten minutes", before)
		}
		const repeated = 3 // the reads since the progress was last saved
		if sum := before + r.runFor(day); sum < filesPerVersion || sum > filesPerVersion+repeated {
			t.Errorf("%d reads before and after a restart, want %d", sum, filesPerVersion)
		}

		time.Sleep(20 * day)
		r.wantReads("within a month", r.runFor(day), 0)
		time.Sleep(10 * day)
		r.wantReads("after a month", r.runFor(day), filesPerVersion)
	})
}

// addChunks adds a copy whose root links to one chunk for each letter, as a part does. Their reads are counted.
func (r *versionsRig) addChunks(letters string) {
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile([]byte(letters))})
	for e, err := range r.fake.Add(r.t.Context(), dir, pinset.AddOptions{Chunker: "size-1"}, "ours") {
		if err != nil {
			r.t.Fatal(err)
		}
		r.more = append(r.more, e.CID)
		links, _, _ := r.fake.LocalLinks(r.t.Context(), e.CID)
		for _, l := range links {
			r.node.reads[l.CID] = 0
		}
	}
}

func TestMonthlyCheckReadsWhatAPartAddsToItsBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 0)
		r.addChunks("abcdefgh")
		r.wantReads("at first", r.runFor(day), 8)
		time.Sleep(15 * day)
		r.addChunks("abcdefgX")
		r.wantReads("after a change", r.runFor(day), 1)
		r.more = r.more[1:]
		time.Sleep(13 * day)
		r.wantReads("a month after the base was read", r.runFor(day), 8)
	})
}

func TestStartSamples64Copies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newVersionsRig(t, 1)
		copies := slices.Collect(maps.Keys(r.node.reads))
		r.root = copies[0]
		r.more = copies[1:]
		r.wantReads("after the start", r.runFor(30*time.Minute), 64)
	})
}
