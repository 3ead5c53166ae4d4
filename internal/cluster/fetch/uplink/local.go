package uplink

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// After the IPFS node has not answered a read in time, reads wait only for hungReadTimeout during hungTime.
const (
	hungTime        = time.Minute
	hungReadTimeout = 100 * time.Millisecond
)

// CacheTime is how long a block stays usable in memory.
const CacheTime = 30 * time.Second

// ErrRefused means that a member gives no blocks to strangers.
var ErrRefused = errors.New("this member gives no blocks to strangers")

// Repairs hears of damage that a read has found; see package repair.
type Repairs interface {
	// Suspect is called when the IPFS node cannot read a block of a DAG.
	Suspect(ctx context.Context, root cid.Cid)
	// ReadFailed is called when the IPFS node has a block, but cannot read it.
	ReadFailed(block cid.Cid)
	// SearchFor is called when no member has a block of a split pin, although one should. It must not block.
	SearchFor(block cid.Cid)
}

// LocalConfig says where the blocks of this peer are. All fields can be nil.
type LocalConfig struct {
	Repairs Repairs

	// Spool has the blocks that this peer hands to their holders without storing them on its IPFS node.
	Spool func(cid.Cid) ([]byte, bool)
	// InMemory is like Spool for the blocks that this process has hashed, and has kept in memory since.
	InMemory func(cid.Cid) ([]byte, bool)
	// Holds reports whether this peer has a complete copy of a DAG.
	Holds func(context.Context, cid.Cid) bool

	// Open reports whether strangers may have blocks of the IPFS node. If it is nil, they may not.
	Open func(ctx context.Context) bool
	// Offers reports whether Open applies to a block that the node has. If it is nil, Open applies to all.
	Offers func(ctx context.Context, k cid.Cid) bool
}

// Local reads the blocks of this peer. It is the only source of what this peer sends to members, apart from
// the blocks that it passes on. It is safe for concurrent use.
type Local struct {
	cfg     LocalConfig
	read    func(context.Context, cid.Cid) ([]byte, error)
	hung    atomic.Int64 // time at which a read has timed out, in Unix nanoseconds; 0 if the node has answered since
	layouts cache.LRU[cid.Cid, parts.Shard]
	parity  *cache.Bytes[cid.Cid]
}

// NewLocal returns a Local that gets the blocks of the IPFS node from read.
func NewLocal(cfg LocalConfig, read func(context.Context, cid.Cid) ([]byte, error)) *Local {
	l := &Local{cfg: cfg, read: read, parity: cache.NewBytes[cid.Cid](parityBytes)}
	l.layouts, _ = lru.New[cid.Cid, parts.Shard](maxLayouts) // fails only if the size is not positive
	return l
}

// Get returns a block. If that fails, a copy of root is suspect. root can be cid.Undef.
func (l *Local) Get(ctx context.Context, root, k cid.Cid) ([]byte, error) {
	if h, err := multihash.Decode(k.Hash()); err == nil && h.Code == multihash.IDENTITY {
		return h.Digest, nil
	}
	if Matches(k, nil) { // nodes do not always store the empty block
		return nil, nil
	}
	if data, ok := l.Spooled(k); ok {
		return data, nil
	}

	data, err := l.fromNode(ctx, k)
	if !ipfsclient.IsLost(err) {
		return data, err
	}
	if root.Defined() {
		l.Suspect(ctx, root)
	}
	if pinset.KindOf(err) != pinset.KindNotFound && l.cfg.Repairs != nil { // other copies, such as the parts of root, can contain the block
		l.cfg.Repairs.ReadFailed(k)
	}
	return data, err
}

// fromNode reads a block of the IPFS node. If the node hangs, the next reads give up soon, until it answers
// again. Otherwise a reader would wait long for each block, before it uses parity.
func (l *Local) fromNode(ctx context.Context, k cid.Cid) ([]byte, error) {
	timeout := members.NodeTimeout
	if time.Since(time.Unix(0, l.hung.Load())) < hungTime {
		timeout = hungReadTimeout
	}

	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	data, err := l.read(limited, k)
	switch {
	case limited.Err() == nil:
		l.hung.Store(0)
	case ctx.Err() == nil && timeout == members.NodeTimeout: // a node that is only slow gets the full time again later
		l.hung.Store(time.Now().UnixNano())
	}
	return data, err
}

// Spooled returns a block of LocalConfig.Spool.
func (l *Local) Spooled(k cid.Cid) ([]byte, bool) {
	if l.cfg.Spool != nil {
		return l.cfg.Spool(k)
	}
	return nil, false
}

// IsRight is like Matches, but does not hash a block again that this process has just made.
func (l *Local) IsRight(k cid.Cid, data []byte) bool {
	if l.cfg.InMemory != nil {
		if made, ok := l.cfg.InMemory(k); ok {
			return bytes.Equal(made, data)
		}
	}
	return Matches(k, data)
}

// Suspect has this peer's copy of a DAG checked soon, if it has one.
func (l *Local) Suspect(ctx context.Context, root cid.Cid) {
	if l.cfg.Repairs != nil {
		l.cfg.Repairs.Suspect(ctx, root)
	}
}

// Answer returns what this peer sends for a request. A stranger's request starts no check of a copy.
func (l *Local) Answer(ctx context.Context, root cid.Cid, w Wanted) (data []byte, err error) {
	isPublic := w.Kind == PublicBlockRequest
	if isPublic && (l.cfg.Open == nil || !l.cfg.Open(ctx)) {
		return nil, ErrRefused
	}
	if w.Kind != BlockRequest {
		root = cid.Undef
	}

	if w.Span == (Span{}) {
		data, err = l.Get(ctx, root, w.CID)
	} else {
		data, err = l.span(ctx, w.CID, w.Span)
	}
	if err == nil && isPublic && !l.isOffered(ctx, w.CID) {
		return nil, Lacks(w.CID)
	}
	return data, err
}

// isOffered reports whether strangers may have a block of an open node. Some blocks follow from their CID.
func (l *Local) isOffered(ctx context.Context, k cid.Cid) bool {
	if k.Prefix().MhType == multihash.IDENTITY || Matches(k, nil) {
		return true
	}
	return l.cfg.Offers == nil || l.cfg.Offers(ctx, k)
}
