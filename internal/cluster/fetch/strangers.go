package fetch

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/time/rate"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/pinset"
)

// sharedBlockRequest is like blockRequest, for a block that the sender's gateway gives to a
// stranger. The sender has checked that the stranger may have it.
const sharedBlockRequest ask.Kind[blockArgs, []byte] = "shared-block"

// strangerRequests is how many of the blockRequests to one member can be for strangers.
const strangerRequests = blockRequests - 1

// strangerLimits keeps a part of each limit free for the members. What a peer does for a
// stranger first waits here, and then for the limit that it shares with the members.
type strangerLimits struct {
	send, receive *rate.Limiter // half of the peer's rates
	slots         sync.Map      // like Blocks.slots
}

// WaitToSend waits until this peer may send so many bytes to strangers. They get at most half of
// the upload limit.
func (b *Blocks) WaitToSend(ctx context.Context, bytes int) error {
	for ; bytes > 0; bytes -= pinset.MaxSentBlock {
		part := min(bytes, pinset.MaxSentBlock)
		if err := b.strangers.send.WaitN(ctx, part); err != nil {
			return err
		}
		if err := b.send.WaitN(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

// GetShared is like GetOrRebuild, for a block that the caller may give to a stranger. Other members send
// it within their limits for strangers. It never starts a repair.
func (b *Blocks) GetShared(ctx context.Context, k cid.Cid) ([]byte, error) {
	if data, err := b.stored(ctx, cid.Undef, k); err == nil {
		return data, nil
	}
	return b.remoteOrRebuilt(ctx, wanted{cid: k, kind: sharedBlockRequest})
}

func (b *Blocks) answerShared(ctx context.Context, asker peer.ID, r blockArgs, reply ask.Reply[[]byte]) error {
	r.Root = cid.Undef // so that a stranger's request for a missing block starts no check of a copy; see Blocks.stored
	return b.sendBlock(ctx, r, b.paced(ctx, asker, reply, b.WaitToSend))
}

func (b *Blocks) requestForStranger(ctx context.Context, id peer.ID, w wanted) ([]byte, error) {
	release, err := takeSlot(ctx, &b.strangers.slots, id, strangerRequests)
	if err != nil {
		return nil, err
	}
	defer release()
	data, err := b.request(ctx, id, cid.Undef, w)
	if err != nil {
		return nil, err
	}
	return data, b.strangers.receive.WaitN(ctx, min(len(data), pinset.MaxSentBlock))
}
