package httpserver

import (
	"bufio"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"strings"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/pinset"
)

// Limits of the files in a form, in bytes. No common disk allows more.
const (
	maxFileName = 1 << 10
	maxFilePath = 32 << 10
)

var errLongName = pinset.Invalid("the name of a file is too long: a name can have %d bytes, and a path %d", maxFileName, maxFilePath)

// Form returns the files in a multipart body. It reads the body while the caller reads the
// files.
func Form(body io.Reader, contentType string) (files.Directory, error) {
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil || kind != "multipart/form-data" || params["boundary"] == "" {
		return nil, &StatusError{http.StatusUnsupportedMediaType, pinset.Invalid("Content-Type %q: want multipart/form-data with a boundary", contentType)}
	}

	// Package multipart returns io.EOF also if a form is cut between two files. So the body gets an error in place of
	// its end, after the line break that the last boundary may lack. With the space, that is never the empty line after a header.
	body = io.MultiReader(body, strings.NewReader(" \r\n"), cutForm{})
	buffered := bufio.NewReaderSize(body, 64<<10) // read larger pieces than package multipart, which reads only 4 KiB at a time
	dir, err := files.NewFileFromPartReader(multipart.NewReader(buffered, params["boundary"]), kind)
	return formDir{Directory: dir}, err
}

type cutForm struct{}

func (cutForm) Read([]byte) (int, error) {
	return 0, pinset.Wrap(pinset.KindInvalid, io.ErrUnexpectedEOF, "the form lacks its last boundary")
}

// formDir is a directory of a form that refuses long names.
type formDir struct {
	files.Directory
	pathLength int
}

func (d formDir) Entries() files.DirIterator {
	return &formEntries{DirIterator: d.Directory.Entries(), pathLength: d.pathLength}
}

type formEntries struct {
	files.DirIterator
	pathLength int // of the directory
	isTooLong  bool
}

func (e *formEntries) Next() bool {
	if e.isTooLong || !e.DirIterator.Next() {
		return false
	}
	e.isTooLong = len(e.Name()) > maxFileName || e.pathLength+len(e.Name()) > maxFilePath
	return !e.isTooLong
}

func (e *formEntries) Node() files.Node {
	if dir, ok := e.DirIterator.Node().(files.Directory); ok {
		return formDir{dir, e.pathLength + len(e.Name()) + 1}
	}
	return e.DirIterator.Node()
}

func (e *formEntries) Err() error {
	err := e.DirIterator.Err()
	if e.isTooLong || errors.Is(err, multipart.ErrMessageTooLarge) {
		return errLongName
	}
	return err
}
