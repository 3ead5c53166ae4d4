package fetch

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/pinset"
)

// A stranger can ask the cluster's IPFS node for any CID, and only its holders know to which pin a
// block belongs. So each member decides which blocks of its own IPFS node may go to strangers.

// publicBlockRequest is like blockRequest, for a block that the sender passes on to a stranger.
// A member that gives strangers nothing answers with one empty frame.
const publicBlockRequest ask.Kind[blockArgs, []byte] = "public-block"

// refusalTime is how long Refusing lists a member after its latest refusal.
const refusalTime = time.Hour

var errRefused = errors.New("this member gives no blocks to strangers")

// GetPublic is like GetOrRebuild, but reads only from IPFS nodes that would give the block to a stranger
// themselves. It never starts a repair.
func (b *Blocks) GetPublic(ctx context.Context, k cid.Cid) ([]byte, error) {
	w := wanted{cid: k, kind: publicBlockRequest}
	if data, err := b.own(ctx, w); err == nil {
		return data, nil
	}
	return b.remoteOrRebuilt(ctx, w)
}

// own reads from this peer's IPFS node what a member would send for the same request.
func (b *Blocks) own(ctx context.Context, w wanted) ([]byte, error) {
	if w.kind != publicBlockRequest {
		return b.storedPart(ctx, cid.Undef, w.cid, w.span)
	}
	open := b.isOpen(ctx)
	b.noteRefusal(b.self, !open)
	if !open {
		return nil, errRefused
	}

	data, err := b.storedPart(ctx, cid.Undef, w.cid, w.span)
	if err == nil && !b.isOffered(ctx, w.cid) {
		return nil, errLacks(w.cid)
	}
	return data, err
}

// Refusing returns the members, including this peer, that have recently refused GetPublic.
func (b *Blocks) Refusing() (out []peer.ID) {
	for id, at := range b.refusals.Range {
		if time.Since(at.(time.Time)) < refusalTime {
			out = append(out, id.(peer.ID))
		}
	}
	slices.Sort(out)
	return out
}

func (b *Blocks) noteRefusal(id peer.ID, refused bool) {
	if refused {
		b.refusals.Store(id, time.Now())
	} else {
		b.refusals.Delete(id)
	}
}

func (b *Blocks) isOpen(ctx context.Context) bool { return b.open != nil && b.open(ctx) }

func (b *Blocks) answerPublic(ctx context.Context, asker peer.ID, r blockArgs, reply ask.Reply[[]byte]) error {
	if !b.isOpen(ctx) {
		return reply.Send([]byte{})
	}
	data, err := b.storedPart(ctx, cid.Undef, r.CID, r.span())
	if err == nil && !b.isOffered(ctx, r.CID) {
		return nil // as if the block were missing
	}
	return sendStored(data, err, b.paced(ctx, asker, reply, b.WaitToSend))
}

// isOffered reports whether strangers may have a block of an open node. Some blocks follow from their CID.
func (b *Blocks) isOffered(ctx context.Context, k cid.Cid) bool {
	if k.Prefix().MhType == multihash.IDENTITY || matches(k, nil) {
		return true
	}
	return b.offers == nil || b.offers(ctx, k)
}

// fromMember is like From, for any kind of request: for a member, for a shared block or for a public one.
func (b *Blocks) fromMember(ctx context.Context, id peer.ID, root cid.Cid, w wanted) ([]byte, error) {
	if w.kind == blockRequest && (root.Defined() || !w.span.isZero()) {
		return b.gathered(ctx, origin{id, root}, w)
	}
	if w.kind == blockRequest {
		return b.request(ctx, id, root, w)
	}
	data, err := b.requestForStranger(ctx, id, w)
	refused := errors.Is(err, errRefused)
	if w.kind == publicBlockRequest && (err == nil || refused || pinset.KindOf(err) == pinset.KindNotFound) {
		b.noteRefusal(id, refused)
	}
	return data, err
}
