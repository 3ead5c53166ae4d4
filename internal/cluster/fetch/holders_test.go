//go:build secondtier

package fetch_test

import (
	"bytes"
	"context"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/internal/work/wait"
)

// holderLine is the line from a holder to the reader.
type holderLine struct {
	rate   int  // in bytes per second
	diesAt int  // number of bytes after which the line carries nothing, or 0
	lacks  bool // whether the member lacks the file
	isNear bool
}

// meteredLine carries the answers of one member, one frame after the other.
type meteredLine struct {
	holderLine
	mu   sync.Mutex
	free time.Time
	sent int
}

func (l *meteredLine) roundTrip() time.Duration {
	if l.isNear {
		return time.Millisecond
	}
	return roundTrip
}

// reserve returns how long a frame takes to arrive.
func (l *meteredLine) reserve(bytes int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.diesAt > 0 && l.sent >= l.diesAt {
		return time.Hour
	}
	l.sent += bytes
	l.free = time.Now().Add(max(0, time.Until(l.free)) + time.Duration(bytes)*time.Second/time.Duration(l.rate))
	return time.Until(l.free)
}

func (l *meteredLine) carry(ctx context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		time.Sleep(l.roundTrip())
		for frame, err := range frames {
			if err == nil {
				err = wait.Sleep(ctx, l.reserve(len(frame)))
			}
			if !yield(frame, err) || err != nil {
				return
			}
		}
	}
}

// meteredNetwork answers pings as its lines would.
type meteredNetwork struct {
	*memberstest.Network
	lines map[peer.ID]*meteredLine
}

func (n meteredNetwork) Ping(_ context.Context, id peer.ID) (time.Duration, error) {
	return n.lines[id].roundTrip(), nil
}

func TestReadingSpreadsOverTheHolders(t *testing.T) {
	tiertest.Second(t, "reads 24 MB in each case")
	const mb = 1 << 20
	content := make([]byte, 24*mb)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	usual := holderLine{rate: 2 * mb}

	for _, tt := range []struct {
		name     string
		lines    []holderLine
		took     time.Duration // at most
		repeated int           // bytes that come twice, at most
	}{
		{"equal lines", []holderLine{usual, usual, usual}, 5 * time.Second, 0},
		{"unequal lines", []holderLine{usual, {rate: 4 * mb}, {rate: mb}}, 4500 * time.Millisecond, 0},
		{"a member lacks the file", []holderLine{usual, usual, {rate: mb, lacks: true}}, 7 * time.Second, 0},
		{"a holder is slow", []holderLine{usual, usual, {rate: mb / 20}}, 8 * time.Second, mb},
		{"a holder dies", []holderLine{usual, usual, {rate: 2 * mb, diesAt: 2 * mb}}, 8 * time.Second, mb},
		{"a holder is nearby", []holderLine{usual, usual, {rate: 100 * mb, isNear: true}}, 300 * time.Millisecond, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := memberstest.New(t, 1+len(tt.lines))
				p := r.Peers[0]
				network := meteredNetwork{p.Net, map[peer.ID]*meteredLine{}}
				reader := fetch.New(p.Members, fetch.Config{Self: p.ID(), Clock: p.Monotonic, Log: slog.New(slog.DiscardHandler), State: p.State, Node: p.Node, Network: network})
				defer reader.StopBackground()

				root := memberstest.CID(0)
				for i, l := range tt.lines {
					holder := withFetcher(r.Peers[i+1])
					network.lines[holder.ID()] = &meteredLine{holderLine: l}
					p.Net.Set(i+1, network.lines[holder.ID()].carry)
					if !l.lacks {
						root = holder.add(t, content)
					}
				}

				began := time.Now()
				node, err := unixfs.Open(t.Context(), reader.Reader(t.Context(), root), "/ipfs/"+root.String())
				defer memberstest.Must(t, node, err).Close()
				file := node.(io.Reader)
				if _, err := file.Read(nil); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(began); took > time.Second {
					t.Errorf("the first byte took %s", took)
				}
				got, err := io.ReadAll(file)
				if err != nil || !bytes.Equal(got, content) {
					t.Fatalf("read %d bytes, %v; want the file", len(got), err)
				}

				if took := time.Since(began); took > tt.took {
					t.Errorf("reading took %s, want at most %s", took, tt.took)
				}
				repeated := -len(content) - 64<<10 // the inner blocks and the framing
				for _, l := range network.lines {
					l.mu.Lock()
					repeated += l.sent
					l.mu.Unlock()
				}
				if repeated > tt.repeated {
					t.Errorf("%d bytes came twice, want at most %d", repeated, tt.repeated)
				}
			})
		})
	}
}
