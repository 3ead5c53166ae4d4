package folder

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/work/stall"
	"github.com/pinfold/pinfold/pinset"
)

// Hashes spares the next scan of a folder reading the same files. Only one scan may use it at a time.
type Hashes struct {
	of     string // describes the withdrawals for which the verdicts hold
	byPath map[string]verdict
}

type verdict struct {
	stamp       Stamp
	isWithdrawn bool
}

// dropWithdrawn leaves out the files with withdrawn content. It reads only those that have a recorded size.
func (t *Tree) dropWithdrawn(ctx context.Context) {
	if len(t.opts.Withdrawn) == 0 {
		return
	}
	known, of := t.opts.Hashes, ""
	for _, w := range t.opts.Withdrawn {
		of += fmt.Sprint(w.ID, " ", len(w.Files), " ") // a withdrawal can only gain files
	}
	if known.of != of {
		*known = Hashes{of, map[string]verdict{}}
	}

	var unread []*entry
	suspects := 0
	t.root.walk(func(e *entry) bool {
		if !e.isFile() || e.err != nil || !t.opts.Withdrawn.HasSize(uint64(e.info.Size())) {
			return true
		}
		suspects++
		if v, isKnown := known.byPath[e.path]; !isKnown || !t.HasSameContent(v.stamp, stampOf(e.info)) {
			unread = append(unread, e)
		} else if v.isWithdrawn {
			e.leftOut = Withdrawn
		}
		return true
	})
	if len(known.byPath) > 2*suspects { // most of these paths are gone
		clear(known.byPath)
	}
	t.judge(ctx, unread)
}

// judge reads some files, several at a time, and remembers the verdicts.
func (t *Tree) judge(ctx context.Context, files []*entry) {
	began := time.Now()
	var reading errgroup.Group
	reading.SetLimit(runtime.GOMAXPROCS(0))
	for _, e := range files {
		reading.Go(func() error {
			var content pinset.Content
			if content, e.err = t.hash(ctx, e); e.err == nil && t.opts.Withdrawn.Has(content) {
				e.leftOut = Withdrawn
			}
			return nil
		})
	}
	_ = reading.Wait() // no call returns an error

	for _, e := range files {
		if stamp := stampOf(e.info); e.err == nil && !stamp.isRecent(began) {
			t.opts.Hashes.byPath[e.path] = verdict{stamp, e.leftOut == Withdrawn}
		}
	}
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
