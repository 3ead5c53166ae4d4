package cli

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// addSummary counts what `pinfold add` stores, and what it leaves out.
type addSummary struct {
	filter      *files.Filter
	followLinks bool // whether symbolic links inside folders are followed

	files   int
	bytes   int64
	sizes   []uint64            // size of each argument in bytes, with equal files counted once
	large   map[fileSample]bool // the large files of the current argument
	stdin   bool                // whether standard input is added, whose size is not known
	hidden  []string            // hidden files and folders that are left out
	began   time.Time           // if it is set, count collects the files that were changed since then
	changed []string
	links   []string // symbolic links that are stored without the data to which they point
}

// count adds a file or folder to the summary. parents are the folders above it.
func (s *addSummary) count(path string, info fs.FileInfo, parents []fs.FileInfo) (err error) {
	if info.Mode()&fs.ModeSymlink != 0 {
		if !s.followLinks {
			s.links = append(s.links, path)
			return nil
		}
		if info, err = os.Stat(path); err != nil {
			return err
		}
	}
	if !info.IsDir() {
		if s.files, s.bytes = s.files+1, s.bytes+info.Size(); !s.isRepeated(path, info) {
			s.sizes[len(s.sizes)-1] += uint64(info.Size())
		}
		if !s.began.IsZero() && info.ModTime().After(s.began) && info.ModTime().Before(time.Now()) {
			s.changed = append(s.changed, path)
		}
		return nil
	}
	if slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }) {
		return fmt.Errorf("the symbolic link %s points to a folder that contains it", path)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := filepath.Join(path, e.Name())
		child, err := e.Info()
		if err != nil {
			return err
		}
		if s.filter.ShouldExclude(child) {
			s.hidden = append(s.hidden, name)
		} else if err := s.count(name, child, append(parents, info)); err != nil {
			return err
		}
	}
	return nil
}

// largeFile is the size in bytes from which a file or folder can matter for the members' space.
const largeFile = 1 << 20

// fileSample tells large files apart without reading all of them.
type fileSample struct {
	size int64
	hash [32]byte // of a piece in the middle
}

// isRepeated reports whether a file probably equals an earlier one, as hard links do.
func (s *addSummary) isRepeated(path string, info fs.FileInfo) bool {
	if info.Size() < largeFile || !info.Mode().IsRegular() || s.large == nil {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false // the upload reports the error
	}
	defer f.Close()
	piece := make([]byte, 4096)
	_, err = f.ReadAt(piece, info.Size()/2)
	sample := fileSample{info.Size(), sha256.Sum256(piece)}
	defer func() { s.large[sample] = true }()
	return err == nil && s.large[sample]
}

// findChanged looks for files that were changed after the given time. What was stored of such a
// file can be a mix of old and new.
func (s *addSummary) findChanged(paths []string, since time.Time) {
	again := addSummary{filter: s.filter, followLinks: s.followLinks, sizes: []uint64{0}, began: since}
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && path != "-" {
			_ = again.count(path, info, nil) // files that are gone were stored as they were
		}
	}
	s.changed = again.changed
}

// total returns the size of all files in bytes, or -1 if it is not known.
func (s *addSummary) total() int64 {
	if s.stdin {
		return -1
	}
	return s.bytes
}

// print writes the summary to standard error. Quiet output has only the warnings.
func (s *addSummary) print(c *cli.Context) {
	out := c.App.ErrWriter
	if !c.Bool("quiet") && !c.Bool("quieter") && !c.Bool("json") && !c.Bool("only-hash") {
		var stored []string
		if s.files > 0 || !s.stdin {
			stored = append(stored, fmt.Sprintf("%s (%s)", count(s.files, "file"), pinset.FormatSize(uint64(s.bytes))))
		}
		if s.stdin {
			stored = append(stored, "the standard input")
		}
		fmt.Fprintf(out, "Stored %s.\n", strings.Join(stored, " and "))
	}
	if len(s.hidden) > 0 {
		printProblem(out, "warning", fmt.Sprintf("left out %s: %s", count(len(s.hidden), "hidden item"), firstNames(s.hidden, len(s.hidden))))
		printProblem(out, "hint", "to include hidden files and folders, add again with --hidden")
	}
	if len(s.changed) > 0 {
		printProblem(out, "warning", fmt.Sprintf("%s changed during the add: %s", count(len(s.changed), "file"), firstNames(s.changed, len(s.changed))))
		printProblem(out, "hint", "to store them as they are now, run the same command again")
	}
	if len(s.links) > 0 {
		printProblem(out, "warning", fmt.Sprintf("left out the data behind %s: %s", count(len(s.links), "symbolic link"), firstNames(s.links, len(s.links))))
		printProblem(out, "hint", "to include that data, add again with --dereference-symlinks")
	}
}

// firstNames lists the first three of total names.
func firstNames(names []string, total int) string {
	names = names[:min(len(names), 3)]
	var quoted []string
	for _, name := range names {
		quoted = append(quoted, fmt.Sprintf("%q", name))
	}
	text := strings.Join(quoted, ", ")
	if more := total - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
