package item

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

// Access says who reads an item, and for what they wait. Zero is a download for the caller.
type Access struct {
	Who  Who
	Wait Wait
}

// Who decides with which keys private items and their withdrawals are opened.
type Who uint8

const (
	// Caller has the keys that a front end or Store.As has given to the context, and usually none.
	Caller Who = iota
	// Owner has this computer's keys, for work that nobody watches. Any writer can encrypt files for these
	// keys, so it opens only what Self has signed.
	Owner
)

// Wait says how long a read waits for blocks that this peer lacks.
type Wait uint8

const (
	// Download waits for members that are offline, and can ask strangers.
	Download Wait = iota
	// FromMembers fails once the members that are online have said that they lack the data.
	FromMembers
	// Briefly is for searches in many versions, of which none may hold up the others. It also gives up on a root
	// that nobody has any more.
	Briefly
)

// Context returns a context in which the fetcher waits in this way.
func (w Wait) Context(ctx context.Context) context.Context {
	switch w {
	case FromMembers:
		return pinset.MembersOnly(browse.Mark(ctx, browse.Files))
	case Briefly:
		return pinset.MembersOnly(browse.Mark(ctx, browse.Items))
	}
	return ctx
}

// As returns a context whose Caller is a reader. The trees of one walk need one such context, because they must share
// what they have opened.
func (s *Store) As(ctx context.Context, who Who) context.Context {
	if who == Caller {
		return ctx
	}
	return s.cfg.Keyring().Decrypting(ctx, s.CheckSigner)
}

// CheckSigner returns an error unless Self has signed a private version.
func (s *Store) CheckSigner(_ context.Context, root cid.Cid, signed private.Signed) error {
	if s.Self().Is(signed.Signer) {
		return nil
	}
	signer := membership.Ref(s.cfg.State.Authority(), signed.Signer)
	return pinset.Errorf(pinset.KindConflict, "%s has signed this version of your private item, so its files are not yours", signer).
		WithHint("remove it: %s", pinset.DoPinRm.With(root))
}

// Blocks reads a DAG as it is stored, also if it is a private version.
func (s *Store) Blocks(ctx context.Context, root cid.Cid, wait Wait) ipld.DAGService {
	if wait == Download {
		return s.cfg.Reader(ctx, root)
	}
	return waitingReader{s.cfg.Reader(wait.Context(ctx), root), root, wait}
}

// Show reads the plain files of a private version that opens, and otherwise the DAG as it is stored.
func (s *Store) Show(ctx context.Context, root cid.Cid, access Access) ipld.DAGService {
	ctx = s.As(ctx, access.Who)
	if private.IsMadeUp(root) { // the fetcher would ask the members about it
		return private.Reader(ctx, nil)
	}
	return private.Reader(ctx, s.Blocks(ctx, root, access.Wait), root)
}

// Files is like Show, but fails for a private version that stays closed. It is for searching and comparing.
func (s *Store) Files(ctx context.Context, root cid.Cid, access Access) ipld.DAGService {
	return private.FilesReader(s.As(ctx, access.Who), s.Blocks(ctx, root, access.Wait), root)
}

// PlainFiles is like Files, but opens no private version.
func (s *Store) PlainFiles(ctx context.Context, root cid.Cid, wait Wait) ipld.DAGService {
	return private.FilesReader(context.Background(), s.Blocks(ctx, root, wait), root)
}

// PrivateFiles is like Files for the Owner, but also fails for a plain version, which anybody can have made.
func (s *Store) PrivateFiles(ctx context.Context, root cid.Cid, wait Wait) ipld.DAGService {
	return private.PrivateReader(s.As(ctx, Owner), s.Blocks(ctx, root, wait), root)
}

// Signed returns what the maker of a private version has signed. If it stays closed, the error wraps pinset.ErrPrivate.
func (s *Store) Signed(ctx context.Context, root cid.Cid, access Access) (private.Signed, error) {
	return private.Open(s.As(ctx, access.Who), s.Blocks(ctx, root, access.Wait), root)
}

