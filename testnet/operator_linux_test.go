//go:build secondtier

package testnet_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	dayPins     = flag.Int("day.pins", 100_000, "number of pins in BenchmarkOperatorsDay")
	dayTaken    = flag.Int("day.taken", 3000, "number of its pins that the members take over; all of them take hours")
	batchPins   = flag.Int("batch.pins", 5000, "number of pins in each step of BenchmarkBatches")
	rescueItems = flag.Int("rescue.items", 60_000, "number of addresses in BenchmarkRescue")
)

// BenchmarkOperatorsDay moves the pins of an ipfs-cluster with three peers and two copies to pinfold, and then changes the
// cluster as its operator would. It prints a table. The Kubos are simulated, so the figures are pinfold's own.
func BenchmarkOperatorsDay(b *testing.B) {
	const oldPeers = 3
	for b.Loop() {
		c := newBenchCluster(b, testnettest.Exe)
		kubos := c.simulateKubos(b)
		holders := func(i int) []*ipfsclienttest.Fake {
			return slices.Delete(slices.Clone(kubos[:oldPeers]), i%oldPeers, i%oldPeers+1)
		}

		all := simulatedCIDs(0, *dayPins)
		for i, k := range all {
			c.numbers.Store(k.String(), uint64(i))
			for _, kubo := range holders(i) {
				must(b, kubo.Pin(b.Context(), k, pinset.PinOptions{}))
			}
		}

		// Each old peer has the ID of its Kubo.
		oldHolders := func(i int) []peer.ID { return []peer.ID{holders(i)[0].ID(), holders(i)[1].ID()} }
		export := writeExport(b, all, 2, oldHolders)
		o := newOperator(b, testnet.Options{Peers: oldPeers, APIs: c.kubos, Env: []string{"PINFOLD_IPFS_DEDICATED=true"}})
		o.step("`state import`", func() {
			args := []string{"state", "import", export}
			for i, p := range o.members {
				args = append(args, "--old-peer", kubos[i].ID().String()+"="+p.Name)
			}
			o.run(0, args...)
			o.awaitSafe(len(all))
		})
		for i := range oldPeers {
			if n := c.pinned[i].Load(); n > 0 {
				b.Errorf("Kubo %d got %d new pins during the import", i, n)
			}
		}

		taken := all[:min(*dayTaken, len(all))]
		export = writeExport(b, taken, 2, oldHolders)
		o.step("`state take-over` of "+humanize.Comma(int64(len(taken)))+" of the pins", func() {
			inParallel(b, oldPeers, oldPeers, func(i int) error {
				return o.try(i, "state", "take-over", "--yes", "--old-peer", kubos[i].ID().String(), export)
			})
			o.awaitSafe(len(all))
		})

		must(b, o.members[0].Quit(b.Context()))
		o.step("a start", func() {
			must(b, o.members[0].Start(b.Context()))
			o.awaitSafe(len(all))
		})
		o.step("`status`", func() { o.run(0, "status") })
		o.step("`pin ls`", func() { o.run(0, "pin", "ls") })

		export = writeExport(b, all, 3, nil)
		o.step("a third copy of everything", func() {
			o.run(0, "state", "import", "--replace", export)
			o.awaitSafe(len(all))
		})

		must(b, o.network.AddPeer(b.Context(), ""))
		o.members = slices.Clone(o.network.Peers)
		o.step("a fourth member gets its share", func() { o.awaitSafe(len(all)) })

		dead := o.members[1]
		o.members = slices.Delete(o.members, 1, 2)
		must(b, dead.Kill())
		o.step("a dead member is evicted, and its copies replaced", func() {
			o.run(0, "peers", "evict", "--yes", dead.Name)
			o.awaitSafe(len(all))
		})

		half := len(all) / 2
		o.step("`pin rm` of half the pins", func() {
			o.run(0, withCIDs(all[:half], "pin", "rm", "--force")...)
			o.awaitSafe(len(all) - half)
		})
	}
}

// BenchmarkBatches compares an import with commands that have as many arguments, and with single removals. The members
// are paused, so that they fetch nothing. It prints a table for each program.
func BenchmarkBatches(b *testing.B) {
	const singles = 500
	forEachProgram(b, fmt.Sprint("pins=", *batchPins), func(b *testing.B, c *benchCluster) {
		o := newOperator(b, testnet.Options{Peers: 3, APIs: c.kubos, Exe: c.exe})
		for i := range o.members {
			o.run(i, "queue", "pause")
		}

		imported := simulatedCIDs(0, *batchPins)
		export := writeExport(b, imported, 2, nil)
		o.step("`state import`", func() { o.run(0, "state", "import", export) })
		o.step(fmt.Sprint(singles, " single removals"), func() {
			for _, k := range imported[:singles] {
				o.run(0, "pin", "rm", "--force", k.String())
			}
		})
		o.run(0, withCIDs(imported[singles:], "pin", "rm", "--force")...) // reports cost more with longer queues
		newMeter(b, o.members).awaitRest()

		added := simulatedCIDs(*batchPins, *batchPins)
		o.step("`pin add`", func() { o.run(0, withCIDs(added, "pin", "add")...) })
		o.step("`pin rm`", func() { o.run(0, withCIDs(added, "pin", "rm", "--force")...) })
	})
}

