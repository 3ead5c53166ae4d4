package save

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// RecordName is the name of a file in a directory that get writes. It says which data belongs
// there, so that a later run can continue, and never mixes the data with anything else unasked.
const RecordName = ".pinfold-get"

// One saves the file or directory at an IPFS path. An error means that it had to stop.
func One(ctx context.Context, source Source, from, to string, o Options) (Result, error) {
	if o.AsCAR && !isGroup(source, from) {
		o.Name = carName(o.Name)
		if !o.IsNamed {
			to = carName(to)
		}
	}

	if spelling.NoDevice(to) != to && !filepath.IsLocal(to) && !o.IsNamed { // the device would seem to exist already
		to = otherName(to)
	}

	record := RecordName + "-" + pathTag(from) // the data itself cannot contain this name
	if exists(to) && !o.IntoExisting && !exists(filepath.Join(to, record)) {
		return Result{}, pinset.Errorf(pinset.KindConflict, "%s already exists", to).
			WithHint("choose another name with -o NAME, or add what it lacks: %s", pinset.DoGet.With(shell.Quote(cmp.Or(o.Asked, from)), "-o", shell.Quote(to)))
	}

	top, isCAR, err := statOrCAR(ctx, source, from, o)
	if err != nil {
		return Result{}, err
	}
	if isCAR && !o.AsCAR { // the file gets another name
		o.AsCAR = true
		return One(ctx, source, from, to, o)
	}

	place := to
	if st, err := os.Stat(to); err == nil && st.IsDir() && !top.Dir {
		to = filepath.Join(to, nameIn(to, o.Name))
		place = to
	} else if err == nil && st.IsDir() {
		if place, err = realPath(to); err != nil {
			return Result{}, err
		}
	}

	parent, err := openParent(place)
	if err != nil {
		return Result{}, err
	}
	defer parent.Close()

	e := entry{Link: top, from: from, dir: parent, name: filepath.Base(place), isCAR: isCAR, mask: maskFor(o.IsForeign)}
	s := newSaver(ctx, source, o)
	s.showProgress(top.Size)
	if top.Dir {
		s.fail(e, s.saveTop(e, record))
	} else {
		s.save(e)
	}
	return s.result(to)
}

// nameIn returns a name as a directory spells it.
func nameIn(dir, name string) string {
	names := spelling.Names{}
	if spelling.CanVary(name) {
		entries, _ := os.ReadDir(dir) // one can write to a directory that one cannot list
		for _, e := range entries {
			names.Add(e.Name())
		}
	}
	return names.Find(name)
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// realPath returns an absolute path without symbolic links, so that its last part is a name.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// saveTop saves the directory that the user has asked for. The record stays in it until it is
// complete. A directory that had other files before keeps its own time.
func (s *saver) saveTop(e entry, record string) error {
	_, err := e.dir.Lstat(filepath.Join(e.name, record))
	s.ownsTarget = err == nil
	dir, err := s.openDir(&e, false)
	if err != nil {
		return err
	}
	defer dir.Close()

	if len(dir.before) > 0 && !dir.before[record] {
		e.ModTime = time.Time{}
		defer s.restoreAttributes(e)
		return s.saveEntries(e, dir)
	}

	s.ownsTarget = true
	if err := dir.WriteFile(record, []byte(e.from+"\n"), 0o644); err != nil {
		return err
	}
	if err := s.saveEntries(e, dir); err != nil || !s.isComplete() {
		return err
	}
	defer s.restoreAttributes(e)
	return dir.Remove(record)
}
