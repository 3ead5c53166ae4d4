package fetch_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

const roundTrip = 40 * time.Millisecond

// far delays each answer by a round trip.
func far(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		time.Sleep(roundTrip)
		frames(yield)
	}
}

// lying changes the content of the files of addSmall.
func lying(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for frame, err := range frames {
			if !yield(bytes.ReplaceAll(frame, []byte("true"), []byte("fake")), err) {
				return
			}
		}
	}
}

// addSmall adds a directory of 200 small files, and returns its CID and those of the files.
func addSmall(t *testing.T, p *member) (root cid.Cid, blocks []cid.Cid) {
	entries := map[string]files.Node{}
	for i := range 200 {
		entries[fmt.Sprint(i)] = files.NewBytesFile(fmt.Append(nil, "true ", i))
	}
	cids := p.addNode(t, files.NewMapDirectory(entries), pinset.AddOptions{})
	for name := range entries {
		blocks = append(blocks, cids["d/"+name])
	}
	return cids["d"], blocks
}

// readAll reads blocks at the same time, and checks their content.
func readAll(t *testing.T, p *member, root cid.Cid, blocks []cid.Cid) {
	var reads sync.WaitGroup
	defer reads.Wait()
	for _, k := range blocks {
		reads.Go(func() {
			data, err := p.Blocks().Get(t.Context(), root, k)
			if err != nil || !bytes.Contains(data, []byte("true")) {
				t.Errorf("block %s: %q, %v", k, data, err)
			}
		})
	}
}

func TestReadsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		reader := r.Peers[0]
		root, blocks := addSmall(t, r.Peers[1])
		reader.Net.Set(1, far)
		began := time.Now()
		readAll(t, reader, root, blocks[:1])
		if took := time.Since(began); took != roundTrip {
			t.Errorf("one read took %s, want one round trip", took)
		}

		began = time.Now()
		readAll(t, reader, root, blocks[1:])
		if took := time.Since(began); took > 2*roundTrip {
			t.Errorf("many reads took %s, want two round trips", took)
		}
	})
}

func TestSharedRequestsFallBackToOtherMembers(t *testing.T) {
	for name, fault := range map[string]memberstest.Fault{"hang": memberstest.Hang, "garbage": memberstest.Garbage, "torn": memberstest.TornAfter(0), "lie": lying} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 3)
				reader := r.Peers[0]
				root, blocks := addSmall(t, r.Peers[1])
				readAll(t, reader, root, blocks[:1]) // from now on, this member is asked first
				addSmall(t, r.Peers[2])
				reader.Net.Set(1, fault)
				reader.Net.Set(2, far)
				readAll(t, reader, root, blocks[1:])
			})
		})
	}
}

func TestAReadThatEndsDoesNotEndTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		reader := r.Peers[0]
		root, blocks := addSmall(t, r.Peers[1])
		reader.Net.Set(1, far)
		short, cancel := context.WithTimeout(t.Context(), roundTrip*3/2)
		defer cancel()
		for _, k := range blocks[:10] { // they take all slots, and begin the next batch
			go func() { _, _ = reader.Blocks().Get(short, root, k) }()
			synctest.Wait()
		}
		readAll(t, reader, root, blocks[10:])
	})
}

func TestNodeThatHangsDelaysOnlyTheFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 2)
		reader, holder := r.Peers[0], r.Peers[1]
		root, blocks := addSmall(t, holder)
		holder.Node.Break(ipfsclienttest.Faults{Before: ipfsclienttest.On(ipfsclienttest.Hang, ipfsclienttest.OpBlock)})
		began := time.Now()
		for _, k := range blocks[:10] {
			if _, err := reader.Blocks().Get(t.Context(), root, k); err == nil {
				t.Fatal("a node that hangs has sent a block")
			}
		}

		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("ten reads took %s", took)
		}
		holder.Node.Break(ipfsclienttest.Faults{})
		readAll(t, reader, root, blocks[10:])
	})
}
