package fetch

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/fetch/recovery"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// How long a read waits for a block that no connected member has.
const (
	pinnedTimeout   = 20 * time.Second // for a block of a pin, so that a member has time to connect
	unpinnedTimeout = 2 * time.Minute  // for other blocks, which the IPFS node searches in the public network
	shortTimeout    = 2 * time.Second  // for a block of a pin, if a read has given up within the last minute
)

const parallelReads = 16 // maximum number of blocks of one file that are read at the same time

// Blocks returns the store of the blocks that the members have.
func (ft *Fetcher) Blocks() *Blocks { return ft.blocks }

// Reader returns a read-only DAG service for the DAG below root, which works until ctx ends.
// It reads from this peer's IPFS node and from the members, and stores nothing of that. The
// IPFS node fetches only the blocks that no connected member has. If such a block does not
// arrive in time, the error is KindNotFound. Only for a root that is not pinned, the service
// waits until ctx ends. It does not wait at all for what the holders have searched for in vain.
// If ctx marks a listing (see package browse), it does not wait for data without a copy online.
// If it belongs to a progress.Download, it also waits for a holder that has just been lost.
func (ft *Fetcher) Reader(ctx context.Context, root cid.Cid) ipld.DAGService {
	return unixfs.NewReader(parallelReads, ft.newReading(ctx, root).block)
}

// OfflineReader is like Reader, but reads only from this peer's IPFS node.
func (ft *Fetcher) OfflineReader(root cid.Cid) ipld.DAGService {
	return unixfs.NewReader(parallelReads, func(ctx context.Context, k cid.Cid) ([]byte, error) { return ft.local.Get(ctx, root, k) })
}

// CountingReader is like Reader, but also searches for what the holders have not found. It calls
// fetched, from any goroutine, with the size of each block that the IPFS node has fetched and stored.
// An error of fetched fails the read. fetched can be nil.
func (ft *Fetcher) CountingReader(ctx context.Context, root cid.Cid, fetched func(bytes int) error) ipld.DAGService {
	r := ft.newReading(ctx, root)
	r.onFetch = fetched
	r.searches = true
	return unixfs.NewReader(parallelReads, r.block)
}

func (ft *Fetcher) newReading(ctx context.Context, root cid.Cid) *reading {
	r := &reading{ft: ft, root: root, pinned: ft.isPinned(ctx, root), private: ft.IsPrivate(ctx, root)}
	r.network = sync.OnceValue(func() ipld.DAGService {
		ft.ConnectForReading(ctx, root)
		return ft.node.Reader(ctx)
	})
	r.download = progress.DownloadOf(ctx)
	r.keepers = sync.OnceValue(func() []peer.ID { return ft.keepers(ctx, root) })
	r.isSkipped = sync.OnceValue(func() bool { return r.pinned && ft.listingSkips(ctx, root) })

	own, _ := ft.NodeOf(ctx, ft.self) // after an error, the members can still send the data
	r.linked = nodes.IsLink(own)
	return r
}

// OnMembers reports whether a CID is pinned, or whether only other members have its block.
func (ft *Fetcher) OnMembers(ctx context.Context, k cid.Cid) bool {
	if ft.isPinned(ctx, k) {
		return true
	}
	if _, err := ft.local.Get(ctx, cid.Undef, k); err == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, members.NodeTimeout)
	defer cancel()
	_, err := ft.blocks.remote(ctx, cid.Undef, k)
	return err == nil
}

// SeemsStored reports whether this peer's IPFS node has a DAG that is an item, or can be a file or folder
// inside one. Nothing lists the latter, so SeemsStored looks for the last block of the DAG, which a node
// fetches last. A damaged block counts. The answer is no if pinfold cannot decode the root, or if the node
// is another cluster.
func (ft *Fetcher) SeemsStored(ctx context.Context, k cid.Cid) bool {
	const maxDepth = 32

	if own, _ := ft.NodeOf(ctx, ft.self); nodes.IsLink(own) { // after an error, the first read fails, too
		return false
	}
	pinned := ft.isPinned(ctx, k)
	canBeFile := k.Type() == cid.DagProtobuf || k.Type() == cid.Raw
	if !pinned && !canBeFile || k.Type() == cid.DagJOSE { // of dag-jose, pinfold can decode only the links
		return false
	}

	for range maxDepth {
		data, err := ft.local.Get(ctx, cid.Undef, k)
		if err != nil {
			return ipfsclient.IsLost(err) && (pinned || pinset.KindOf(err) != pinset.KindNotFound)
		}
		links, err := dagwalk.Links(k, data)
		if pinned || len(links) == 0 {
			return err == nil
		}
		k = links[len(links)-1].CID
	}
	return false
}

