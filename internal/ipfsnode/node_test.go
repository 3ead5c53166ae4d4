package ipfsnode

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

var _ ipfsclient.Node = (*Node)(nil)

func allowAll(peer.ID) bool { return true }

func config(dir string) Config {
	return Config{
		Dir: dir, Blocks: filepath.Join(dir, "blocks"), Allowed: allowAll, Agent: "pinfold", Log: slog.New(slog.DiscardHandler),
		StorageMax: func() uint64 { return 1 << 50 }, Public: func() bool { return false },
	}
}

// testNode opens a node on loopback that sends blocks to all peers.
func testNode(t testing.TB, edit ...func(*Config)) *Node {
	t.Helper()
	cfg := config(t.TempDir())
	cfg.Listen = []ma.Multiaddr{ma.StringCast("/ip4/127.0.0.1/tcp/0"), ma.StringCast("/ip4/127.0.0.1/udp/0/quic-v1")}
	for _, e := range edit {
		e(&cfg)
	}

	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return n
}

// connect connects two nodes.
func connect(t testing.TB, a, b ipfsclient.Swarm) {
	t.Helper()
	id, err := b.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Connect(t.Context(), id.Addresses...); err != nil {
		t.Fatal(err)
	}
}

// noise returns n pseudorandom bytes.
func noise(seed uint64, n int) []byte {
	b := make([]byte, n)
	var key [32]byte
	key[0] = byte(seed)
	key[1] = byte(seed >> 8)
	rand.NewChaCha8(key).Read(b)
	return b
}

func file(b []byte) files.Directory {
	return files.NewSliceDirectory([]files.DirEntry{files.FileEntry("file", files.NewReaderFile(bytes.NewReader(b)))})
}

// add adds files and returns the last root.
func add(t testing.TB, n ipfsclient.Adder, dir files.Directory, opts pinset.AddOptions, pinName string) cid.Cid {
	t.Helper()
	var last cid.Cid
	for a, err := range n.Add(t.Context(), dir, opts, pinName) {
		if err != nil {
			t.Fatal(err)
		}
		last = a.CID
	}
	return last
}

