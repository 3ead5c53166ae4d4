//go:build secondtier

package testnet_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	chaosPins = flag.Int("chaos.pins", 90, "number of pins in TestPinWhileKillingPeersAndKubos")
	chaosSeed = flag.Uint64("chaos.seed", 1, "seed that decides what is killed")
	chaosCalm = flag.Bool("chaos.calm", false, "kill nothing, to measure the speed")
)

// chaos is a cluster of three peers with Kubo. The test kills both.
type chaos struct {
	t     *testing.T
	net   *testnet.Network
	kubos []*kubotest.Daemon
	nodes []*ipfsclient.Client
	cids  []cid.Cid
	owned []map[cid.Cid]pinset.NodePin // pins on each node that pinfold did not make
	pinAt func(ctx context.Context, n int, k cid.Cid) error

	acknowledged atomic.Int64
}

// In the end, pinfold must have pinned each file once on every node, and the pins of the
// nodes' owners must be unchanged.
func TestPinWhileKillingPeersAndKubos(t *testing.T) {
	t.Parallel()
	tiertest.Second(t, "starts Kubo")

	c := newChaos(t)
	c.net = testnettest.Start(t, testnet.Options{Peers: 3, APIs: []string{c.kubos[0].API, c.kubos[1].API, c.kubos[2].API}})
	c.pinAt = func(ctx context.Context, n int, k cid.Cid) error {
		_, err := clienttest.Pin(ctx, c.net.Peers[n].Client, pinset.Pin{CID: k, Name: "chaos", Replication: pinset.Replication{Min: 3, Max: 3}}, "")
		return err
	}
	c.measure("pinfold", c.awaitCopies)
	for i := range c.nodes {
		c.checkNode(i)
	}
}

// newChaos starts three Kubos, each of which has a third of the files.
func newChaos(t *testing.T) *chaos {
	c := &chaos{t: t}
	for range 3 {
		k := kubotest.Start(t, kubotest.Unix(t)) // keeps its address after a restart
		node, err := ipfsclient.New(ipfsclient.Config{API: k.API})
		if err != nil {
			t.Fatal(err)
		}
		c.kubos = append(c.kubos, k)
		c.nodes = append(c.nodes, node)
	}
	c.addFiles()
	c.pinAsOwner()
	return c
}

// measure pins all files, and logs the speed. await waits until the cluster reports that all
// copies exist.
func (c *chaos) measure(who string, await func()) {
	c.t.Helper()
	start := time.Now()
	kubos, others := processorTime()
	c.pinAll()
	accepted := time.Since(start)
	c.awaitNodes()
	pinned := time.Since(start)
	kubosNow, othersNow := processorTime()
	await()
	reported := time.Since(start)
	perPin := func(spent time.Duration) time.Duration {
		return (spent / time.Duration(len(c.cids))).Round(10 * time.Microsecond)
	}
	c.t.Logf("%s: %d pins with three copies: %.1f pins/s; accepted after %v, pinned after %v, reported after %v; processor time per pin: %v, and %v in Kubo",
		who, len(c.cids), float64(len(c.cids))/pinned.Seconds(), accepted.Round(time.Millisecond), pinned.Round(time.Millisecond), reported.Round(time.Millisecond), perPin(othersNow-others), perPin(kubosNow-kubos))
}

// addFiles adds a third of the files to each Kubo, without pins.
func (c *chaos) addFiles() {
	c.cids = make([]cid.Cid, *chaosPins)
	for n, node := range c.nodes {
		var entries []files.DirEntry
		for i := n; i < len(c.cids); i += len(c.nodes) {
			entries = append(entries, files.FileEntry(fmt.Sprint(i), files.NewBytesFile(testnettest.Blob(i, 1000))))
		}

		for a, err := range node.Add(c.t.Context(), files.NewSliceDirectory(entries), pinset.AddOptions{CIDVersion: 1}, "") {
			if err != nil {
				c.t.Fatal(err)
			}
			var i int
			if _, err := fmt.Sscan(a.Path, &i); err != nil || !a.CID.Defined() {
				c.t.Fatalf("added %+v, want a CID and a number as its path: %v", a, err)
			}
			c.cids[i] = a.CID
		}
	}
}

// pinAsOwner pins some files on each node under other names.
func (c *chaos) pinAsOwner() {
	c.owned = make([]map[cid.Cid]pinset.NodePin, len(c.nodes))
	for n, node := range c.nodes {
		c.owned[n] = map[cid.Cid]pinset.NodePin{}
		for p, err := range node.Pins(c.t.Context()) {
			if err != nil {
				c.t.Fatal(err)
			}
			c.owned[n][p.CID] = p
		}

		for i := n; i < len(c.cids); i += 9 {
			p := pinset.NodePin{CID: c.cids[i], Name: fmt.Sprintf("mine %d", i)}
			if err := node.Pin(c.t.Context(), p.CID, pinset.PinOptions{Name: p.Name}); err != nil {
				c.t.Fatal(err)
			}
			c.owned[n][p.CID] = p
		}
	}
}

