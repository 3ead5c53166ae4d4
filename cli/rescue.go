package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"path/filepath"

	ipld "github.com/ipfs/go-ipld-format"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/carfile"
	"github.com/pinfold/pinfold/internal/rescue"
	"github.com/pinfold/pinfold/internal/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// saveFromDisks saves all files that the block folders of --disk contain. Its results are those
// of saveAll.
func saveFromDisks(c *cli.Context, to string) (saveResult, error) {
	disks, err := rescue.Open(c.StringSlice("disk"))
	if err != nil {
		return saveResult{}, err
	}
	if disks.Contains(to) {
		return saveResult{}, pinset.Invalid("%s is inside a block folder, which must stay as it is", to).WithHint("choose a directory on another disk with -o")
	}

	bar := newProgressBar(c, "reading the disks", -1, onTerminal(c.App.ErrWriter) && !c.Bool("json"))
	err = disks.Scan(c.Context, func(bytes int) { _ = bar.Add(bytes) })
	_ = bar.Clear()
	if err != nil {
		return saveResult{}, err
	}

	items := disks.Items()
	if len(items) == 0 {
		return saveResult{}, pinset.NotFound("there are no files on these disks").WithHint("name the disks of other members too, each with --disk")
	}

	return saveAll(c.Context, diskSource{disks.DAG()}, func(yield func(pinset.Pin, error) bool) {
		for _, p := range items {
			if !yield(p, nil) {
				return
			}
		}
	}, to, saveOptionsOf(c, nil))
}

// describeSaved says how many files a directory has, and their size. It returns "" after an error.
func describeSaved(dir string) string {
	var files int
	var bytes uint64
	err := filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() && info.Name() != recordName {
			files++
			bytes += uint64(info.Size())
		}
		return err
	})
	if err != nil {
		return ""
	}
	return fmt.Sprintf(": %s, %s", count(files, "file"), pinset.FormatSize(bytes))
}

// diskSource is a dataSource that needs no peer.
type diskSource struct{ dag ipld.DAGService }

func (s diskSource) Stat(ctx context.Context, path string) (api.Link, error) {
	l, err := unixfs.Stat(ctx, s.dag, path)
	return api.NewLink(l), err
}

func (s diskSource) CAR(ctx context.Context, path string) (io.ReadCloser, error) {
	root, err := unixfs.Resolve(ctx, s.dag, path)
	if err != nil {
		return nil, err
	}
	return carfile.OpenPastHoles(ctx, s.dag, root.Cid(), pinset.Recursive), nil
}

func (s diskSource) ListEntry(ctx context.Context, _, id string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for l, err := range unixfs.ListWithContent(ctx, s.dag, id) {
			entry := api.NewLink(l)
			entry.Missing = false // reading it then fails with a reason that does not speak of members
			if !yield(entry, err) {
				return
			}
		}
	}
}

func (s diskSource) ReadEntry(ctx context.Context, path, id string, offset int64) (io.ReadCloser, error) {
	nd, err := unixfs.Open(ctx, s.dag, id)
	if err != nil {
		return nil, err
	}
	f, isFile := nd.(io.ReadSeekCloser)
	if !isFile {
		return nil, errors.Join(pinset.Invalid("%s is not a file", path), nd.Close())
	}
	if _, err := f.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
