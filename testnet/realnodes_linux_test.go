//go:build secondtier

package testnet_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

var (
	realRuns    = flag.Int("real.runs", 3, "number of runs of each contender in BenchmarkRealNodes and BenchmarkBetweenHomes")
	realItems   = flag.Int("real.items", 1000, "number of small pins, and of small adds, in BenchmarkRealNodes")
	realSingles = flag.Int("real.singles", 5, "number of its single pins, and of its single adds")
	realMB      = flag.Int("real.mb", 500, "size of its large file in MB")
	realDocs    = flag.String("real.docs", "", "write the table and the chart of either benchmark into this `folder`, such as ../docs")
)

const (
	realClients = 16
	everywhere  = "replication-min=-1&replication-max=-1"
)

// BenchmarkRealNodes measures what a user waits for, on real IPFS nodes, and prints a table.
// The contenders take turns, because the speed of a machine drifts.
func BenchmarkRealNodes(b *testing.B) {
	table := comparison{benchmark: "BenchmarkRealNodes", picture: "benchmarks.svg", notes: []string{
		"ipfs-cluster uses batching, except for the single pin and add. Its newcomer waits up to 10 s for a broadcast.",
		"A backup with pinfold makes two copies, and counts both peers. rsync and restic make one local copy.",
	}}
	for run := range *realRuns {
		for _, who := range contenders() {
			b.Run(fmt.Sprintf("run=%d/%s", run+1, who.name), func(b *testing.B) {
				table.add(who.name, newRealCluster(b, who).measureAll())
				b.ReportMetric(0, "ns/op") // hide ns/op, which includes the time to start the peers
			})
		}
		b.Run(fmt.Sprintf("run=%d/folders", run+1), func(b *testing.B) { measureFolders(b, &table) })
	}
	table.publish(b)
}

// contender is a program with a kind of IPFS node.
type contender struct {
	name, exe string
	embedded  bool
}

func contenders() (all []contender) {
	for _, exe := range programs() {
		if isIPFSCluster(exe) {
			all = append(all, contender{name: "ipfs-cluster", exe: exe})
			continue
		}

		name := filepath.Base(exe)
		if name == "pinfold" && exe != testnettest.Exe {
			name = exe
		}
		all = append(all, contender{name: name + " embedded", exe: exe, embedded: true}, contender{name: name + " on Kubo", exe: exe})
	}
	return all
}

// realCluster is one run of a contender. Clients talk to the first member, and each member keeps everything.
type realCluster struct {
	*benchCluster
	b        *testing.B
	embedded bool
	nodes    []*kubotest.Daemon // empty for embedded nodes
	source   *kubotest.Daemon   // a stranger who has the items that are pinned by CID
	origin   string             // address of source
	items    int                // number of small items so far

	inTrash map[int]int // for each member, the wrappers that its Kubo keeps for the large file
}

func newRealCluster(b *testing.B, who contender) *realCluster {
	c := &realCluster{benchCluster: newBenchCluster(b, who.exe), b: b, embedded: who.embedded, source: kubotest.Start(b)}
	c.origin = c.source.Addresses()[0]
	c.rivalSettings = map[string]any{
		"consensus.crdt.batching.max_batch_age": "1s",
		"consensus.crdt.rebroadcast_interval":   "10s", // by default, a newcomer waits up to a minute
	}
	return c
}

// measureAll grows the cluster from two members to four, and measures each row on the way.
func (c *realCluster) measureAll() []figure {
	c.startNodes(2)
	c.grow(c.b, 2)
	large := c.secondCopy()
	c.inTrash = map[int]int{0: c.smallPins(0), 1: c.smallPins(1)}

	c.rivalSettings["consensus.crdt.batching.max_batch_size"] = 0 // see oneByOne
	c.startNodes(3)
	c.grow(c.b, 3)
	c.settle()
	onePin := c.oneByOne(c.offered(c.newItems(*realSingles)), c.pinItem)
	oneAdd := c.oneByOne(c.newItems(*realSingles), c.addItem)
	pins := c.stream("pins", c.offered(c.newItems(*realItems)), c.pinItem)
	adds := c.stream("adds", c.newItems(*realItems), c.addItem)

	c.startNodes(4)
	c.settle()
	resident := c.memory("VmRSS")
	anonymous := c.memory("RssAnon")
	newcomer := c.newcomer()

	many := humanize.Comma(int64(*realItems))
	return []figure{
		{many + " small pins, until three nodes have all", "s", pins},
		{many + " small adds, until three nodes have all", "s", adds},
		{"one pin, until three nodes have it", "ms", onePin},
		{"one add, until three nodes have it", "ms", oneAdd},
		{fmt.Sprint(*realMB, " MB, until there is a second copy"), "s", large},
		{"a newcomer, until it has all small items", "s", newcomer},
		{"resident memory of a peer and its node", "MB", resident},
		{"the same without mapped files", "MB", anonymous},
	}
}