// BenchmarkRescue lets five members with embedded nodes keep a list of a stranger's CIDs. A real Kubo has nine in ten, and
// nobody has the others. It prints a table.
func BenchmarkRescue(b *testing.B) {
	for b.Loop() {
		stranger := kubotest.Start(b)
		live := simulatedCIDs(0, *rescueItems-*rescueItems/10)
		c := newBenchCluster(b, testnettest.Exe)
		inParallel(b, realClients, len(live), func(i int) error {
			return c.post(rpcURL(stranger, "block/put"), ipfsclienttest.Data(uint64(i)))
		})

		addresses := withCIDs(simulatedCIDs(0, *rescueItems))
		slices.Sort(addresses) // mixes the dead ones in
		file := filepath.Join(b.TempDir(), "list.txt")
		must(b, os.WriteFile(file, []byte(strings.Join(addresses, "\n")), 0o600))

		o := newOperator(b, testnet.Options{Peers: 5})
		o.run(0, "policy", "set", "replication=2..3")
		o.step("`list add`, until all that exists is safe", func() {
			o.run(0, "list", "add", "--origins", stranger.Addresses()[0], "art", file)
			o.await("the live addresses are safe", func() error {
				all, err := o.members[0].Client.Get(b.Context(), lists.All)
				if err == nil && all[0].Counts[pinset.StateSafe] < len(live) {
					err = fmt.Errorf("counts = %v", all[0].Counts)
				}
				return err
			})
		})
		o.step("`list show`", func() { o.run(0, "list", "show", "--csv", "art") })
		o.step("`list rm`", func() { o.run(0, "list", "rm", "--force", "art") })
	}
}

// operator types commands, and prints what they cost the members.
type operator struct {
	b       *testing.B
	network *testnet.Network
	members []*testnet.Peer // those that run
}

func newOperator(b *testing.B, opts testnet.Options) *operator {
	n := testnettest.Start(b, opts)
	fmt.Print("\n| step | time | processor time of each member | largest peak of memory |\n|---|--:|--:|--:|\n")
	return &operator{b: b, network: n, members: slices.Clone(n.Peers)}
}

// step prints a row of the table.
func (o *operator) step(what string, do func()) {
	cost := newMeter(o.b, o.members).measure(do)

	var seconds []string
	var peakKB uint64
	for _, u := range cost.peers {
		seconds = append(seconds, fmt.Sprintf("%.1f", u.cpu.Seconds()))
		peakKB = max(peakKB, u.peakKB)
	}
	fmt.Printf("| %s | %.1f s | %s s | %d MB |\n", what, cost.took.Seconds(), strings.Join(seconds, ", "), peakKB*1024/1e6)
}

func (o *operator) run(member int, args ...string) {
	o.b.Helper()
	must(o.b, o.try(member, args...))
}

func (o *operator) try(member int, args ...string) error {
	var errs bytes.Buffer
	if code := testnettest.PeerIn(o.b, o.members[member].Dir).RunInto(o.b.Context(), io.Discard, &errs, args...); code != 0 {
		return fmt.Errorf("pinfold %.200s: exit code %d\n%.2000s", strings.Join(args, " "), code, errs.String())
	}
	return nil
}

// await polls rarely, because each question makes a member count its copies.
func (o *operator) await(what string, check func() error) {
	const interval, timeout = 2 * time.Second, time.Hour
	var err error
	for range timeout / interval {
		<-time.After(interval)
		if err = check(); err == nil {
			return
		}
	}
	o.b.Fatalf("waiting until %s: %v", what, err)
}

// awaitSafe waits until no member has work left, and each one says that all items are safe.
func (o *operator) awaitSafe(items int) {
	o.await("all is safe", func() error {
		for _, p := range o.members {
			q, err := p.Client.Call(o.b.Context(), api.GetQueue, api.QueueQuery{Limit: 1})
			if err != nil || len(q.Running)+q.Waiting > 0 {
				return fmt.Errorf("%s has %d jobs: %v", p.Name, q.Waiting, err)
			}
		}

		for _, p := range o.members {
			for view, err := range p.Client.Stream(o.b.Context(), overview.Follow, overview.Query{}) {
				if err != nil || view.Counting || view.Coming > 0 || view.Items != items || view.Counts[pinset.StateSafe] != items {
					return fmt.Errorf("%s says %q: %v", p.Name, view.Title, err)
				}
			}
		}
		return nil
	})
}

func simulatedCIDs(first, count int) (all []cid.Cid) {
	for i := range count {
		all = append(all, ipfsclienttest.CID(uint64(first+i)))
	}
	return all
}

func withCIDs(cids []cid.Cid, args ...string) []string {
	for _, k := range cids {
		args = append(args, k.String())
	}
	return args
}

// writeExport writes what `ipfs-cluster-service state export` would, and returns the file's path. holders can be nil.
func writeExport(b *testing.B, cids []cid.Cid, copies int, holders func(i int) []peer.ID) string {
	var lines bytes.Buffer
	for i, k := range cids {
		line := map[string]any{
			"cid": k.String(), "name": fmt.Sprint("site/", i), "type": "pin", "mode": "recursive", "max_depth": -1,
			"replication_factor_min": copies, "replication_factor_max": copies, "timestamp": "2024-05-01T12:00:00Z",
		}
		if holders != nil {
			line["allocations"] = holders(i)
		}
		must(b, json.NewEncoder(&lines).Encode(line))
	}

	file := filepath.Join(b.TempDir(), "cluster.json")
	must(b, os.WriteFile(file, lines.Bytes(), 0o600))
	return file
}
