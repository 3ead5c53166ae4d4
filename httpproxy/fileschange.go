package httpproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	gopath "path"
	"strconv"
	"strings"
	"time"

	chunk "github.com/ipfs/boxo/chunker"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/boxo/ipld/unixfs"
	uio "github.com/ipfs/boxo/ipld/unixfs/io"
	"github.com/ipfs/boxo/ipld/unixfs/mod"
	"github.com/ipfs/boxo/mfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// This file contains those commands of `ipfs files` for the embedded node that change files.

// fetchTimeout is short, because other changes of the MFS must wait in the meantime.
const fetchTimeout = 10 * time.Second

// changeFiles changes the MFS and responds to the client. Garbage
// collection does not delete newDAGs during the change.
func (c *call) changeFiles(change func(*mfs.Root) error, newDAGs ...cid.Cid) error {
	err := c.updateFiles(change, newDAGs...)
	return c.newStream().end(err)
}

func (c *call) updateFiles(change func(*mfs.Root) error, newDAGs ...cid.Cid) error {
	return c.s.deps.Embedded.UpdateMFS(c.ctx, func(dag ipld.DAGService, root ipld.Node) (ipld.Node, error) {
		return changeRoot(c.ctx, dag, root, change)
	}, newDAGs...)
}

// copyToFiles copies an added root into the MFS, for add --to-files. The last argument is
// the number of roots that were copied before.
func (c *call) copyToFiles(e pinset.Added, unnamed bool, before int) error {
	to := cmp.Or(c.options["to-files"], "/")
	err := checkMFSPath(to)
	switch {
	case unnamed:
		err = errors.New("cannot add unnamed files to MFS")
	case strings.HasSuffix(to, "/"):
		to += gopath.Base(e.Path)
	case err == nil && before > 0:
		err = fmt.Errorf("MFS destination is a file: only one entry can be copied to %q", to)
	}

	var nd ipld.Node
	if err == nil {
		nd, _, err = c.lookUp("/ipfs/" + e.CID.String())
	}
	if err == nil {
		err = c.updateFiles(func(r *mfs.Root) error { return putNode(r, gopath.Clean(to), nd) }, e.CID)
	}
	if err != nil {
		return fmt.Errorf("to-files: %w", err)
	}
	return nil
}

func putNode(r *mfs.Root, path string, nd ipld.Node) error {
	if err := mfs.PutNode(r, path, nd); err != nil {
		return fmt.Errorf("cannot put node in path %q: %w", path, err)
	}
	return nil
}

func changeRoot(ctx context.Context, dag ipld.DAGService, root ipld.Node, change func(*mfs.Root) error) (ipld.Node, error) {
	top, ok := root.(*merkledag.ProtoNode)
	if !ok {
		return nil, merkledag.ErrNotProtobuf
	}
	r, err := mfs.NewRoot(ctx, dag, top, nil, nil, mfs.WithCidBuilder(merkledag.V0CidPrefix()), shardLikeKubo(), mfs.WithFetchTimeout(fetchTimeout))
	if err == nil {
		err = change(r)
	}
	if err != nil {
		return nil, err
	}
	return r.GetDirectory().GetNode()
}

// shardLikeKubo returns the option with which boxo splits large directories into the same
// blocks as Kubo.
func shardLikeKubo() mfs.Option { return mfs.WithSizeEstimationMode(uio.SizeEstimationLinks) }

// cidBuilder returns the kind of CID that the options cid-version and hash ask for.
func (c *call) cidBuilder() (cid.Builder, error) {
	version := int(c.number("cid-version", 0))
	if c.has("hash") && version == 0 {
		version = 1
	}

	prefix, err := merkledag.PrefixForCidVersion(version)
	if err != nil || !c.has("hash") {
		return prefix, err
	}

	code, ok := multihash.Names[strings.ToLower(c.options["hash"])]
	if !ok {
		return nil, fmt.Errorf("unrecognized hash function: %q", c.options["hash"])
	}

	prefix.MhType = code
	prefix.MhLength = -1
	return prefix, nil
}

func (c *call) makeDirectory(r *mfs.Root, path string) error {
	builder, err := c.cidBuilder()
	if err != nil {
		return err
	}
	return mfs.Mkdir(r, path, mfs.MkdirOpts{Mkparents: c.flag("parents", false)}, mfs.WithCidBuilder(builder), shardLikeKubo())
}

