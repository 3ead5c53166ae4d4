package httpserver

import (
	"bytes"
	"errors"
	"io"
	"iter"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
)

// CAR is an uploaded CAR file. Read returns the whole file, including its header.
type CAR struct {
	Name  string
	Roots []cid.Cid

	file   io.Reader
	parsed bytes.Buffer // what was taken from file for the header, and Read has not returned yet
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
	header, err := car.NewBlockReader(io.TeeReader(file, limitedBuffer{&f.parsed}))
	if err != nil {
		return nil, err
	}
	f.Roots = header.Roots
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

func (f *CAR) Read(p []byte) (int, error) {
	if f.parsed.Len() > 0 {
		return f.parsed.Read(p)
	}
	return f.file.Read(p)
}
