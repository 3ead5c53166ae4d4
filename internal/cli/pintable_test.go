package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

var longCID = cid.MustParse("bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi")

// tableOf returns the lines that a table prints for two pins, of which the one with the long name is not safe.
func tableOf(t *testing.T, table pinTable, statesErr error) []string {
	var out strings.Builder
	table.out = &out
	other := cid.MustParse("QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN")
	table.states = func() (unsafeItems, error) {
		return unsafeItems{stateKey(other): pinset.StateFetching, "": judge.OfTheRest(statesErr == nil)}, statesErr
	}

	err := errors.Join(
		table.add(api.Pin{Pin: pinset.Pin{CID: longCID, Name: "sample", Size: 1500}}),
		table.add(api.Pin{Pin: pinset.Pin{CID: other, Name: "films/été 2024 in the mountains.tar", Size: 2500, Replication: pinset.Replication{Min: 1, Max: 1}}}),
		table.flush())
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
}

func TestColumnsStayAlignedWithLongNames(t *testing.T) {
	wide := &wideColumns{policy: "2..3"}
	for name, tc := range map[string]struct {
		table     pinTable
		statesErr error
		want      []string
	}{
		"a pipe has no header": {want: []string{
			"sample                                 1.5 kB            bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi",
			"films/été 2024 in the mountains.tar    2.5 kB  fetching  QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN",
		}},
		"a narrow terminal has two lines for each item": {table: pinTable{columns: width}, want: []string{
			"NAME                                     SIZE  STATE   ",
			"sample                                 1.5 kB          ", "  bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi",
			"films/été 2024 in the mountains.tar    2.5 kB  fetching", "  QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN",
		}},
		"--wide names the copies and each state": {table: pinTable{wide: wide}, want: []string{
			"NAME                                     SIZE  COPIES WANTED  MODE       ASSIGNED TO  STATE     CID",
			"sample                                 1.5 kB  2..3           recursive  -            safe      bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi",
			"films/été 2024 in the mountains.tar    2.5 kB  1              recursive  -            fetching  QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN",
		}},
		"nothing is safe if states are missing": {table: pinTable{wide: wide}, statesErr: errTooManyStates, want: []string{
			"NAME                                     SIZE  COPIES WANTED  MODE       ASSIGNED TO  STATE     CID",
			"sample                                 1.5 kB  2..3           recursive  -            unknown   bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi",
			"films/été 2024 in the mountains.tar    2.5 kB  1              recursive  -            fetching  QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN",
		}},
	} {
		if diff := cmp.Diff(tc.want, tableOf(t, tc.table, tc.statesErr)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestVeryLongListOfPinsDoesNotWaitForItsEnd(t *testing.T) {
	var out, notes strings.Builder
	table := pinTable{out: &out, notes: &notes, sorts: true, states: func() (unsafeItems, error) { return nil, nil }}
	for _, name := range []string{"second", "first"} {
		table.rows = make([]pinRow, maxSortedPins)
		if err := table.add(api.Pin{Pin: pinset.Pin{CID: longCID, Name: name}}); err != nil {
			t.Fatal(err)
		}
		contains(t, "the list", out.String(), name)
	}
	if strings.Count(notes.String(), "--sort name") != 1 {
		t.Errorf("the note is %q", notes.String())
	}
}
