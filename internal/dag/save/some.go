package save

import (
	"context"
	"strings"

	"github.com/pinfold/pinfold/api"
)

// File is a file somewhere below a directory.
type File struct {
	Root string   // IPFS path of the directory
	Link api.Link // its name is the path from there
}

// Files saves some files in a directory, each at its path. Its results are those of One.
func Files(ctx context.Context, source Source, files []File, to string, o Options) (Result, error) {
	dir, err := makeTargetDir(to)
	if err != nil {
		return Result{}, err
	}
	defer dir.Close()

	var entries []entry
	for _, f := range files {
		entries = append(entries, entry{Link: f.Link, from: f.Root + "/" + exactName(f.Link), name: exactName(f.Link)})
	}

	total := totalSize(entries)
	if entries, err = nest(ctx, source, entries); err != nil {
		return Result{}, err
	}

	s := newSaver(ctx, source, o)
	s.showProgress(total)
	_ = s.saveEntries(entry{only: entries, mask: maskFor(o.IsForeign)}, dir) // only a list from the source can fail
	return s.result(to)
}

// nest puts entries whose names are paths into directories. A directory is described as in the
// version of its first entry.
func nest(ctx context.Context, source Source, entries []entry) (nested []entry, err error) {
	position := map[string]int{} // of each directory in nested
	for _, e := range entries {
		name, rest, isBelow := strings.Cut(e.name, "/")
		if !isBelow {
			nested = append(nested, e)
			continue
		}
		if _, known := position[name]; !known {
			position[name] = len(nested)
			nested = append(nested, entry{from: strings.TrimSuffix(e.from, "/"+rest), name: name})
		}
		e.name = rest
		dir := &nested[position[name]]
		dir.only = append(dir.only, e)
	}

	for _, i := range position {
		dir := &nested[i]
		stored, err := source.Stat(ctx, dir.from)
		if err != nil && isFileName(dir.name) && !isLost(err) {
			return nil, err
		}
		dir.Link = api.Link{Dir: true, Mode: stored.Mode, ModTime: stored.ModTime}
		if dir.only, err = nest(ctx, source, dir.only); err != nil {
			return nil, err
		}
	}
	return nested, nil
}
