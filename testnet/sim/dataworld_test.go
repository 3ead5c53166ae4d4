package sim_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet/sim"
)

// world is a cluster of complete daemons with fake IPFS nodes, in virtual time. It knows
// what the nodes really store, and compares that with what the peers say and do.
type world struct {
	t       *testing.T
	seed    uint64
	rand    *rand.Rand
	network *sim.MemoryNetwork
	ipfs    *ipfsclienttest.World
	began   time.Time
	hosts   int
	names   sync.Map // IPNS records, by their names

	settings map[string]string // of members that join, besides the usual ones
	diskSize uint64            // of each node, in bytes; 0 if it has no limit

	adjust func(*computer, *daemon.Options) // changes the options of each start; may be nil

	skipsFetchChecks   bool // for scenarios with many pins, because each check reads all that a node stores
	anyPinMayHaveHoles bool // see withProgress

	mu        sync.Mutex // guards the following fields, and the maps and flags of members and computers
	members   []*member
	computers []*computer // one for each member, and then the twins
	files     map[cid.Cid]*file
	order     []*file // whole files, split pins and parts
	added     []*file // the same without the parts; only the test itself uses it
	holey     []*holeyItem
	guarded   []blocks.Block // see guard
	story     []string
}

type file struct {
	cid    cid.Cid
	name   string
	data   []byte // nil for folders and parts
	size   uint64 // of all blocks
	adding bool   // the node has the data, but the peer may still refuse it

	removed time.Time // when a user last removed its pin
	gaveWay bool      // a member that was short of space has deleted its copy while it had no pin

	blocks   map[string]uint64 // sizes by multihash
	part     bool
	splitPin *splitPin // nil unless the file is a folder that can be split
}

type member struct {
	name string
	id   peer.ID
	lent uint64
	had  map[cid.Cid]time.Time // when the member first had each file
	lost map[cid.Cid]bool      // copies that a fault has destroyed, and that the member has not fetched again
	met  map[*member]time.Time // when both last ran at the same time
}

// computer runs a peer with a member's key.
type computer struct {
	*member
	w    *world
	dir  string
	host sim.HostConfig
	node *ipfsclienttest.Fake
	as   *ipfsclienttest.Fake // the node whose key this computer's node has
	twin bool

	nodeFault nodeFault // "" while the node works

	unreachable atomic.Pointer[pinset.NodePin] // see watchedNode.Pins

	session string // the cookie of a browser; "" until the test opens the web page

	apart bool // on the smaller side of a network split

	shortAt time.Time // when the node was last short of space as it deleted a copy

	fetches int // number of copies that the node has fetched
	fetched map[cid.Cid]time.Time
	// unknown contains the pins that are newer than a restored directory. The ledger lacks them, so
	// they belong to the node's owner: pinfold never removes them, and they use nothing that is lent.
	unknown map[cid.Cid]bool

	api           *restclient.Client // nil while the peer is stopped
	signingPaused func() error
	dial          func(ctx context.Context, network, addr string) (net.Conn, error) // connects to the API
	stop          func() error
}

// simulate starts a member for each size in lent, runs the scenario, and makes the final checks.
func simulate(t *testing.T, seed uint64, lent []uint64, scenario func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, seed)
		defer w.end()
		for _, bytes := range lent {
			w.join(bytes)
		}
		time.Sleep(5 * time.Second)
		scenario(w)
		w.settle()
		w.checkTruth()
		w.checkExact()
	})
}

func newWorld(t *testing.T, seed uint64) *world {
	return &world{
		t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 1)), network: sim.NewMemoryNetwork(time.Millisecond),
		ipfs: &ipfsclienttest.World{Open: true}, began: time.Now(), files: map[cid.Cid]*file{},
	}
}

func (w *world) end() {
	w.divide()
	for _, c := range w.computers {
		c.shutDown()
	}
	time.Sleep(time.Minute) // some goroutines of libp2p end later
	if w.t.Failed() {
		for _, line := range w.story {
			w.t.Log(line)
		}
	}
}

// note adds a line to the story, which a failed test prints.
func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noteLocked(format, args...)
}

