package publicnodes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"
)

// nodeAt returns the address of a node whose ID follows from its place.
func nodeAt(place string) ma.Multiaddr {
	id, _ := multihash.Sum([]byte(place), multihash.SHA2_256, -1) // cannot fail for this function
	return ma.StringCast(place + "/p2p/" + peer.ID(id).String())
}

// nodesIn returns nodes in different subnets of a /8.
func nodesIn(first, count int) (out []ma.Multiaddr) {
	for i := range count {
		out = append(out, nodeAt(fmt.Sprintf("/ip4/%d.%d.0.1/tcp/4001", first, i)))
	}
	return out
}

func configured() peer.AddrInfo { return infoOf(nodeAt("/ip4/9.0.0.1/tcp/4001")) }

// search connects while only the given nodes answer, and takes ten seconds. Other dials hang.
func search(l *List, alive ...ma.Multiaddr) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stop, err := l.connect(ctx, Entries, func(ctx context.Context, p peer.AddrInfo) error {
		if slices.ContainsFunc(alive, func(a ma.Multiaddr) bool { return idOf(a) == p.ID }) {
			return nil
		}
		<-ctx.Done()
		return errors.New("no answer")
	})
	time.Sleep(10 * time.Second)
	stop()
	return err
}

func has(l *List, a ma.Multiaddr) bool { return slices.ContainsFunc(l.Proven(maxProven), a.Equal) }

func TestStrangersCannotPushOutWorkingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(configured())
		honest := nodesIn(11, 16)
		l.Prove(honest)
		for i := 20; i < 30; i++ {
			strangers := nodesIn(i, 100)
			l.Prove(strangers)
			l.Hint(FromMember, strangers)
			if err := search(l, slices.Concat(honest, strangers)...); err != nil {
				t.Fatal(err)
			}
		}

		for _, a := range honest {
			if !has(l, a) {
				t.Errorf("%s has lost its place", a)
			}
		}
		if n := len(l.Proven(1000)); n > maxProven { // the last search can drop a stranger that no longer answers
			t.Errorf("%d nodes", n)
		}

		known, _ := l.dialOrder()
		if !slices.ContainsFunc(honest, func(a ma.Multiaddr) bool { return idOf(a) == known[1].ID }) {
			t.Error("the second dial is not for one of the oldest nodes")
		}
	})
}

func TestPlacesOfOneSearch(t *testing.T) {
	for name, tc := range map[string]struct {
		addrs []ma.Multiaddr
		want  int
	}{
		"many subnets": {nodesIn(11, 100), maxNew},
		"one /16":      {[]ma.Multiaddr{nodeAt("/ip4/11.1.1.1/tcp/1"), nodeAt("/ip4/11.1.2.1/udp/1/quic-v1")}, 1},
		"one /32":      {[]ma.Multiaddr{nodeAt("/ip6/2a01:1:1::1/tcp/1"), nodeAt("/ip6/2a01:1:2::1/tcp/1")}, 1},
		"not public":   {[]ma.Multiaddr{nodeAt("/ip4/192.168.1.1/tcp/80"), nodeAt("/dns4/example.org/tcp/1"), nil}, 0},
	} {
		l := New(configured())
		l.Prove(tc.addrs)
		if got := l.Proven(maxProven); len(got) != tc.want {
			t.Errorf("%s: proven nodes = %s, want %d", name, got, tc.want)
		}
	}
}

func TestNodeLeavesAfterThreeMissesWhileOthersAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(configured())
		nodes := nodesIn(11, 2)
		l.Prove(nodes)
		for range 5 {
			if search(l) == nil || !l.NeedsHints() {
				t.Fatal("connected while offline")
			}
		}

		for missed := range maxMissed {
			if !has(l, nodes[1]) {
				t.Fatalf("forgotten after %d misses", missed)
			}
			if err := search(l, nodes[0]); err != nil || l.NeedsHints() {
				t.Fatal("not connected:", err)
			}
		}
		if !has(l, nodes[0]) || has(l, nodes[1]) {
			t.Errorf("remembers %s", l.Proven(maxProven))
		}
	})
}

func TestOneLivingHintIsEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(configured())
		living := nodesIn(12, 1)
		l.Prove(nodesIn(11, 16))
		l.Hint(FromInvite, living)
		l.Hint(FromKubo, nodesIn(13, 100))
		if err := search(l, living...); err != nil {
			t.Error(err)
		}
	})
}

func TestWhatSurvivesRestart(t *testing.T) {
	own := configured()
	other := infoOf(nodeAt("/ip4/10.0.0.1/tcp/4001"))
	usual := dht.GetDefaultBootstrapPeerAddrInfos()
	for name, tc := range map[string]struct {
		before, after []peer.AddrInfo
		content       string // replaces the file
		want          int
	}{
		"same nodes":     {[]peer.AddrInfo{own}, []peer.AddrInfo{own}, "", 3},
		"a further node": {usual, append([]peer.AddrInfo{own}, usual...), "", 3},
		"other defaults": {usual[:1], usual[1:], "", 3},
		"private nodes":  {usual, []peer.AddrInfo{other}, "", 0},
		"no nodes":       {usual, nil, "", 0},
		"cut off":        {usual, usual, `{"origin":["default"],"proven":[{"ad`, 0},
		"empty entries":  {usual, usual, `{"origin":["default"],"proven":[{},null],"hints":{"kubo":[null]}}`, 0},
	} {
		path := filepath.Join(t.TempDir(), "nodes")
		log := slog.New(slog.DiscardHandler)
		Open(path, tc.before, log).Prove(nodesIn(11, 3))
		if tc.content != "" {
			if err := os.WriteFile(path, []byte(tc.content), 0o600); err != nil {
				t.Fatal(err)
			}
		}

		l := Open(path, tc.after, log)
		if got := l.Proven(maxProven); len(got) != tc.want || (l == nil) != (tc.after == nil) {
			t.Errorf("%s: proven nodes = %s, list is nil: %t; want %d, %t", name, got, l == nil, tc.want, tc.after == nil)
		}
	}
}
