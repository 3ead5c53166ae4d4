package gateway

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ipfs/boxo/blockservice"
	"github.com/ipfs/boxo/blockstore"
	"github.com/ipfs/boxo/files"
	boxo "github.com/ipfs/boxo/gateway"
	"github.com/ipfs/boxo/path"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// boxo v0.43.0 keeps all entries of a directory listing in memory, and the CIDs of all blocks in a CAR
// file. So a stranger's request may follow only so many links.
const (
	maxListed = 20_000  // before the response begins
	maxInCAR  = 200_000 // in a CAR file

	maxListedLocally = 500_000 // replaces maxListed for a request from this computer
)

const (
	headerSize = 1 << 10     // approximate size of a response's header, in bytes
	blockTime  = time.Minute // maximum time for reading one block
)

// visit is one request, and the writer of its response. It holds strangers to the upload limit.
// It counts the bytes of the response, because a listing can be much larger than its blocks.
type visit struct {
	http.ResponseWriter
	unknownUser error // why the system cannot say whether the request is local
	lacksPinset error // the result of State.CheckPinset before the first lookup

	g     *Gateway
	ctx   context.Context
	local bool

	client  *client // nil if the request is local
	hasTurn bool    // whether it is a stranger's request that may read files now

	root      cid.Cid // the pin or share that allows the request
	access    access
	onlyRoot  bool // whether no other block than root may be read, as for a direct pin
	byAddress bool // whether the path begins with root's address or with the key of a link, so that it opens no CID on its way

	mask        *mask // nil unless the path begins with the key of a link
	hidesErrors bool  // whether the texts of errors are dropped, because boxo's contain CIDs

	archive *bufio.Writer // nil unless the response is a TAR file, which takes three writes for each small file

	isUTF8    func() bool // for the file that is sent; see noteFile
	isWebsite bool        // whether it asks for a file of a website at the website's own host name

	begun     atomic.Bool  // whether the header was sent
	streaming atomic.Bool  // whether the rest of the response needs no memory for links
	links     atomic.Int64 // number of links in the blocks that were read
	missed    atomic.Bool  // whether a block could not be read
	replaced  atomic.Bool  // whether boxo's response is dropped, because another one was sent

	latest atomic.Pointer[blocks.Block] // the block that was read last
	tree   treeRoom
}

type visitKey struct{}

func (v *visit) wait(bytes int) error {
	switch {
	case v.local:
		return nil
	case v.hasTurn:
		return v.client.files.wait(v.ctx, bytes)
	}
	return v.client.refusals.wait(v.ctx, bytes)
}

func (v *visit) WriteHeader(status int) {
	if v.begun.Swap(true) {
		return
	}
	v.setSandbox(status)
	h := v.Header()
	if h.Get("Content-Type") == "text/html" && v.isUTF8 != nil && v.isUTF8() {
		h.Set("Content-Type", "text/html; charset=utf-8")
	}
	v.streaming.Store(!strings.HasPrefix(h.Get("Content-Type"), "application/vnd.ipld.car"))
	if v.access != forEveryone || status >= http.StatusBadRequest { // a cache must not serve a link that has ended
		h.Set("Cache-Control", "private, no-cache")
	}
	if v.mask != nil {
		v.mask.hide(h)
		h.Set("Cache-Control", "private, no-store") // a browser's Back button ignores no-cache
	}
	if status == http.StatusInternalServerError && v.missed.Load() { // GetBlocks cannot tell boxo v0.43.0 why it has failed
		v.replaced.Store(true)
		http.Error(v.ResponseWriter, errUnavailable.Error(), http.StatusGatewayTimeout)
		return
	}
	if status >= http.StatusBadRequest && v.hidesErrors {
		text := http.StatusText(status)
		if v.missed.Load() {
			text = errUnavailable.Error()
		}
		v.replaced.Store(true)
		http.Error(v.ResponseWriter, text, status)
		return
	}
	if h.Get("Content-Type") == "application/x-tar" {
		v.archive = bufio.NewWriterSize(v.ResponseWriter, 64<<10)
	}
	v.ResponseWriter.WriteHeader(status)
}

// end sends the rest of the response.
func (v *visit) end() {
	if v.archive != nil {
		_ = v.archive.Flush() // the client has gone
	}
}

func (v *visit) Write(p []byte) (n int, err error) {
	v.WriteHeader(http.StatusOK)
	if v.replaced.Load() {
		return len(p), nil
	}

	body := io.Writer(v.ResponseWriter)
	if v.archive != nil {
		body = v.archive
	}
	for n < len(p) && err == nil {
		piece := p[n:min(len(p), n+pieceSize)]
		if err = v.wait(len(piece)); err == nil {
			var m int
			m, err = body.Write(piece)
			n += m
		}
	}
	return n, err
}