// ChangedFiles is pinset.Pin.ChangedFiles, with the names that a private version has for its readers.
func (s *Store) ChangedFiles(ctx context.Context, v pinset.Pin, who Who) pinset.Changed {
	counted := v.ChangedFiles()
	ctx = s.As(ctx, who)
	if !v.IsPrivate() || !private.IsDecrypting(ctx) {
		return counted
	}

	signed, _ := s.Signed(ctx, v.CID, Access{Wait: Briefly}) // if it stays closed, there are no names
	return pinset.Changed{Paths: signed.Changed, Unnamed: max(0, counted.Unnamed-len(signed.Changed))}
}

// FileName returns private.Signed.FileName for the caller, or "" if it cannot open the version.
func (s *Store) FileName(ctx context.Context, v pinset.Pin) string {
	if !v.IsPrivate() || !private.IsDecrypting(ctx) {
		return ""
	}
	signed, _ := s.Signed(ctx, v.CID, Access{Wait: Briefly}) // the read of the file reports the error
	return signed.FileName()
}

// Pieces calls a function with each piece of a private version that Self has signed.
func (s *Store) Pieces(ctx context.Context, root cid.Cid, signed private.Signed, found func(private.Piece)) error {
	return private.Entries(s.As(ctx, Owner), s.Blocks(ctx, root, Download), signed, func(pieces []private.Piece, _ bool) {
		for _, p := range pieces {
			found(p)
		}
	})
}

// PiecesOfFiles calls a function for each file of such a version, as far as the members that are online have its listings.
func (s *Store) PiecesOfFiles(ctx context.Context, root cid.Cid, signed private.Signed, found func([]private.Piece)) error {
	return private.Entries(s.As(ctx, Owner), s.Blocks(ctx, root, FromMembers), signed, func(pieces []private.Piece, isFile bool) {
		if isFile {
			found(pieces)
		}
	})
}

// VersionIn returns a version as a scan compares it. dag reads its files, and is not needed if root is undefined.
func VersionIn(ctx context.Context, dag ipld.DAGService, root cid.Cid) *folder.Version {
	return &folder.Version{
		Root: func() (cid.Cid, error) { return root, nil },
		List: func(dir cid.Cid) iter.Seq2[pinset.Link, error] { return unixfs.List(ctx, dag, "/ipfs/"+dir.String()) },
		Read: func(file cid.Cid) (io.ReadCloser, error) {
			node, err := unixfs.Open(ctx, dag, "/ipfs/"+file.String())
			if f := files.ToFile(node); f != nil || err != nil {
				return f, err
			}
			return nil, pinset.Invalid("%s is not a file", file)
		},
	}
}

// PrivateWithout is private.Without for a version that Self has signed.
func (s *Store) PrivateWithout(ctx context.Context, root cid.Cid, signed private.Signed, paths []string) (name string, _ files.Node, _ error) {
	return private.Without(s.As(ctx, Owner), s.Blocks(ctx, root, Download), root, signed, paths)
}

// rootTime is how long a removed version may take to show its first block. A download would wait for ever.
const rootTime = 20 * time.Second

// waitingReader reads one version in the same way, whatever the context of each read says.
type waitingReader struct {
	ipld.DAGService
	root cid.Cid
	wait Wait
}

func (r waitingReader) Get(ctx context.Context, k cid.Cid) (ipld.Node, error) {
	ctx = r.wait.Context(ctx)
	if k != r.root || r.wait != Briefly {
		return r.DAGService.Get(ctx, k)
	}

	limited, cancel := context.WithTimeout(ctx, rootTime)
	defer cancel()
	node, err := r.DAGService.Get(limited, k)
	if isLate := limited.Err() != nil && ctx.Err() == nil; err != nil && isLate {
		err = pinset.Errorf(pinset.KindUnavailable, "no member that is online has %s", k)
	}
	return node, err
}

func (r waitingReader) GetMany(ctx context.Context, ks []cid.Cid) <-chan *ipld.NodeOption {
	return r.DAGService.GetMany(r.wait.Context(ctx), ks)
}
