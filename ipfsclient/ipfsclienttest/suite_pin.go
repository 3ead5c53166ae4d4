package ipfsclienttest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

func suitePin(t *testing.T, s suite) {
	root := add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "").CID
	wantNoPin(t, s.Node, root)
	unpin(t, s.Node, root, pinset.Recursive) // Unpin must not fail if there is no pin
	unpin(t, s.Node, root, pinset.Direct)
	pin(t, s.Node, root, pinset.PinOptions{Name: "one"})
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "one"})
	pin(t, s.Node, root, pinset.PinOptions{Name: "one"}) // Pin must not fail if the same pin exists
	unpin(t, s.Node, root, pinset.Recursive)
	wantNoPin(t, s.Node, root)
	unpin(t, s.Node, root, pinset.Recursive)
}

func suitePinNames(t *testing.T, s suite) {
	root := add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{CIDVersion: 1}, "").CID
	for _, name := range []string{"first", "pinfold:0123456789abcdef Ünïcödé 羊 \"quoted\" \\ & ?", "", strings.Repeat("n", 255)} {
		pin(t, s.Node, root, pinset.PinOptions{Name: name})
		wantPin(t, s.Node, pinset.NodePin{CID: root, Name: name})
	}
	err := s.Node.Pin(within(t, testTimeout), root, pinset.PinOptions{Name: strings.Repeat("n", 256)})
	wantKind(t, "name of 256 bytes", err, pinset.KindInvalid)
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: strings.Repeat("n", 255)})
	unpin(t, s.Node, root, pinset.Recursive)
}

func suitePinModes(t *testing.T, s suite) {
	root := add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "").CID
	pin(t, s.Node, root, pinset.PinOptions{Mode: pinset.Direct, Name: "d"})
	wantPin(t, s.Node, pinset.NodePin{CID: root, Mode: pinset.Direct, Name: "d"})
	pin(t, s.Node, root, pinset.PinOptions{Mode: pinset.Direct, Name: "d2"})
	wantPin(t, s.Node, pinset.NodePin{CID: root, Mode: pinset.Direct, Name: "d2"})

	// A recursive pin replaces a direct one.
	pin(t, s.Node, root, pinset.PinOptions{Name: "r"})
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "r"})

	// A direct pin cannot replace a recursive one. Unpin with mode Direct cannot remove a
	// recursive pin.
	err := s.Node.Pin(within(t, testTimeout), root, pinset.PinOptions{Mode: pinset.Direct, Name: "d3"})
	wantKind(t, "direct pin of a CID with a recursive pin", err, pinset.KindConflict)
	wantKind(t, "direct unpin of a CID with a recursive pin", s.Node.Unpin(within(t, testTimeout), root, pinset.Direct), pinset.KindConflict)
	wantPin(t, s.Node, pinset.NodePin{CID: root, Name: "r"})

	unpin(t, s.Node, root, pinset.Recursive)
	wantNoPin(t, s.Node, root)
	for _, mode := range []pinset.Mode{pinset.Direct, pinset.Recursive} { // Unpin removes a direct pin, whether its argument is Direct or Recursive
		pin(t, s.Node, root, pinset.PinOptions{Mode: pinset.Direct, Name: "d4"})
		unpin(t, s.Node, root, mode)
		wantNoPin(t, s.Node, root)
	}
}

func suitePinVersions(t *testing.T, s suite) {
	v0 := add(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{}, "").CID
	v1 := cid.NewCidV1(v0.Type(), v0.Hash())
	pin(t, s.Node, v0, pinset.PinOptions{Name: "zero"})
	wantNoPin(t, s.Node, v1)
	pin(t, s.Node, v1, pinset.PinOptions{Name: "one"})
	wantPin(t, s.Node, pinset.NodePin{CID: v0, Name: "zero"})
	unpin(t, s.Node, v0, pinset.Recursive)
	wantNoPin(t, s.Node, v0)
	wantPin(t, s.Node, pinset.NodePin{CID: v1, Name: "one"})
	unpin(t, s.Node, v1, pinset.Recursive)
}