// Unwrap lets http.ResponseController find the methods of the original writer.
func (v *visit) Unwrap() http.ResponseWriter { return v.ResponseWriter }

// noteLinks lets later requests ask for the blocks that b links to, as directory listings and
// clients that verify each block do. It returns an error if the request has read too many links.
func (v *visit) noteLinks(b blocks.Block) error {
	if b.Cid().Type() == cid.Raw || v.onlyRoot {
		return nil
	}
	links, err := dagblock.Links(b.Cid(), b.RawData())
	if err != nil {
		return nil // the block can still be served as it is
	}

	for _, l := range links {
		if !v.byAddress { // the other files in the folders on the way stay private
			v.g.reached.Add(link{pinset.V1(l.CID), v.local}, v.root)
		}
	}

	if !v.streaming.Load() {
		if err := v.tree.enter(b, links); err != nil {
			return boxo.NewErrorStatusCode(err, http.StatusForbidden)
		}
	}

	before := v.links.Add(int64(len(links))) - int64(len(links))
	most := int64(maxListed)
	switch {
	case v.local && v.begun.Load():
		return nil
	case v.local:
		most = maxListedLocally
	case v.begun.Load():
		most = maxInCAR
	}
	if !v.streaming.Load() && before > most {
		return boxo.NewErrorStatusCode(fmt.Errorf("this has more than %d entries or blocks, so ask for its parts, or for ?format=tar", most), http.StatusForbidden)
	}
	return nil
}

// block reads a block from this peer's IPFS node or from a member.
func (g *Gateway) block(ctx context.Context, c cid.Cid, stranger bool) (blocks.Block, error) {
	ctx, cancel := context.WithTimeout(ctx, blockTime)
	defer cancel()
	store := g.own
	if stranger {
		store = g.forOthers
	}
	b, err := blockstore.NewIdStore(store).Get(ctx, c)
	if ipld.IsNotFound(err) {
		return nil, fmt.Errorf("no member that is online has block %s", c)
	}
	return b, err
}

// exchange gives boxo the blocks of a visit. boxo v0.43.0 reads a blockstore one block at a time, but
// asks an exchange for several at once, which hides the delay between the members.
type exchange struct{ g *Gateway }

func (e exchange) GetBlock(ctx context.Context, c cid.Cid) (blocks.Block, error) {
	v, ok := ctx.Value(visitKey{}).(*visit)
	if !ok || v.onlyRoot && pinset.V1(c) != pinset.V1(v.root) {
		return nil, ipld.ErrNotFound{Cid: c}
	}

	b, err := e.g.block(ctx, c, !v.local)
	if err != nil {
		e.g.cfg.Log.Debug("the gateway cannot read a block", "cid", c, "err", err)
		v.missed.Store(true)
		return nil, boxo.NewErrorStatusCode(errUnavailable, http.StatusGatewayTimeout) // err can name members and their files
	}
	if err := v.noteLinks(b); err != nil {
		return nil, err
	}
	if err := v.tree.reserve(ctx, b); err != nil {
		return nil, err
	}
	v.latest.Store(&b)
	return b, nil
}

var errUnavailable = errors.New("no computer that has this data is online; try again later")

// GetBlocks closes the channel early if a block cannot be read.
func (e exchange) GetBlocks(ctx context.Context, cids []cid.Cid) (<-chan blocks.Block, error) {
	out := make(chan blocks.Block)
	go func() {
		defer close(out)
		var group errgroup.Group
		group.SetLimit(readsPerFile)
		for _, c := range cids {
			if ctx.Err() != nil {
				break
			}
			group.Go(func() error {
				b, err := e.GetBlock(ctx, c)
				if err == nil {
					select {
					case out <- b:
					case <-ctx.Done():
					}
				}
				return err
			})
		}
		_ = group.Wait() // the caller notices which blocks are missing
	}()
	return out, nil
}

func (exchange) NotifyNewBlocks(context.Context, ...blocks.Block) error { return nil }
func (exchange) Close() error                                           { return nil }

// backend is boxo's backend on a blockstore that stores nothing.
type backend struct {
	*boxo.BlocksBackend
	dag ipld.DAGService
}

func newBackend(g *Gateway) (backend, error) {
	nothing := blockstore.NewIdStore(blockstore.NewBlockstore(ds.NewNullDatastore()))
	service := blockservice.New(nothing, exchange{g})
	b, err := boxo.NewBlocksBackend(service)
	dag := unixfs.NewReader(readsPerFile, func(ctx context.Context, k cid.Cid) ([]byte, error) {
		block, err := service.GetBlock(ctx, k)
		if err != nil {
			return nil, err
		}
		return block.RawData(), nil
	})
	return backend{b, dag}, err
}

