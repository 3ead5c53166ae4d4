package save

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// All saves each pinned CID in a directory, under the name of its pin. Its results are
// those of One.
func All(ctx context.Context, source Source, pins iter.Seq2[pinset.Pin, error], to string, o Options) (Result, error) {
	dir, err := makeTargetDir(to)
	if err != nil {
		return Result{}, err
	}
	defer dir.Close()

	entries, err := nameItems(dir, source, pins)
	if err != nil {
		return Result{}, err
	}

	s := newSaver(ctx, source, o)
	s.ownsTarget = true
	inParallel(entries, func(e *entry) {
		var err error
		e.Link, e.isCAR, err = statOrCAR(s.ctx, source, e.from, o)
		e.isSkipped = err != nil
		s.fail(*e, err)
	})

	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.isSkipped })
	nameCARs(entries)
	dir.stored = map[string]bool{}
	for _, e := range entries {
		dir.stored[e.name] = true
	}

	s.showProgress(totalSize(entries))
	inParallel(entries, func(e *entry) { s.save(*e) })
	return s.result(to)
}

func totalSize(entries []entry) (bytes uint64) {
	for _, e := range entries {
		bytes += e.Size
	}
	return bytes
}

// newestFirst puts the older versions of items last, so that the newest ones get the plain names.
func newestFirst(pins iter.Seq2[pinset.Pin, error]) (all []pinset.Pin, err error) {
	for p, err := range pins {
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}

	age := map[string]int{} // number of newer versions, by key
	for _, item := range pinset.GroupItems(all) {
		for i, v := range item.Versions {
			age[v.Key()] = len(item.Versions) - 1 - i
		}
	}
	slices.SortStableFunc(all, func(a, b pinset.Pin) int { return cmp.Compare(age[a.Key()], age[b.Key()]) })
	return all, nil
}

// nameItems chooses a name in a directory for each pinned CID, and records the names there. A
// CID keeps its name from earlier runs. If a name is taken, the CID is added to it.
func nameItems(dir *targetDir, source Source, pins iter.Seq2[pinset.Pin, error]) (entries []entry, err error) {
	names := map[string]string{} // maps each CID to its name
	if earlier, err := dir.ReadFile(RecordName); !errors.Is(err, fs.ErrNotExist) {
		if err = cmp.Or(err, json.Unmarshal(earlier, &names)); err != nil || names == nil {
			return nil, pinset.Errorf(pinset.KindConflict, "%s contains another download", dir.Name()).
				WithHint("choose another directory: %s", pinset.DoGet.With("--all", "-o", "DIR"))
		}
	}

	taken := map[string]bool{RecordName: true}
	listed := map[string]bool{}
	for _, name := range names {
		taken[strings.ToLower(name)] = true
	}

	all, err := newestFirst(pins)
	if err != nil {
		return nil, err
	}

	for _, p := range all {
		from := p.CID.String()
		if groups, ok := source.(groupingSource); ok {
			if folder, name, isInside := groups.FolderOf(p); isInside {
				from = folder
				p.Name = name
			}
		}

		id := from
		if pinset.IsFurtherOwner(p.Owner) { // another item has the same CID
			id += " " + p.Owner
		}

		for n := 0; names[id] == ""; n++ {
			name := itemName(p.Name, from, n)
			if _, err := dir.Lstat(dir.spellings.Find(name)); err != nil && !taken[strings.ToLower(name)] {
				names[id] = name
				taken[strings.ToLower(name)] = true
			}
		}

		if !listed[id] {
			listed[id] = true
			entries = append(entries, entry{from: from, dir: dir, name: names[id], mask: maskFor(!p.IsFromFiles())})
		}
	}

	slices.SortFunc(entries, func(a, b entry) int { return cmp.Compare(a.name, b.name) })
	text, _ := json.MarshalIndent(names, "", "  ") // cannot fail for strings
	if err := dir.WriteFile(RecordName+".new", append(text, '\n'), 0o644); err != nil {
		return nil, err
	}
	return entries, dir.Rename(RecordName+".new", RecordName)
}

// itemName returns a file name for a pin that every system accepts. Each attempt gives
// another name.
func itemName(name, id string, attempt int) string {
	name = cmp.Or(strings.Trim(Shorten(portable(name), 150), ". "), Shorten(id, 150))
	if attempt == 0 {
		return name
	}
	extension := path.Ext(name)
	tag := portable(id[max(len(id)-8, 0):])
	if attempt > 1 {
		tag += fmt.Sprint(" ", attempt)
	}
	return fmt.Sprintf("%s (%s)%s", strings.TrimSuffix(name, extension), tag, extension)
}

// Shorten returns at most the first n bytes of a name.
func Shorten(name string, n int) string {
	if len(name) <= n {
		return name
	}
	return strings.ToValidUTF8(name[:n], "")
}