// startNodes starts the Kubos for that many members. They are connected, because there is no DHT.
func (c *realCluster) startNodes(members int) {
	for !c.embedded && len(c.nodes) < members {
		k := kubotest.Start(c.b, kubotest.Set("Internal.Bitswap.BroadcastControl.Enable", false), kubotest.Set("Addresses.Swarm", strings.Split(defaultTransports, ",")))
		k.Run("swarm", "connect", c.origin)
		for _, earlier := range c.nodes {
			kubotest.Connect(c.b, k, earlier)
		}
		c.nodes = append(c.nodes, k)
		c.kubos = append(c.kubos, k.API)
	}
}

// settle keeps the work of one row out of the next.
func (c *realCluster) settle() {
	syscall.Sync()
	awaitIdle(c.b)
}

// secondCopy returns the seconds from the start of a large upload until all nodes have pinned
// the file. It then removes the file, so that later members do not fetch it.
func (c *realCluster) secondCopy() float64 {
	file := ipfsclienttest.Noise("large", *realMB*1e6)
	c.settle()

	began := time.Now()
	answer, err := c.request(http.MethodPost, c.restURL+"/add?cid-version=1&"+everywhere, file)
	must(c.b, err)
	root, err := cid.Decode(string(regexp.MustCompile(`bafy\w+`).Find(answer)))
	must(c.b, err)
	took := c.await(began, 0, func(member int) bool { return c.hasPinned(member, root) })

	_, err = c.request(http.MethodDelete, c.restURL+"/pins/"+root.String(), nil)
	must(c.b, err)
	c.settle()
	return took.Seconds()
}

// oneByOne returns the median of the milliseconds that a single item takes to all nodes.
func (c *realCluster) oneByOne(items [][]byte, send func([]byte) error) float64 {
	if len(c.rivals) > 0 { // the first member would hold the item back for a batch, and the third does not
		defer func(first string) { c.restURL = first }(c.restURL)
		c.restURL = "http://127.0.0.1:" + c.rivals[2].REST
	}

	var delays []float64
	for _, item := range items {
		<-time.After(300 * time.Millisecond) // the peers finish the item before
		began := time.Now()
		must(c.b, send(item))
		took := c.await(began, 0, func(member int) bool { return c.hasPinned(member, rawCID(item)) })
		delays = append(delays, took.Seconds()*1000)
	}
	return median(delays)
}

// stream returns the seconds that items from many clients take to all nodes. It also reports the processor time.
func (c *realCluster) stream(name string, items [][]byte, send func([]byte) error) float64 {
	c.settle()
	kubosBefore, peersBefore := processorTime()
	began := time.Now()
	inParallel(c.b, realClients, len(items), func(i int) error { return send(items[i]) })
	took := c.awaitAll(began, 0)

	kubos, peers := processorTime()
	c.b.ReportMetric(took.Seconds(), "s/"+name)
	c.b.ReportMetric((peers - peersBefore).Seconds(), "peers-cpu-s/"+name)
	c.b.ReportMetric((kubos - kubosBefore).Seconds(), "kubos-cpu-s/"+name)
	return took.Seconds()
}

// newcomer returns the seconds from setting up a further peer until its node has all items.
func (c *realCluster) newcomer() float64 {
	began := time.Now()
	c.grow(c.b, c.peers+1)
	return c.awaitAll(began, c.peers-1).Seconds()
}

