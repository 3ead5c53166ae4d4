package disk

import (
	"bytes"
	"crypto/rand"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"sync"
)

// Extent says where some bytes are.
type Extent struct {
	From         io.ReaderAt
	Offset, Size int64
}

// InMemory returns an Extent that keeps data itself.
func InMemory(data []byte) Extent {
	return Extent{From: bytes.NewReader(data), Size: int64(len(data))}
}

// Load returns a copy of the bytes.
func (e Extent) Load() ([]byte, error) {
	data := make([]byte, e.Size)
	_, err := io.ReadFull(io.NewSectionReader(e.From, e.Offset, e.Size), data)
	return data, err
}

// scratchMemory is the number of bytes that a Scratch takes before it makes a file.
const scratchMemory = 1 << 20

// Scratch moves data from memory to a temporary file. Like memory, the file is freed when nothing
// refers to the Scratch or its extents, and when the process ends. It is safe for concurrent use.
type Scratch struct {
	Dir     string
	Reserve uint64 // bytes that must stay free on the disk

	mu      sync.Mutex
	file    *os.File
	taken   int64 // bytes given to Put
	written int64
}

// Put stores data, which the caller must not change. If the disk cannot take the data, it stays in memory.
func (s *Scratch) Put(data []byte) Extent {
	s.mu.Lock()
	defer s.mu.Unlock()

	size := int64(len(data))
	s.taken += size
	if s.taken <= scratchMemory || s.open() != nil {
		return InMemory(data)
	}
	if free, err := Free(s.Dir); err == nil && free < s.Reserve+uint64(size) {
		return InMemory(data)
	}
	if _, err := s.file.WriteAt(data, s.written); err != nil {
		return InMemory(data)
	}

	e := Extent{From: s.file, Offset: s.written, Size: size}
	s.written += size
	return e
}

// open creates the file, unless that was done before.
func (s *Scratch) open() (err error) {
	if s.file != nil {
		return nil
	}
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}

	const create = os.O_RDWR | os.O_CREATE | os.O_EXCL
	path := filepath.Join(s.Dir, ".scratch-"+rand.Text())
	if runtime.GOOS == "windows" { // it cannot remove an open file
		const deleteOnClose = 0x04000000
		s.file, err = os.OpenFile(path, create|deleteOnClose, 0o600)
		return err
	}
	if s.file, err = os.OpenFile(path, create, 0o600); err != nil {
		return err
	}
	return os.Remove(path)
}
