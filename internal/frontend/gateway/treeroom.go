package gateway

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	boxo "github.com/ipfs/boxo/gateway"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// treeRoom is a request's share of the budget for decoded blocks. boxo v0.43.0 decodes all values of a block
// to follow a path into it, to show it, or to put it into a CAR file.
type treeRoom struct {
	mu      sync.Mutex
	release func() // nil at first
	isOff   bool   // whether the request decodes nothing, or has ended
	path    []openBlock
}

// openBlock is a block that boxo keeps decoded, because it walks the DAG below it.
type openBlock struct {
	cid   cid.Cid
	links dagwalk.Set
	held  dagblock.Held // this block and those above it
}

// boxoLink is the memory that boxo's walk needs for a link besides its tree, in bytes.
const boxoLink = 512

// enter follows boxo's depth-first walk, and returns an error if the blocks on its path are too large.
func (t *treeRoom) enter(b blocks.Block, links []pinset.Link) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isOff || len(links) == 0 {
		return nil
	}
	for i, parent := range slices.Backward(t.path) {
		if parent.cid == b.Cid() { // boxo reads some blocks twice
			t.path = t.path[:i+1]
			return nil
		}
		if parent.links.Has(b.Cid()) {
			t.path = t.path[:i+1]
			break
		}
	}

	var above dagblock.Held
	if len(t.path) > 0 {
		above = t.path[len(t.path)-1].held
	}
	above += dagblock.Held(len(links)) * boxoLink
	held, err := above.AddTree(b.Cid(), b.RawData())
	if err != nil {
		return err
	}

	open := openBlock{b.Cid(), dagwalk.Set{}, held}
	for _, l := range links {
		open.links.Visit(l.CID)
	}
	t.path = append(t.path, open)
	return nil
}

// reserve replaces the room for the previous block.
func (t *treeRoom) reserve(ctx context.Context, b blocks.Block) (err error) {
	if codec := b.Cid().Type(); codec == cid.Raw || codec == cid.DagProtobuf { // only their links count, in enter
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.isOff {
		return nil
	}
	if t.release != nil {
		t.release()
	}

	t.release, err = dagblock.Reserve(ctx, b.Cid(), b.RawData())
	if err != nil && pinset.KindOf(err) == pinset.KindRefused {
		return boxo.NewErrorStatusCode(fmt.Errorf("%w: ask for /ipfs/%s?format=raw", err, b.Cid()), http.StatusForbidden)
	}
	return ctx.Err() // a malformed block can still be served as it is
}

func (t *treeRoom) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.isOff = true
	if t.release != nil {
		t.release()
	}
}

// asksForRawBlock reports whether a request wants only the bytes of a block, without a path to it.
func asksForRawBlock(r *http.Request) bool {
	format := r.URL.Query().Get("format")
	isRaw := format == "raw" || format == "" && r.Header.Get("Accept") == "application/vnd.ipld.raw"
	return isRaw && strings.HasPrefix(r.URL.Path, "/ipfs/") && strings.Count(strings.TrimSuffix(r.URL.Path, "/"), "/") == 2
}