// pinAll pins all files at different peers, and kills processes meanwhile.
func (c *chaos) pinAll() {
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	work := make(chan cid.Cid)
	var pinners sync.WaitGroup
	for w := range 8 {
		pinners.Go(func() {
			for k := range work {
				c.pin(ctx, w, k)
			}
		})
	}

	rnd := rand.New(rand.NewPCG(*chaosSeed, 0))
	step := max(1, min(len(c.cids)/9, 300))
	for i, k := range c.cids {
		if i%step == step-1 && !*chaosCalm {
			c.kill(rnd.IntN(2 * len(c.kubos)))
		}
		work <- k
	}

	close(work)
	pinners.Wait()
}

func (c *chaos) pin(ctx context.Context, w int, k cid.Cid) {
	ctx, cancel := context.WithTimeout(ctx, 3*testnettest.Timeout)
	defer cancel()
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()

	for {
		w++
		call, end := context.WithTimeout(ctx, 10*time.Second)
		err := c.pinAt(call, w%len(c.kubos), k)
		end()
		if err == nil {
			c.acknowledged.Add(1)
			return
		}

		select {
		case <-again.C:
		case <-ctx.Done():
			c.t.Errorf("no peer accepts the pin of %s: %v", k, err)
			return
		}
	}
}

// kill kills a Kubo or a pinfold process, and starts it again.
func (c *chaos) kill(which int) {
	c.t.Helper()
	n := which / 2
	if which%2 == 0 {
		c.t.Logf("killing Kubo %[2]d after %[1]d pins", c.acknowledged.Load(), n+1)
		k := c.kubos[n]
		k.Kill()
		k.Start()
		return
	}

	c.t.Logf("killing pinfold %[2]d after %[1]d pins", c.acknowledged.Load(), n+1)
	p := c.net.Peers[n]
	if err := p.Kill(); err != nil {
		c.t.Fatal(err)
	}
	if err := p.Start(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// awaitNodes waits until every Kubo has all pins. It lists them at most a tenth of the time, so
// that it does not slow down the test.
func (c *chaos) awaitNodes() {
	c.t.Helper()
	wanted := map[cid.Cid]bool{}
	for _, k := range c.cids {
		wanted[k] = true
	}

	within := testnettest.Timeout + time.Duration(len(c.cids))*time.Second
	for n, node := range c.nodes {
		var nextTry time.Time
		kubotest.Eventually(c.t, within, fmt.Sprintf("Kubo %d has all pins", n+1), func() error {
			if time.Now().Before(nextTry) {
				return errors.New("waiting before the next list")
			}
			began := time.Now()
			have := map[cid.Cid]bool{}
			for p, err := range node.Pins(c.t.Context()) {
				if err != nil {
					return err
				}
				if w, _ := wrapper.Parse(p.CID); p.Mode == pinset.Recursive && wanted[w.Item] {
					have[w.Item] = true
				}
			}

			nextTry = time.Now().Add(9 * time.Since(began))
			if len(have) < len(c.cids) {
				return fmt.Errorf("%d of %d", len(have), len(c.cids))
			}
			return nil
		})
	}
}

// awaitCopies waits until the cluster reports three copies of every pin.
func (c *chaos) awaitCopies() {
	c.t.Helper()
	within := 2*testnettest.Timeout + time.Duration(len(c.cids))*200*time.Millisecond // a copy on Kubo counts after a minute
	kubotest.Eventually(c.t, within, "all pins have three copies", func() error {
		for s, err := range c.net.Peers[0].Client.StatusAll(c.t.Context(), nil, nil) {
			if err != nil {
				return err
			}
			if s.Copies != 3 || s.Short > 0 {
				return fmt.Errorf("%s: %d copies, %+v", s.CID, s.Copies, s.Holdings)
			}
		}
		return nil
	})
}

// checkNode compares the pins of a Kubo with the expected ones.
func (c *chaos) checkNode(n int) {
	marked := map[cid.Cid]int{}
	mine := map[cid.Cid]pinset.NodePin{}
	for p, err := range c.nodes[n].Pins(c.t.Context()) {
		if err != nil {
			c.t.Fatal(err)
		}
		switch w, isWrapper := wrapper.Parse(p.CID); {
		case isWrapper && strings.HasSuffix(p.Name, " chaos"):
			marked[w.Item]++
		default:
			if _, twice := mine[p.CID]; twice {
				c.t.Errorf("Kubo %d: duplicate pin: %+v", n+1, p)
			}
			mine[p.CID] = p
		}
	}

	if !maps.Equal(mine, c.owned[n]) {
		c.t.Errorf("Kubo %d: pins of the owner: %v, want %v", n+1, mine, c.owned[n])
	}
	for _, k := range c.cids {
		if marked[k] != 1 {
			c.t.Errorf("Kubo %d: %s has %d pins by pinfold, want 1", n+1, k, marked[k])
		}
		delete(marked, k)
	}

	if len(marked) > 0 {
		c.t.Errorf("Kubo %d: unexpected pins by pinfold: %v", n+1, marked)
	}
}
