package cli

import (
	"cmp"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

// sortsBySize reports whether ls lists the largest entries first.
func sortsBySize(c *cli.Context) bool { return c.String("sort") == "size" }

// listingOrder compares the entries of ls.
func listingOrder(c *cli.Context) func(a, b api.Link) int {
	bySize := sortsBySize(c)
	return func(a, b api.Link) int {
		if bySize && a.Size != b.Size {
			return cmp.Compare(b.Size, a.Size)
		}
		return cmp.Compare(a.Name, b.Name)
	}
}

// largestFirst reads all pins, and then yields them by their size.
func largestFirst(pins iter.Seq2[api.Pin, error]) iter.Seq2[api.Pin, error] {
	return func(yield func(api.Pin, error) bool) {
		var all []api.Pin
		for p, err := range pins {
			if err != nil {
				yield(p, err)
				return
			}
			all = append(all, p)
		}
		slices.SortStableFunc(all, func(a, b api.Pin) int { return cmp.Compare(b.Size, a.Size) })
		for _, p := range all {
			if !yield(p, nil) {
				return
			}
		}
	}
}

// longColumns returns a line of ls -l, without the CID.
func longColumns(link api.Link) string {
	kind := "-"
	switch {
	case link.Missing:
		kind = "?"
	case link.Dir:
		kind = "d"
	case len(link.Target) > 0:
		kind = "l"
	}

	permissions := "?????????" // none were stored
	if link.Mode != 0 {
		permissions = fs.FileMode(link.Mode).Perm().String()[1:]
	}
	return fmt.Sprintf("%s%s  %9s  %-16s  %s", kind, permissions, listedSize(link), listedDate(link.ModTime), listedName(link))
}

func listedSize(link api.Link) string {
	if link.Missing {
		return "missing"
	}
	return pinset.FormatSize(link.Size)
}

func listedDate(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format("2006-01-02 15:04")
}

// listedName marks a directory, and adds the target of a symbolic link.
func listedName(link api.Link) string {
	switch {
	case link.Dir:
		return oneLine(link.Name) + "/"
	case len(link.Target) > 0:
		return oneLine(link.Name + " -> " + string(link.Target))
	}
	return oneLine(link.Name)
}
