package httpproxy

import (
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"math"
	"net/url"
	gopath "path"
	"strings"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multibase"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// This file contains the commands with which clients read data, unless Kubo answers them.

// ipfsPath converts a CID, IPFS path or IPNS path to a path that starts with /ipfs/. If arg is
// only a CID, ipfsPath also returns the CID.
func (c *call) ipfsPath(arg string) (k cid.Cid, path string, err error) {
	if c.s.deps.Kubo == nil && strings.HasPrefix(arg, "/ipns/") {
		if arg, err = c.s.deps.Embedded.ResolveName(c.ctx, arg, 0); err != nil {
			return cid.Undef, "", plain(err)
		}
	}
	return parsePath(cmp.Or(c.resolved[arg], arg))
}

// resolve returns the block in which a path ends.
func (c *call) resolve(arg string) (cid.Cid, error) {
	k, _, err := c.resolveInside(arg)
	return k, err
}

// resolveInside is like resolve. If the path ends at a field inside the block, as it can in
// dag-cbor, resolveInside also returns the path from the block to this field.
func (c *call) resolveInside(arg string) (k cid.Cid, inside string, err error) {
	k, path, err := c.ipfsPath(arg)
	if err != nil || k.Defined() {
		return k, "", err
	}
	if c.s.deps.Kubo == nil || c.remote != nil {
		k, err = c.source().Resolve(c.ctx, path)
		if pinset.KindOf(err) == pinset.KindNotFound {
			if v, err := c.placeOf(path); err == nil {
				return v.block, v.pathInside(), nil
			}
		}
		return k, "", plain(err)
	}

	var m struct {
		Cid     kuborpc.Link
		RemPath string
	}
	if err := c.askKubo("dag/resolve", url.Values{"arg": {path}}, &m); err != nil {
		return cid.Undef, "", err
	}

	k, err = cid.Decode(m.Cid.CID)
	return k, m.RemPath, err
}

// resolveName answers the commands resolve and name/resolve.
func (c *call) resolveName() error {
	if len(c.args) == 0 { // name/resolve without a name resolves the name of the node
		node, err := c.s.deps.Node.Identity(c.ctx)
		if err != nil {
			return err
		}
		c.args = []string{node.Peer.String()}
	}
	if d, err := time.ParseDuration(cmp.Or(c.options["dht-timeout"], "0")); err != nil || d < 0 { // in Go's format, as for Kubo
		return cmp.Or(err, errors.New("DHT timeout value must be >= 0"))
	}

	arg := c.args[0]
	if c.cmd.name == "name/resolve" && !strings.HasPrefix(arg, "/ipns/") {
		arg = "/ipns/" + arg
	}
	if recursive := c.flag("recursive", true); strings.HasPrefix(arg, "/ipns/") && (c.cmd.name == "name/resolve" || !recursive) {
		steps := uint(1)
		if recursive {
			steps = 0 // no limit
		}

		to, err := c.s.deps.Embedded.ResolveName(c.ctx, arg, steps)
		if err != nil {
			return plain(err)
		}
		if c.flag("stream", false) {
			out := c.newStream()
			return out.end(out.send(struct{ Path string }{to}))
		}
		return c.writeJSON(struct{ Path string }{to})
	}

	k, inside, err := c.resolveInside(arg)
	if err != nil {
		return err
	}

	root, _, _ := strings.Cut(strings.TrimPrefix(arg, "/ipfs/"), "/")
	if given, err := cid.Decode(root); err == nil && given.Version() == 1 && !c.has("cid-base") { // as in Kubo, the result looks like the argument
		if base, err := multibase.NewEncoder(multibase.Encoding(root[0])); err == nil {
			c.enc = cidEncoder{base, true}
		}
	}
	return c.writeJSON(struct{ Path string }{"/ipfs/" + c.enc.encode(k) + inside})
}

func (c *call) cat() error { return c.sendFiles(c.args, c.number("length", math.MaxInt64)) }

// sendFiles sends the content of files, one after the other, from --offset on.
func (c *call) sendFiles(args []string, length int64) error {
	offset := c.number("offset", 0)
	total := int64(0)
	if offset < 0 {
		return errorf("cannot specify negative offset")
	}
	if length < 0 {
		return errorf("cannot specify negative length")
	}

	var parts []io.Reader
	for _, arg := range args {
		nd, err := c.open(arg)
		if err != nil {
			return err
		}
		defer nd.Close()

		f, ok := nd.(io.ReadSeeker)
		if !ok {
			return errorf("this dag node is a directory")
		}

		size, err := nd.Size()
		if err != nil {
			return err
		}

		skip := min(offset, size)
		if skip > 0 {
			if _, err := f.Seek(skip, io.SeekStart); err != nil {
				return err
			}
		}

		take := min(size-skip, length)
		offset -= skip
		length -= take
		total += take
		parts = append(parts, io.LimitReader(f, take))
	}

	_, err := io.Copy(c.startBytes("text/plain", total), io.MultiReader(parts...))
	return err
}

func (c *call) open(arg string) (files.Node, error) {
	_, path, err := c.ipfsPath(arg)
	if err != nil {
		return nil, err
	}
	if c.remote != nil || c.flag("offline", false) {
		nd, err := unixfs.Open(c.ctx, c.source().Reader(c.ctx), path)
		return nd, plain(err)
	}
	nd, err := c.s.deps.Cluster.Open(c.ctx, path)
	return nd, plain(err)
}

// get answers `ipfs get` with a tar archive of the file or directory. With --compress
// but without --archive, it sends one file in the format of gzip.
func (c *call) get() error {
	compress := c.flag("compress", false)
	level := int(c.number("compression-level", gzip.DefaultCompression))
	if compress && level != gzip.DefaultCompression && (level < gzip.BestSpeed || level > gzip.BestCompression) {
		return errorf("compression level must be between 1 and 9")
	}

	nd, err := c.open(c.args[0])
	if err != nil {
		return err
	}
	defer nd.Close()

	size, err := nd.Size()
	if err != nil {
		size = -1
	}

	name := gopath.Base(c.args[0])
	file := files.ToFile(nd)
	archive := c.flag("archive", false)
	if !compress {
		return writeTar(c.startBytes("application/x-tar", size), name, nd)
	}
	if !archive && file == nil {
		return errorf("file is not regular")
	}

	w, err := gzip.NewWriterLevel(c.startBytes("application/gzip", size), level)
	if err != nil {
		return err
	}
	if archive {
		err = writeTar(w, name, nd)
	} else {
		_, err = io.Copy(w, file)
	}
	if err != nil {
		return err // without the end of the gzip stream, so that the data does not look complete
	}
	return w.Close()
}

func writeTar(out io.Writer, name string, nd files.Node) error {
	w, err := files.NewTarWriter(out)
	if err != nil {
		return err
	}
	return cmp.Or(w.WriteFile(nd, name), w.Close())
}

func (c *call) block() (cid.Cid, []byte, error) {
	k, err := c.resolve(c.args[0])
	if err != nil {
		return k, nil, err
	}
	data, err := c.source().Block(c.ctx, k)
	return k, data, plain(err)
}

func (c *call) blockGet() error {
	_, data, err := c.block()
	if err != nil {
		return err
	}
	_, err = c.startBytes("application/vnd.ipld.raw", -1).Write(data)
	return err
}

func (c *call) blockStat() error {
	k, data, err := c.block()
	if err != nil {
		return err
	}
	return c.writeJSON(kuborpc.Block{Key: c.enc.encode(k), Size: uint64(len(data))})
}

// node returns the block that an argument refers to, and a DAG service to read its links.
func (c *call) node(arg string) (ipld.Node, ipld.DAGService, error) {
	k, err := c.resolve(arg)
	if err != nil {
		return nil, nil, err
	}
	dag := c.source().Reader(c.ctx)
	nd, err := dag.Get(c.ctx, k)
	return nd, dag, plain(err)
}
