package folder

import (
	"context"
	"crypto/sha256"
	"io"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/stall"
	"github.com/pinfold/pinfold/pinset"
)

// Hashes spares the next scan of a folder reading the same files. Only one scan may use it at a time.
type Hashes struct{ byPath map[string]hashedFile }

type hashedFile struct {
	stamp   Stamp
	content pinset.Content
}

// dropWithdrawn leaves out the files with withdrawn content. It reads only those that have a recorded size.
func (t *Tree) dropWithdrawn(ctx context.Context) {
	if len(t.opts.Withdrawn) == 0 {
		return
	}
	began := time.Now()
	var mu sync.Mutex
	var reading errgroup.Group
	reading.SetLimit(runtime.GOMAXPROCS(0))
	last, next := t.opts.Hashes.byPath, map[string]hashedFile{}

	judge := func(e *entry, h hashedFile, err error) {
		mu.Lock()
		defer mu.Unlock()
		e.err = err
		if err == nil && !h.stamp.isRecent(began) {
			next[e.path] = h
		}
		if err == nil && t.opts.Withdrawn.Has(h.content) {
			e.leftOut = Withdrawn
		}
	}
	t.root.walk(func(e *entry) bool {
		if !e.isFile() || e.err != nil || !t.opts.Withdrawn.HasSize(uint64(e.info.Size())) {
			return true
		}
		if h, isKnown := last[e.path]; isKnown && t.HasSameContent(h.stamp, stampOf(e.info)) {
			judge(e, h, nil)
			return true
		}
		reading.Go(func() error {
			content, err := t.hash(ctx, e)
			judge(e, hashedFile{stampOf(e.info), content}, err)
			return nil
		})
		return ctx.Err() == nil
	})
	_ = reading.Wait() // no call returns an error
	t.opts.Hashes.byPath = next
}

func (t *Tree) hash(ctx context.Context, e *entry) (pinset.Content, error) {
	f, err := t.openFile(t.onDisk(e.path))
	if err != nil {
		return pinset.Content{}, err
	}
	defer func() { _ = f.Close() }() // it was only read

	hash := sha256.New()
	var size uint64
	piece := make([]byte, min(e.info.Size()+1, 1<<20))
	for ctx.Err() == nil {
		n, err := f.ReadAt(piece, int64(size))
		stall.Progress(ctx)
		hash.Write(piece[:n])
		size += uint64(n)
		if err == io.EOF {
			return pinset.Content{Size: size, Sum: [sha256.Size]byte(hash.Sum(nil))}, nil
		}
		if err != nil {
			return pinset.Content{}, err
		}
	}
	return pinset.Content{}, ctx.Err()
}
