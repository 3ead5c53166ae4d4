package private

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"sync"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
)

// Replay computes the objects of an unchanged file again, where somebody needs their data; see unixfs.Replayed.
type Replay struct {
	Open   func() (unixfs.DiskFile, error)
	Failed func()
	Last   *LastObject
}

// LastObject spares computing a whole object for each of its blocks. All files of an import share one.
type LastObject struct {
	mu   sync.Mutex
	cid  cid.Cid
	data []byte
}

// of returns the stand-in for the object whose piece begins at an offset in the file.
func (r *Replay) of(o Object, offset int64) files.Node {
	recording := unixfs.Recording{Root: o.Object, Size: o.DAGSize, Failed: r.Failed}
	if o.Root != nil {
		recording.Inner = [][]byte{o.Root}
	}

	recording.Open = func() (unixfs.DiskFile, error) {
		file, err := r.Open()
		if err != nil {
			return nil, err
		}
		data, err := r.Last.get(o.Piece, io.NewSectionReader(file, offset, int64(o.Size)))
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
		return objectFile{bytes.NewReader(data), file}, nil
	}
	return unixfs.Replayed(recording)
}

func (l *LastObject) get(p Piece, from io.Reader) ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cid == p.Object {
		return l.data, nil
	}

	plain := make([]byte, p.Size, padded(p.Size))
	if _, err := io.ReadFull(from, plain); err != nil {
		return nil, err
	}
	s, ok := reseal(p, plain)
	if !ok {
		return nil, errors.New("it has other content")
	}
	l.cid, l.data = p.Object, s.data
	return s.data, nil
}

// objectFile reads an object in place of its plain file.
type objectFile struct {
	*bytes.Reader
	plain fs.File
}

func (f objectFile) Stat() (fs.FileInfo, error) { return f.plain.Stat() }
func (f objectFile) Close() error               { return f.plain.Close() }