// Get lets boxo resolve the path, but reads a file with unixfs.File.
func (b backend) Get(ctx context.Context, p path.ImmutablePath, ranges ...boxo.ByteRange) (boxo.ContentPathMetadata, *boxo.GetResponse, error) {
	about, response, err := b.BlocksBackend.Get(ctx, p) // without a range, it reads no further than the first block of a file
	if other, exists := otherStartPage(p, err); exists {
		return b.Get(ctx, other, ranges...)
	}
	if err != nil {
		return about, nil, err
	}

	b.noteFile(ctx, about.LastSegment.RootCid())
	file := b.fileAt(ctx, about.LastSegment.RootCid())
	if file == nil && len(ranges) == 0 {
		return about, response, nil
	}

	_ = response.Close() // it has nothing to write
	if file == nil {
		return b.BlocksBackend.Get(ctx, p, ranges...)
	}

	size, _ := file.Size() // never fails
	if len(ranges) > 0 {   // boxo answers only the first one
		if err := seekToRange(file, size, ranges[0]); err != nil {
			return about, nil, errors.Join(err, file.Close())
		}
	}
	return about, boxo.NewGetResponseFromReader(file, size), nil
}

// GetAll lets boxo resolve the path, but reads a directory with package unixfs, which limits its memory.
func (b backend) GetAll(ctx context.Context, p path.ImmutablePath) (boxo.ContentPathMetadata, files.Node, error) {
	about, all, err := b.BlocksBackend.GetAll(ctx, p)
	if _, isDir := all.(files.Directory); err != nil || !isDir {
		return about, all, err
	}
	node, err := b.dag.Get(ctx, about.LastSegment.RootCid())
	if err != nil {
		return about, nil, err
	}
	all, err = unixfs.OpenNode(ctx, b.dag, node)
	return about, all, err
}

// GetCAR lets package carfile write a whole DAG. boxo v0.43.0 would copy and hash each block once more.
func (b backend) GetCAR(ctx context.Context, p path.ImmutablePath, params boxo.CarParams) (boxo.ContentPathMetadata, io.ReadCloser, error) {
	about, err := b.ResolvePath(ctx, p)
	if err != nil || len(p.Segments()) > 2 || params.Scope != boxo.DagScopeAll || params.Duplicates.Bool() {
		return b.BlocksBackend.GetCAR(ctx, p, params)
	}
	return about, carfile.OpenWithoutInline(ctx, b.dag, p.RootCid()), nil
}

// fileAt returns the file whose first block boxo has just read, or nil if k is something else.
func (b backend) fileAt(ctx context.Context, k cid.Cid) *unixfs.File {
	v, ok := ctx.Value(visitKey{}).(*visit)
	if !ok || k.Type() != cid.DagProtobuf && k.Type() != cid.Raw {
		return nil
	}

	var node ipld.Node
	err := errUnavailable
	if latest := v.latest.Load(); latest != nil && bytes.Equal((*latest).Cid().Hash(), k.Hash()) {
		node, err = dagblock.Decode(k, (*latest).RawData())
	} else if k.Prefix().MhType == multihash.IDENTITY { // its block is in the CID, so boxo has not asked for it
		node, err = b.dag.Get(ctx, k)
	}
	if err != nil {
		return nil
	}
	if link, err := unixfs.StatNode(node, ""); err != nil || link.Target != "" {
		return nil
	}
	file, err := unixfs.NewFile(ctx, b.dag, node)
	if err != nil {
		return nil
	}
	file.Parallel = readsPerFile
	return file
}

// seekToRange moves to the beginning of a range. In the middle of a file, it also reads the block
// there, so that the response can still get the status of a failure.
func seekToRange(file *unixfs.File, size int64, r boxo.ByteRange) error {
	if r.From < 0 { // RFC 9110 wants the whole file if it is shorter than the range
		r.From = max(size+r.From, 0)
	}
	if r.From == 0 {
		return nil
	}
	if _, err := file.Seek(r.From, io.SeekStart); err != nil {
		return fmt.Errorf("invalid range: %w", err)
	}

	if _, err := file.Read(nil); err != io.EOF {
		return err
	}
	return nil
}

// IsCached reports whether a member has the block at a path.
func (b backend) IsCached(ctx context.Context, p path.Path) bool {
	immutable, err := path.NewImmutablePath(p)
	if err == nil {
		_, _, err = b.GetBlock(ctx, immutable)
	}
	return err == nil
}