func (ft *Fetcher) isPinned(ctx context.Context, k cid.Cid) bool {
	pins, err := ft.state.PinsOf(ctx, k)
	return err == nil && len(pins) > 0
}

// wasSearchedInVain reports whether no member has ever had all of a pinned DAG, and the holders have
// searched for it. A holder that is not connected can have some blocks, so it is worth waiting for.
func (ft *Fetcher) wasSearchedInVain(ctx context.Context, root cid.Cid) bool {
	if pinset.IsAliasCID(root) {
		return true
	}
	pins, err := ft.state.PinsOf(ctx, root)
	if i := slices.IndexFunc(pins, func(p pinset.Pin) bool { return p.Split }); i >= 0 {
		return ft.splitPins != nil && ft.splitPins.LacksOnlyHoles(ctx, pins[i])
	}
	if err != nil {
		return false
	}
	if had, err := pinset.EverHad(ctx, ft.state, root, pins...); err != nil || had {
		return false
	}

	connected := ft.members.Connected()
	searchers := slices.DeleteFunc(slices.Clone(ft.members.IDs()), func(id peer.ID) bool { return !ft.reports.HasNotFound(root, id) })
	isApart := func(id peer.ID) bool { return id != ft.self && !connected[id] }
	return len(searchers) > 0 && !slices.ContainsFunc(searchers, isApart)
}

// listingSkips reports whether ctx marks a listing, and the status reports show no copy of a
// pinned DAG online.
func (ft *Fetcher) listingSkips(ctx context.Context, root cid.Cid) bool {
	listed := browse.In(ctx)
	if listed == browse.Nothing || ft.splitPins == nil {
		return false
	}
	s, err := ft.splitPins.ReportedCopies(ctx, root)
	if err != nil {
		return false
	}

	connected := ft.members.Answering()
	if len(connected) == 0 && len(ft.members.IDs()) > 1 && ft.members.Starting() {
		return false // this peer does not know yet who is online
	}

	switch {
	case s.Split != nil:
		return s.Split.Online == 0 || s.Split.Gaps > 0
	case s.Copies > 0:
		return !slices.ContainsFunc(s.Holdings, func(h pinset.Holding) bool {
			return h.Status == pinset.StatusPinned && (h.Peer == ft.self || connected[h.Peer])
		})
	}

	wasSearched := slices.ContainsFunc(ft.members.IDs(), func(id peer.ID) bool { return ft.reports.HasNotFound(root, id) })
	return s.Had || wasSearched || listed == browse.Items
}

// reading is one read of a DAG.
type reading struct {
	ft        *Fetcher
	root      cid.Cid
	pinned    bool
	private   bool
	linked    bool                   // whether the IPFS node is another cluster
	searches  bool                   // whether the read also waits for what the holders have searched for in vain
	network   func() ipld.DAGService // reads with the IPFS node, which fetches and stores missing blocks
	isSkipped func() bool            // see listingSkips
	download  *progress.Download     // can be nil
	keepers   func() []peer.ID
	onFetch   func(bytes int) error // can be nil
	missed    atomic.Int64          // time at which the members last lacked a block, in Unix nanoseconds
}

func (r *reading) block(ctx context.Context, k cid.Cid) (data []byte, err error) {
	defer func() { r.ft.NoteRead(ctx, k, data) }()

	// If the IPFS node is another cluster, it needs a long time to find out that it lacks a block. So r.fetch asks
	// it only when the members have failed or are slow.
	if !r.linked {
		if data, err := r.ft.local.Get(ctx, r.root, k); err == nil {
			return data, nil
		}
	}
	return r.fetch(ctx, k)
}

type fetched struct {
	data []byte
	err  error
}

