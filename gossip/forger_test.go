package gossip

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

// strictEpochs refuses all compaction records.
type strictEpochs struct{ *fakeEpochs }

func (strictEpochs) AddCompactionRecord(context.Context, []byte) (bool, error) {
	return false, errors.New("forged")
}

func hasFinding(entries []health.Finding, code, who string) bool {
	return slices.ContainsFunc(entries, func(e health.Finding) bool { return e.Code == code && strings.Contains(e.Detail, who) })
}

// Health names a member that sends forged compaction records or requests too many heads, and the
// other members are not affected.
func TestHealthNamesPeersWithInvalidMessages(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		a := c.start(c.keys[0], func(_ *Config, d *Deps) {
			e := strictEpochs{&fakeEpochs{}}
			d.Epochs = e
		})
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		topic := c.joinTopicAsMember(t, 2, a)
		p, err := wire.NewPacker()
		if err != nil {
			t.Fatal(err)
		}

		said := byte(0)
		eventually(t, "health names the peer that sends forged records", func() bool {
			said++
			raw, err := p.Pack(&wire.Message{CompactionRecords: [][]byte{{said, 1, 2}}})
			if err == nil {
				err = topic.Publish(t.Context(), raw)
			}
			if err != nil {
				t.Fatal(err)
			}
			return hasFinding(a.Health(), "invalid-message", c.keys[2].ID().String())
		})

		greedy := c.fakePeer(t, 3, func(network.Stream, *wire.Request) {})
		if err := greedy.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}

		s, err := greedy.NewStream(t.Context(), a.ID(), syncProtocol)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Reset()

		want := make([][]byte, wire.MaxHeads+1)
		for i := range want {
			want[i] = cidOf([]byte{byte(i)}).Bytes()
		}

		if err := wire.WriteMessage(s, wire.Request{Heartbeat: wire.Heartbeat{Digest: make([]byte, 32)}, Want: want}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "health names the peer that requests too many heads", func() bool { return hasFinding(a.Health(), "invalid-message", c.keys[3].ID().String()) })
		checkDelivery(t, a, b)

		alarm := healthtest.Raised(t, "invalid-message", a.Health())
		time.Sleep(blameTime + time.Minute)
		alarm.Ended(a.Health())
	})
}