// memory returns the megabytes of the average member.
func (c *realCluster) memory(field string) float64 {
	var sum float64
	for member, pid := range c.pids {
		sum += megabytes(pid, field)
		if !c.embedded {
			sum += megabytes(c.nodes[member].PID(), field)
		}
	}
	return sum / float64(c.peers)
}

func (c *realCluster) newItems(count int) (items [][]byte) {
	for range count {
		c.items++
		items = append(items, smallItem(c.items))
	}
	return items
}

// offered stores items at the source, and returns them.
func (c *realCluster) offered(items [][]byte) [][]byte {
	inParallel(c.b, realClients, len(items), func(i int) error { return c.post(rpcURL(c.source, "block/put"), items[i]) })
	return items
}

func (c *realCluster) pinItem(item []byte) error {
	return c.post(fmt.Sprintf("%s/pins/%s?origins=%s&%s", c.restURL, rawCID(item), c.origin, everywhere), nil)
}

func (c *realCluster) addItem(item []byte) error {
	return c.post(c.restURL+"/add?cid-version=1&"+everywhere, item)
}

// await returns the time since began at which the members from first on are done. It pauses
// for a fiftieth of that time, so short waits are exact, and long ones are hardly disturbed.
func (c *realCluster) await(began time.Time, first int, done func(member int) bool) time.Duration {
	const patience = 3 * time.Minute
	for member := first; member < c.peers; member++ {
		for !done(member) {
			if time.Since(began) > patience {
				c.b.Fatalf("member %d is not done after %v, and has %d of %d small items", member+1, patience, c.smallPins(member), c.items)
			}
			<-time.After(max(2*time.Millisecond, time.Since(began)/50))
		}
	}
	return time.Since(began)
}

// awaitAll is await for all small items. Counting is work for a node, so it begins when the last item is there.
func (c *realCluster) awaitAll(began time.Time, first int) time.Duration {
	last := rawCID(smallItem(c.items))
	c.await(began, first, func(member int) bool { return c.hasPinned(member, last) })
	return c.await(began, first, func(member int) bool { return c.smallPins(member) == c.items })
}

func (c *realCluster) hasPinned(member int, k cid.Cid) bool {
	if isIPFSCluster(c.exe) {
		return c.post(rpcURL(c.nodes[member], "pin/ls?type=recursive&arg="+k.String()), nil) == nil
	}
	return bytes.Contains(c.askPeer(member, "/pins/"+k.String()+"?local=true"), []byte(`"status":"pinned"`))
}

var pinnedMetric = regexp.MustCompile(`pinfold_items\{status="pinned"\} (\d+)`)

// smallPins returns the number of small items that the node of a member has pinned.
func (c *realCluster) smallPins(member int) int {
	if !c.embedded {
		list, err := c.request(http.MethodPost, rpcURL(c.nodes[member], "pin/ls?type=recursive"), nil)
		must(c.b, err)
		return bytes.Count(list, []byte(`"bafk`)) + bytes.Count(list, []byte(`"bafyq`)) - c.inTrash[member] // the second are wrappers
	}

	match := pinnedMetric.FindSubmatch(c.askPeer(member, "/metrics"))
	if match == nil {
		c.b.Fatalf("no metric matches %s", pinnedMetric)
	}
	count, err := strconv.Atoi(string(match[1]))
	must(c.b, err)
	return count
}

// askPeer returns what a pinfold peer answers on its socket, also if that is an error.
func (c *realCluster) askPeer(member int, target string) []byte {
	return askSocket(c.b, c.dirs[member].Socket(), http.MethodGet, target)
}

func askSocket(b *testing.B, path, method, target string) []byte {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return disk.WithSocketPath(path, func(at string) (net.Conn, error) { return net.Dial("unix", at) })
	}
	socket := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true, DisableCompression: true}}
	req, err := http.NewRequest(method, "http://localhost"+target, nil)
	must(b, err)
	resp, err := socket.Do(req)
	must(b, err)
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	must(b, err)
	return body
}

func smallItem(number int) []byte { return ipfsclienttest.Noise(fmt.Sprint("item ", number), 4000) }

func rawCID(item []byte) cid.Cid { return merkledag.NewRawNode(item).Cid() }

func rpcURL(k *kubotest.Daemon, command string) string {
	return "http://127.0.0.1:" + path.Base(k.API) + "/api/v0/" + command
}
