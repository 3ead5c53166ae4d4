package carfile_test

import (
	"bytes"
	"io"
	"slices"
	"testing"

	blocks "github.com/ipfs/go-block-format"
	car "github.com/ipld/go-car/v2"

	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/ipfsclient"
)

func TestReaderFindsEveryGoodBlock(t *testing.T) {
	const section = 1 + 34 + 1 // length, CID and data
	whole, _ := io.ReadAll(ipfsclient.EncodeCAR(blocks.NewBlock(nil).Cid(), func(yield func(blocks.Block, error) bool) {
		for _, letter := range []byte("abc") {
			yield(blocks.NewBlock([]byte{letter}), nil)
		}
	}))
	second := len(whole) - 2*section
	with := func(at int, wrong ...byte) []byte { return slices.Concat(whole[:at], wrong, whole[at+len(wrong):]) }
	var v2 bytes.Buffer
	if err := car.WrapV1(bytes.NewReader(whole), &v2); err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		name      string
		file      []byte
		want      string
		isDamaged bool
	}{
		{"whole", whole, "abc", false},
		{"padded", slices.Concat(whole, make([]byte, 9000)), "abc", false},
		{"version 2", v2.Bytes(), "abc", false},
		{"version 2, cut between blocks", v2.Bytes()[:car.PragmaSize+car.HeaderSize+second], "a", true},
		{"wrong data", with(second+section-1, 'x'), "ac", true},
		{"wrong length", with(second, 0x7f), "ac", true},
		{"zeros in place of a block", with(second, make([]byte, section)...), "ac", true},
		{"cut after a length", whole[:second+1], "a", true},
	} {
		r, err := carfile.NewReader(bytes.NewReader(tc.file))
		if err != nil {
			t.Fatalf("%s: open: %v", tc.name, err)
		}
		var got []byte
		for b, err := range r.Blocks() {
			if err != nil {
				t.Fatalf("%s: read a block: %v", tc.name, err)
			}
			got = append(got, b.RawData()...)
		}
		if string(got) != tc.want || (r.Damage() != nil) != tc.isDamaged {
			t.Errorf("%s: got %q, want %q; damage: %v", tc.name, got, tc.want, r.Damage())
		}
	}
}
