//go:build secondtier

package peers_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	bsmsg "github.com/ipfs/boxo/bitswap/message"
	pb "github.com/ipfs/boxo/bitswap/message/pb"
	bitswapnet "github.com/ipfs/boxo/bitswap/network"
	"github.com/ipfs/boxo/bitswap/network/bsnet"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// eavesdropper is a stranger's IPFS node that records all CIDs in the messages that it gets.
type eavesdropper struct {
	net   bitswapnet.BitSwapNetwork
	nodes []peer.ID

	mu      sync.Mutex
	heard   map[cid.Cid]string // maps a CIDv1 to how the stranger has learnt of it
	refused int                // number of answers that say nothing
}

func newEavesdropper(t *testing.T, peers []*daemontest.Peer) *eavesdropper {
	h := daemontest.Must(libp2p.New(libp2p.NoListenAddrs))
	e := &eavesdropper{net: bsnet.NewFromIpfsHost(h), heard: map[cid.Cid]string{}}
	e.net.Start(e)
	t.Cleanup(func() {
		e.net.Stop()
		_ = h.Close()
	})

	for _, p := range peers {
		node := daemontest.Must(peer.AddrInfoFromString(p.Daemon.Fetcher().OwnNode(t.Context()).Addrs[0]))
		daemontest.NoError(t, h.Connect(t.Context(), *node))
		e.nodes = append(e.nodes, node.ID)
	}
	return e
}

func (e *eavesdropper) ReceiveMessage(_ context.Context, _ peer.ID, m bsmsg.BitSwapMessage) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, want := range m.Wantlist() {
		e.heard[pinset.V1(want.Cid)] = "a want"
	}
	for _, c := range m.Haves() {
		e.heard[pinset.V1(c)] = "an offer"
	}
	for _, b := range m.Blocks() {
		e.heard[pinset.V1(b.Cid())] = "its bytes"
	}
	e.refused += len(m.DontHaves())
}

func (*eavesdropper) ReceiveError(error)       {}
func (*eavesdropper) PeerConnected(peer.ID)    {}
func (*eavesdropper) PeerDisconnected(peer.ID) {}

func (e *eavesdropper) await(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, what, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		if !isDone() {
			return fmt.Errorf("the stranger has heard %v, and %d refusals", e.heard, e.refused)
		}
		return nil
	})
}

// guess asks all nodes for the blocks, and waits for their answers.
func (e *eavesdropper) guess(t *testing.T, cids []cid.Cid) {
	m := bsmsg.New(false)
	for _, c := range cids {
		m.AddEntry(c, 1, pb.Message_Wantlist_Block, true)
	}
	for _, id := range e.nodes {
		daemontest.NoError(t, e.net.SendMessage(t.Context(), id, m))
	}
	e.await(t, "each guess has an answer", func() bool { return e.refused+len(e.heard) >= len(e.nodes)*len(m.Wantlist()) })
}

// uploader adds new random data to a peer.
type uploader struct {
	*testing.T
	*daemontest.Peer
	random *rand.Rand
}

func (u uploader) data() []byte {
	data := daemontest.Noise(0, 100+u.random.IntN(600_000))
	for i := 0; i < len(data); i += 64 { // so that no two uploads share a block
		data[i] = byte(u.random.Uint32())
	}
	return data
}

func (u uploader) folder() files.Directory {
	return files.NewMapDirectory(map[string]files.Node{"a": files.NewBytesFile(u.data()), "b": files.NewBytesFile(u.data())})
}

func (u uploader) add(entry files.Node, query string) (root cid.Cid) {
	dir := files.NewMapDirectory(map[string]files.Node{fmt.Sprint(u.random.Uint32()): entry})
	for a, err := range u.Add(u.Context(), dir, daemontest.Must(url.ParseQuery(query))) {
		daemontest.NoError(u.T, err)
		if a.CID != nil {
			root = cid.MustParse(*a.CID)
		}
	}
	return root
}

// rpc sends a command to the proxy, with a file unless data is nil. It returns the CID in the answer, if there is one.
func (u uploader) rpc(command string, data []byte) cid.Cid {
	form := files.NewMultiFileReader(files.NewMapDirectory(map[string]files.Node{"file": files.NewBytesFile(data)}), true, false)
	resp := daemontest.Must(u.Proxy().Post("http://localhost/api/v0/"+command, "multipart/form-data; boundary="+form.Boundary(), form))
	defer func() { _ = resp.Body.Close() }()
	body := daemontest.Must(io.ReadAll(resp.Body))
	if resp.StatusCode != 200 {
		u.Fatalf("%s: %s", command, body)
	}

	var answer struct {
		Hash, Key string
		Cid       cid.Cid
	}
	_ = json.NewDecoder(bytes.NewReader(body)).Decode(&answer) // some commands answer nothing
	if c, err := cid.Decode(answer.Hash + answer.Key); err == nil {
		return c
	}
	return answer.Cid
}

