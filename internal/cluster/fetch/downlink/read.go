package downlink

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/work/browse"
	"github.com/pinfold/pinfold/pinset"
)

const (
	cacheBytes  = 64 << 20
	missTime    = time.Second // how long the members are not asked again for a block that none of them had
	maxReadDAGs = 256         // number of DAGs whose holders are remembered
	maxGathered = 256         // number of reads in one request
	refusalTime = time.Hour   // how long Refusing lists a member after its latest refusal
)

var errSilent = errors.New("the member sends nothing")

// readKey names the reads that share their holders and their requests.
type readKey struct {
	dag    cid.Cid // the root, a shard, or cid.Undef
	kind   uplink.Kind
	isSpan bool
}

// read is the Data of a swarm.Want.
type read struct {
	uplink.Wanted
	data []byte
	done chan error
}

// Get returns a block of this peer, or else from a member. The error is KindNotFound if nobody has sent it. root is
// the DAG that the caller reads, or cid.Undef. The caller must not change the data.
func (d *Downlink) Get(ctx context.Context, root, k cid.Cid) ([]byte, error) {
	if data, err := d.Local.Get(ctx, root, k); err == nil {
		return data, nil
	}
	return d.Remote(ctx, root, uplink.Wanted{CID: k, Kind: uplink.BlockRequest})
}

// Remote is like Get for any kind of request, but only asks the members, or remembers their answer.
func (d *Downlink) Remote(ctx context.Context, root cid.Cid, w uplink.Wanted) ([]byte, error) {
	data, isKnown := d.cache.Get(w)
	if !isKnown {
		var err error
		switch data, err = d.Ask(ctx, root, w); {
		case err == nil:
			d.Remember(w, data)
		case ctx.Err() != nil:
			return nil, ctx.Err()
		default:
			d.cache.Add(w, nil, missTime)
		}
	}

	if data == nil {
		return nil, pinset.NotFound("no member that is online has block %s", w.CID)
	}
	return data, nil
}

// Remember lets Remote return a block.
func (d *Downlink) Remember(w uplink.Wanted, data []byte) { d.cache.Add(w, data, uplink.CacheTime) }

// DropExpired frees the memory of blocks that are no longer usable.
func (d *Downlink) DropExpired() { d.cache.DropExpired() }

// Ask is like Remote without a cache. The error is KindUnavailable if a member has not answered.
func (d *Downlink) Ask(ctx context.Context, root cid.Cid, w uplink.Wanted) ([]byte, error) {
	among := d.Members.Connected()
	if browse.In(ctx) != browse.Nothing {
		among = d.Members.Answering()
	}
	key := readKey{root, w.Kind, w.Span != uplink.Span{}}
	if key.isSpan {
		key.dag = w.CID
	}

	d.mu.Lock()
	j, ok := d.readJobs.Get(key)
	if !ok {
		j = d.newReadJob(root, w.Kind)
		j.Searches = true
		if w.Kind == uplink.BlockRequest && key.dag.Defined() {
			j.MaxBlocks = maxGathered
		}
		d.readJobs.Add(key, j)
	}
	d.mu.Unlock()
	return d.read(ctx, j, w, among)
}

// HasSent reports whether a member has sent blocks of a DAG that is being read.
func (d *Downlink) HasSent(root cid.Cid, id peer.ID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	j, ok := d.readJobs.Get(readKey{dag: root, kind: uplink.BlockRequest})
	return ok && j.HasSent(id)
}

// From asks one member for a block. The error is KindNotFound if the member lacks the block or sends other data,
// and KindUnavailable if it does not answer. root is the DAG that contains the block, or cid.Undef.
func (d *Downlink) From(ctx context.Context, id peer.ID, root, k cid.Cid) ([]byte, error) {
	return d.read(ctx, d.newReadJob(root, uplink.BlockRequest), uplink.Wanted{CID: k, Kind: uplink.BlockRequest}, map[peer.ID]bool{id: true})
}

func (d *Downlink) newReadJob(root cid.Cid, kind uplink.Kind) *job {
	j := &job{ctx: d.Tasks.Context(), root: root, kind: kind, cause: errSilent}
	j.Job = swarm.Job{Class: lines.Read, MaxBlocks: 1, Data: j}
	if kind != uplink.BlockRequest {
		j.Class = lines.Stranger
	}

	j.search = func(s swarm.Search) []peer.ID {
		if ids := d.Network.Connected(); len(ids) > 1 && s.Block.Defined() {
			return d.WhoHas(j.ctx, s.Block, ids)
		}
		return nil
	}
	j.done = func(w *swarm.Want, data []byte, err error) {
		r := w.Data.(*read)
		r.data = data
		r.done <- err
	}
	return j
}

func (d *Downlink) read(ctx context.Context, j *job, wanted uplink.Wanted, among map[peer.ID]bool) ([]byte, error) {
	r := &read{Wanted: wanted, done: make(chan error, 1)}
	ahead := unixfs.SizeAhead(ctx)
	w := &swarm.Want{CID: wanted.CID, Size: cmp.Or(uint64(wanted.Span.Length), ahead), IsAhead: ahead > 0, Among: among, Data: r}
	d.step(func(s *swarm.Scheduler, _ time.Time) {
		d.reads++
		w.Order = d.reads
		s.Add(&j.Job, w)
	})

	select {
	case err := <-r.done:
		return r.data, err
	case <-ctx.Done():
		d.step(func(s *swarm.Scheduler, now time.Time) { s.Drop(now, w) })
		return nil, ctx.Err()
	}
}

// Own returns what this peer would answer to a request.
func (d *Downlink) Own(ctx context.Context, w uplink.Wanted) ([]byte, error) {
	data, err := d.Local.Answer(ctx, cid.Undef, w)
	if w.Kind == uplink.PublicBlockRequest {
		d.refusals.Delete(d.Self)
		_ = d.noteRefusal(d.Self, err) // the caller gets the error
	}
	return data, err
}

// noteRefusal takes the result of a request for a stranger, and returns the error unless that is a refusal.
func (d *Downlink) noteRefusal(id peer.ID, err error) error {
	switch {
	case errors.Is(err, uplink.ErrRefused):
		d.refusals.Store(id, time.Now())
	case err == nil:
		d.refusals.Delete(id)
	default:
		return err
	}
	return nil
}

// Refusing returns the members, including this peer, that have recently refused a uplink.PublicBlockRequest.
func (d *Downlink) Refusing() (out []peer.ID) {
	for id, at := range d.refusals.Range {
		if time.Since(at.(time.Time)) < refusalTime {
			out = append(out, id.(peer.ID))
		}
	}
	slices.Sort(out)
	return out
}
