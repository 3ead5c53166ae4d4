// Package packstest reads and damages packs in tests. It shares no code with package packs.
package packstest

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
)

// Section is a block in a pack.
type Section struct {
	Path       string
	Head, Data int64 // offsets
	CID        cid.Cid
	Bytes      []byte // what the pack has, which can be damaged
}

// Read returns the sections of a CAR file up to the first error.
func Read(path string) (sections []Section, err error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	in := bytes.NewReader(raw)
	r, err := car.NewBlockReader(in, car.WithTrustedCAR(true))
	if err != nil {
		return nil, err
	}

	for {
		head := in.Size() - int64(in.Len())
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			return sections, nil
		}
		if err != nil {
			return sections, err
		}
		sections = append(sections, Section{path, head, in.Size() - int64(in.Len()+len(b.RawData())), b.Cid(), b.RawData()})
	}
}

// Sections returns the sections of all packs below a directory. A peer can be writing there.
func Sections(dir string) (all []Section) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if filepath.Ext(path) == ".car" && filepath.Base(filepath.Dir(path)) == "packs" {
			sections, _ := Read(path)
			all = append(all, sections...)
		}
		return nil
	})
	return all
}

// IsIntact reports whether the bytes match the CID.
func (s Section) IsIntact() bool {
	got, err := s.CID.Prefix().Sum(s.Bytes)
	return err == nil && got == s.CID
}

// Overwrite changes bytes of the pack.
func (s Section) Overwrite(at int64, data []byte) error {
	f, err := os.OpenFile(s.Path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, at)
	return errors.Join(err, f.Close())
}

// Find returns an intact section of a block.
func Find(t testing.TB, dir string, c cid.Cid) Section {
	t.Helper()
	for _, s := range Sections(dir) {
		if bytes.Equal(s.CID.Hash(), c.Hash()) && s.IsIntact() {
			return s
		}
	}
	t.Fatalf("no pack below %s has %s", dir, c)
	return Section{}
}

// Flip changes a byte of a block.
func Flip(t testing.TB, dir string, c cid.Cid) {
	t.Helper()
	s := Find(t, dir, c)
	middle := len(s.Bytes) / 2
	if err := s.Overwrite(s.Data+int64(middle), []byte{s.Bytes[middle] + 1}); err != nil {
		t.Fatal(err)
	}
}

// BadDisk is a file system on which some reads fail.
type BadDisk struct {
	vfs.FS
	mu     sync.Mutex
	faults []*fault
}

type fault struct {
	path string // without the end that changes when the pack is full
	at   int64
	err  error
}

// NewBadDisk returns a disk without faults.
func NewBadDisk(fs vfs.FS) *BadDisk { return &BadDisk{FS: fs} }

// Fail makes each read of the middle of a section fail, until the result is called.
func (d *BadDisk) Fail(s Section, err error) (heal func()) {
	f := &fault{strings.TrimSuffix(s.Path, "open.car"), s.Data + int64(len(s.Bytes)/2), err}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.faults = append(d.faults, f)

	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.faults = slices.DeleteFunc(d.faults, func(other *fault) bool { return other == f })
	}
}

// Open implements vfs.FS.
func (d *BadDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return badFile{f, d, name}, nil
}

type badFile struct {
	vfs.File
	disk *BadDisk
	path string
}

func (f badFile) ReadAt(to []byte, at int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	for _, bad := range f.disk.faults {
		if strings.HasPrefix(f.path, bad.path) && at <= bad.at && bad.at < at+int64(len(to)) {
			return 0, bad.err
		}
	}
	return f.File.ReadAt(to, at)
}
