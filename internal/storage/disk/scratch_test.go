package disk

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestScratchReturnsWhatItGot(t *testing.T) {
	for _, tc := range []struct {
		name, dir string
		reserve   uint64
		written   int64
	}{
		{"with room", t.TempDir(), 0, 2 * scratchMemory},
		{"the disk is full", t.TempDir(), 1 << 62, 0},
		{"the folder cannot be made", filepath.Join(os.DevNull, "dir"), 0, 0},
	} {
		s := &Scratch{Dir: tc.dir, Reserve: tc.reserve}
		piece := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, scratchMemory) }
		for i, e := range []Extent{s.Put(piece(0)), s.Put(piece(1)), s.Put(piece(2))} {
			if data, err := e.Load(); err != nil || !bytes.Equal(data, piece(i)) {
				t.Errorf("%s: piece %d is wrong: %v", tc.name, i, err)
			}
		}

		s.file.Close()
		if left, _ := os.ReadDir(tc.dir); len(left) > 0 || s.written != tc.written {
			t.Errorf("%s: %d bytes were written, and %v is left", tc.name, s.written, left)
		}
	}
}
