package client

import (
	"context"
	"io"
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strconv"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

// Add stores the bytes of r as a file, pins it, and returns its CID. That is the CID which `pinfold add` gives
// the same bytes. Add does not close r. It needs the scope add.
//
// Equal bytes have the same CID. Under another name they are a second item, and are stored once. Under the same name,
// or without one, adding them again changes your item, as [Client.Pin] does, and can lower its copies. Only the expiry never
// gets earlier, and without ExpireIn it is removed. A token with an owner has one item for each CID, which gets the new name.
// Other members' items stay as they are, and the clients of Kubo and ipfs-cluster cannot change yours.
//
// Add returns once the item has its minimum of copies, or has one and no other is coming now. This is the sloppy
// quorum, so Add also works during a network partition. Call [Client.Wait] before you delete the original.
//
// The error is [ErrNoSpace] if the data does not fit. A file that is too large for one member is kept in parts, but only
// if r has a method Stat or Len that tells its size. The error is [ErrInvalid] for a wrong option, and if r fails;
// it then wraps the error of r. If the CID is defined despite an error, the item is pinned, and only its copies are awaited.
//
// Add returns when ctx ends, even if r is silent. One call of r.Read can then still be waiting.
func (c *Client) Add(ctx context.Context, r io.Reader, o Options) (cid.Cid, error) {
	var size int64
	switch r := r.(type) {
	case interface{ Len() int }:
		size = int64(r.Len())
	case fs.File:
		if info, err := r.Stat(); err == nil {
			size = info.Size()
		}
	}
	return c.add(ctx, files.NewReaderFile(io.NopCloser(r)), size, o.query())
}

// AddFS is like [Client.Add] for a folder. It stores all files, folders and symbolic links of fsys, with their times and
// permissions. For a folder on a disk, pass [os.DirFS].
//
// All members can read the files. So known secrets, such as .ssh and .env, stay out unless o.Secrets is set. AddFS
// then pins the rest, and returns its CID together with an [ErrConflict] that names them.
//
// The error is also [ErrInvalid] if fsys has an entry of another type, such as a socket. Nothing is pinned then.
func (c *Client) AddFS(ctx context.Context, fsys fs.FS, o Options) (cid.Cid, error) {
	public := &withoutSecrets{FS: fsys}
	if !o.Secrets {
		fsys = public
	}

	size, hasDates, err := measureFS(ctx, fsys)
	secrets := public.leftOut
	var info fs.FileInfo
	if err == nil {
		info, err = fs.Stat(fsys, ".")
	}
	var root files.Node
	if err == nil {
		root, err = openNode(fsys, ".", info)
	}

	switch {
	case ctx.Err() != nil:
		return cid.Undef, restclient.Public(ctx.Err())
	case err != nil:
		return cid.Undef, restclient.Public(pinset.Wrap(pinset.KindInvalid, err, "read the files to add"))
	}

	q := o.query()
	q.Set("preserve-mode", "true")
	q.Set("preserve-mtime", strconv.FormatBool(hasDates)) // in a form, a mode without a date means the year 1970
	q.Set("raw-content", "true")
	id, err := c.add(ctx, root, size, q)
	if err == nil && len(secrets) > 0 {
		err = restclient.Public(pinset.Errorf(pinset.KindConflict, "the folder is pinned without its secrets %q; to store them too, set Options.Secrets", secrets))
	}
	return id, err
}

// withoutSecrets is a file system whose folders list no secrets; see folder.Tree.Private.
type withoutSecrets struct {
	fs.FS
	leftOut []string
}

func (w *withoutSecrets) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(w.FS, name)
	isHome := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return folder.MarksHome(e.Name()) })
	return slices.DeleteFunc(slices.Clone(entries), func(e fs.DirEntry) bool {
		isSecret := folder.IsSecret(e.Name()) || e.Name()[0] == '.' && (isHome || hasPrivate(w.FS, path.Join(name, e.Name())))
		if isSecret {
			w.leftOut = append(w.leftOut, path.Join(name, e.Name()))
		}
		return isSecret
	}), err
}

// hasPrivate reports whether only the owner may read something at or below a path. Many file systems have no modes at all.
func hasPrivate(fsys fs.FS, root string) (found bool) {
	_ = fs.WalkDir(fsys, root, func(_ string, d fs.DirEntry, err error) error { // the upload reports errors
		if err == nil {
			info, err := d.Info()
			found = found || err == nil && info.Mode().Perm() != 0 && folder.IsPrivate(info.Mode())
		}
		return nil
	})
	return found
}

func (w *withoutSecrets) ReadLink(name string) (string, error)   { return fs.ReadLink(w.FS, name) }
func (w *withoutSecrets) Lstat(name string) (fs.FileInfo, error) { return fs.Lstat(w.FS, name) }

// rootName is the name of the file or folder in a request. The item does not get it.
const rootName = "item"

// add uploads a file or folder. size is the expected number of bytes, or 0.
func (c *Client) add(ctx context.Context, node files.Node, size int64, q url.Values) (root cid.Cid, err error) {
	q.Set("unnamed", "true")
	q.Set("own", "true")
	q.Set("wait", "sloppy")
	q.Set("wait-timeout", noLimit.String())
	if size >= folder.LargeFile {
		q.Set("size", strconv.FormatInt(size, 10))
	}

	for added, err := range c.peer().Add(ctx, files.NewMapDirectory(map[string]files.Node{rootName: node}), q) {
		if err == nil && added.CID != nil && added.Name == rootName {
			root, err = cid.Decode(*added.CID)
		}
		if err != nil {
			return root, restclient.Public(err)
		}
	}

	if !root.Defined() {
		return root, restclient.Public(pinset.Errorf(pinset.KindUnavailable, "add the data: the answer has no CID"))
	}
	return root, nil
}

// measureFS returns the size of all files, and whether any has a date. Those of an embed.FS have none.
func measureFS(ctx context.Context, fsys fs.FS) (size int64, hasDates bool, err error) {
	err = fs.WalkDir(fsys, ".", func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}

		size += info.Size()
		hasDates = hasDates || !info.ModTime().IsZero()
		return ctx.Err()
	})
	return size, hasDates, err
}

// openNode opens an entry of a file system. The entries of a folder are opened when the upload reaches them.
func openNode(fsys fs.FS, name string, info fs.FileInfo) (files.Node, error) {
	switch info.Mode().Type() {
	case 0:
		f, err := fsys.Open(name)
		return files.NewReaderStatFile(f, info), err
	case fs.ModeSymlink:
		target, err := fs.ReadLink(fsys, name)
		return files.NewSymlinkFile(target, info.ModTime()), err
	case fs.ModeDir:
		entries, err := fs.ReadDir(fsys, name)
		return folder.LazyWithInfo(info, len(entries), func(i int) (string, files.Node, error) {
			info, err := entries[i].Info()
			if err != nil {
				return "", nil, err
			}
			node, err := openNode(fsys, path.Join(name, entries[i].Name()), info)
			return entries[i].Name(), node, err
		}), err
	}
	return nil, pinset.Invalid("%s is neither a file, a folder nor a symbolic link", name)
}
