package cli

import (
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cli/rescue"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/pinset"
)

// saveFromDisks saves all files that the block folders of --disk contain. Its results are those
// of save.All.
func saveFromDisks(c *cli.Context, to string) (save.Result, error) {
	disks, err := rescue.Open(c.StringSlice("disk"))
	if err != nil {
		return save.Result{}, err
	}
	if disks.Contains(to) {
		return save.Result{}, pinset.Invalid("%s is inside a block folder, which must stay as it is", to).WithHint("choose a directory on another disk with -o")
	}

	bar := newProgressBar(c, "reading the disks", -1)
	err = disks.Scan(c.Context, func(bytes int) { bar.Add(0, int64(bytes)) })
	bar.Clear()
	if err != nil {
		return save.Result{}, err
	}

	items := disks.Items()
	if len(items) == 0 {
		return save.Result{}, pinset.NotFound("there are no files on these disks").WithHint("name the disks of other members too, each with --disk")
	}

	return save.All(c.Context, save.FromDAG(disks.DAG()), func(yield func(pinset.Pin, error) bool) {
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
		if err == nil && info.Mode().IsRegular() && info.Name() != save.RecordName {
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
