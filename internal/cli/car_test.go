package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

func exportOf(n int, fail error) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		if !yield([]byte(`{"pinfold_export":1,"cluster":"bafyc","name":"home","exported_by":"x","exported_at":"2026-01-01T00:00:00Z","signature":"AQI="}`), nil) {
			return
		}
		var e api.Encoder
		for i := range n {
			p := pinset.Pin{CID: numbered(i), Name: fmt.Sprintf("nr \"%d\" <č>\n", i), Size: 1 << 60, Metadata: map[string]string{"cid": "x", "/": "y"}}
			if !yield(e.Pin(nil, api.Pin{Pin: p}), nil) {
				return
			}
		}

		if fail != nil {
			yield(nil, fail)
			return
		}
		yield(fmt.Appendf(nil, `{"pinfold_export_pins":%d,"digest":"ab","signature":"AQI="}`, n), nil)
	}
}

var nobody = exportdag.About{Members: []byte("{}"), Allocations: []byte("{}")}

func numbered(i int) cid.Cid {
	h, err := multihash.Sum(fmt.Append(nil, i), multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // cannot happen, because sha2-256 is always available
	}
	return cid.NewCidV1(cid.Raw, h)
}

func TestExportToCARFileAndBack(t *testing.T) {
	for n, want := range map[int]string{
		0:    "bafyreibj3k3p6ozltmocxad5r7yzdykk4h43buib5i5uu7772vczvvlzzm",
		1:    "bafyreiawexackngfyc6jmuzzr4wdy2wazfuvbwtl2mb4vmysr4qtaduldy",
		2500: "bafyreigw54h7sclvlaveh2qbulqizw445mdvbjgvdbhuu5eiockf7pqlwi",
	} {
		path := filepath.Join(t.TempDir(), "x.car")
		f, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		root, err := writeCAR(t.Context(), f, exportOf(n, nil), nobody)
		if err != nil || root.String() != want {
			t.Errorf("%d pins: root %s, want %s, error %v", n, root, want, err)
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}

		r, err := car.NewBlockReader(f)
		switch {
		case err != nil:
			t.Fatalf("%d pins: read the CAR: %v", n, err)
		case r.Version != 1:
			t.Fatalf("%d pins: CAR version = %v, want 1", n, r.Version)
		case len(r.Roots) != 1:
			t.Fatalf("%d pins: Roots = %+v, want one", n, r.Roots)
		case !r.Roots[0].Equals(root):
			t.Fatalf("%d pins: Roots[0] = %v, want %v", n, r.Roots[0], root)
		}

		if !isCAR(f) {
			t.Error("isCAR: false for a CAR file")
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			t.Fatal(err)
		}

		var out bytes.Buffer
		if err := readCAR(t.Context(), f, &out); err != nil {
			t.Fatal(err)
		}

		lines := bytes.Split(bytes.TrimSpace(out.Bytes()), []byte("\n"))
		i := 0
		for want, err := range exportOf(n, nil) {
			if err != nil {
				t.Fatal(err)
			}
			if i == 0 || i == n+1 {
				if len(lines[i]) != len(want) {
					t.Errorf("line %d: %s, want %s", i+1, lines[i], want)
				}
			} else {
				switch got, err := api.DecodeForeignPin(lines[i]); {
				case err != nil:
					t.Fatalf("line %d: decode %s: %v", i+1, lines[i], err)
				case got.Name != fmt.Sprintf("nr \"%d\" <č>\n", i-1):
					t.Fatalf("line %d: Name = %q, want %q", i+1, got.Name, fmt.Sprintf("nr \"%d\" <č>\n", i-1))
				case !got.CID.Equals(numbered(i - 1)):
					t.Fatalf("line %d: CID = %v, want %v", i+1, got.CID, numbered(i-1))
				case got.Size != 1<<60:
					t.Fatalf("line %d: Size = %d, want 1<<60", i+1, got.Size)
				case got.Metadata["/"] != "y":
					t.Fatalf("line %d: Metadata = %v, want y under the key /", i+1, got.Metadata)
				}
			}

			i++
		}

		if i != len(lines) {
			t.Errorf("%d lines, want %d", len(lines), i)
		}
	}
}

func TestDamagedCARFilesAreRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "x.car")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	if _, err := writeCAR(t.Context(), file, exportOf(5, errors.New("the daemon went away")), nobody); err == nil {
		t.Error("no error for an incomplete export")
	}
	if err := file.Truncate(0); err != nil {
		t.Fatal(err)
	}
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		t.Fatal(err)
	}
	if _, err := writeCAR(t.Context(), file, exportOf(2500, nil), nobody); err != nil {
		t.Fatal(err)
	}

	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	read := func(b []byte) error {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		return readCAR(t.Context(), f, new(bytes.Buffer))
	}

	spoilt := bytes.Clone(whole)
	spoilt[len(spoilt)/2] ^= 1
	for name, b := range map[string][]byte{"cut off": whole[:len(whole)-100], "cut in the middle": whole[:len(whole)/2], "a byte was changed": spoilt, "empty": nil} {
		if err := read(b); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("%s: error = %v, want KindInvalid", name, err)
		}
	}
}

func TestOneNewPinChangesFewBlocks(t *testing.T) {
	known := map[cid.Cid]bool{}
	fresh := 0
	for _, first := range []int{1, 0} { // the second export has one more pin at the beginning
		fresh = 0
		lines := func(yield func([]byte, error) bool) {
			i := 0
			exportOf(5000, nil)(func(line []byte, err error) bool { i++; return i == 2 && first == 1 || yield(line, err) })
		}
		if _, err := exportdag.Write(lines, nobody, "", func(b blocks.Block) error {
			if !known[b.Cid()] {
				known[b.Cid()] = true
				fresh++
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}

	if fresh > 4 || len(known) < 20 {
		t.Errorf("%d of %d blocks are new", fresh, len(known))
	}
}
