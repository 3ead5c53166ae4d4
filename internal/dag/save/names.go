package save

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"unicode"

	"github.com/pinfold/pinfold/internal/text/spelling"
	"github.com/pinfold/pinfold/pinset"
)

// targetDir is a directory that a saver writes to. Disks differ in which names they refuse, and in
// which they take for the same one. A targetDir knows none of these rules. It tries a name, and uses
// otherName if that fails, or if the name leads to an entry that is not listed under it.
type targetDir struct {
	*os.Root
	isNew bool // whether it is in Result.Created, or below such a directory

	spellings spelling.Names  // the names from before the run; never changes
	stored    map[string]bool // the names of all entries that are saved here; nil until they are known

	mu     sync.Mutex
	before map[string]bool // the exact names from before the run that nothing has claimed yet
}

// newTargetDir takes the results of OpenRoot.
func newTargetDir(root *os.Root, err error) (*targetDir, error) {
	if err != nil {
		return nil, err
	}
	dir, err := root.Open(".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	defer dir.Close()

	names, err := dir.Readdirnames(0)
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}

	f := &targetDir{Root: root, spellings: spelling.Names{}, before: map[string]bool{}}
	for _, name := range names {
		f.before[name] = true
		f.spellings.Add(name)
	}
	return f, nil
}

// makeTargetDir opens a directory, and creates it if necessary.
func makeTargetDir(path string) (*targetDir, error) {
	if err := os.Mkdir(path, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return newTargetDir(os.OpenRoot(path))
}

// openParent opens the directory of a path that the user has chosen, in whichever spelling.
func openParent(path string) (*targetDir, error) {
	root, err := os.OpenRoot(filepath.Dir(path))
	name := filepath.Base(path)
	return &targetDir{Root: root, before: map[string]bool{name: true, otherName(name): true}}, err
}

// allowWrites makes the directory writable for its owner, until undo is called. If that fails, the
// writes report it.
func (f *targetDir) allowWrites() (undo func()) {
	st, err := f.Stat(".")
	if err != nil || st.Mode()&0o200 != 0 || f.Chmod(".", st.Mode()|0o200) != nil {
		return func() {}
	}
	return func() { _ = f.Chmod(".", st.Mode()) }
}

// claim returns the entry that stood for a stored name before the run. The FileInfo is nil if
// there is none. No entry is returned twice.
func (f *targetDir) claim(stored string) (string, fs.FileInfo) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.before) == 0 {
		return stored, nil
	}

	names := []string{stored, otherName(stored)}
	if alike := f.spellings.Find(stored); f.stored != nil && !f.stored[alike] { // an entry with exactly that name comes first
		names = append(names, alike)
	}
	for _, name := range names {
		if !f.before[name] {
			continue
		}
		if st, err := f.Lstat(name); err == nil {
			delete(f.before, name)
			return name, st
		}
	}
	return stored, nil
}

// claim calls targetDir.claim. Another spelling of the accents counts as the entry's own name.
func (e *entry) claim() (string, fs.FileInfo) {
	name, st := e.dir.claim(e.name)
	if spelling.Alike(name, e.name) {
		e.name = name
	}
	return name, st
}

// create makes a new entry for a stored name, and returns the name that it has got. It calls
// put only with a name that is free.
func (f *targetDir) create(stored string, put func(name string) error) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	try := func(name string) error {
		if !filepath.IsLocal(name) || strings.ContainsRune(name, filepath.Separator) { // such as CON or a\b on Windows
			return fs.ErrInvalid
		}
		if _, err := f.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
			return cmp.Or(err, fs.ErrExist)
		}
		return put(name)
	}

	err := try(stored)
	if err == nil || pinset.IsOutOfSpace(err) {
		return stored, err
	}
	if other := otherName(stored); try(other) == nil {
		return other, nil
	}
	return stored, err
}

// isFileName reports whether some system can have a file with this name.
func isFileName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.Contains(name, "/")
}

// otherName returns a name that every disk can hold. It is the same in each run.
func otherName(stored string) string {
	const maxExtension = 16
	name := strings.TrimRight(portable(stored), ". ")
	extension := path.Ext(name)
	if len(extension) > maxExtension || extension == name {
		extension = ""
	}
	return spelling.NoDevice(fmt.Sprintf("%s (%s)%s", Shorten(strings.TrimSuffix(name, extension), 100), pathTag(stored)[:8], extension))
}

// portable replaces the characters that some systems do not allow in a name, and those that turn
// text round.
func portable(name string) string {
	return strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:*?"<>|`+"\ufffd", r) || unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			return '_'
		}
		return r
	}, name)
}

// partName returns the name that a file has until it is complete. It depends on the IPFS path,
// so that a later run continues only the same file.
func (e entry) partName() string {
	return spelling.NoDevice(Shorten(portable(e.name), 100) + "." + pathTag(e.from) + ".part")
}

// pathTag returns a short hash of an IPFS path.
func pathTag(path string) string {
	sum := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%x", sum[:6])
}
