package private

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
)

type datedFile struct {
	files.File
	date time.Time
}

func (f datedFile) ModTime() time.Time { return f.date }

func TestOddDateIsStoredAsNone(t *testing.T) {
	for _, seconds := range []int64{1_700_000_000_000_000, -1 << 50, 1<<47 - 1, 1 << 47, -1 << 47} {
		o := newOwner()
		odd := datedFile{files.NewBytesFile([]byte("odd")), time.Unix(seconds, 0)}
		root := o.add(t, files.NewMapDirectory(map[string]files.Node{"odd": odd, "letter": files.NewBytesFile([]byte("dear"))}))

		if got, err := readAs(t.Context(), o.key, o.dag, root); err != nil || !maps.Equal(got, tree{"odd": "odd", "letter": "dear"}) {
			t.Errorf("with the date %d: got %q, %v", seconds, got, err)
		}
	}
}

func TestWriterRefusesWhatTheReaderWould(t *testing.T) {
	link := files.NewLinkFile(strings.Repeat("x", maxTarget+1), nil)
	for name, root := range map[string]files.Node{"in a folder": files.NewMapDirectory(map[string]files.Node{"link": link}), "at the top": link} {
		folder := Encrypt(t.Context(), "link", root, Options{
			Find: func(Sum) (Piece, bool) { return Piece{}, false }, Made: func(Piece) {},
			Index: func(lines []byte, _ Marks) ([]byte, error) { return lines, nil },
		})
		if _, err := readTree(folder); err == nil {
			t.Errorf("a link that is too long, %s, was written", name)
		}
		folder.End()
	}
}
