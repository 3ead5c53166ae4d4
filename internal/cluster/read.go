package cluster

import (
	"context"
	"iter"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Open opens the file or directory at a path that starts with /ipfs/CID. Data of other members
// is not stored on this peer's IPFS node. If a block is on no member and does not arrive in
// time, the error wraps pinset.ErrMissing. Cancel ctx when you have finished reading.
func (c *Cluster) Open(ctx context.Context, path string) (files.Node, error) {
	path = c.dataPath(ctx, path)
	c.NoteRead(path)
	return unixfs.Open(ctx, c.ReaderOf(ctx, rootOf(path)), path)
}

// OnRead sets a function that is called when a user of this peer reads a file. It must not block.
func (c *Cluster) OnRead(f func(root cid.Cid, path string)) { c.onRead.Store(&f) }

// NoteRead records that a user reads the data at a path in another way than with Open.
func (c *Cluster) NoteRead(path string) {
	if f, root := c.onRead.Load(), rootOf(path); f != nil && root.Defined() {
		(*f)(root, path)
	}
}

// entryPath returns the shortest way to the entry with a path and a CID.
func (c *Cluster) entryPath(ctx context.Context, path string, k cid.Cid) string {
	if private.IsMadeUp(k) && !private.Shows(ctx, k) {
		return path
	}
	return c.dataPath(ctx, k.String())
}

// List yields the entries of the directory at a path that starts with /ipfs/CID. It reads as
// Open does, but does not wait for data without a copy online. It continues after a missing block; see unixfs.List.
func (c *Cluster) List(ctx context.Context, path string) iter.Seq2[pinset.Link, error] {
	ctx = browse.Mark(ctx, browse.Files)
	path = c.dataPath(ctx, path)
	return func(yield func(pinset.Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		unixfs.List(ctx, c.ReaderOf(ctx, rootOf(path)), path)(yield)
	}
}

// OpenEntry is like Open for a path whose CID is known from List. It does not resolve the path.
func (c *Cluster) OpenEntry(ctx context.Context, path string, k cid.Cid) (files.Node, error) {
	path = c.dataPath(ctx, path)
	c.NoteRead(path)
	return unixfs.Open(ctx, c.ReaderOf(ctx, rootOf(path)), c.entryPath(ctx, path, k))
}

// ListEntry is like List for a path whose CID is known, and also yields the content of small files.
// It does not resolve the path.
func (c *Cluster) ListEntry(ctx context.Context, path string, k cid.Cid) iter.Seq2[pinset.Link, error] {
	path = c.dataPath(ctx, path)
	return func(yield func(pinset.Link, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		for l, err := range unixfs.ListWithContent(private.WithContent(ctx), c.ReaderOf(ctx, rootOf(path)), c.entryPath(ctx, path, k)) {
			if l.Content != nil {
				c.NoteRead(path + "/" + l.Name)
			}
			if !yield(l, err) {
				return
			}
		}
	}
}

// Stat describes the file, directory or symbolic link at a path. It reads as Open does.
func (c *Cluster) Stat(ctx context.Context, path string) (pinset.Link, error) {
	path = c.dataPath(ctx, path)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return unixfs.Stat(ctx, c.ReaderOf(ctx, rootOf(path)), path)
}

// RemoteReader returns a DAG service that reads the data at a path from the other members,
// without storing it. It returns nil if this peer's IPFS node should read the data itself,
// because it holds the data or because the members do not.
func (c *Cluster) RemoteReader(ctx context.Context, path string) ipld.DAGService {
	root := rootOf(path)
	if !root.Defined() || c.HasCopy(ctx, root) || !c.isPinnedAddress(ctx, path) && !c.fetcher.OnMembers(ctx, root) {
		return nil
	}
	return c.fetcher.Reader(ctx, root)
}

// CheckingReader returns a DAG service for data that this peer's IPFS node has. It checks each block, and gets a
// damaged one from a member, unless offline is true. It returns nil if the node should read the data itself.
func (c *Cluster) CheckingReader(ctx context.Context, path string, offline bool) ipld.DAGService {
	root := rootOf(path)
	switch {
	case !root.Defined() || !c.fetcher.SeemsStored(ctx, root):
		return nil
	case offline:
		return c.fetcher.OfflineReader(root)
	}
	return c.fetcher.Reader(ctx, root)
}

// isPinnedAddress reports whether a path begins with the address of a pin. This peer can have the
// folders on such a path without having the file.
func (c *Cluster) isPinnedAddress(ctx context.Context, path string) bool {
	at, _ := pinset.ParseExactAddress(path) // after an error, the path is empty
	if at.Path == "" {
		return false
	}
	file, err := pinset.FindAddress(ctx, c.state, at)
	return err == nil && file.Defined()
}

// ConnectForPath connects this peer's IPFS node to the members that hold the file or
// directory at an IPFS path, so that the node can read it. In the background, it keeps trying
// until ctx ends, because all holders can be offline when a user starts to read.
func (c *Cluster) ConnectForPath(ctx context.Context, path string) {
	if root := rootOf(path); root.Defined() && !c.HasCopy(ctx, root) {
		c.fetcher.ConnectForReading(ctx, root)
	}
}

// Suspect has this peer's copy of the data at a path checked soon, if it has one. Call it when
// a read has broken off.
func (c *Cluster) Suspect(ctx context.Context, path string) {
	if root := rootOf(path); root.Defined() {
		c.fetcher.Blocks().Suspect(ctx, root)
	}
}

// HasCopy reports whether this peer holds all of a DAG.
func (c *Cluster) HasCopy(ctx context.Context, root cid.Cid) bool {
	l, err := c.tracker.Local(ctx, root)
	return err == nil && l.HasData() && l.Mode == pinset.Recursive
}

// rootOf returns the CID with which a path begins, or cid.Undef.
func rootOf(path string) cid.Cid {
	at, _ := pinset.ParseExactAddress(path) // the root is cid.Undef after an error
	return at.Root
}

// TreeOf returns the DAG below a root, which it reads as Open does. A private item that stays closed is an error.
func (c *Cluster) TreeOf(ctx context.Context, root cid.Cid) dagwalk.Tree {
	return dagwalk.Tree{DAG: c.items.Files(ctx, root, item.Access{}), Root: root}
}

// ReaderOf reads the DAG below a root as Open does. It shows the plain files of a private item if ctx decrypts.
func (c *Cluster) ReaderOf(ctx context.Context, root cid.Cid) ipld.DAGService {
	return c.items.Show(ctx, root, item.Access{})
}
