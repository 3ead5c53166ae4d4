package ipfsclient

import (
	"context"
	"io"
	"iter"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

// Node is an IPFS node. It is safe for concurrent use. When the context of a call ends, the
// method returns soon, with an error that wraps the context's error. If a method that
// returns a sequence fails, the error is the last element. The kind pinset.KindUnavailable
// means that the node cannot be reached now. After a pinset.KindTimeout, the request can
// still have taken effect. The caller can retry in both cases.
type Node interface {
	Pinner
	Grouper
	Adder
	Reader
	Storage
	Swarm
}

// Pinner changes and lists the direct and recursive pins. A CIDv0 and a CIDv1 with the same
// multihash have separate pins.
type Pinner interface {
	// Pin fetches the missing blocks of a DAG, and pins it with the name opts.Name. It can
	// change the name of an existing pin, and a direct pin to a recursive one. The opposite
	// change is a KindConflict. Pin calls opts.Progress from one goroutine. If Pin
	// succeeds, the last call has the totals of the DAG, unless the node has used opts.Base.
	Pin(ctx context.Context, c cid.Cid, opts pinset.PinOptions) error

	// Unpin does nothing if the CID has no pin. With mode Direct, it removes only a direct
	// pin, and returns KindConflict for a recursive one. With mode Recursive, it removes
	// both kinds. The data stays on the node until the next garbage collection.
	Unpin(ctx context.Context, c cid.Cid, mode pinset.Mode) error

	// PinOf returns the direct or recursive pin of a CID, or KindNotFound if there is none.
	// It does not look for indirect pins. The pin can be incomplete.
	PinOf(ctx context.Context, c cid.Cid) (pinset.NodePin, error)

	// Pins lists all direct and recursive pins, except those that the node knows to be
	// incomplete. A pin that changes during the call can be missing or appear twice.
	Pins(ctx context.Context) iter.Seq2[pinset.NodePin, error]

	// HasOwner reports whether pinfold must leave the pins of all CIDs to the node's owner, and pin only
	// wrappers; see package wrapper. The result can change with the node's first answer about a pin.
	HasOwner() bool
}

// Grouper fetches and pins many small DAGs for little more than the cost of one.
type Grouper interface {
	// TakesGroups reports whether the other methods work. They do not on another cluster.
	TakesGroups() bool

	// FetchBlocks stores the blocks that the node finds within some time, without a pin, and yields those
	// that it has then. Other nodes learn the CIDs.
	FetchBlocks(ctx context.Context, cids []cid.Cid, patience time.Duration) iter.Seq[blocks.Block]

	// PinGroup stores all blocks of some DAGs, pins these recursively, and returns when that is on disk. None
	// may have a pin yet. After an error, any of them can have one.
	PinGroup(ctx context.Context, data []blocks.Block, pins []pinset.NodePin) error
}

// Adder imports files into an IPFS node, with the same results as `ipfs add`.
type Adder interface {
	// Add imports every entry of a directory, with the same CIDs as `ipfs add`. It yields
	// each file and directory when it is complete. With opts.Wrap, the last element is the
	// wrapping directory, which has the path "". If pinName is not empty, Add also pins
	// each root recursively with that name. Existing recursive pins stay as they are. If
	// the node HasOwner, the pin is that of the wrapper with the name's mark. Call Sync
	// before you rely on the data. Add closes the directory. If the caller leaves the loop,
	// Add stops.
	Add(ctx context.Context, dir files.Directory, opts pinset.AddOptions, pinName string) iter.Seq2[pinset.Added, error]

	// PinAdded recursively pins a DAG that the caller has imported without Add. If the root
	// already has a pin, the result is the same as with Add. It fails if it cannot get a block that is not in the base.
	PinAdded(ctx context.Context, root cid.Cid, pinName string, base pinset.Base) error

	// ImportBlocks stores the blocks of a source, which runs in the caller's goroutine. It need not
	// check their hashes. If the source fails, the blocks before that are stored.
	ImportBlocks(ctx context.Context, source batch.Source, opts ImportOptions) error
}

// Reader reads data. A path begins with a CID or /ipfs/CID, and file names can follow.
type Reader interface {
	// Open returns the file, directory or symbolic link at a path. It fetches missing
	// blocks until ctx ends. A file is also an io.Seeker. The caller must close the result.
	// The error is KindNotFound if a name in the path does not exist, and KindInvalid if
	// the path is malformed.
	Open(ctx context.Context, path string) (files.Node, error)

	// List yields the entries of a directory, and nothing for a file. It fetches missing
	// blocks. The size of a subdirectory can be 0, which means unknown.
	List(ctx context.Context, path string) iter.Seq2[pinset.Link, error]

	// Reader returns a read-only DAG service that fetches missing blocks, until ctx ends.
	Reader(ctx context.Context) ipld.DAGService

	// DAGSize counts the distinct blocks of a DAG, or only the root block with mode Direct.
	// If a block is missing on this node, the error is KindNotFound.
	DAGSize(ctx context.Context, c cid.Cid, mode pinset.Mode) (pinset.Progress, error)

	// LocalBlock returns KindNotFound if this node does not have the block.
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)

	// LocalLinks returns the links in a block, and its size in bytes. The error is KindNotFound if
	// this node does not have the block. The node need not read a block that has no links, so
	// the result does not show that the block is intact.
	LocalLinks(ctx context.Context, c cid.Cid) (links []pinset.Link, size uint64, err error)

	// ExportCAR returns a DAG on this node as a CAR file. The caller must close it. If a block
	// is missing, ExportCAR or a later Read returns an error.
	ExportCAR(ctx context.Context, root cid.Cid) (io.ReadCloser, error)
}

// Storage manages the blocks that an IPFS node has on disk.
type Storage interface {
	RepoStat(ctx context.Context) (pinset.RepoStat, error)

	// Sync waits until the data and pins from earlier calls of Add and PinAdded are on disk.
	// They then survive a power cut. Pin does the same before it returns.
	Sync(ctx context.Context) error

	// GC removes all blocks that are not pinned, and yields their CIDs, converted to version
	// 1 with codec raw.
	GC(ctx context.Context) iter.Seq2[cid.Cid, error]

	// Verify yields the CIDs of all blocks that cannot be read, or whose data no longer
	// matches their hash. The embedded node then counts them as missing, and fetches them again.
	Verify(ctx context.Context) iter.Seq2[cid.Cid, error]
}

// Swarm is the part of an IPFS node that connects to other nodes.
type Swarm interface {
	Identity(ctx context.Context) (pinset.NodeID, error)

	// Sign signs data with the node's private key, in the same way as `ipfs key sign`. The
	// signed message is "libp2p-key signed message:" followed by the data.
	Sign(ctx context.Context, data []byte) ([]byte, error)

	// Connect connects to a node with several addresses, which end in /p2p/ and its peer
	// ID.
	Connect(ctx context.Context, addrs ...string) error
}
