package blockdir

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Line is a line in the list of pins. It replaces all earlier lines with the same CID.
type Line struct {
	CID     cid.Cid     `json:"cid"`
	Name    string      `json:"name,omitempty"` // name of the pin on the node
	Mode    pinset.Mode `json:"mode,omitempty"`
	Removed bool        `json:"removed,omitempty"`
}

// ReadList calls visit for each line in the list of a block folder. If the list is missing or
// damaged, it returns an error after it has visited all lines that it can read.
func ReadList(dir string, visit func(Line)) error {
	f, err := os.Open(filepath.Join(dir, ListFile))
	if err != nil {
		return err
	}
	defer f.Close()

	var damaged error
	for in := bufio.NewReader(f); ; {
		text, err := in.ReadBytes('\n')
		if err == io.EOF {
			return damaged // a power cut can have left the beginning of a line
		}
		if err != nil {
			return err
		}

		var l Line
		if json.Unmarshal(text, &l) != nil || !l.CID.Defined() {
			damaged = pinset.Invalid("%s is damaged", f.Name())
			continue
		}
		visit(l)
	}
}

// AppendLine adds a line to the list of a block folder, which must exist. Only a removal is on
// disk when AppendLine returns. If a power cut loses another line, its data has no name, but stays.
func AppendLine(dir string, l Line) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}

	f, err := os.OpenFile(filepath.Join(dir, ListFile), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}

	_, err = f.Write(append(text, '\n'))
	if err == nil && l.Removed {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// WriteList replaces the list of a block folder.
func WriteList(dir string, lines iter.Seq2[Line, error]) error {
	return disk.WriteStream(filepath.Join(dir, ListFile), func(w io.Writer) error {
		buffered := bufio.NewWriter(w)
		out := json.NewEncoder(buffered)
		for l, err := range lines {
			if err == nil {
				err = out.Encode(l)
			}
			if err != nil {
				return err
			}
		}
		return buffered.Flush()
	})
}

// ListSize returns the size of a block folder's list in bytes, or -1 if there is none.
func ListSize(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, ListFile))
	if err != nil {
		return -1
	}
	return info.Size()
}
