package uplink

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/swarm"
	"github.com/pinfold/pinfold/pinset"
)

const readAhead = 4 // number of blocks

// answer is the answer to one BlocksRequest.
type answer struct {
	*Uplink
	out     *writer
	buffer  []byte
	hasTurn bool // whether buffer may take blocks
}

// answerBlocks sends blocks to a member, or the names of those who have got them.
func (u *Uplink) answerBlocks(ctx context.Context, asker peer.ID, r BlocksArgs, reply ask.Reply[[]byte]) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	a := answer{Uplink: u, out: u.pacer.open(asker, reply)}
	a.out.isRead = len(r.Reach) == 0
	defer a.out.close()

	var ahead []chan Part
	mayWait := r.IsNamed // after one block has not come, the others would only take as long again
	for i, k := range r.CIDs {
		for next := i + len(ahead); len(ahead) < readAhead && next < len(r.CIDs); next++ {
			result := make(chan Part, 1)
			reading.Go(func() { result <- u.read(ctx, r, next) })
			ahead = append(ahead, result)
		}
		block := <-ahead[0]
		ahead = ahead[1:]

		if !block.IsFound && mayWait {
			if err := a.flush(ctx); err != nil {
				return err
			}
			if block.Data, block.IsFound = u.Arrivals.await(ctx, k); !block.IsFound {
				block = u.read(ctx, r, i)
			}
			mayWait = block.IsFound
		}
		if err := a.send(ctx, swarm.Ask{Block: k, From: asker, Reach: r.Reach, IsNamed: r.IsNamed, Since: time.Now()}, block); err != nil {
			return err
		}
	}
	return a.flush(ctx)
}

// read returns one of the blocks of a request.
func (u *Uplink) read(ctx context.Context, r BlocksArgs, i int) Part {
	w := Wanted{CID: r.CIDs[i], Kind: BlockRequest}
	if len(r.Spans) > 0 {
		w.Span = r.Spans[i]
	}
	if r.IsNamed {
		if data, ok := u.Arrivals.get(w.CID); ok {
			return Part{Data: data, IsFound: true}
		}
		r.Root = cid.Undef // a block that has not arrived yet is no sign of damage
	}

	data, err := u.local.Answer(ctx, r.Root, w)
	return Part{Data: data, IsFound: err == nil && len(data) <= pinset.MaxSentBlock}
}

// send answers for one block. Who gets the block is decided only when it can leave, so that a member who is
// named has it within moments.
func (a *answer) send(ctx context.Context, asked swarm.Ask, block Part) error {
	for block.IsFound {
		named, end, changed := a.decide(asked)
		if end != nil {
			defer end()
			break
		}
		if named != "" {
			block = Part{Named: named}
			break
		}

		if err := a.flush(ctx); err != nil {
			return err
		}
		a.hasTurn = a.out.awaitTurn(ctx, changed, swarm.ShareTime)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}

	if a.buffer = block.appendTo(a.buffer); len(a.buffer) < maxPiece {
		return nil
	}
	return a.flush(ctx)
}

// decide returns a name, or end if the block is sent now, or else a channel that is closed when that can have changed.
func (a *answer) decide(asked swarm.Ask) (named peer.ID, end func(), changed <-chan struct{}) {
	if len(asked.Reach) == 0 {
		return "", func() {}, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if named := a.namer.Name(time.Now(), asked); named != "" || !a.hasTurn {
		return named, nil, a.sent
	}

	written := a.namer.Send(time.Now(), asked)
	close(a.sent)
	a.sent = make(chan struct{})
	return "", func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		written(time.Now())
	}, nil
}

func (a *answer) flush(ctx context.Context) error {
	data := a.buffer
	a.buffer, a.hasTurn = a.buffer[:0], false
	return a.out.write(ctx, data)
}