func (u uploader) pin(address string, query string) cid.Cid {
	return daemontest.Must(u.PinWith(u.Context(), address, daemontest.Must(url.ParseQuery(query)))).CID
}

func (u uploader) follow(options map[string]string) cid.Cid {
	dir := u.TempDir()
	daemontest.NoError(u.T, os.WriteFile(filepath.Join(dir, "file"), u.data(), 0o600))
	return u.Follow(u.T, follow.SourceRequest{Source: dir, Name: fmt.Sprint("source", u.random.Uint32()), Once: true, Options: options}).Versions[0].CID
}

// waysOfAdding each return a CID that they have pinned.
var waysOfAdding = []func(u uploader) cid.Cid{
	func(u uploader) cid.Cid { return u.add(files.NewBytesFile(u.data()), "") },
	func(u uploader) cid.Cid { return u.add(u.folder(), "name=versions&from=here") },
	func(u uploader) cid.Cid { return u.follow(nil) },
	func(u uploader) cid.Cid { return u.rpc("add", u.data()) },
	func(u uploader) cid.Cid { return u.rpc("block/put?pin=true", u.data()) },
	func(u uploader) cid.Cid { return u.pin(u.rpc("add?pin=false", u.data()).String(), "") },
	func(u uploader) cid.Cid {
		return u.pin(u.rpc("dag/put", fmt.Appendf(nil, "%d", u.random.Uint32())).String(), "")
	},
	func(u uploader) cid.Cid {
		path := fmt.Sprint("/", u.random.Uint32())
		u.rpc("files/write?create=true&arg="+path, u.data())
		return u.pin(u.rpc("files/stat?arg="+path, nil).String(), "")
	},
	func(u uploader) cid.Cid {
		root := u.rpc("add?pin=false", u.data())
		u.rpc("dag/import", daemontest.Must(io.ReadAll(daemontest.Must(u.CAR(u.Context(), root.String())))))
		return root
	},
	func(u uploader) cid.Cid {
		return daemontest.Must(u.Public(u.T).Add(u.Context(), bytes.NewReader(u.data()), client.Options{}))
	},
	func(u uploader) cid.Cid {
		more := files.NewMapDirectory(map[string]files.Node{"c": files.NewBytesFile(u.data())})
		return cid.MustParse(daemontest.Must(u.AddToFolder(u.Context(), api.FolderAdd{CID: u.add(u.folder(), "")}, more)).CID)
	},
	func(u uploader) cid.Cid { return u.pin(u.add(u.folder(), "").String()+"/a", "") },
	func(u uploader) cid.Cid { // another pin outlives the uploaded one
		root := u.add(u.folder(), "")
		u.pin(root.String(), "owner=carol")
		daemontest.Must(u.Unpin(u.Context(), pinset.Removal{CID: root, Force: true}))
		return root
	},
}

// waysInParts need holders that fetch during the add.
var waysInParts = []func(u uploader) cid.Cid{
	func(u uploader) cid.Cid { return u.add(u.folder(), "split=true&replication=1") },
	func(u uploader) cid.Cid { return u.add(u.folder(), "raid=2%2B1") },
	func(u uploader) cid.Cid { return u.follow(map[string]string{"split": "true"}) },
}

// readInVain tries each way of reading, for so long that the IPFS node asks for what no member sends.
func readInVain(t *testing.T, p *daemontest.Peer, roots []cid.Cid) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	proxy := p.Proxy()
	proxy.Timeout = 3 * time.Second

	var reads sync.WaitGroup
	for _, root := range roots {
		reads.Go(func() {
			if body, err := p.Tar(ctx, root.String()); err == nil {
				_, _ = io.Copy(io.Discard, body)
				_ = body.Close()
			}
		})
		for _, command := range []string{"block/get?arg=%s", "refs?recursive=true&arg=%s", "dag/export?arg=%s", "files/cp?arg=/ipfs/%s&arg=/copy"} {
			reads.Go(func() {
				if resp, err := proxy.Post("http://localhost/api/v0/"+fmt.Sprintf(command, root), "", nil); err == nil {
					_, _ = io.Copy(io.Discard, resp.Body)
					_ = resp.Body.Close()
				}
			})
		}
	}
	reads.Wait()
}

