package ipfsnode

import (
	"bytes"
	"context"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

func TestMembersDoNotWaitBehindStrangers(t *testing.T) {
	member, stranger := testNode(t), testNode(t)
	source := testNode(t, func(c *Config) {
		c.SendRate = 64 << 10
		c.Public = func() bool { return true }
		c.Allowed = func(id peer.ID) bool { return id == member.swarm.host.ID() }
	})
	connect(t, member, source)
	connect(t, stranger, source)
	small, wanted := noise(1, 1000), noise(2, 1<<20)
	if got := read(t, stranger, "/ipfs/"+add(t, source, file(small), pinset.AddOptions{}, "small").String()); !bytes.Equal(got, small) {
		t.Fatal("the stranger has got other data")
	}
	if ledger := source.Ledger(stranger.swarm.host.ID()); ledger.Sent < 1000 {
		t.Errorf("the ledger lacks what the stranger has got: %+v", ledger)
	}

	_, limit := source.SendLimits()
	limit.SetLimit(1)                                      // so whoever waits for this limit waits for days
	limit.ReserveN(time.Now(), int(limit.Tokens())-20_000) // the rest is enough for the root block, but for no leaf
	large := add(t, source, file(noise(3, 8<<20)), pinset.AddOptions{}, "large")
	ctx, stop := context.WithCancel(t.Context())
	var fetching sync.WaitGroup
	defer fetching.Wait()
	defer stop()

	fetching.Go(func() {
		for range stranger.DAG(ctx, large) {
		}
	})
	for deadline := time.Now().Add(tiertest.Hang); limit.Tokens() > -100_000; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the stranger does not wait for the strangers' limit")
		}
	}

	root := add(t, source, file(wanted), pinset.AddOptions{}, "wanted")
	fetch, cancel := context.WithTimeout(t.Context(), tiertest.Hang)
	defer cancel()
	if err := member.Pin(fetch, root, pinset.PinOptions{}); err != nil {
		t.Fatalf("the member waits behind the stranger: %v", err)
	}
	if got := read(t, member, "/ipfs/"+root.String()); !bytes.Equal(got, wanted) {
		t.Errorf("the member has got %d other bytes", len(got))
	}
}
