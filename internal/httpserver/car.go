package httpserver

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"sync/atomic"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"

	"github.com/pinfold/pinfold/pinset"
)

// CAR is an uploaded CAR file. Read returns the whole file, including its header.
type CAR struct {
	Name  string
	Roots []cid.Cid
	// MaxBlock is a size in bytes. If it is set, Read fails at a block that is larger, or does
	// not match its CID.
	MaxBlock int

	file   io.Reader
	blocks *car.BlockReader
	parsed bytes.Buffer // what blocks has taken from file, and Read has not returned yet
	failed atomic.Pointer[error]
}

// CARs yields the files of an upload as CAR files. Read each file before the next one.
func CARs(dir files.Directory) iter.Seq2[*CAR, error] {
	return func(yield func(*CAR, error) bool) {
		it := dir.Entries()
		for it.Next() {
			f, err := openCAR(it.Name(), it.Node())
			if !yield(f, err) || err != nil {
				return
			}
		}
		if err := it.Err(); err != nil {
			yield(nil, err)
		}
	}
}

func openCAR(name string, node files.Node) (_ *CAR, err error) {
	file, ok := node.(files.File)
	if !ok {
		return nil, errors.New("expected a file")
	}
	f := &CAR{Name: name, file: file}
	if f.blocks, err = car.NewBlockReader(io.TeeReader(file, limitedBuffer{&f.parsed})); err != nil {
		return nil, err
	}
	f.Roots = f.blocks.Roots
	return f, nil
}

// maxParsed limits CAR.parsed, in bytes. It is enough for the largest header that go-car accepts.
const maxParsed = 33 << 20

// limitedBuffer keeps a CARv2 file from filling the memory with the padding before its data.
type limitedBuffer struct{ to *bytes.Buffer }

func (b limitedBuffer) Write(p []byte) (int, error) {
	if b.to.Len()+len(p) > maxParsed {
		return 0, errors.New("the header or its padding is too large")
	}
	return b.to.Write(p)
}

// Err returns the error of kind Invalid with which Read has refused a block, or nil. It may
// be called while another goroutine reads.
func (f *CAR) Err() error {
	if err := f.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (f *CAR) Read(p []byte) (int, error) {
	if err := f.Err(); err != nil {
		return 0, err
	}
	if f.parsed.Len() > 0 {
		return f.parsed.Read(p)
	}
	if f.MaxBlock == 0 {
		return f.file.Read(p)
	}

	switch b, err := f.blocks.Next(); {
	case err == io.EOF:
		return 0, err
	case err != nil:
		f.failed.Store(new(f.unreadable(err)))
	case len(b.RawData()) > f.MaxBlock:
		f.failed.Store(new(error(pinset.Invalid("block %s is larger than %s, so other members could not fetch it", b.Cid(), pinset.FormatSize(uint64(f.MaxBlock))))))
	}
	return f.Read(p)
}

func (f *CAR) unreadable(err error) error {
	if f.Name == "" {
		return pinset.Wrap(pinset.KindInvalid, err, "read the CAR file")
	}
	return pinset.Wrap(pinset.KindInvalid, err, "read the CAR file %q", f.Name)
}