func read(t testing.TB, n ipfsclient.Reader, path string) []byte {
	t.Helper()
	f, err := n.Open(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(files.ToFile(f))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func collect(t testing.TB, n ipfsclient.Storage) int {
	t.Helper()
	count := 0
	for _, err := range n.GC(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		count++
	}
	return count
}

// used returns the total size of all blocks.
func used(t testing.TB, n *Node) (sum uint64) {
	t.Helper()
	for c, err := range n.store.All(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		size, err := n.store.GetSize(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		sum += uint64(size)
	}
	return sum
}

func TestAddPinReadCollect(t *testing.T) {
	n := testNode(t)
	data := noise(1, 3<<20)
	root := add(t, n, file(data), pinset.AddOptions{}, "kept")
	loose := add(t, n, file(noise(2, 1<<20)), pinset.AddOptions{CIDVersion: 1}, "")

	p, err := n.PinOf(t.Context(), root)
	switch {
	case err != nil:
		t.Error(err)
	case p.Name != "kept":
		t.Errorf("Name = %q, want %q", p.Name, "kept")
	case p.Mode != pinset.Recursive:
		t.Errorf("Mode = %v, want %v", p.Mode, pinset.Recursive)
	case !p.CID.Equals(root):
		t.Errorf("CID = %v, want %v", p.CID, root)
	}

	if _, err := n.PinOf(t.Context(), loose); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("PinOf a root without a pin: %v", err)
	}

	before := used(t, n)
	if got := collect(t, n); got != 5 { // 4 leaves and the root
		t.Errorf("collected %d blocks, want 5", got)
	}

	size, err := n.DAGSize(t.Context(), root, pinset.Recursive)
	switch {
	case err != nil:
		t.Error(err)
	case size.Bytes != used(t, n):
		t.Errorf("size.Bytes = %v, want %v", size.Bytes, used(t, n))
	case size.Blocks != 13:
		t.Errorf("size.Blocks = %v, want 13", size.Blocks)
	case before <= size.Bytes:
		t.Errorf("bytes used before = %v, want more than %v", before, size.Bytes)
	}

	if !bytes.Equal(read(t, n, root.String()), data) {
		t.Error("read something else")
	}
	if _, err := n.DAGSize(t.Context(), loose, pinset.Recursive); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("size of what was collected: %v", err)
	}
	if err := n.Unpin(t.Context(), root, pinset.Recursive); err != nil {
		t.Fatal(err)
	}
	if got := collect(t, n); got != 13 || used(t, n) != 0 {
		t.Errorf("collected %d blocks, %d bytes left", got, used(t, n))
	}
}

func TestPinFetchesFromAnotherNode(t *testing.T) {
	a, b := testNode(t), testNode(t)
	connect(t, b, a)
	data := noise(3, 5<<20)
	root := add(t, a, file(data), pinset.AddOptions{CIDVersion: 1}, "x")
	var last pinset.Progress
	calls := 0
	err := b.Pin(t.Context(), root, pinset.PinOptions{Name: "y", Progress: func(p pinset.Progress) {
		if p.Blocks != last.Blocks+1 {
			t.Errorf("progress %+v after %+v", p, last)
		}
		last = p
		calls++
	}})
	if err != nil {
		t.Fatal(err)
	}
	if last.Blocks != 21 || last.Bytes != used(t, b) || calls != 21 {
		t.Errorf("%d calls, last %+v, used %d", calls, last, used(t, b))
	}
	if !bytes.Equal(read(t, b, "/ipfs/"+root.String()), data) {
		t.Error("read something else")
	}
}

func TestOnlyAllowedPeersGetBlocks(t *testing.T) {
	friend := testNode(t)
	stranger := testNode(t)
	a := testNode(t, func(c *Config) { c.Allowed = func(p peer.ID) bool { return p == friend.swarm.host.ID() } })
	root := add(t, a, file([]byte("for friends")), pinset.AddOptions{}, "x")
	connect(t, friend, a)
	connect(t, stranger, a)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- stranger.Pin(ctx, root, pinset.PinOptions{}) }()
	if err := friend.Pin(t.Context(), root, pinset.PinOptions{}); err != nil {
		t.Fatal(err)
	}

	select {
	case err := <-done:
		t.Errorf("the pin of a stranger returned: %v", err)
	default:
	}

	cancel()
	if err := <-done; err == nil {
		t.Error("a stranger has pinned the file")
	}
	if n := used(t, stranger); n != 0 {
		t.Errorf("a stranger has %d bytes", n)
	}
}

func TestReconnectsToMembers(t *testing.T) {
	tiertest.Second(t, "waits some seconds for a new connection")
	var allowed sync.Map
	a := testNode(t)
	b := testNode(t, func(c *Config) {
		c.Allowed = func(p peer.ID) bool { _, ok := allowed.Load(p); return ok }
	})
	other := a.swarm.host.ID()
	allowed.Store(other, true)
	connect(t, b, a)
	back := make(chan struct{}, 10)
	b.swarm.host.Network().Notify(&network.NotifyBundle{ConnectedF: func(network.Network, network.Conn) { back <- struct{}{} }})
	if err := b.swarm.host.Network().ClosePeer(other); err != nil {
		t.Fatal(err)
	}

	select {
	case <-back:
	case <-time.After(5 * time.Minute):
		t.Error("no new connection")
	}

	b.swarm.dropFormerMembers()
	if !b.swarm.host.ConnManager().IsProtected(other, "") {
		t.Error("the connection to a member is not protected")
	}

	allowed.Delete(other)
	b.swarm.dropFormerMembers()
	if b.swarm.host.ConnManager().IsProtected(other, "") || len(b.swarm.peering.ListPeers()) != 0 {
		t.Error("the connection to a former member is kept")
	}
}

func TestDirectoryIsLocked(t *testing.T) {
	tiertest.Second(t, "waits in real time")
	t.Parallel()
	n := testNode(t)
	if _, err := New(config(n.cfg.Dir)); pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("second node on one directory: %v", err)
	}
}

