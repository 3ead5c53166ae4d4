package follow

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
)

// A checkpoint is the index, saved while a folder is read. The next scan goes on from there. It has no
// Listing, so that scan cannot take the folder for unchanged. The cluster's state knows nothing of it,
// so it neither is a version nor lets one expire.
//
// The checkpoint of a whole folder has only files whose blocks are in pinned batches, and it goes before
// these do. That of a split folder relies on no node.

const checkpointEvery = time.Minute

// checkpointPaths returns the file to which a scan writes its checkpoints, and the one from which it
// has resumed. They differ because Windows cannot replace an open file.
func (l *localFile) checkpointPaths(name string) (saved, resumed string) {
	base := filepath.Join(l.dir, shortHash(name, 16))
	return base + ".checkpoint", base + ".resumed"
}

// job returns the owner of the source's batches.
func (s source) job() *batch.Job { return s.cfg.Batches.Job("follow " + s.name) }

// keepBatches claims the batches from before the start that a checkpoint may need.
func (f *Follower) keepBatches() {
	for name := range f.local.all() {
		saved, resumed := f.local.checkpointPaths(name)
		if exists(saved) || exists(resumed) {
			source{Follower: f, name: name}.job()
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// endImport drops the checkpoint, and then the batches. If a power cut brings the checkpoint back,
// resume finds that they are gone.
func (s source) endImport(ctx context.Context) {
	saved, resumed := s.local.checkpointPaths(s.name)
	_ = os.Remove(resumed) // most scans are too short to have one
	_ = os.Remove(saved)
	s.job().End(ctx)
}

// resume sets p.last to the checkpoint, and reports whether there is one on which the scan can rely.
func (p *folderPass) resume(ctx context.Context) bool {
	saved, resumed := p.local.checkpointPaths(p.name)
	_ = os.Rename(saved, resumed) // the last scan may not have saved one
	x, err := openIndex(resumed)
	if err != nil {
		return false
	}

	isUsable := p.whyUnusable(ctx, x) == ""
	p.job()
	for _, k := range x.Batches {
		pin, err := p.cfg.Node.PinOf(ctx, k)
		if err == nil {
			err = p.cfg.Batches.Found(ctx, pin) // it must count before more arrive
		}
		isUsable = isUsable && err == nil && !pin.Incomplete
	}
	if !isUsable {
		x.close()
		return false
	}

	p.last = x
	return true
}

// checkpointer saves the checkpoints of one import. It is not safe for concurrent use.
type checkpointer struct {
	pass *folderPass
	next *indexer
	due  time.Time

	batches []cid.Cid // those that this import has pinned
	blocks  int       // how many of its blocks they have
	saved   *index    // the last checkpoint, or nil
}

func (p *folderPass) newCheckpointer(next *indexer) *checkpointer {
	return &checkpointer{pass: p, next: next, due: time.Now().Add(checkpointEvery)}
}

func (c *checkpointer) notePinned(ctx context.Context, root cid.Cid, blocks int) {
	c.batches = append(c.batches, root)
	c.blocks = blocks
	c.saveIfDue(ctx)
}

func (c *checkpointer) saveIfDue(ctx context.Context) {
	if !time.Now().Before(c.due) {
		c.save(ctx)
	}
}

// end saves the last checkpoint of a long import, because pinning it can take long, too. A further
// attempt of the same scan begins there.
func (c *checkpointer) end(ctx context.Context) {
	if c.saved == nil && len(c.batches) < 2 {
		return
	}
	c.save(context.WithoutCancel(ctx))
	if c.saved != nil {
		c.saved.file = c.pass.last.file
		c.pass.last = *c.saved
	}
}

func (c *checkpointer) save(ctx context.Context) {
	p := c.pass
	x := c.snapshot()
	path, _ := p.local.checkpointPaths(p.name)
	err := p.cfg.Node.Sync(ctx)
	if err == nil {
		err = x.save(path)
	}

	c.due = time.Now().Add(checkpointEvery)
	if err != nil {
		p.cfg.Log.Warn("cannot save how far a folder was read, so a restart would read more files", "source", p.name, "err", err)
		return
	}
	c.saved = &x
	p.first.noteCheckpoint(p.cfg.Clock.Now(), len(x.Files))
}

// snapshot returns the files that are safe so far, and those of the last index that the import has not reached.
func (c *checkpointer) snapshot() index {
	last, next := c.pass.last, c.next
	x := index{Folder: next.Folder, Format: next.Format, Split: next.Split, Recorded: next.Recorded, Guarded: next.Guarded, Files: map[string]*indexedFile{}, Batches: c.batches}
	if last.Split == x.Split {
		x.Root = last.Root
		x.Batches = slices.Concat(last.Batches, c.batches)
		maps.Copy(x.Files, last.Files)
		if len(last.Files) > 0 && last.Guarded != next.Guarded {
			x.Guarded = ""
		}
	}

	next.mu.Lock()
	defer next.mu.Unlock()
	for path, f := range next.Files {
		if f.lastBlock <= c.blocks {
			x.Files[path] = f
		}
	}
	return x
}
