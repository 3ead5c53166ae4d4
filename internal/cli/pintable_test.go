package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/pinset"
)

var longCID = cid.MustParse("bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi")

func TestLongNamesLeaveSpaceForTheCID(t *testing.T) {
	onTerminal := pinTable{columns: width}
	inPipe := pinTable{}
	for _, name := range []string{"sample", "films/été 2024 in the mountains.tar"} {
		pin := api.Pin{Pin: pinset.Pin{CID: longCID, Name: name, Size: 1500}}
		for line := range strings.Lines(onTerminal.format(pin)) {
			if utf8.RuneCountInString(line) > width+1 {
				t.Errorf("%d columns: %s", utf8.RuneCountInString(line), line)
			}
		}
		contains(t, "in a pipe", inPipe.format(pin), " 1.5 kB  "+longCID.String()+"\n")
	}
}

func TestVeryLongListOfPinsDoesNotWaitForItsEnd(t *testing.T) {
	var out, notes strings.Builder
	table := pinTable{out: &out, notes: &notes, sorts: true, rows: make([]pinRow, maxSortedPins)}
	for _, name := range []string{"second", "first"} {
		if err := table.add(api.Pin{Pin: pinset.Pin{CID: longCID, Name: name}}); err != nil {
			t.Fatal(err)
		}
		contains(t, "the list", out.String(), name)
	}
	if strings.Count(notes.String(), "--sort name") != 1 {
		t.Errorf("the note is %q", notes.String())
	}
}
