package httpproxy

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipldlegacy "github.com/ipfs/go-ipld-legacy"
	"github.com/ipld/go-ipld-prime/datamodel"
	cidlink "github.com/ipld/go-ipld-prime/linking/cid"
	"github.com/ipld/go-ipld-prime/multicodec"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/ipfsclient"
)

// This file contains the commands with which clients read IPLD data, unless Kubo answers them.

// value is the IPLD data at a path.
type value struct {
	datamodel.Node
	block  cid.Cid  // block that contains the data
	inside []string // path to the data inside this block

	release func() // gives back the memory of the block's tree
}

// pathInside returns the path to the data inside its block, such as "/a/0", or "" for the whole block.
func (v value) pathInside() string { return strings.Join(append([]string{""}, v.inside...), "/") }

// valueAt returns the data at a path. The path can end inside a block. Unless there is an error,
// the caller must release the result.
func (c *call) valueAt(arg string) (v value, err error) {
	_, path, err := c.ipfsPath(arg)
	if err != nil {
		return v, err
	}

	segments := strings.Split(strings.Trim(path, "/"), "/")[1:]
	root, err := cid.Decode(segments[0])
	if err != nil {
		return v, err
	}

	v, err = c.valueOf(root)
	for names := segments[1:]; err == nil && len(names) > 0; names = names[1:] {
		parent := v
		if v, err = c.child(parent, names[0]); err != nil {
			parent.release()
		}
	}
	return v, err
}

// placeOf is like valueAt, but leaves out the data, so there is nothing to release.
func (c *call) placeOf(arg string) (value, error) {
	v, err := c.valueAt(arg)
	if err != nil {
		return value{}, err
	}
	v.release()
	return value{block: v.block, inside: v.inside}, nil
}

func (c *call) valueOf(k cid.Cid) (value, error) {
	data, err := c.source().Block(c.ctx, k)
	if err != nil {
		return value{}, plain(err)
	}
	b, err := blocks.NewBlockWithCid(data, k)
	if err != nil {
		return value{}, err
	}

	release, err := dagblock.Reserve(c.ctx, k, data)
	if err != nil {
		return value{}, err
	}
	nd, err := ipldlegacy.NewDecoder().DecodeNode(c.ctx, b)
	if err != nil {
		release()
		return value{}, err
	}
	return value{Node: nd, block: k, release: release}, nil
}

// child returns a directory entry, a field or a list element. It follows links, and then releases v.
func (c *call) child(v value, name string) (value, error) {
	if v.block.Type() == cid.DagProtobuf {
		v.release()
		k, err := c.source().Resolve(c.ctx, "/ipfs/"+v.block.String()+"/"+name)
		if err != nil {
			return v, plain(err)
		}
		return c.valueOf(k)
	}

	next, err := v.LookupBySegment(datamodel.ParsePathSegment(name))
	if err != nil {
		return v, fmt.Errorf("no link named %q under %s", name, v.block)
	}

	link, _ := next.AsLink() // nil if the data is not a link
	if to, ok := link.(cidlink.Link); ok {
		v.release()
		return c.valueOf(to.Cid)
	}
	return value{next, v.block, append(v.inside, name), v.release}, nil
}

func (c *call) dagGet() error {
	prefix, err := newPrefix(cmp.Or(c.options["output-codec"], "dag-json"), "sha2-256")
	if err != nil {
		return err
	}

	encode, err := multicodec.LookupEncoder(prefix.Codec)
	if err != nil {
		return err
	}

	v, err := c.valueAt(c.args[0])
	if err != nil {
		return err
	}
	defer v.release()
	return encode(v.Node, c.startBytes("text/plain", -1))
}

func (c *call) dagResolve() error {
	var v value
	k, _, err := parsePath(c.args[0])
	v.block = k
	if err == nil && !k.Defined() { // a plain CID needs no block
		v, err = c.placeOf(c.args[0])
	}
	if err != nil {
		return err
	}

	return c.writeJSON(struct {
		Cid     kuborpc.Link
		RemPath string
	}{kuborpc.LinkTo(v.block), v.pathInside()})
}

type dagStat struct {
	Cid             string
	Size, NumBlocks uint64
}

type dagSummary struct {
	UniqueBlocks, TotalSize uint64
	SharedSize              uint64 `json:",omitempty"` // size of the blocks that an earlier DAG also contains
	Ratio                   float32
	DagStats                []dagStat
}

func (c *call) dagStat() error {
	sum := dagSummary{Ratio: 1}
	earlier := dagwalk.Set{}
	for i, arg := range c.args {
		root, inside, err := c.resolveInside(arg)
		if err != nil {
			return err
		}
		if inside != "" {
			return errorf("cannot return size for anything other than a DAG with a root CID")
		}

		stat := dagStat{Cid: c.enc.encode(root)}
		for b, err := range c.source().DAG(c.ctx, root) {
			if err != nil {
				return plain(err)
			}
			size := uint64(len(b.RawData()))
			stat.NumBlocks, stat.Size = stat.NumBlocks+1, stat.Size+size
			if earlier.Has(b.Cid()) {
				sum.SharedSize += size
				continue
			}
			if i < len(c.args)-1 { // so a single DAG needs no memory
				earlier.Visit(b.Cid())
			}
			sum.UniqueBlocks++
			sum.TotalSize += size
		}
		sum.DagStats = append(sum.DagStats, stat)
	}

	if sum.TotalSize > 0 {
		sum.Ratio = float32(sum.TotalSize+sum.SharedSize) / float32(sum.TotalSize)
	}
	out := c.newStream()
	return out.end(out.send(sum))
}

func (c *call) dagExport() error {
	dag := c.source().DAG
	if c.flag("local-only", false) {
		if !c.flag("offline", true) {
			return errors.New("--local-only implies --offline and cannot be combined with --offline=false; please drop one of them")
		}
		c.ctx = c.s.deps.Embedded.Offline(c.ctx)
		dag = c.s.deps.Embedded.LocalDAG
	}

	root, err := c.resolve(c.args[0])
	if err != nil {
		return err
	}
	if _, err := c.source().Block(c.ctx, root); err != nil { // an error before the first byte can still have its own HTTP status
		return plain(err)
	}

	file := ipfsclient.EncodeCAR(root, dag(c.ctx, root))
	defer file.Close()
	_, err = io.Copy(c.startBytes("application/vnd.ipld.car", -1), file)
	return plain(err)
}