func (w *world) noteLocked(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf("%9.3fs ", time.Since(w.began).Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) newComputer(m *member) *computer {
	c := &computer{member: m, w: w, dir: filepath.Join(w.t.TempDir(), "p"), host: w.network.HostConfig(w.hosts)}
	c.node = w.ipfs.NodeWith(ipfsclienttest.Config{Disk: w.diskSize})
	c.as = c.node
	c.fetched = map[cid.Cid]time.Time{}
	c.unknown = map[cid.Cid]bool{}
	w.hosts++
	w.mu.Lock()
	defer w.mu.Unlock()
	w.computers = append(w.computers, c)
	return c
}

// join adds a member with an invite from the first computer that runs, or else founds the cluster.
func (w *world) join(lent uint64) *computer {
	i := slices.IndexFunc(w.computers, func(c *computer) bool { return c.api != nil })
	if i < 0 {
		return w.joinBy("", false, lent)
	}
	return w.joinWith(w.computers[i], rights.DefaultInvite(), lent)
}

// joinWith adds a member on the inviter's side of a network split.
func (w *world) joinWith(inviter *computer, o rights.InviteOptions, lent uint64) *computer {
	w.t.Helper()
	return w.joinBy(inviter.invite(o), inviter.apart, lent)
}

// prepare returns a computer that has settings, but no cluster yet.
func (w *world) prepare(lent uint64) *computer {
	w.t.Helper()
	m := &member{
		name: string(rune('A' + len(w.members))), lent: lent,
		had: map[cid.Cid]time.Time{}, lost: map[cid.Cid]bool{}, met: map[*member]time.Time{},
	}
	c := w.newComputer(m)
	w.must(os.MkdirAll(c.dir, 0o700))
	dir := datadir.Dir(c.dir)
	settings := map[string]string{
		"name": m.name, "give": fmt.Sprint(lent, "B"), "tracker.grace": "10s", "ipfs.gc": "true", "state.store": w.store(),
		"network.listen": "/ip4/127.0.0.1/tcp/0", "network.mdns": "false", "network.bootstrap": "", "network.port_map": "false",
		"network.relay": "false", "network.heartbeat": "10s", "gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}
	maps.Copy(settings, w.settings)

	cfg, err := dir.LoadConfig(settings)
	w.must(err)
	w.must(dir.SaveConfig(cfg))
	w.giveKey(dir)
	w.members = append(w.members, m)
	return c
}

// store returns the database of the next member. Neighbours differ, so each cluster has both.
func (w *world) store() string {
	return []string{"badger", "pebble"}[(w.seed+*dataKeys+uint64(len(w.members)))%2]
}

// giveKey stores the key of the next member. The keys decide who holds what, so they come from the
// seed: a scenario then meets the same holders in every run.
func (w *world) giveKey(dir datadir.Dir) {
	lock, err := dir.Lock() // marks the format of the new directory
	w.must(err)
	w.must(lock.Unlock())

	key := identitytest.Key(w.t, int(w.seed+*dataKeys)*1000+len(w.members))
	w.must(key.Save(dir.KeyFile()))
}

// joinBy adds a member with an invite. Without one, it founds the cluster.
func (w *world) joinBy(invite string, apart bool, lent uint64) *computer {
	w.t.Helper()
	c := w.prepare(lent)
	if apart {
		w.divide(slices.DeleteFunc(slices.Clone(w.computers), func(o *computer) bool { return o != c && !o.apart })...)
	}
	if invite != "" {
		_, err := daemon.Join(w.t.Context(), c.options(newPipeListener()), invite)
		w.must(err)
	}

	c.start()
	time.Sleep(time.Second)
	w.note("%s lends %d", c.name, lent)
	return c
}

func (c *computer) invite(o rights.InviteOptions) string {
	c.w.t.Helper()
	invite, err := c.api.Call(c.w.t.Context(), rights.Invite, o)
	c.w.must(err)
	return invite.Text
}

func (c *computer) options(api *pipeListener) daemon.Options {
	o := daemon.Options{Dir: datadir.Dir(c.dir), Node: watchedNode{c.node, c}, API: api, Network: func(cfg *gossip.Config) {
		cfg.Listen = []ma.Multiaddr{c.host.Listen}
		cfg.NewHost = c.host.NewHost
	}}
	if c.w.adjust != nil {
		c.w.adjust(c, &o)
	}
	if *dataLog {
		o.Log = slog.New(slog.NewTextHandler(c.w.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("at", c.String())
	}
	return o
}

func (c *computer) String() string {
	if c.twin {
		return c.name + "'"
	}
	return c.name
}

func (c *computer) start() {
	if c.api != nil {
		return
	}
	c.node.Start()
	api := newPipeListener()
	d, err := daemon.New(c.w.t.Context(), c.options(api))
	c.w.must(err)
	id, err := peer.Decode(d.StartInfo(c.w.t.Context()).Peer)
	c.w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	c.w.mu.Lock()
	c.id = id
	c.api = restclient.NewWithDialer("http://pinfold", api.Dial)
	c.stop = func() error { cancel(); return <-done }
	c.dial = api.Dial
	c.signingPaused = d.State().SigningPaused
	c.w.noteLocked("%s starts", c)
	c.w.mu.Unlock()
	go func() { done <- d.Run(ctx) }()
}

func (c *computer) shutDown() {
	if c.api == nil {
		return
	}
	c.api.Close()
	if err := c.stop(); err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, daemon.ErrRestart) {
		c.w.t.Errorf("stop %s: %v", c, err)
	}

	c.node.Stop()
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.noteMeetings()
	c.api = nil
	c.w.noteLocked("%s stops", c)
}

// noteMeetings records which members run at the same time. w.mu must be held.
func (w *world) noteMeetings() {
	for _, a := range w.computers {
		for _, b := range w.computers {
			if a.api != nil && b.api != nil && a.apart == b.apart {
				a.met[b.member] = time.Now()
			}
		}
	}
}

// divide cuts some computers off from the others, and ends an earlier network split.
func (w *world) divide(apart ...*computer) {
	var hosts []sim.HostConfig
	var nodes []*ipfsclienttest.Fake
	for _, c := range apart {
		hosts = append(hosts, c.host)
		nodes = append(nodes, c.node)
	}

	w.network.Divide(hosts...)
	w.ipfs.Divide(nodes...)
	w.mu.Lock()
	defer w.mu.Unlock()

	w.noteMeetings()
	for _, c := range w.computers {
		c.apart = slices.Contains(apart, c)
	}
	w.noteLocked("cut off from the others: %v", apart)
}

// allFiles returns w.order, to which the peers add parts at any time.
func (w *world) allFiles() []*file {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.order)
}

// newFile makes a file that no node has yet.
func (w *world) newFile(size int) *file {
	f := &file{name: fmt.Sprint("f", len(w.added)), data: make([]byte, size)}
	_, _ = rand.NewChaCha8([32]byte{byte(len(w.added)), byte(len(w.added) >> 8)}).Read(f.data)
	for a, err := range new(ipfsclienttest.World).Node().Add(w.t.Context(), f.upload(), pinset.AddOptions{CIDVersion: 1, OnlyHash: true}, "") {
		w.must(err)
		f.cid = a.CID
		f.size = a.Size
	}

	f.blocks = map[string]uint64{string(f.cid.Hash()): f.size} // no other file has one of its blocks
	w.added = append(w.added, f)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files[f.cid] = f
	w.order = append(w.order, f)
	return f
}

// upload returns the input of an add.
func (f *file) upload() files.Directory {
	if f.splitPin != nil {
		return f.folder(nil)
	}
	return files.NewMapDirectory(map[string]files.Node{f.name: files.NewBytesFile(f.data)})
}

// add adds a new file, and returns nil if the peer refuses it.
func (c *computer) add(size, low, high int, on ...*member) *file {
	w := c.w
	f := w.newFile(size)
	w.mu.Lock()
	f.adding = true
	c.had[f.cid] = time.Now()
	w.mu.Unlock()
	q := url.Values{"cid-version": {"1"}, "replication-min": {strconv.Itoa(low)}, "replication-max": {strconv.Itoa(high)}}
	for _, m := range on {
		q.Set("user-allocations", strings.TrimPrefix(q.Get("user-allocations")+","+m.id.String(), ","))
	}

	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer cancel()
	var refused error
	for _, err := range c.api.Add(ctx, f.upload(), q) {
		refused = errors.Join(refused, err)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	f.adding = false
	w.noteLocked("%s adds %s (…%s), %d bytes, %d..%d copies: %v", c, f.name, f.cid.String()[52:], f.size, low, high, refused)
	if pinset.KindOf(refused) == pinset.KindInvalid && refused != nil {
		w.t.Errorf("add: %v", refused)
	}
	if refused != nil {
		return nil
	}
	return f
}

// snapshot is a copy of a computer's disk.
type snapshot struct {
	dir  string
	pins map[cid.Cid]string // names of the node's pins
}

// snapshot copies the disk, as it would be after a power cut.
func (c *computer) snapshot() *snapshot {
	synctest.Wait()
	s := &snapshot{dir: filepath.Join(c.w.t.TempDir(), "p"), pins: map[cid.Cid]string{}}
	c.w.must(copyDir(s.dir, c.dir))
	for _, f := range c.w.allFiles() {
		if pin, err := c.node.PinOf(c.w.t.Context(), f.cid); err == nil && c.node.Holds(f.cid) {
			s.pins[f.cid] = pin.Name
		}
	}
	c.w.note("%s: snapshot", c)
	return s
}

func copyDir(to, from string) error {
	return filepath.WalkDir(from, func(path string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		target := filepath.Join(to, path[len(from):])
		if e.IsDir() {
			return os.MkdirAll(target, 0o700)
		}
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(target, data, 0o600)
	})
}

// restore replaces the directory of a stopped peer. If unnoticed is true, the peer cannot tell,
// as after the rollback of a whole disk, which keeps the inode numbers.
func (c *computer) restore(s *snapshot, unnoticed bool) {
	c.w.must(os.RemoveAll(c.dir))
	c.w.must(copyDir(c.dir, s.dir))
	if unnoticed {
		marks, _ := filepath.Glob(filepath.Join(c.dir, "clusters", "*", "state", "mark"))
		if len(marks) != 1 {
			c.w.t.Fatalf("files with the inode numbers: %v", marks)
		}
		c.w.must(os.Remove(marks[0]))
	}
	c.w.note("%s gets the directory of the snapshot, unnoticed: %v", c, unnoticed)
}

// rollBack stops the peer, and restores its directory. If wholeDisk is true, the node also loses
// what it has got since the snapshot.
func (c *computer) rollBack(s *snapshot, wholeDisk bool) {
	c.shutDown()
	c.restore(s, wholeDisk)
	c.node.Start()
	defer c.node.Stop()

	for _, f := range c.w.allFiles() {
		name, old := s.pins[f.cid]
		if pin, err := c.node.PinOf(c.w.t.Context(), f.cid); old && pin.Name == name || err != nil { // a copy that was fetched again has another name
			continue
		}
		c.unknown[f.cid] = !wholeDisk
		if wholeDisk {
			c.lose(f)
			c.node.Forget(f.cid)
		}
	}
}

func (c *computer) isUnknown(f *file) bool {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	return c.unknown[f.cid]
}

// lose deletes a block of a file, but not its pin.
func (c *computer) lose(f *file) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.lost[f.cid] = true
	held := slices.DeleteFunc(slices.Clone(c.w.order), func(o *file) bool { return !c.node.Holds(o.cid) })
	c.node.Lose(f.cid)
	for _, other := range held { // the block can also be in an index part
		if !c.node.Holds(other.cid) {
			c.lost[other.cid] = true
		}
	}
	c.w.noteDamage(f)
	c.w.noteLocked("%s loses %s", c, f.name)
}

// clone starts a second computer from a copy of a running one.
func (c *computer) clone(unnoticed bool) *computer {
	s := c.snapshot()
	twin := c.w.newComputer(c.member)
	twin.twin = true
	twin.as = c.node
	twin.unknown = maps.Clone(c.unknown)
	twin.restore(s, unnoticed)
	c.w.divide() // the new node gets its blocks over the network
	for k, name := range s.pins {
		c.w.must(twin.node.Pin(c.w.t.Context(), k, pinset.PinOptions{Name: name}))
	}
	twin.start()
	return twin
}

// discard stops a twin for good. Its copies are lost.
func (c *computer) discard() {
	c.shutDown()
	for _, f := range c.w.allFiles() {
		if c.node.Holds(f.cid) {
			c.lose(f)
			c.node.Forget(f.cid)
		}
	}
}

// pipeListener is a listener for connections inside this process.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case l.conns <- there:
		return here, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "memory"} }