func suitePinIndirect(t *testing.T, s suite) {
	all := addAll(t, s.Node, oneFile(t, "f", 1000), pinset.AddOptions{Wrap: true}, "whole")
	part, whole := all[0].CID, all[len(all)-1].CID
	wantNoPin(t, s.Node, part)
	unpin(t, s.Node, part, pinset.Recursive)
	wantPin(t, s.Node, pinset.NodePin{CID: whole, Name: "whole"})
	pin(t, s.Node, part, pinset.PinOptions{Name: "part"})
	wantPin(t, s.Node, pinset.NodePin{CID: part, Name: "part"})
	unpin(t, s.Node, part, pinset.Recursive)
	wantPin(t, s.Node, pinset.NodePin{CID: whole, Name: "whole"})
	unpin(t, s.Node, whole, pinset.Recursive)
}

func suitePins(t *testing.T, s suite) {
	want := map[cid.Cid]pinset.NodePin{}
	for i, name := range []string{"a", "b ü", "", "d", "e"} {
		p := pinset.NodePin{Name: name, Mode: pinset.Mode(i % 2)}
		p.CID = add(t, s.Node, oneFile(t, "f"+name, 500), pinset.AddOptions{CIDVersion: i % 2}, "").CID
		pin(t, s.Node, p.CID, pinset.PinOptions{Mode: p.Mode, Name: p.Name})
		want[p.CID] = p
	}

	var looks sync.WaitGroup
	none := add(t, s.Node, oneFile(t, "none", 500), pinset.AddOptions{}, "").CID
	for range 3 {
		for _, p := range want {
			looks.Go(func() { wantPin(t, s.Node, p) })
		}
		looks.Go(func() { wantNoPin(t, s.Node, none) })
	}

	looks.Wait()
	found := 0
	for p, err := range s.Node.Pins(within(t, testTimeout)) {
		if err != nil {
			t.Fatalf("pins: %v", err)
		}
		if w, ok := want[p.CID]; ok {
			found++
			if p != w {
				t.Errorf("listed %+v, want %+v", p, w)
			}
		}
	}

	if found != len(want) {
		t.Errorf("listed %d of %d pins", found, len(want))
	}
	for range s.Node.Pins(within(t, testTimeout)) {
		break
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, err := range s.Node.Pins(ctx) {
		if err == nil {
			t.Error("Pins yielded a pin after its context had ended")
		}
	}

	for c, p := range want {
		unpin(t, s.Node, c, p.Mode)
	}
}

func suitePinUnknown(t *testing.T, s suite) {
	c := unknown(t)
	for _, mode := range []pinset.Mode{pinset.Recursive, pinset.Direct} {
		wantEnded(t, "pin of unknown", context.DeadlineExceeded, func() error {
			return s.Node.Pin(within(t, searchTime), c, pinset.PinOptions{Mode: mode})
		})
		wantNoPin(t, s.Node, c)
	}
}

func suitePinCancelled(t *testing.T, s suite) {
	c := unknown(t)
	ctx, cancel := context.WithCancel(t.Context())
	stop := time.AfterFunc(300*time.Millisecond, cancel)
	defer stop.Stop()
	wantEnded(t, "cancelled pin", context.Canceled, func() error { return s.Node.Pin(ctx, c, pinset.PinOptions{}) })
	wantNoPin(t, s.Node, c)
	wantEnded(t, "pin after the end", context.Canceled, func() error { return s.Node.Pin(ctx, c, pinset.PinOptions{}) })
}

func suitePinsAtOnce(t *testing.T, s suite) {
	one := add(t, s.Node, oneFile(t, "one", 300_000), pinset.AddOptions{}, "").CID
	two := add(t, s.Node, oneFile(t, "two", 300_000), pinset.AddOptions{}, "").CID
	ctx := within(t, testTimeout)
	var wg sync.WaitGroup
	for _, c := range []cid.Cid{one, one, two, two} {
		wg.Go(func() {
			if err := s.Node.Pin(ctx, c, pinset.PinOptions{Name: "both"}); err != nil {
				t.Errorf("concurrent pin of %s: %v", c, err)
			}
		})
	}

	wg.Wait()
	wantPin(t, s.Node, pinset.NodePin{CID: one, Name: "both"})
	wantPin(t, s.Node, pinset.NodePin{CID: two, Name: "both"})
	unpin(t, s.Node, one, pinset.Recursive)
	unpin(t, s.Node, two, pinset.Recursive)
}

// treeFor returns a function that creates a directory. The content of the directory is
// different in each test.
func treeFor(t *testing.T) func() files.Directory {
	return tree(map[string]string{
		"big": string(Noise(t.Name(), 3<<20)), "big again": string(Noise(t.Name(), 3<<20)), "d/small": t.Name(), "d/e/": "",
	})
}

func suiteFetch(t *testing.T, s suite) {
	s.connect(t)
	there := add(t, s.Other, treeFor(t)(), pinset.AddOptions{CIDVersion: 1}, "there").CID
	var seen []pinset.Progress
	var received uint64
	receive := func(bytes uint64) { received = bytes }
	pin(t, s.Node, there, pinset.PinOptions{Name: "here", Received: receive, Progress: func(p pinset.Progress) { seen = append(seen, p) }})
	wantPin(t, s.Node, pinset.NodePin{CID: there, Name: "here"})
	f, _ := oracle(t, treeFor(t)(), pinset.AddOptions{CIDVersion: 1})
	want, err := f.DAGSize(t.Context(), there, pinset.Recursive)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.Node.DAGSize(within(t, testTimeout), there, pinset.Recursive); err != nil || got != want {
		t.Errorf("size of the fetched DAG: %+v, %v; want %+v", got, err, want)
	}
	if len(seen) == 0 || seen[len(seen)-1] != want {
		t.Errorf("progress reports %+v, want the last one to be %+v", seen, want)
	}

	const empty = 4 // size of an empty directory in bytes; the node can already have this block from another test, and then does not receive it
	if received != want.Bytes && received != want.Bytes-empty {
		t.Errorf("the node received %d bytes, want all %d bytes of the DAG", received, want.Bytes)
	}

	pin(t, s.Node, there, pinset.PinOptions{Name: "here", Received: receive, FetchedEarlier: want.Bytes})
	if received != 0 {
		t.Errorf("the node received %d bytes, although it already had all blocks", received)
	}

	for i := 1; i < len(seen); i++ {
		if seen[i].Blocks < seen[i-1].Blocks || seen[i].Bytes < seen[i-1].Bytes {
			t.Errorf("progress fell from %+v to %+v", seen[i-1], seen[i])
		}
	}

	unpin(t, s.Node, there, pinset.Recursive)

	leaf := pinset.Progress{}
	text := []byte("alone " + t.Name())
	there = add(t, s.Other, file("leaf", text)(), pinset.AddOptions{CIDVersion: 1}, "there").CID
	pin(t, s.Node, there, pinset.PinOptions{Progress: func(p pinset.Progress) { leaf = p }})
	if want := (pinset.Progress{Blocks: 1, Bytes: uint64(len(text))}); there.Type() != cid.Raw || leaf != want {
		t.Errorf("progress of one raw block ends with %+v, want %+v", leaf, want)
	}
	unpin(t, s.Node, there, pinset.Recursive)
}

func suiteFetchDirect(t *testing.T, s suite) {
	s.connect(t)
	there := add(t, s.Other, treeFor(t)(), pinset.AddOptions{CIDVersion: 1}, "there").CID
	pin(t, s.Node, there, pinset.PinOptions{Mode: pinset.Direct, Name: "root"})
	wantPin(t, s.Node, pinset.NodePin{CID: there, Mode: pinset.Direct, Name: "root"})
	_, err := s.Node.DAGSize(within(t, testTimeout), there, pinset.Recursive)
	wantKind(t, "size of a DAG with only its root", err, pinset.KindNotFound)
	if got, err := s.Node.DAGSize(within(t, testTimeout), there, pinset.Direct); err != nil || got.Blocks != 1 || got.Bytes == 0 {
		t.Errorf("size of a direct pin: %+v, %v", got, err)
	}

	block, err := s.Node.LocalBlock(within(t, testTimeout), there)
	if sum, sumErr := there.Prefix().Sum(block); err != nil || sumErr != nil || sum != there {
		t.Errorf("LocalBlock returned %d bytes with the CID %s for the root, %v", len(block), sum, err)
	}

	far := add(t, s.Other, oneFile(t, "far", 300), pinset.AddOptions{CIDVersion: 1}, "far").CID
	_, err = s.Node.LocalBlock(within(t, testTimeout), far)
	wantKind(t, "a block that only the other node has", err, pinset.KindNotFound)
	unpin(t, s.Node, there, pinset.Direct)
}

// suiteFetchEmpty checks that empty files of other nodes can be pinned. With raw leaves,
// an empty file is an empty block, which Kubo cannot fetch, so the client must store it.
func suiteFetchEmpty(t *testing.T, s suite) {
	s.connect(t)
	ample := func(uint64) bool { return true }
	for _, tc := range []struct {
		name string
		dir  func() files.Directory
		room func(uint64) bool
	}{
		{"in a directory", tree(map[string]string{"d/none": "", "d/some": t.Name()}), nil},
		{"in a directory, with quota", tree(map[string]string{"d/none": "", "d/some": t.Name() + "again"}), ample},
		{"alone", file("none", nil), nil},
		{"alone, with quota", file("none", nil), ample},
	} {
		name := tc.name
		there := add(t, s.Other, tc.dir(), pinset.AddOptions{CIDVersion: 1}, "there").CID
		if err := s.Node.Pin(within(t, testTimeout/2), there, pinset.PinOptions{Name: name, Reserve: tc.room}); err != nil {
			t.Errorf("%s: Pin: %v", name, err)
			continue
		}
		if got, err := s.Node.DAGSize(within(t, testTimeout), there, pinset.Recursive); err != nil || got.Blocks == 0 {
			t.Errorf("%s: DAGSize = %+v, %v; want some blocks", name, got, err)
		}

		unpin(t, s.Node, there, pinset.Recursive)
		for _, err := range s.Node.GC(within(t, testTimeout)) {
			if err != nil {
				t.Errorf("%s: GC: %v", name, err)
			}
		}
	}
}

func suiteGroup(t *testing.T, s suite) {
	s.connect(t)
	dead := CID(404)
	cids := []cid.Cid{dead}
	var pins []pinset.NodePin
	for i := range 70 {
		k := add(t, s.Other, oneFile(t, fmt.Sprint(i), 100+i), pinset.AddOptions{CIDVersion: 1}, "there").CID
		cids = append(cids, k)
		pins = append(pins, pinset.NodePin{CID: k, Name: fmt.Sprint("shared by ", min(i, 3))})
	}

	// Bitswap has no deadline that holds on a busy computer, so this asks until all are there.
	var data []blocks.Block
	ctx := within(t, testTimeout)
	for patience := searchTime; len(data) < len(pins) && ctx.Err() == nil; patience *= 2 {
		data = slices.Collect(s.Node.FetchBlocks(ctx, cids, patience))
	}
	if len(data) != len(pins) {
		t.Fatalf("got %d blocks, want the %d that stand after the dead one", len(data), len(pins))
	}

	collect := func() {
		for _, err := range s.Node.GC(ctx) {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	collect()
	if err := s.Node.PinGroup(ctx, data, pins); err != nil {
		t.Fatal(err)
	}
	collect()

	for _, p := range pins {
		wantPin(t, s.Node, p)
		if _, err := s.Node.LocalBlock(ctx, p.CID); err != nil {
			t.Errorf("block of a pin: %v", err)
		}
		unpin(t, s.Node, p.CID, pinset.Recursive)
	}
}
