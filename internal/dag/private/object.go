package private

import (
	"context"
	"io"
	"sync"

	"filippo.io/age"
	"github.com/hashicorp/golang-lru/v2/simplelru"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/pinset"
)

var errObject = pinset.Invalid("this private item has a piece that cannot be decrypted")

// read decrypts some bytes of a piece. It fetches only their blocks, and the first and the last one of the object.
func (v *view) read(ctx context.Context, s slice) ([]byte, error) {
	if s.size == 0 {
		return nil, nil
	}
	id, err := s.identity()
	if err != nil {
		return nil, errObject
	}

	object := &objectReader{ctx: ctx, view: v}
	if object.root, err = v.blocks.get(ctx, v.DAGService, s.Object); err != nil {
		return nil, err
	}
	data := make([]byte, s.size)
	plain, _, err := age.DecryptReaderAt(object, int64(s.encryptedSize()), id)
	if err == nil {
		_, err = io.ReadFull(io.NewSectionReader(plain, int64(s.offset), int64(s.size)), data)
	}

	switch {
	case object.err != nil: // callers must see why a block is missing
		return nil, object.err
	case err != nil:
		return nil, errObject
	}
	return data, nil
}

// objectReader reads an object with the layout of WithLayout.
type objectReader struct {
	ctx  context.Context
	view *view
	root ipld.Node
	err  error // of fetching
}

func (o *objectReader) ReadAt(p []byte, offset int64) (n int, _ error) {
	links := o.root.Links()
	for n < len(p) {
		i, within := (int(offset)+n)/blockSize, (int(offset)+n)%blockSize
		block := o.root
		if i >= max(len(links), 1) {
			return n, io.EOF
		}
		if len(links) > 0 {
			if block, o.err = o.view.blocks.get(o.ctx, o.view.DAGService, links[i].Cid); o.err != nil {
				return n, o.err
			}
		}
		if within >= len(block.RawData()) {
			return n, io.EOF
		}
		n += copy(p[n:], block.RawData()[within:])
	}
	return n, nil
}

// cachedBlocks is a little more than a file reads ahead in one piece. Neighbouring leaves share blocks.
const cachedBlocks = 48

// blockCache fetches a block once for all who need it at about the same time.
type blockCache struct {
	mu     sync.Mutex
	recent *simplelru.LRU[cid.Cid, *fetching]
}

// fetching has a result once done is closed.
type fetching struct {
	done chan struct{}
	node ipld.Node
	err  error
}

func (c *blockCache) get(ctx context.Context, dag ipld.NodeGetter, k cid.Cid) (ipld.Node, error) {
	c.mu.Lock()
	if c.recent == nil {
		c.recent, _ = simplelru.NewLRU[cid.Cid, *fetching](cachedBlocks, nil) // fails only for a size below 1
	}
	f, isShared := c.recent.Get(k)
	if !isShared {
		f = &fetching{done: make(chan struct{})}
		c.recent.Add(k, f)
	}
	c.mu.Unlock()

	if !isShared {
		f.node, f.err = dag.Get(ctx, k)
		close(f.done)
		return f.node, f.err
	}
	select {
	case <-f.done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if f.err != nil { // the other reader may only have given up
		return dag.Get(ctx, k)
	}
	return f.node, nil
}
