package httpproxy

import (
	"errors"
	"fmt"
	"math"
	"os"
	gopath "path"
	"slices"
	"strings"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/boxo/mfs"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	folders "github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/network/kuborpc"
	"github.com/pinfold/pinfold/pinset"
)

// This file contains `ipfs files` for the embedded node. Each change of the mutable file system
// (MFS) is written to disk at once, even with --flush=false.

// mfsPath returns an argument as an absolute path. A slash at the end marks a directory.
func (c *call) mfsPath(arg int) string {
	if arg >= len(c.args) {
		return "/"
	}
	path := gopath.Clean("/" + c.args[arg])
	if strings.HasSuffix(c.args[arg], "/") && path != "/" {
		path += "/"
	}
	return path
}

// checkMFSPaths refuses the same paths as Kubo. The command files/rm checks each of its paths
// itself.
func (c *call) checkMFSPaths() error {
	paths := c.args
	switch {
	case !strings.HasPrefix(c.cmd.name, "files/"), slices.Contains([]string{"files/rm", "files/flush", "files/chcid"}, c.cmd.name):
		return nil
	case c.cmd.name == "files/chmod":
		paths = paths[1:]
	}

	for _, path := range paths {
		if err := checkMFSPath(path); err != nil {
			return err
		}
	}
	return nil
}

func checkMFSPath(path string) error {
	switch {
	case path == "":
		return errors.New("paths must not be empty")
	case path[0] != '/':
		return errors.New("paths must start with a leading slash")
	}
	return nil
}

// lookUpSource is like lookUp, but the path can also begin with /ipns/.
func (c *call) lookUpSource(path string) (ipld.Node, error) {
	if c.remote != nil {
		nd, err := folders.Resolve(c.ctx, c.remote, path)
		if pinset.KindOf(err) == pinset.KindNotFound && !errors.Is(err, pinset.ErrMissing) {
			err = os.ErrNotExist // as in lookUp
		}
		return nd, err
	}

	if strings.HasPrefix(path, "/ipns/") {
		k, err := c.resolve(path)
		if err != nil {
			return nil, err
		}
		path = "/ipfs/" + k.String()
	}

	nd, _, err := c.lookUp(path)
	return nd, err
}

// lookUp returns the file or directory at a path, which begins with /ipfs/ or is in the MFS.
func (c *call) lookUp(path string) (ipld.Node, ipld.DAGService, error) {
	root, dag, err := c.s.deps.Embedded.MFS(c.ctx)
	if err != nil {
		return nil, nil, err
	}
	if !strings.HasPrefix(path, "/ipfs/") {
		path = "/ipfs/" + root.Cid().String() + path
	}

	k, err := c.s.deps.Embedded.Resolve(c.ctx, path)
	if pinset.KindOf(err) == pinset.KindNotFound {
		err = os.ErrNotExist // some clients look for the text of this error
	}
	if err != nil {
		return nil, nil, err
	}

	nd, err := dag.Get(c.ctx, k)
	return nd, dag, err
}

func statOf(nd ipld.Node) (kuborpc.FileStat, error) {
	total, err := nd.Size()
	s := kuborpc.FileStat{Size: total, CumulativeSize: total, Type: "file"}
	if _, raw := nd.(*merkledag.RawNode); raw || err != nil {
		return s, err
	}

	p, ok := nd.(*merkledag.ProtoNode)
	if !ok {
		return s, fmt.Errorf("%s is not a file or directory", nd.Cid())
	}

	u, err := unixfs.FSNodeFromBytes(p.Data())
	if err != nil {
		return s, err
	}

	s.Size = u.FileSize()
	s.Blocks = len(nd.Links())
	if u.IsDir() {
		s.Type = "directory"
	}
	if mode := u.Mode(); mode != 0 {
		s.Mode = fmt.Sprintf("%04o", uint32(mode))
	} else if u.Type() == unixfs.TSymlink {
		s.Mode = fmt.Sprintf("%04o", uint32(os.ModeSymlink|0o777))
	}
	if at := u.ModTime(); !at.IsZero() {
		s.Mtime = at.Unix()
		s.MtimeNsecs = at.Nanosecond()
	}
	return s, nil
}

