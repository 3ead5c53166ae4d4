package gossip

import (
	"encoding/binary"
	"testing"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"google.golang.org/protobuf/proto"

	"github.com/pinfold/pinfold/gossip/internal/wire"
)

func TestReplayedHeartbeatKeepsNobodyOnline(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 4) // one member is missing, so the others sign their heartbeats
		a := c.start(c.keys[0], nil)
		victim := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, victim)

		liar, topic := c.hostOnTopic(t, 2, a)
		heard, err := topic.Subscribe()
		if err != nil {
			t.Fatal(err)
		}
		var recorded *pubsub.Message
		for recorded == nil || recorded.GetFrom() != victim.ID() {
			if recorded, err = heard.Next(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		rpc, err := proto.Marshal(&pb.RPC{Publish: []*pb.Message{recorded.Message}})
		if err != nil {
			t.Fatal(err)
		}

		victim.stop()
		time.Sleep(10 * time.Minute) // pubsub has forgotten the message
		died := a.state(victim.ID()).LastSeen
		if err := liar.Connect(t.Context(), a.info()); err != nil {
			t.Fatal(err)
		}
		s, err := liar.NewStream(t.Context(), a.ID(), pubsub.GossipSubID_v11)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if _, err := s.Write(append(binary.AppendUvarint(nil, uint64(len(rpc))), rpc...)); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Second)
		if seen := a.state(victim.ID()).LastSeen; seen != died {
			t.Errorf("the dead member was last seen %v ago, want %v", time.Since(seen), time.Since(died))
		}
	})
}

func TestWhichForwardedHeartbeatsCount(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, row := range []struct {
		name       string
		mark, sent time.Duration // from now
		want       bool
	}{
		{"newer than the mark, from a slow clock", -48 * time.Hour, -47 * time.Hour, true},
		{"the mark itself", -time.Hour, -time.Hour, false},
		{"older than a mark that is a year old", -365 * 24 * time.Hour, -366 * 24 * time.Hour, false},
		{"from a clock that was set back to the right time", 24 * time.Hour, -time.Minute, true},
		{"from a fast clock, before the mark", 24 * time.Hour, 23 * time.Hour, false},
	} {
		h := &wire.Heartbeat{Number: uint64(now.Add(row.sent).UnixMicro())}
		if got := isFresh(h, uint64(now.Add(row.mark).UnixMicro()), now); got != row.want {
			t.Errorf("%s: isFresh = %t, want %t", row.name, got, row.want)
		}
	}
}
