package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ipfs/boxo/files"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/pinset"
)

// addSummary counts what `pinfold add` stores, and what it leaves out.
type addSummary struct {
	filter      *files.Filter
	followLinks bool // whether symbolic links inside folders are followed

	files  int
	bytes  int64
	stdin  bool     // whether standard input is added, whose size is not known
	hidden []string // hidden files and folders that are left out
	links  []string // symbolic links that are stored without the data to which they point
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
		s.files, s.bytes = s.files+1, s.bytes+info.Size()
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