// Without the public network, bitswap would tell a connected stranger of every want.
func TestStrangerLearnsNothingOfUploads(t *testing.T) {
	t.Parallel()
	for seed := range tiertest.Seeds[uint64](1, tiertest.Pick[uint64](t, 1, 10)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			ctx := t.Context()
			random := rand.New(rand.NewPCG(seed, 0))
			r := &daemontest.Rig{T: t}
			for range 3 {
				p := r.Prepare(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "500MB", "tracker.reserve": "0", "tracker.concurrency": "64"})
				p.HasProxy = true
				r.Add(p, "")
			}
			stranger := newEavesdropper(t, r.Peers)
			addAll := func(ways []func(uploader) cid.Cid, at []*daemontest.Peer) (roots []cid.Cid) {
				for _, i := range random.Perm(len(ways)) {
					roots = append(roots, ways[i](uploader{t, at[random.IntN(len(at))], random}))
				}
				return roots
			}

			// All are online.
			roots := addAll(append(waysInParts, waysOfAdding...), r.Peers)
			stranger.guess(t, roots)

			// The others fetch a file by its own CID, which only a folder of hers has.
			alice, others := r.Peers[0], r.Peers[1:]
			hers := uploader{t, alice, random}
			folder := hers.add(hers.folder(), "replication=1&user-allocations="+alice.ID(t).String())
			inner := daemontest.Must(alice.Stat(ctx, folder.String()+"/a")).CID
			uploader{t, others[0], random}.pin(inner, "replication=3&wait=pinned")

			// The only holder leaves before the others have fetched anything.
			for _, p := range others {
				daemontest.NoError(t, p.Pause(ctx, time.Hour))
			}
			away := addAll(waysOfAdding, r.Peers[:1])
			removed := hers.add(hers.folder(), "")
			awaitAgreement(r)
			daemontest.Must(alice.Unpin(ctx, pinset.Removal{CID: removed, Force: true}))
			awaitAgreement(r)
			r.End(alice)
			for _, p := range others {
				daemontest.NoError(t, p.Resume(ctx))
			}
			readInVain(t, others[0], append(append(roots, removed), away...))

			// The stranger does hear what has been asked for.
			public := cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")
			searched := pinset.V1(away[random.IntN(len(away))])
			bob := uploader{t, others[0], random}
			bob.pin(public.String(), "")
			bob.pin(searched.String(), "merge=true&search=true")
			stranger.await(t, "both searches have begun", func() bool { return stranger.heard[public] != "" && stranger.heard[searched] != "" })

			stranger.mu.Lock()
			defer stranger.mu.Unlock()
			for c, how := range stranger.heard {
				if c != public && c != searched {
					t.Errorf("the stranger has got %s of %s", how, c)
				}
			}
		})
	}
}

// Files of a friend's folder travel in one group with CIDs that the strangers are asked for.
func TestStrangerLearnsNothingFromGroups(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	r := &daemontest.Rig{T: t}
	for range 2 {
		r.Add(r.Prepare(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "2GB", "tracker.reserve": "0"}), "")
	}
	stranger := newEavesdropper(t, r.Peers)
	alice := uploader{t, r.Peers[0], rand.New(rand.NewPCG(1, 0))}
	bob := uploader{t, r.Peers[1], alice.random}
	daemontest.NoError(t, bob.Pause(ctx, time.Hour))

	notes := map[string]files.Node{}
	for i := range 20 {
		notes[fmt.Sprint(i)] = files.NewBytesFile(fmt.Append(nil, "note ", i))
	}
	folder := alice.add(files.NewMapDirectory(notes), "replication=1&user-allocations="+alice.ID(t).String())

	var wanted []cid.Cid
	public := map[cid.Cid]bool{}
	for i := range 20 {
		inner := daemontest.Must(alice.Stat(ctx, fmt.Sprint(folder, "/", i))).CID
		wanted = append(wanted, bob.pin(inner, "replication=1&user-allocations="+bob.ID(t).String()))
		wanted = append(wanted, alice.add(files.NewBytesFile(fmt.Append(nil, "upload ", i)), "replication=2"))
		public[bob.pin(ipfsclienttest.CID(uint64(i)).String(), "replication=2")] = true
	}
	awaitAgreement(r)
	daemontest.NoError(t, bob.Resume(ctx))

	for _, k := range wanted {
		kubotest.Eventually(t, tiertest.Hang, "Bob has a copy", func() error {
			_, err := bob.Daemon.Node().PinOf(ctx, k)
			return err
		})
	}
	stranger.await(t, "the searches have begun", func() bool { return len(stranger.heard) >= len(public) })

	stranger.mu.Lock()
	defer stranger.mu.Unlock()
	for c, how := range stranger.heard {
		if !public[c] {
			t.Errorf("the stranger has got %s of %s", how, c)
		}
	}
}
