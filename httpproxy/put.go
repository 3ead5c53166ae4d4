package httpproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	ipldlegacy "github.com/ipfs/go-ipld-legacy"
	_ "github.com/ipld/go-ipld-prime/codec/cbor" // this import and the next four register the codecs of Kubo
	_ "github.com/ipld/go-ipld-prime/codec/dagcbor"
	_ "github.com/ipld/go-ipld-prime/codec/dagjson"
	_ "github.com/ipld/go-ipld-prime/codec/json"
	_ "github.com/ipld/go-ipld-prime/codec/raw"
	"github.com/ipld/go-ipld-prime/multicodec"
	"github.com/ipld/go-ipld-prime/node/basicnode"
	mc "github.com/multiformats/go-multicodec"

	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// pinReceived pins DAGs that the client has stored on this peer's IPFS node. By default,
// it then waits until one member has confirmed its copy of each DAG.
func (c *call) pinReceived(roots ...cid.Cid) error {
	if len(roots) == 0 {
		return nil
	}

	var added []pinset.Added
	for _, k := range roots {
		added = append(added, pinset.Added{CID: k})
	}
	if err := c.s.deps.Cluster.AdoptUpload(c.ctx, c.grant.Caller(), added...); err != nil {
		return err
	}

	for _, k := range roots {
		if err := c.waitForUpload(c.ctx, k, c.goal(oneCopy)); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) blockPut() error {
	if c.s.deps.Kubo != nil {
		return c.putWithKubo()
	}
	prefix, err := c.blockPrefix()
	if err != nil {
		return err
	}

	return c.put(func(r io.Reader) (blocks.Block, error) {
		data, err := io.ReadAll(io.LimitReader(r, maxBlock+1))
		if err != nil {
			return nil, err
		}
		return newBlock(data, prefix)
	}, func(b blocks.Block) any {
		return kuborpc.Block{Key: c.enc.encode(b.Cid()), Size: uint64(len(b.RawData()))}
	})
}

// blockPrefix returns the kind of CID that block/put must create. Kubo's Go client still
// sends the old option format.
func (c *call) blockPrefix() (cid.Prefix, error) {
	codec := cmp.Or(c.options["cid-codec"], "raw")
	format := c.options["format"]
	if format != "" && codec != "raw" {
		return cid.Prefix{}, errors.New(`unable to use "format" (deprecated) and a custom "cid-codec" at the same time`)
	}

	oldNames := map[string]string{"v0": "dag-pb", "protobuf": "dag-pb", "cbor": "dag-cbor"}
	prefix, err := newPrefix(cmp.Or(oldNames[format], format, codec), cmp.Or(c.options["mhtype"], "sha2-256"))
	prefix.MhLength = int(c.number("mhlen", -1))
	if err == nil && format == "v0" {
		prefix.Version = 0
		if prefix.MhType != uint64(mc.Sha2_256) || prefix.MhLength != -1 && prefix.MhLength != 32 {
			err = errors.New("only sha2-255-32 is allowed with CIDv0")
		}
	}
	return prefix, err
}

func (c *call) dagPut() error {
	if c.s.deps.Kubo != nil {
		return c.putWithKubo()
	}
	prefix, err := newPrefix(c.text("store-codec", "dag-cbor"), cmp.Or(c.options["hash"], "sha2-256"))
	if err != nil {
		return err
	}

	from, err := newPrefix(c.text("input-codec", "dag-json"), "sha2-256")
	if err != nil {
		return err
	}

	return c.put(func(r io.Reader) (blocks.Block, error) { return readObject(r, from.Codec, prefix) },
		func(b blocks.Block) any { return struct{ Cid kuborpc.Link }{kuborpc.LinkTo(b.Cid())} })
}

func newPrefix(codec, hash string) (cid.Prefix, error) {
	var c, h mc.Code
	err := cmp.Or(c.Set(codec), h.Set(hash))
	return cid.Prefix{Version: 1, Codec: uint64(c), MhType: uint64(h), MhLength: -1}, err
}

// maxBlock is the maximum size of a block that IPFS nodes can exchange, in bytes.
const maxBlock = 2 << 20

// errBigBlock is Kubo's error for a block that is larger than maxBlock.
var errBigBlock = errors.New("produced block is over 2MiB: big blocks can't be exchanged with other peers. " +
	"consider using UnixFS for automatic chunking of bigger files, or pass --allow-big-block to override")

func checkSize(n int) error {
	if n > maxBlock {
		return errBigBlock
	}
	return nil
}

// explainBigBlock replaces errBigBlock if the client has already followed its advice.
func (c *call) explainBigBlock(err error) error {
	if errors.Is(err, errBigBlock) && c.flag("allow-big-block", false) {
		return errors.New("the block is over 2MiB, so other members could not fetch it (ipfs add splits files into smaller blocks)")
	}
	return err
}

func newBlock(data []byte, prefix cid.Prefix) (blocks.Block, error) {
	if err := checkSize(len(data)); err != nil {
		return nil, err
	}
	k, err := prefix.Sum(data)
	if err != nil {
		return nil, err
	}
	return blocks.NewBlockWithCid(data, k)
}

// readObject decodes an IPLD object, for example from JSON, and encodes it as the block
// to store.
func readObject(r io.Reader, codec uint64, prefix cid.Prefix) (blocks.Block, error) {
	decode, err := multicodec.LookupDecoder(codec)
	if err != nil {
		return nil, err
	}

	encode, err := multicodec.LookupEncoder(prefix.Codec)
	if err != nil {
		return nil, err
	}

	object := basicnode.Prototype.Any.NewBuilder()
	if err := decode(object, io.LimitReader(r, 2*maxBlock)); errors.Is(err, io.EOF) { // an object in JSON can be larger than its block
		return nil, errors.New("the object is cut off, or larger than 4MiB")
	} else if err != nil {
		return nil, err
	}

	var data bytes.Buffer
	if err := encode(object.Build(), &data); err != nil {
		return nil, err
	}
	return newBlock(data.Bytes(), prefix)
}

// put stores each uploaded file as a block on the embedded node.
func (c *call) put(read func(io.Reader) (blocks.Block, error), line func(blocks.Block) any) error {
	dir, err := c.files()
	if err != nil {
		return err
	}

	var lines []byte
	err = c.s.deps.Embedded.Import(c.ctx, func(dag ipld.DAGService) error {
		var roots []cid.Cid
		for f, err := range uploadedFiles(dir) {
			if err != nil {
				return err
			}
			b, err := read(f)
			if err == nil {
				err = dag.Add(c.ctx, &ipldlegacy.LegacyNode{Block: b})
			}
			if err != nil {
				return err
			}

			lines = append(lines, encodeJSON(line(b))...)
			if c.flag("pin", false) {
				roots = append(roots, b.Cid())
			}
		}

		c.body.drainInBackground()
		return c.pinReceived(roots...)
	})
	return c.writeAfterBody(lines, c.explainBigBlock(err))
}

// putWithKubo answers block/put and dag/put if this peer's IPFS node is a Kubo, which
// stores the blocks. If the client also wants to pin them, they are pinned in the
// cluster, and not only on this Kubo.
func (c *call) putWithKubo() error {
	pins := c.flag("pin", false)
	query := c.query()
	query.Del("pin")
	r, err := c.send(query, pins)
	if err != nil {
		return err
	}

	lines, err := readResponse(r)
	var roots []cid.Cid
	for d := json.NewDecoder(bytes.NewReader(lines)); err == nil && pins && d.More(); {
		var m struct {
			Key string       // CID in the response to block/put
			Cid kuborpc.Link // CID in the response to dag/put
		}
		if err = d.Decode(&m); err == nil {
			var k cid.Cid
			k, err = cid.Decode(cmp.Or(m.Key, m.Cid.CID))
			roots = append(roots, k)
		}
	}

	if err != nil {
		return err
	}
	c.body.drainInBackground()
	if err := c.pinReceived(roots...); err != nil {
		return err
	}
	return c.writeAfterBody(lines, nil)
}

func (c *call) dagImport() error {
	pins := c.flag("pin-roots", true) && !c.flag("local-only", false)
	if c.flag("local-only", false) && c.flag("pin-roots", false) {
		return errors.New("--local-only implies --pin-roots=false and cannot be combined with --pin-roots=true; please drop one of them")
	}
	if c.s.deps.Kubo != nil && !pins {
		return c.forward()
	}

	dir, err := c.files()
	if err != nil {
		return err
	}
	im := &carImport{call: c, pins: pins}
	lines, err := im.run(dir)
	im.uploads.Done(im.pinnedBytes)
	return c.writeAfterBody(lines, c.explainBigBlock(err))
}

// importStats counts the blocks in CAR files, for dag/import --stats.
type importStats struct{ BlockCount, BlockBytesCount uint64 }

// carImport is one request to dag/import.
type carImport struct {
	*call
	pins      bool // whether the client wants the roots pinned
	stats     importStats
	inventory carfile.Inventory
	uploads   pinset.PendingUploads

	whole, incomplete []cid.Cid // the roots that got their pin
	pinnedBytes       uint64    // size of all imported data that has a pin
}

// run stores uploaded CAR files and pins their roots. It returns the lines of the response.
func (im *carImport) run(dir files.Directory) (lines []byte, err error) {
	var roots []cid.Cid
	var name string
	seen := cid.NewSet()
	for f, err := range httpserver.CARs(dir) {
		if err != nil {
			return nil, err
		}
		name = cmp.Or(name, f.Name)
		for _, k := range f.Roots {
			if seen.Visit(k) {
				roots = append(roots, k)
			}
		}
		if err := im.store(f); err != nil {
			return nil, err
		}
	}

	im.body.drainInBackground()
	if im.pins {
		if lines, err = im.pinAll(name, roots); err != nil {
			return nil, err
		}
	}

	if im.flag("stats", false) {
		lines = append(lines, encodeJSON(struct{ Stats importStats }{im.stats})...)
	}
	return lines, nil
}

// store passes the blocks of a CAR file to the node, and lists them on the way.
func (im *carImport) store(file io.Reader) error {
	opts := ipfsclient.ImportOptions{Pending: &im.uploads, AllowBig: im.s.deps.Kubo != nil && im.flag("allow-big-block", false)}
	return im.s.deps.Node.ImportBlocks(im.ctx, func(put func(blocks.Block) error) error {
		return ipfsclient.DecodeCAR(file, func(b blocks.Block) error {
			if err := checkSize(len(b.RawData())); err != nil && !opts.AllowBig {
				return fmt.Errorf("import failed at block %q: %w", b.Cid(), err)
			}
			if im.pins {
				im.inventory.Add(b)
			}
			im.stats.BlockCount++
			im.stats.BlockBytesCount += uint64(len(b.RawData()))
			return put(b)
		})
	}, opts)
}

// completionTime is how long an import waits for the members to complete its incomplete DAGs. They
// have the rest if a file contains only the changes of a version.
const completionTime = 3 * time.Second

// pinAll pins the roots, and the blocks that these do not reach. For each root, it returns a line of the
// response, with an error if the root has no pin or is incomplete.
func (im *carImport) pinAll(file string, roots []cid.Cid) (lines []byte, err error) {
	problems := make([]string, len(roots))
	for i, k := range roots {
		if problems[i], err = im.pinRoot(k); err != nil {
			problems[i] = errorText(plain(err))
		}
	}

	if len(im.whole)+len(im.incomplete) == len(roots) { // otherwise the lines tell the client that the import has failed
		size, err := im.s.deps.Cluster.AdoptOtherBlocks(im.ctx, im.grant.Caller(), file, &im.inventory, im.whole, im.incomplete)
		if err != nil {
			return nil, err
		}
		im.pinnedBytes += size
	}

	ctx, cancel := context.WithTimeout(im.ctx, completionTime)
	defer cancel()
	for i, k := range roots {
		if slices.Contains(im.incomplete, k) {
			if err := im.waitForUpload(ctx, k, oneCopy); err == nil {
				problems[i] = ""
			} else if ctx.Err() == nil {
				problems[i] = errorText(plain(err))
			}
		}

		var m struct {
			Root struct {
				Cid         kuborpc.Link
				PinErrorMsg string
			}
		}
		m.Root.Cid = kuborpc.LinkTo(k)
		m.Root.PinErrorMsg = problems[i]
		lines = append(lines, encodeJSON(m)...)
	}
	return lines, nil
}

// pinRoot pins one root, and says what its DAG lacks. As on Kubo, a root gets no pin if its own block is missing.
func (im *carImport) pinRoot(k cid.Cid) (missing string, err error) {
	_, err = im.s.deps.Node.DAGSize(im.ctx, k, pinset.Direct)
	if notFound, ok := errors.AsType[ipld.ErrNotFound](err); ok {
		return notFound.Error(), nil
	}
	if err != nil {
		return "", err
	}

	size, lacks := im.s.deps.Node.DAGSize(im.ctx, k, pinset.Recursive)
	if !ipld.IsNotFound(lacks) && pinset.KindOf(lacks) != pinset.KindNotFound {
		if err := im.pinReceived(k); err != nil {
			return "", err
		}
		im.whole = append(im.whole, k)
		im.pinnedBytes += size.Bytes
		return "", nil
	}

	kept, err := im.s.deps.Cluster.AdoptIncomplete(im.ctx, im.grant.Caller(), k)
	if err != nil {
		return "", err
	}
	im.incomplete = append(im.incomplete, k)
	im.pinnedBytes += kept
	return pinset.DescribeIncomplete(k, lacks), nil
}

// uploadedFiles yields the uploaded files. Read each file before the next one.
func uploadedFiles(dir files.Directory) iter.Seq2[files.File, error] {
	return func(yield func(files.File, error) bool) {
		it := dir.Entries()
		for it.Next() {
			f, ok := it.Node().(files.File)
			if !ok {
				yield(nil, errors.New("expected a file"))
				return
			}
			if !yield(f, nil) {
				return
			}
		}

		if err := it.Err(); err != nil {
			yield(nil, err)
		}
	}
}