// fetch gets a block that this peer lacks. It keeps asking the members. Once they have
// failed, the IPFS node searches for the block, too.
func (r *reading) fetch(ctx context.Context, k cid.Cid) ([]byte, error) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan fetched, 2)
	missed := make(chan struct{})
	var isAsking atomic.Bool
	running.Go(func() { r.askMembers(ctx, k, &isAsking, sync.OnceFunc(func() { close(missed) }), results) })
	slow := time.NewTimer(swarm.SilentTime)
	defer slow.Stop()
	look := time.NewTicker(time.Second)
	defer look.Stop()

	askNode := sync.OnceFunc(func() { running.Go(func() { results <- r.askNode(ctx, r.network(), k) }) })
	var giveUp <-chan time.Time
	for unanswered := missed; ; {
		select {
		case f := <-results:
			if f.data != nil || f.err == nil || len(r.awaited(unanswered == nil)) == 0 {
				r.download.Progress()
				return f.data, f.err
			}
		case <-unanswered:
			if r.pinned && !r.linked && !r.searches && len(r.awaited(true)) == 0 && (r.isSkipped() || r.ft.wasSearchedInVain(ctx, r.root)) {
				return nil, r.ft.errMissing(k) // further searches are the job of package tracker
			}
			unanswered = nil
			giveUp = r.timeout(k)
			askNode()
		case <-slow.C:
			if !r.pinned || r.linked { // a member that hangs must not block data that may not need it
				askNode()
			}
		case <-look.C:
		case <-giveUp:
			if isAsking.Load() && r.ft.isReceiving() { // the block can be on its way over a slow line
				giveUp = time.After(time.Second)
				break
			}
			r.ft.gaveUp.Store(time.Now().UnixNano())
			return nil, r.ft.errMissing(k)
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		if awaited := r.awaited(unanswered == nil); len(awaited) > 0 {
			if !r.mayWaitFor(awaited) {
				return nil, r.ft.errMissing(k)
			}
			if giveUp != nil { // it counts from the member's return
				giveUp = time.After(pinnedTimeout)
			}
		}
	}
}

// askMembers asks the members until one sends the block. It calls missed after each round in
// which none has.
func (r *reading) askMembers(ctx context.Context, k cid.Cid, isAsking *atomic.Bool, missed func(), results chan<- fetched) {
	// If the members lack data that is not pinned, they probably lack the next blocks, too.
	skip := !r.pinned && time.Since(time.Unix(0, r.missed.Load())) < nodes.RetryInterval
	for ; ; skip = false {
		if !skip {
			isAsking.Store(true)
			data, err := r.ft.blocks.remote(ctx, r.root, k)
			if err != nil {
				if rebuilt, ok := r.ft.recovery.FromParity(ctx, forMember(k), r.scope()); ok {
					data, err = rebuilt, nil
				}
			}
			if err == nil {
				results <- fetched{data: data}
			}
			if err == nil || ctx.Err() != nil {
				return
			}
			r.missed.Store(time.Now().UnixNano())
		}

		isAsking.Store(false)
		missed()
		if wait.Sleep(ctx, nodes.RetryInterval) != nil {
			return
		}
	}
}

func (r *reading) scope() recovery.Scope {
	if r.pinned {
		return recovery.Scope{Root: r.root, IsInPin: true}
	}
	return recovery.Scope{}
}

func (r *reading) askNode(ctx context.Context, network ipld.NodeGetter, k cid.Cid) fetched {
	if r.private {
		ctx = pinset.MembersOnly(ctx)
	}
	nd, err := network.Get(ctx, k)
	switch {
	case err == nil && r.onFetch != nil:
		return fetched{nd.RawData(), r.onFetch(len(nd.RawData()))}
	case err == nil:
		return fetched{data: nd.RawData()}
	case ipfsclient.IsLost(err):
		err = r.ft.errMissing(k)
	}
	return fetched{err: err}
}

// timeout returns a channel that receives when the read should give up on a block.
func (r *reading) timeout(k cid.Cid) <-chan time.Time {
	switch {
	case !r.pinned && k.Equals(r.root):
		return nil
	case !r.pinned:
		return time.After(unpinnedTimeout)
	case r.isSkipped(), !r.linked && time.Since(time.Unix(0, r.ft.gaveUp.Load())) < time.Minute:
		return time.After(shortTimeout)
	}
	return time.After(pinnedTimeout)
}

func (ft *Fetcher) errMissing(k cid.Cid) error {
	err := pinset.NotFound("%w: no member that is online has block %s", pinset.ErrMissing, k)
	offline := ft.members.Offline()
	if len(offline) == 0 {
		return err.WithHint("all members are online. If you have a copy of the data, add it. Otherwise try again later")
	}

	names := membership.Names(ft.members.Authority(), offline)
	return err.WithHint("try again when more members are online (offline: %s); to see who is: %s", names, pinset.DoPeers)
}
