//go:build secondtier

package clients

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	carv2 "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// Data that clients upload to Kubo through pinfold does not exceed the lent disk space,
// whether the data is pinned or not. Repeated uploads do not exceed it either.
func TestUploadsToKuboRespectTheLentSpace(t *testing.T) {
	const lent, slack = 8 << 20, 12 << 20 // Kubo stores some blocks before it reports the size of its repository
	kubo := kubotest.Start(t)
	p := startPeer(t, kubo, "give=8MiB", "tracker.reserve=0B")
	for seed, path := range []string{"add?pin=false", "block/put", "files/write?arg=/f&create=true", "block/put?pin=true", "add"} {
		data := make([]byte, 20<<20)
		if _, err := io.ReadFull(newFresh(uint64(seed+1)), data); err != nil {
			t.Fatal(err)
		}

		var blocks []file
		for i := range 20 {
			blocks = append(blocks, file{fmt.Sprint(i), string(data[i<<20 : (i+1)<<20]), false})
		}

		if strings.HasPrefix(path, "files/write") {
			blocks = []file{{"f", string(data), false}}
		}
		r := ask(t, p.api, request{path: path, files: blocks})
		if !strings.Contains(r.body+r.trailer, "lent to pinfold") {
			t.Errorf("%s answers %d %s %s, want an error about the lent space", path, r.status, cut(r.body), r.trailer)
		}
	}

	var stat struct{ RepoSize uint64 }
	if err := json.Unmarshal([]byte(ask(t, urlOf(t, kubo), request{path: "repo/stat?size-only=true"}).body), &stat); err != nil {
		t.Fatal(err)
	}
	if stat.RepoSize > lent+slack {
		t.Errorf("%d bytes are on the disk, but only %d are lent", stat.RepoSize, lent)
	}
}

// A CAR file can contain blocks that its root does not link to. No pin accounts for them.
func TestImportsOfUnlinkedBlocksRespectTheLentSpace(t *testing.T) {
	t.Parallel()
	p := startPeer(t, kubotest.Start(t), "give=8MiB", "tracker.reserve=0B")
	for round := range 8 {
		root := merkledag.NewRawNode(fmt.Append(nil, round))
		noise := newFresh(uint64(round + 1))
		var car strings.Builder
		w, err := storage.NewWritable(&car, []cid.Cid{root.Cid()}, carv2.WriteAsCarV1(true))
		if err != nil {
			t.Fatal(err)
		}

		err = w.Put(t.Context(), root.Cid().KeyString(), root.RawData())
		for range 4 {
			data := make([]byte, 1<<20)
			_, readErr := io.ReadFull(noise, data)
			err = errors.Join(err, readErr, w.Put(t.Context(), merkledag.NewRawNode(data).Cid().KeyString(), data))
		}

		if err != nil {
			t.Fatal(err)
		}
		r := ask(t, p.api, request{path: "dag/import", files: []file{{"car", car.String(), false}}})
		if strings.Contains(r.body+r.trailer, "lent to pinfold") {
			return
		}
	}
	t.Error("Kubo has taken 32 MiB, but only 8 MiB are lent")
}

// fresh generates data whose chunks are all new.
type fresh struct {
	chunk  []byte // as large as Kubo's
	at     int
	number uint64
}

func newFresh(seed uint64) *fresh {
	f := &fresh{chunk: make([]byte, 256<<10), number: seed << 32}
	_, _ = rand.NewChaCha8([32]byte{}).Read(f.chunk)
	return f
}

func (f *fresh) Read(p []byte) (int, error) {
	if f.at == 0 {
		f.number++
		binary.BigEndian.PutUint64(f.chunk, f.number)
	}
	n := copy(p, f.chunk[f.at:])
	f.at = (f.at + n) % len(f.chunk)
	return n, nil
}