func (c *call) makeParents(r *mfs.Root, path string) error {
	if above := gopath.Dir(path); above != "/" && c.flag("parents", false) {
		return c.makeDirectory(r, above)
	}
	return nil
}

func (c *call) filesMkdir() error {
	return c.changeFiles(func(r *mfs.Root) error { return c.makeDirectory(r, c.mfsPath(0)) })
}

func (c *call) filesCp() error {
	from, to := strings.TrimSuffix(c.mfsPath(0), "/"), c.mfsPath(1)
	if strings.HasSuffix(to, "/") {
		to += gopath.Base(from)
	}

	nd, err := c.lookUpSource(from)
	if err != nil {
		return fmt.Errorf("cp: cannot get node from path %s: %w", from, plain(err))
	}
	if _, err := statOf(nd); err != nil {
		return errors.New("cp: source must be a valid UnixFS (dag-pb or raw codec)")
	}

	return c.changeFiles(func(r *mfs.Root) error {
		if err := c.makeParents(r, to); err != nil {
			return err
		}
		if c.flag("force", false) {
			if err := unlinkFile(r, to); err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("cp: cannot unlink existing file: %w", err)
			}
		}
		if err := mfs.PutNode(r, to, nd); err != nil {
			return fmt.Errorf("cp: cannot put node in path %s: %w", to, err)
		}
		return nil
	}, nd.Cid())
}

// unlinkFile removes a file from the MFS. It refuses to remove a directory.
func unlinkFile(r *mfs.Root, path string) error {
	dir, name, err := parentOf(r, path)
	if err != nil {
		return err
	}
	child, err := dir.Child(name)
	if err != nil {
		return err
	}
	if child.Type() != mfs.TFile {
		return fmt.Errorf("not a file: %s", path)
	}
	return dir.Unlink(name)
}

func (c *call) filesMv() error {
	return c.changeFiles(func(r *mfs.Root) error { return mfs.Mv(r, c.mfsPath(0), c.mfsPath(1)) })
}

func (c *call) filesChmod() error {
	mode, err := strconv.ParseUint(c.args[0], 8, 32)
	if err != nil {
		return err
	}
	return c.changeFiles(func(r *mfs.Root) error { return mfs.Chmod(r, c.mfsPath(1), os.FileMode(mode)) })
}

func (c *call) filesTouch() error {
	at := time.Now()
	if c.number("mtime", 0) != 0 {
		at = time.Unix(c.number("mtime", 0), c.number("mtime-nsecs", 0))
	}
	return c.changeFiles(func(r *mfs.Root) error { return mfs.Touch(r, c.mfsPath(0), at.UTC()) })
}

func (c *call) filesChcid() error {
	if c.mfsPath(0) == "/" {
		return errors.New("cannot change the CID version of the root directory")
	}
	if !c.has("cid-version") && !c.has("hash") { // there is nothing to change
		_, _, err := c.lookUp(c.mfsPath(0))
		return c.newStream().end(err)
	}

	builder, err := c.cidBuilder()
	if err != nil {
		return err
	}

	return c.changeFiles(func(r *mfs.Root) error {
		at, err := mfs.Lookup(r, c.mfsPath(0))
		if err != nil {
			return err
		}
		dir, ok := at.(*mfs.Directory)
		if !ok {
			return errors.New("can only update directories")
		}
		dir.SetCidBuilder(builder)
		return nil
	})
}

// parentOf returns the directory that contains a path, and the last element of the path.
func parentOf(r *mfs.Root, path string) (*mfs.Directory, string, error) {
	above, name := gopath.Split(path)
	at, err := mfs.Lookup(r, above)
	if err != nil {
		return nil, "", err
	}
	dir, ok := at.(*mfs.Directory)
	if !ok || name == "" {
		return nil, "", fmt.Errorf("the parent of %s is not a directory", path)
	}
	return dir, name, nil
}

// filesRm removes files and directories. Like Kubo, it reports each path that it cannot
// remove, and continues with the next one.
func (c *call) filesRm() error {
	if !c.flag("flush", true) {
		return errors.New("files rm always flushes for safety. The --flush flag cannot be set to false for this command")
	}
	var failures []byte
	err := c.updateFiles(func(r *mfs.Root) error {
		for i, arg := range c.args {
			if err := checkMFSPath(arg); err != nil {
				failures = append(failures, encodeJSON(fmt.Sprintf("%s is not a valid path: %v", arg, err))...)
			} else if err := c.remove(r, c.mfsPath(i)); err != nil {
				failures = append(failures, encodeJSON(fmt.Sprintf("%s: %v", c.mfsPath(i), err))...)
			}
		}
		return nil
	})
	if err == nil && len(failures) > 0 {
		err = errors.New("can't remove some files")
	}
	return c.writeAfterBody(failures, err)
}