// defaultStatFormat is the format that the ipfs command sends if the user has chosen none.
const defaultStatFormat = "<hash>\nSize: <size>\nCumulativeSize: <cumulsize>\nChildBlocks: <childs>\nType: <type>\nMode: <mode> (<mode-octal>)\nMtime: <mtime>"

func (c *call) filesStat() error {
	formats := 0
	for _, name := range []string{"format", "hash", "size"} {
		if text, ok := c.options[name]; ok && text != "false" && text != defaultStatFormat {
			formats++
		}
	}

	if formats > 1 {
		return clientError("invalid parameters: format was set by multiple options. Only one format option is allowed")
	}
	nd, err := c.lookUpSource(c.mfsPath(0))
	if err != nil {
		return err
	}

	s, err := statOf(nd)
	if err != nil {
		return err
	}

	s.Hash = c.enc.encode(nd.Cid())
	if s.WithLocality = c.flag("with-local", false); s.WithLocality {
		if s.SizeLocal, s.Local, err = c.s.deps.Embedded.LocalSize(c.ctx, nd.Cid()); err != nil {
			return err
		}
	}
	return c.writeJSON(s)
}

func (c *call) filesLs() error {
	path := c.mfsPath(0)
	nd, dag, err := c.lookUp(path)
	if err != nil {
		return err
	}

	var entries []mfs.NodeListing
	list := func(name string, get func() (ipld.Node, error)) error {
		e := mfs.NodeListing{Name: name}
		if c.flag("long", false) {
			nd, err := get()
			if err != nil {
				return err
			}

			s, err := statOf(nd)
			if err != nil {
				return err
			}

			e.Hash = nd.Cid().String()
			if s.Type == "directory" {
				e.Type = int(mfs.TDir)
			} else {
				e.Size = int64(s.Size)
			}
		}

		entries = append(entries, e)
		return nil
	}

	_, err = uio.NewDirectoryFromNode(dag, nd)
	switch {
	case err == nil:
		var held dagblock.Held
		err = folders.ForEachEntry(c.ctx, dag, nd, func(l *ipld.Link) (err error) {
			if held, err = held.Add(1, len(l.Name)); err != nil {
				return err
			}
			return list(l.Name, func() (ipld.Node, error) { return l.GetNode(c.ctx, dag) })
		})
	case errors.Is(err, uio.ErrNotADir):
		err = list(gopath.Base(path), func() (ipld.Node, error) { return nd, nil })
		if err == nil && c.flag("long", false) { // Kubo applies --cid-base only to a single file
			entries[0].Hash = c.enc.encode(nd.Cid())
		}
	}

	if err != nil {
		return err
	}
	return c.writeJSON(struct{ Entries []mfs.NodeListing }{entries})
}

func (c *call) filesRead() error {
	path := c.mfsPath(0)
	nd, _, err := c.lookUp(path)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	s, err := statOf(nd)
	switch offset := c.number("offset", 0); {
	case err != nil:
		return err
	case s.Type != "file":
		return fmt.Errorf("%s was not a file", path)
	case offset > int64(s.Size):
		return fmt.Errorf("offset was past end of file (%d > %d)", offset, s.Size)
	case c.number("count", 0) < 0:
		return errors.New("cannot specify negative 'count'")
	}
	return c.sendFiles([]string{nd.Cid().String()}, c.number("count", math.MaxInt64))
}

func (c *call) filesFlush() error {
	nd, _, err := c.lookUp(c.mfsPath(0))
	if err != nil {
		return err
	}
	return c.writeJSON(struct{ Cid string }{c.enc.encode(nd.Cid())})
}
