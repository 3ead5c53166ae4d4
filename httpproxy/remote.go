package httpproxy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"iter"
	"mime"
	"net/url"
	"slices"
	"strconv"
	"strings"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// This file decides who answers a reading command. pinfold reads items itself: Kubo would not check
// its blocks, and any IPFS node would store other members' data, beyond what the peer lends.

// source provides the data for the reading commands.
type source interface {
	Block(ctx context.Context, c cid.Cid) ([]byte, error)
	DAG(ctx context.Context, root cid.Cid) iter.Seq2[blocks.Block, error]
	Reader(ctx context.Context) ipld.DAGService
	Resolve(ctx context.Context, path string) (cid.Cid, error)
}

func (c *call) source() source {
	if c.remote != nil {
		return remoteSource{c.remote}
	}
	return c.s.deps.Embedded
}

// readsData reports whether a command only reads the DAGs that its arguments name.
func readsData(name string) bool {
	return sendsData(name) || slices.Contains([]string{"ls", "refs", "block/stat", "dag/resolve", "dag/stat"}, name)
}

// sendsData reports whether a command answers with the content of blocks.
func sendsData(name string) bool {
	return slices.Contains([]string{"cat", "get", "block/get", "dag/get", "dag/export"}, name)
}

// chooseSource makes pinfold answer a reading command itself, if an argument names data of
// other members, or data that Kubo has.
func (c *call) chooseSource(query url.Values) error {
	isSet := func(name string) bool { return query.Has(name) && query.Get(name) != "false" }
	onKubo := c.s.deps.Kubo != nil
	offline := isSet("offline")
	if c.cmd.own == nil || isSet("local-only") {
		return nil
	}

	// The node knows best what it has, and only Kubo has other encodings. But no option may turn off the check of the data.
	isForNode := offline || cmp.Or(query.Get("encoding"), "json") != "json"
	if isForNode && (!onKubo || !sendsData(c.cmd.name)) {
		return nil
	}

	isStat := c.cmd.name == "files/stat"
	if isStat && (c.grant.Link || isSet("with-local") || !strings.HasPrefix(c.mfsPath(0), "/ipfs/")) {
		return nil // the question is about the node itself
	}

	args := slices.Concat(c.args, c.cmd.withPaths(c.peekStdin()))
	for i, arg := range args {
		if !strings.HasPrefix(arg, "/ipns/") {
			continue
		}
		if !onKubo || c.grant.Link {
			return nil // the command resolves or refuses the name
		}

		var to struct{ Path string }
		q := url.Values{"arg": {arg}, "offline": {strconv.FormatBool(offline)}}
		if query.Has("timeout") {
			q["timeout"] = query["timeout"]
		}
		if err := c.askKubo("name/resolve", q, &to); err != nil {
			return err
		}
		if c.resolved == nil {
			c.resolved = map[string]string{}
		}
		c.resolved[arg] = to.Path
		args[i] = to.Path
	}

	ctx := c.ctx
	if c.cmd.name == "ls" || isStat {
		ctx = browse.Mark(ctx, browse.Files)
	}

	for _, arg := range args {
		if !offline {
			c.remote = c.s.deps.Cluster.RemoteReader(ctx, arg)
		}
		if c.remote == nil && onKubo && !isStat {
			c.remote = c.s.deps.Cluster.CheckingReader(ctx, arg, offline)
		}
		if c.remote != nil {
			own := *c.cmd
			own.forwarded = false
			if !c.grant.Link { // linkRead checks the paths first
				own.run = own.own
			}
			c.cmd = &own
			break
		}
	}
	return nil
}

// peekStdin returns the arguments in the request body, and leaves the body as it was.
func (c *call) peekStdin() []string {
	kind, params, _ := mime.ParseMediaType(c.request.Header.Get("Content-Type"))
	if !c.cmd.stdin || kind != "multipart/form-data" || c.request.Body == nil {
		return nil
	}
	var read bytes.Buffer
	rest := c.request.Body
	args, _ := stdinArgs(io.TeeReader(io.LimitReader(rest, maxStdin), &read), params["boundary"]) // the next reader reports errors
	c.request.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&read, rest), rest}
	return args
}

// noteRead counts a read for the rules that add copies of popular items, unless Cluster.Open will
// count it.
func (c *call) noteRead() {
	opens := c.s.deps.Kubo == nil && c.remote == nil
	if name := c.cmd.name; c.s.deps.Read != nil && (name == "dag/export" || !opens && (name == "cat" || name == "get")) {
		for _, arg := range c.args {
			c.s.deps.Read(arg)
		}
	}
}

// remoteSource reads from the node and from the other members, and checks each block.
type remoteSource struct{ dag ipld.DAGService }

func (s remoteSource) Reader(context.Context) ipld.DAGService { return s.dag }

func (s remoteSource) Block(ctx context.Context, c cid.Cid) ([]byte, error) {
	nd, err := s.dag.Get(ctx, c)
	if err != nil {
		return nil, err
	}
	return nd.RawData(), nil
}

func (s remoteSource) Resolve(ctx context.Context, path string) (cid.Cid, error) {
	nd, err := unixfs.Resolve(ctx, s.dag, path)
	if err != nil {
		return cid.Undef, err
	}
	return nd.Cid(), nil
}

// DAG yields the blocks of a DAG in the order of CAR files.
func (s remoteSource) DAG(ctx context.Context, root cid.Cid) iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		err := dagwalk.InOrder(ctx, dagwalk.Set{}.Visit, root, func(k cid.Cid) ([]pinset.Link, error) {
			nd, err := s.dag.Get(ctx, k)
			if err != nil {
				return nil, err
			}
			if !yield(nd, nil) {
				return nil, io.ErrClosedPipe // only stops the walk, and is dropped below
			}
			return dagwalk.Links(k, nd.RawData())
		})
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			yield(nil, err)
		}
	}
}
