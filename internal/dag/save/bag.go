package save

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

// A bag (RFC 8493) has its files in the directory data, and their checksums beside it. Only the
// file bagit.txt makes a directory a bag, so that file comes last.

const (
	bagDeclaration = "BagIt-Version: 1.0\nTag-File-Character-Encoding: UTF-8\n"
	LinksFile      = "symbolic-links.txt" // the tag file that lists the symbolic links
	itemsFile      = "pinfold-items.json" // with --all, the name of each CID
)

// bagEscapes encodes a path in a manifest.
var bagEscapes = strings.NewReplacer("%", "%25", "\n", "%0A", "\r", "%0D")

// Func saves data in a directory.
type Func func(to string, o Options) (Result, error)

// bag collects what a saver has put into its payload.
type bag struct {
	dir  string // absolute, and without symbolic links
	from string // IPFS path, or "" for all pins

	mu    sync.Mutex
	files map[string]bool // paths from dir, with slashes
	links []string        // lines of LinksFile
}

// Bag writes a bag to a directory that is new, is empty, or has the beginning of the same bag.
func Bag(ctx context.Context, from, to string, o Options, fill Func) (Result, error) {
	b, err := beginBag(from, to)
	if err != nil {
		return Result{}, err
	}
	o.bag = b
	o.IntoExisting = true
	result, err := fill(filepath.Join(b.dir, "data"), o)
	result.Path = to
	result.Links = len(b.links)
	if err != nil || len(result.Problems) > 0 {
		return result, err
	}
	return result, b.finish(ctx)
}

// record returns the name of the file that marks an unfinished bag.
func (b *bag) record() string { return RecordName + "-bag-" + pathTag(b.from) }

func (b *bag) path(name string) string { return filepath.Join(b.dir, filepath.FromSlash(name)) }

func beginBag(from, to string) (b *bag, err error) {
	if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	b = &bag{from: from, files: map[string]bool{}}
	if b.dir, err = realPath(to); err != nil {
		return nil, err
	}

	entries, err := os.ReadDir(b.dir)
	isTaken := err != nil || len(entries) > 0 && !exists(b.path(b.record()))
	if isTaken || exists(b.path("bagit.txt")) {
		return nil, pinset.Errorf(pinset.KindConflict, "%s already exists, and a bag needs a directory of its own", to).WithHint("choose another name with -o NAME")
	}
	if err := os.WriteFile(b.path(b.record()), []byte(from+"\n"), 0o644); err != nil {
		return nil, err
	}
	if err := os.Rename(b.path(itemsFile), b.path("data/"+RecordName)); err != nil && !errors.Is(err, fs.ErrNotExist) { // an earlier run has stopped in finish
		return nil, err
	}
	return b, os.MkdirAll(b.path("data"), 0o755)
}

// nameOf returns the path of an entry in the bag.
func (b *bag) nameOf(e entry) string {
	name, _ := filepath.Rel(b.dir, e.path()) // cannot fail, because both paths are absolute
	return filepath.ToSlash(name)
}

func (b *bag) noteFile(e entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.files[b.nameOf(e)] = true
}

// noteLink lists a symbolic link. In the payload, a validator would follow it or refuse it.
func (b *bag) noteLink(e entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.links = append(b.links, fmt.Sprintf("%q -> %q\n", b.nameOf(e), e.Target))
}

// finish writes the tag files of a complete payload.
func (b *bag) finish(ctx context.Context) error {
	tags, err := b.ownTags()
	if err != nil {
		return err
	}

	payload, err := b.readPayload(ctx)
	if err != nil {
		return err
	}

	tags["manifest-sha256.txt"] = payload.sha256
	tags["manifest-sha512.txt"] = payload.sha512
	tags["bag-info.txt"] = b.info(payload)
	tags["bagit.txt"] = []byte(bagDeclaration)
	var ofTags manifests
	for _, name := range slices.Sorted(maps.Keys(tags)) {
		_ = ofTags.add(name, bytes.NewReader(tags[name])) // cannot fail for data in memory
	}

	tags["tagmanifest-sha256.txt"] = ofTags.sha256
	tags["tagmanifest-sha512.txt"] = ofTags.sha512
	tags[b.record()] = tags["bagit.txt"]
	delete(tags, "bagit.txt")
	for name, text := range tags {
		if err := os.WriteFile(b.path(name), text, 0o644); err != nil {
			return err
		}
	}
	return os.Rename(b.path(b.record()), b.path("bagit.txt"))
}

// ownTags returns the tag files that only pinfold writes. It moves the record of get --all out of the payload.
func (b *bag) ownTags() (tags map[string][]byte, err error) {
	tags = map[string][]byte{}
	if len(b.links) > 0 {
		slices.Sort(b.links)
		tags[LinksFile] = []byte(strings.Join(b.links, ""))
	}
	if b.from != "" {
		return tags, nil
	}
	if err := os.Rename(b.path("data/"+RecordName), b.path(itemsFile)); err != nil {
		return nil, err
	}

	tags[itemsFile], err = os.ReadFile(b.path(itemsFile))
	return tags, err
}

func (b *bag) info(payload manifests) []byte {
	text := fmt.Appendf(nil, "Bag-Software-Agent: pinfold\nBagging-Date: %s\nPayload-Oxum: %d.%d\n", time.Now().Format(time.DateOnly), payload.bytes, payload.files)
	if _, err := pinset.ParseAddress(b.from); err == nil { // a list has no address
		text = fmt.Appendf(text, "External-Identifier: /ipfs/%s\n", bagEscapes.Replace(strings.ToValidUTF8(b.from, "_")))
	}
	return text
}

// readPayload computes the checksums. It fails unless the payload has exactly the files that were saved.
func (b *bag) readPayload(ctx context.Context) (m manifests, err error) {
	if err := b.checkNoOthers(); err != nil {
		return m, err
	}
	for _, name := range slices.Sorted(maps.Keys(b.files)) {
		f, err := os.Open(b.path(name))
		if err != nil {
			return m, err
		}
		if err := cmp.Or(m.add(name, f), f.Close(), ctx.Err()); err != nil {
			return m, err
		}
	}
	return m, nil
}

// checkNoOthers finds files that somebody else has put into the payload, and those of an item that
// was removed between two runs. It compares numbers first, because some disks change the spelling of names.
func (b *bag) checkNoOthers() error {
	found := 0
	other := ""
	err := filepath.WalkDir(b.path("data"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		found++
		if name, _ := filepath.Rel(b.dir, path); !b.files[filepath.ToSlash(name)] {
			other = path
		}
		return nil
	})
	if err != nil || found <= len(b.files) {
		return err
	}

	return pinset.Errorf(pinset.KindConflict, "the bag is unfinished, because %q does not belong in it", other).
		WithHint("move that file away, and run the same command again")
}

// manifests lists files with their checksums. The RFC asks for SHA-512, and most tools expect SHA-256.
type manifests struct {
	sha256, sha512 []byte
	files          int
	bytes          int64
}

func (m *manifests) add(name string, content io.Reader) error {
	short, long := sha256.New(), sha512.New()
	n, err := io.Copy(io.MultiWriter(short, long), content)
	m.sha256 = fmt.Appendf(m.sha256, "%x  %s\n", short.Sum(nil), bagEscapes.Replace(name))
	m.sha512 = fmt.Appendf(m.sha512, "%x  %s\n", long.Sum(nil), bagEscapes.Replace(name))
	m.files++
	m.bytes += n
	return err
}
