package unixfs_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	boxofs "github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// farBlocks has blocks that take a second to arrive.
type farBlocks struct {
	t      *testing.T
	blocks map[cid.Cid][]byte
	reads  atomic.Int64
}

func inBubble(t *testing.T, f func(*testing.T, *farBlocks)) {
	synctest.Test(t, func(t *testing.T) {
		f(t, &farBlocks{t: t, blocks: map[cid.Cid][]byte{}})
		time.Sleep(time.Minute) // reads that nobody waits for
	})
}

func (b *farBlocks) dag() ipld.DAGService {
	return unixfs.NewReader(16, func(_ context.Context, k cid.Cid) ([]byte, error) {
		b.reads.Add(1)
		time.Sleep(time.Second)
		if data, ok := b.blocks[k]; ok {
			return data, nil
		}
		return nil, pinset.ErrMissing
	})
}

// piece is a block, and the size of the data that its parent declares for it.
type piece struct {
	ipld.Node
	size uint64
}

func (b *farBlocks) put(nd ipld.Node, size uint64) piece {
	b.blocks[nd.Cid()] = nd.RawData()
	return piece{nd, size}
}

func (b *farBlocks) raw(data string) piece {
	return b.put(merkledag.NewRawNode([]byte(data)), uint64(len(data)))
}

func (b *farBlocks) file(pieces ...piece) piece {
	fsn := boxofs.NewFSNode(boxofs.TFile)
	nd := new(merkledag.ProtoNode)
	for _, p := range pieces {
		fsn.AddBlockSize(p.size)
		b.check(nd.AddNodeLink("", p.Node))
	}
	data, err := fsn.GetBytes()
	b.check(err)
	nd.SetData(data)
	return b.put(nd, fsn.FileSize())
}

// film returns a file of different blocks.
func (b *farBlocks) film(blocks, blockSize int) piece {
	var pieces []piece
	for i := range blocks {
		pieces = append(pieces, b.raw(string(bytes.Repeat([]byte{byte(i)}, blockSize))))
	}
	return b.file(pieces...)
}

func (b *farBlocks) open(p piece) *unixfs.File {
	f, err := unixfs.NewFile(b.t.Context(), b.dag(), p.Node)
	b.check(err)
	return f
}

func (b *farBlocks) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func TestFileReadsAndSeeks(t *testing.T) {
	inBubble(t, func(t *testing.T, b *farBlocks) {
		f := b.open(b.file(b.file(b.raw("ab"), b.raw(""), b.raw("cde")), b.raw("f"), b.file(b.file(b.raw("ghi")))))
		defer f.Close()
		b.check(iotest.TestReader(f, []byte("abcdefghi")))
	})
}

func TestFileReadsOnBehindAMissingBlock(t *testing.T) {
	inBubble(t, func(t *testing.T, b *farBlocks) {
		lost := b.raw("cd")
		f := b.open(b.file(b.raw("ab"), lost, b.raw("ef")))
		defer f.Close()
		delete(b.blocks, lost.Cid())
		if got, err := io.ReadAll(f); string(got) != "ab" || !errors.Is(err, pinset.ErrMissing) {
			t.Errorf("read %q, %v; want \"ab\" and ErrMissing", got, err)
		}

		_, err := f.Seek(4, io.SeekStart)
		b.check(err)
		if got, err := io.ReadAll(f); string(got) != "ef" || err != nil {
			t.Errorf("after a seek: %q, %v", got, err)
		}
	})
}

func TestFileInAFolderFailsIfItIsShorterThanItDeclares(t *testing.T) {
	inBubble(t, func(t *testing.T, b *farBlocks) {
		short := b.raw("cd")
		short.size++
		folder := boxofs.EmptyDirNode()
		b.check(folder.AddNodeLink("f", b.file(b.raw("ab"), short).Node))

		opened, err := unixfs.Open(t.Context(), b.dag(), b.put(folder, 0).Cid().String())
		b.check(err)
		entries := opened.(files.Directory).Entries()
		if !entries.Next() {
			t.Fatal(entries.Err())
		}
		if got, err := io.ReadAll(files.ToFile(entries.Node())); pinset.KindOf(err) != pinset.KindInvalid {
			t.Errorf("read %q, %v; want KindInvalid", got, err)
		}
	})
}

func TestSeekFetchesLittle(t *testing.T) {
	inBubble(t, func(t *testing.T, b *farBlocks) {
		f := b.open(b.file(slices.Repeat([]piece{b.film(16, 1<<20)}, 32)...))
		_, err := f.Seek(300<<20, io.SeekStart)
		b.check(err)
		_, err = f.Read(make([]byte, 100))
		b.check(errors.Join(err, f.Close()))
		if b.reads.Load() != 2 {
			t.Errorf("%d reads, want one at each level", b.reads.Load())
		}
	})
}

func TestWholeFileNeedsNoMoreRoundTripsThanWithBoxo(t *testing.T) {
	for _, c := range []struct{ blocks, blockSize int }{{10, 256 << 10}, {100, 256 << 10}, {30, 1 << 20}} {
		inBubble(t, func(t *testing.T, b *farBlocks) {
			film := b.film(c.blocks, c.blockSize)
			timeOf := func(r io.ReadCloser) time.Duration {
				defer r.Close()
				began := time.Now()
				if n, err := io.Copy(io.Discard, r); err != nil || uint64(n) != film.size {
					t.Errorf("%d bytes, %v", n, err)
				}
				return time.Since(began)
			}

			other, err := uio.NewDagReader(t.Context(), film.Node, b.dag())
			b.check(err)
			if got, want := timeOf(b.open(film)), timeOf(other); got > want {
				t.Errorf("%+v: %s, but boxo needs %s", c, got, want)
			}
		})
	}
}
