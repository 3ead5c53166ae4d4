package follow

import (
	"bufio"
	"encoding/gob"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// The file of an index has three sections: the index without its Files, a fileRecord for each file,
// and the inner blocks of the files in the same order. The first two are one gob stream. The blocks
// are most of the index, and stay on the disk until a pass needs them.
//
// A file can also have only the first section, with Files and their blocks in it. A program that knows only
// that layout finds no Files in three sections, and so reads the whole folder for the next change.

type fileRecord struct {
	Path  string
	File  *indexedFile
	Sizes []uint32 // of the inner blocks
}

var errDamagedIndex = errors.New("the index is damaged")

// openIndex reads an index. The caller must close it.
func openIndex(path string) (x index, err error) {
	if x.file, err = os.Open(path); err != nil {
		return index{}, err
	}
	if err := x.decode(); err != nil {
		x.close()
		return index{}, err
	}
	if !x.Split { // it has no inner blocks
		x.close()
	}
	return x, nil
}

// close ends the access to the inner blocks. It can be called twice.
func (x index) close() {
	if x.file != nil {
		_ = x.file.Close() // it was only read
	}
}

func (x *index) decode() error {
	in := bufio.NewReader(x.file)
	values := gob.NewDecoder(in)
	if err := values.Decode(x); err != nil {
		return err
	}
	if x.Records == 0 {
		for _, f := range x.Files {
			for _, block := range f.Inner {
				f.inner = append(f.inner, disk.InMemory(block))
			}
			f.Inner = nil
		}
		return nil
	}

	x.Files = map[string]*indexedFile{}
	blocks := new(io.SectionReader) // its position is known after the last record
	var size int64
	for range x.Records {
		var r fileRecord
		if values.Decode(&r) != nil || r.File == nil {
			return errDamagedIndex
		}
		for _, n := range r.Sizes {
			r.File.inner = append(r.File.inner, disk.Extent{From: blocks, Offset: size, Size: int64(n)})
			size += int64(n)
		}
		x.Files[r.Path] = r.File
	}

	read, err := x.file.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	start := read - int64(in.Buffered())
	if info, err := x.file.Stat(); err != nil || info.Size() != start+size {
		return errDamagedIndex
	}
	*blocks = *io.NewSectionReader(x.file, start, size)
	return nil
}

// save writes the index, and closes it.
func (x index) save(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return disk.WriteStream(path, func(w io.Writer) error {
		defer x.close() // Windows cannot replace an open file
		return x.encode(w)
	})
}

func (x index) encode(w io.Writer) error {
	out := bufio.NewWriter(w)
	values := gob.NewEncoder(out)
	head := x
	head.Files = nil
	head.Records = len(x.Files)
	if err := values.Encode(head); err != nil {
		return err
	}

	paths := slices.Sorted(maps.Keys(x.Files)) // nearly the order in which a pass reads the blocks
	for _, path := range paths {
		r := fileRecord{Path: path, File: x.Files[path]}
		for _, block := range r.File.inner {
			r.Sizes = append(r.Sizes, uint32(block.Size))
		}
		if err := values.Encode(r); err != nil {
			return err
		}
	}

	for _, path := range paths {
		inner, err := x.Files[path].loadInner()
		if err != nil {
			return err
		}
		for _, block := range inner {
			_, _ = out.Write(block) // Flush returns the error
		}
	}
	return out.Flush()
}
