package uplink

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

// endlessQueue is a line whose buffer takes everything, and in which pings wait behind the data.
type endlessQueue struct {
	rate    int // in bytes per second
	mu      sync.Mutex
	free    time.Time
	longest time.Duration
}

func (q *endlessQueue) add(bytes int) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := max(0, time.Until(q.free)) + time.Duration(bytes)*time.Second/time.Duration(q.rate)
	q.free, q.longest = time.Now().Add(queued), max(q.longest, queued)
	return queued
}

func (q *endlessQueue) Ping(ctx context.Context, _ peer.ID) (time.Duration, error) {
	took := q.add(0) + 60*time.Millisecond
	return took, wait.Sleep(ctx, took)
}

// yamux drops a connection whose queue is longer than ten seconds.
func TestQueueStaysShortOnAnyLine(t *testing.T) {
	block := make([]byte, 256<<10)
	for _, rate := range []int{4 << 10, 16 << 10, 256 << 10, 2 << 20} {
		for _, yields := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				line := &endlessQueue{rate: rate}
				tasks := wait.NewTasks()
				defer tasks.Stop()
				var mux ask.Mux
				local := NewLocal(LocalConfig{}, func(context.Context, cid.Cid) ([]byte, error) { return block, nil })
				New(&mux, Config{Local: local, Lines: lines.New(line), Tasks: tasks, Limits: lines.NewLimits(0), Yields: func() bool { return yields }})

				args := BlocksArgs{Root: ipfsclienttest.CID(0)}
				for i := range uint64(4 + 20*rate/len(block)) {
					args.CIDs = append(args.CIDs, ipfsclienttest.CID(i))
				}
				request, err := BlocksRequest.Request(args)
				began := time.Now()
				if err == nil {
					err = mux.Answer(t.Context(), "bob", request, func(frame []byte) error { line.add(len(frame)); return nil })
				}

				floor := time.Duration(len(args.CIDs)*len(block)/rate) * time.Second
				if took := line.free.Sub(began); err != nil || line.longest > 7*time.Second || took > 2*floor {
					t.Errorf("%d B/s, yields %t: a queue of %s, and %s for %s: %v", rate, yields, line.longest, took, floor, err)
				}
			})
		}
	}
}
