package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/identity"
)

// slowLog needs some time to accept a delta.
type slowLog struct {
	*fakeLog
	takes time.Duration
}

func (l slowLog) Receive(ctx context.Context, heads []cid.Cid, next func() ([]byte, error)) (int, error) {
	time.Sleep(l.takes)
	return l.fakeLog.Receive(ctx, heads, next)
}

// headsLog records the heads passed to Receive.
type headsLog struct {
	*fakeLog
	named chan []cid.Cid
}

func (l headsLog) Receive(ctx context.Context, heads []cid.Cid, next func() ([]byte, error)) (int, error) {
	l.named <- heads
	return l.fakeLog.Receive(ctx, heads, next)
}

// If an epoch began between two messages of an author, the deltas of the first are not ancestors of
// the heads of the second. So Receive must get the heads of both.
func TestDeltasArePassedOnWithAllTheirHeads(t *testing.T) {
	c := newTestCluster(t, 1)
	log := headsLog{newFakeLog(c.keys[0]), make(chan []cid.Cid, 1)}
	n := &Network{deps: Deps{Blocks: log, Authority: c.Authority}, log: slog.New(slog.DiscardHandler), inbox: inbox{wake: make(chan struct{}, 1)}}
	n.gater = newGater(c.Authority, nil)
	var heads []cid.Cid
	for i := range wire.MaxHeads + 3 {
		head, raw := newFakeLog(c.keys[0]).write(fmt.Append(nil, i)) // without parents
		n.inbox.add("author", "", &wire.Message{Heads: [][]byte{head.Bytes()}, Blocks: [][]byte{raw}})
		heads = append(heads, head)
		if i != 1 && i != wire.MaxHeads+2 {
			continue
		}
		n.process(t.Context(), n.inbox.take()[0])
		if got := <-log.named; !slices.Equal(got, heads[max(0, len(heads)-wire.MaxHeads):]) {
			t.Errorf("of %d heads, %d were passed on", len(heads), len(got))
		}
		heads = nil
	}
}

// The inbox pauses once after the deltas of all authors, and not after each author.
func TestManyAuthorsDoNotWaitForEachOther(t *testing.T) {
	const authors, takes = 50, 10 * time.Millisecond
	c := newTestCluster(t, 1)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		log := slowLog{newFakeLog(c.keys[0]), takes}
		nobody := func() *identity.Authority { return identity.NewAuthority(c.founding) }
		n := &Network{deps: Deps{Blocks: log, Authority: nobody}, log: slog.New(slog.DiscardHandler), inbox: inbox{wake: make(chan struct{}, 1)}}
		n.gater = newGater(nobody, nil)
		for i := range authors {
			other := newFakeLog(c.keys[0])
			head, raw := other.write(fmt.Append(nil, i))
			n.inbox.add(peer.ID(fmt.Sprint(i)), "", &wire.Message{Heads: [][]byte{head.Bytes()}, Blocks: [][]byte{raw}})
		}

		ended := make(chan struct{})
		began := time.Now()
		go func() { defer close(ended); n.processInbox(ctx) }()
		for log.size() < authors {
			time.Sleep(takes)
		}

		if took, most := time.Since(began), authors*takes+2*maxPause; took > most {
			t.Errorf("%d deltas of %d authors were accepted after %s, want at most %s", authors, authors, took, most)
		}
		cancel()
		<-ended
	})
}

func TestInboxKeepsAProposalBesideItsAcknowledgement(t *testing.T) {
	i := inbox{wake: make(chan struct{}, 1)}
	for _, record := range []string{"proposal", "acknowledgement"} {
		i.add("author", "", &wire.Message{CompactionRecords: [][]byte{[]byte(record)}})
	}
	if got := i.take()[0].CompactionRecords; len(got) != 2 {
		t.Errorf("the batch has the records %q, want both", got)
	}
}
