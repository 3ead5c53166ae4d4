//go:build secondtier

package commands

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// awaitCopies waits until all peers agree on the number of pins, and every pin has enough
// copies.
func awaitCopies(t *testing.T, n *testnet.Network, count int) {
	t.Helper()
	kubotest.Eventually(t, testnettest.Timeout, fmt.Sprintf("all agree on %d pins that have their copies", count), func() error {
		digest := ""
		for _, p := range n.Peers {
			a, err := p.Client.Get(t.Context(), members.GetAgreement)
			if err != nil {
				return err
			}
			if digest == "" {
				digest = a.Digest
			}
			if a.Digest != digest || a.Agree != len(n.Peers) || int(a.Count) != count {
				return fmt.Errorf("%s: %+v, want digest %s", p.Name, a, digest)
			}

			for sum, err := range p.Client.StatusAll(t.Context(), nil, nil) {
				if err != nil {
					return err
				}
				if sum.Short > 0 {
					return fmt.Errorf("%s: %s has %d copies, %d too few: %+v", p.Name, sum.CID, sum.Copies, sum.Short, sum.Holdings)
				}
			}
		}
		return nil
	})
}

func allRead(t *testing.T, n *testnet.Network, c cid.Cid, want []byte) {
	t.Helper()
	for _, p := range n.Peers {
		if got, err := testnettest.Read(t.Context(), p, c); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %s at %s: %d bytes, %v, want %d bytes", c, p.Name, len(got), err, len(want))
		}
	}
}

func TestAddedFileIsReadableAtEveryPeer(t *testing.T) {
	tiertest.Second(t, "waits for several real peers")
	t.Parallel()
	n := testnettest.Start(t, testnet.Options{Peers: 3})
	content := testnettest.Blob(1, 2_000_000)
	root := testnettest.Add(t, n.Peers[0], content, 2)
	awaitCopies(t, n, 1)
	allRead(t, n, root, content)
}

func TestAddedFileSurvivesKill9(t *testing.T) {
	tiertest.Second(t, "waits for several real peers")
	t.Parallel()
	n := testnettest.Start(t, testnet.Options{Peers: 2})
	adder := n.Peers[0]
	content := testnettest.Blob(2, 3_000_000)
	root := testnettest.Add(t, adder, content, 2)
	if err := adder.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := adder.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := adder.Client.GC(t.Context()); err != nil {
		t.Fatalf("collect garbage: %v", err)
	}

	awaitCopies(t, n, 1)
	allRead(t, n, root, content)
}

func TestPinOnBothSidesOfASplit(t *testing.T) {
	tiertest.Second(t, "waits for several real peers")
	t.Parallel()
	n := testnettest.Start(t, testnet.Options{Peers: 3})
	p1, p3 := n.Peers[0], n.Peers[2]
	before := testnettest.Blob(7, 100_000)
	allRead(t, n, testnettest.Add(t, p3, before, 3), before) // now their IPFS nodes are connected
	if err := n.Cut(t.Context(), "p1,p2", "p3"); err != nil {
		t.Fatal(err)
	}

	here, there := testnettest.Blob(3, 100_000), testnettest.Blob(4, 100_000)
	a, b := testnettest.Add(t, p1, here, 2), testnettest.Add(t, p3, there, 2)
	var reads sync.WaitGroup
	for p, c := range map[*testnet.Peer]cid.Cid{p1: b, p3: a} {
		if _, _, err := p.Client.PinOf(t.Context(), c, ""); pinset.KindOf(err) != pinset.KindNotFound {
			t.Errorf("%s knows %s from the other side: %v", p.Name, c, err)
		}
		reads.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			if _, err := testnettest.Read(ctx, p, c); err == nil {
				t.Errorf("%s can read %s from the other side", p.Name, c)
			}
		})
	}
	reads.Wait()

	if err := n.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitCopies(t, n, 3)
	allRead(t, n, a, here)
	allRead(t, n, b, there)
	for _, c := range []cid.Cid{a, b} {
		var want string
		for _, p := range n.Peers {
			_, holders, err := p.Client.PinOf(t.Context(), c, "")
			if err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprint(holders)
			if want == "" {
				want = got
			} else if got != want {
				t.Errorf("allocation of %s at %s: %s, elsewhere %s", c, p.Name, got, want)
			}
		}
	}
}

// One peer pins without a pause, and is killed again and again.
func TestAcknowledgedPinsSurviveKill9(t *testing.T) {
	tiertest.Second(t, "kills a real peer at moments that depend on chance")
	t.Parallel()
	n := testnettest.Start(t, testnet.Options{Peers: 2})
	victim := n.Peers[1]
	var acknowledged []cid.Cid
	for round := range 5 {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan []cid.Cid)
		go func() { done <- pinUntil(ctx, victim, round) }()
		kubotest.Eventually(t, testnettest.Timeout, "some pins are acknowledged", func() error {
			a, err := victim.Client.Get(t.Context(), members.GetAgreement)
			if err == nil && int(a.Count) < len(acknowledged)+20 {
				err = fmt.Errorf("%d pins", a.Count)
			}
			return err
		})
		if err := victim.Kill(); err != nil {
			t.Fatal(err)
		}

		cancel()
		acknowledged = append(acknowledged, <-done...)
		if err := victim.Start(t.Context()); err != nil {
			t.Fatal(err)
		}

		for _, c := range acknowledged {
			if _, _, err := victim.Client.PinOf(t.Context(), c, ""); err != nil {
				t.Fatalf("round %d: acknowledged pin %s is lost: %v", round, c, err)
			}
		}
	}
	t.Logf("%d acknowledged pins, 5 kills, none lost", len(acknowledged))
}

func pinUntil(ctx context.Context, p *testnet.Peer, round int) (acknowledged []cid.Cid) {
	for i := 0; ctx.Err() == nil; i++ {
		h, err := multihash.Sum(fmt.Appendf(nil, "%d/%d", round, i), multihash.SHA2_256, -1)
		if err != nil {
			return acknowledged
		}
		c := cid.NewCidV1(cid.Raw, h)
		if _, err := clienttest.Pin(ctx, p.Client, pinset.Pin{CID: c}, ""); err == nil {
			acknowledged = append(acknowledged, c)
		}
	}
	return acknowledged
}

func TestKuboAndEmbeddedNodesExchangeData(t *testing.T) {
	tiertest.Second(t, "starts Kubo")
	bin := t.TempDir()
	if err := os.Symlink(kubotest.Binary(t), filepath.Join(bin, "ipfs")); err != nil {
		t.Fatal(err)
	}

	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	n := testnettest.Start(t, testnet.Options{Peers: 2, Kubos: 1})
	first, second := n.Peers[0], n.Peers[1]
	a, b := testnettest.Blob(5, 1_500_000), testnettest.Blob(6, 1_500_000)
	fromKubo := testnettest.Add(t, first, a, 2)
	fromEmbedded := testnettest.Add(t, second, b, 2)
	awaitCopies(t, n, 2)
	allRead(t, n, fromKubo, a)
	allRead(t, n, fromEmbedded, b)
}