func TestNodeRefusesToStartWithoutItsDisk(t *testing.T) {
	dir := t.TempDir()
	disk := filepath.Join(t.TempDir(), "disk")
	if err := os.Mkdir(disk, 0o700); err != nil {
		t.Fatal(err)
	}

	cfg := config(dir)
	cfg.Blocks = filepath.Join(disk, "blocks")
	open := func() (*Node, error) { return New(cfg) }
	n, err := open()
	if err != nil {
		t.Fatal(err)
	}

	root := add(t, n, file([]byte("x")), pinset.AddOptions{}, "x")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(disk, disk+" unplugged"); err != nil {
		t.Fatal(err)
	}

	for _, state := range []string{"without the mount point", "with an empty mount point"} {
		if _, err := open(); pinset.KindOf(err) != pinset.KindUnavailable || !strings.Contains(pinset.HintOf(err), "mount the disk") {
			t.Errorf("start %s: %v", state, err)
		}
		if err := os.MkdirAll(disk, 0o700); err != nil {
			t.Fatal(err)
		}
	}

	if err := errors.Join(os.Remove(disk), os.Rename(disk+" unplugged", disk)); err != nil {
		t.Fatal(err)
	}
	if n, err = open(); err != nil {
		t.Fatal(err)
	}
	defer n.Close()

	if string(read(t, n, root.String())) != "x" {
		t.Error("read something else")
	}
}

func TestKeySurvivesRestart(t *testing.T) {
	dir := t.TempDir()
	var ids [2]peer.ID
	for i := range ids {
		n, err := New(config(dir))
		if err != nil {
			t.Fatal(err)
		}
		ids[i] = n.swarm.host.ID()
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}

	info, err := os.Stat(filepath.Join(dir, "key"))
	if err != nil || !disktest.IsPrivate(info) || ids[0] != ids[1] {
		t.Errorf("identities %v, key %v, %v", ids, info.Mode(), err)
	}
}

func TestRunEndsWithItsContext(t *testing.T) {
	n := testNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- n.Run(ctx) }()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestAddLeavesDiskSpaceFree(t *testing.T) {
	n := testNode(t, func(c *Config) { c.KeepFree = 1 << 62 })
	for _, err := range n.Add(t.Context(), file([]byte("x")), pinset.AddOptions{}, "x") {
		if pinset.KindOf(err) != pinset.KindRefused || pinset.HintOf(err) == "" {
			t.Errorf("add to a full disk: %v", err)
		}
	}
}

func TestPinsAreListedOnce(t *testing.T) {
	n := testNode(t)
	want := map[string]pinset.NodePin{}
	err := n.pins.change(func(tx *bolt.Tx) error {
		for i := range 1000 {
			p := pinset.NodePin{CID: cid.NewCidV1(cid.Raw, mustHash(t, strconv.Itoa(i))), Mode: pinset.Mode(i % 2), Name: strings.Repeat("n", i%256)}
			want[p.CID.String()] = p
			if err := tx.Bucket(pinsBucket).Put(p.CID.Bytes(), pinRecord{cid: p.CID, mode: p.Mode, name: p.Name}.encode()); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	for p, err := range n.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if want[p.CID.String()] != p {
			t.Errorf("listed %+v, want %+v", p, want[p.CID.String()])
		}
		delete(want, p.CID.String())
	}

	if len(want) != 0 {
		t.Errorf("%d pins were not listed", len(want))
	}
}

// The CIDs are those of Kubo 0.42 for `echo hi | ipfs add -w -`.
func TestUnnamedFileIsNamedByItsCID(t *testing.T) {
	t.Parallel()
	n := testNode(t)
	const file, dir = "QmZLRFWaz9Kypt2ACNMDzA5uzACDRiCqwdkNSP1UZsu56D", "QmXHpyCooZTfGUctrK29UcVuDhW24LmaEnswqnQNc6Jh6T"
	stdin := files.NewSliceDirectory([]files.DirEntry{files.FileEntry("", files.NewBytesFile([]byte("hi\n")))})
	var got []string
	for a, err := range n.Add(t.Context(), stdin, pinset.AddOptions{Wrap: true}, "") {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, a.CID.String()+" "+a.Path)
	}

	if want := file + " " + file + "|" + dir + " "; strings.Join(got, "|") != want {
		t.Errorf("added %q, want %q", strings.Join(got, "|"), want)
	}
}