func (c *call) remove(r *mfs.Root, path string) error {
	if path == "/" {
		return errors.New("cannot delete root")
	}
	force := c.flag("force", false)
	dir, name, err := parentOf(r, strings.TrimSuffix(path, "/"))
	if err == nil && !force && !c.flag("recursive", false) {
		var child mfs.FSNode
		if child, err = dir.Child(name); err == nil && child.Type() == mfs.TDir {
			err = errors.New("path is a directory, use -r to remove directories")
		}
	}
	if err == nil {
		err = dir.Unlink(name) // this does not read the file, so it works even if the file's data is lost
	}
	if force && errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// filesWrite stores a new version of a file, and then puts it into the MFS. So a slow upload
// does not delay other changes of the MFS.
func (c *call) filesWrite() error {
	path := c.mfsPath(0)
	if c.number("offset", 0) < 0 {
		return errors.New("cannot have negative write offset")
	}
	if c.number("count", 0) < 0 {
		return errors.New("cannot have negative byte count")
	}
	if _, err := c.cidBuilder(); err != nil { // Kubo checks these options even if the file exists
		return err
	}

	dir, err := c.files()
	if err != nil {
		return err
	}

	return c.s.deps.Embedded.Import(c.ctx, func(dag ipld.DAGService) error {
		old, _, err := c.lookUp(path)
		if err != nil && !(errors.Is(err, os.ErrNotExist) && c.flag("create", false)) {
			return err
		}

		for content, err := range uploadedFiles(dir) {
			if err != nil {
				return err
			}
			updated, err := c.writeFile(dag, old, content)
			if err != nil {
				return fmt.Errorf("write %s: %w", path, err)
			}

			c.body.drainInBackground()
			return c.changeFiles(func(r *mfs.Root) error {
				if err := c.makeParents(r, path); err != nil {
					return err
				}
				return replaceFile(r, path, old, updated)
			})
		}
		return errors.New("file argument 'data' is required")
	})
}

// writeFile stores a new version of a file. If old is nil, it creates a file.
func (c *call) writeFile(dag ipld.DAGService, old ipld.Node, content io.Reader) (ipld.Node, error) {
	if old == nil {
		builder, err := c.cidBuilder()
		if err != nil {
			return nil, err
		}
		empty := merkledag.NodeWithData(unixfs.FilePBData(nil, 0))
		if err := empty.SetCidBuilder(builder); err != nil {
			return nil, err
		}
		old = empty
	}
	if s, err := statOf(old); err != nil || s.Type != "file" {
		return nil, cmp.Or(err, errors.New("this is a directory"))
	}

	w, err := mod.NewDagModifier(c.ctx, old, dag, chunk.DefaultSplitter)
	if err != nil {
		return nil, err
	}
	if c.has("raw-leaves") {
		w.RawLeaves = c.flag("raw-leaves", false)
	}
	if c.flag("truncate", false) {
		if err := w.Truncate(0); err != nil {
			return nil, err
		}
	}
	if _, err := w.Seek(c.number("offset", 0), io.SeekStart); err != nil {
		return nil, err
	}
	if _, err := io.Copy(w, io.LimitReader(content, c.number("count", math.MaxInt64))); err != nil {
		return nil, err
	}

	updated, err := w.GetNode()
	if err != nil {
		return nil, err
	}
	return updated, dag.Add(c.ctx, updated)
}

// replaceFile replaces a file with a new version. If old is nil, it creates the file. It
// returns an error if another request has changed the file in the meantime.
func replaceFile(r *mfs.Root, path string, old, updated ipld.Node) error {
	dir, name, err := parentOf(r, path)
	if err != nil {
		return err
	}

	child, err := dir.Child(name)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	var current ipld.Node
	if child != nil {
		if current, err = child.GetNode(); err != nil {
			return err
		}
	}
	if (current == nil) != (old == nil) || old != nil && !current.Cid().Equals(old.Cid()) {
		return fmt.Errorf("%s was changed during the write, try again", path)
	}
	if old != nil {
		if err := dir.Unlink(name); err != nil {
			return err
		}
	}
	return dir.AddChild(name, updated)
}
