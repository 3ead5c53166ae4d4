//go:build secondtier

package peers_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ipfs/boxo/bitswap/network/bsnet"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p"
	dht "github.com/libp2p/go-libp2p-kad-dht"
	dhtpb "github.com/libp2p/go-libp2p-kad-dht/pb"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// publicNodes are DHT servers that speak bitswap, and record all requests.
type publicNodes struct {
	hosts []host.Host
	addrs []string
	dht   *dht.IpfsDHT // of the last host

	mu    sync.Mutex
	heard map[string][]byte // by "bitswap", or by the type of the DHT's message
}

func startPublicNodes(t *testing.T) *publicNodes {
	n := &publicNodes{heard: map[string][]byte{}}
	for _, ip := range []string{"11.1.0.1", "11.2.0.1"} {
		h, err := libp2p.New(libp2p.ListenAddrStrings("/ip4/"+ip+"/tcp/4001"), libp2p.ForceReachabilityPublic())
		if err != nil {
			t.Fatal(err)
		}

		d, err := dht.New(h, dht.Mode(dht.ModeServer), dht.OnRequestHook(func(_ context.Context, _ network.Stream, m *dhtpb.Message) {
			_, _ = recorder{n, m.GetType().String()}.Write(m.GetKey())
		}))
		if err != nil {
			t.Fatal(err)
		}

		t.Cleanup(func() { d.Close(); h.Close() })
		h.SetStreamHandler(bsnet.ProtocolBitswap, func(s network.Stream) { _, _ = io.Copy(recorder{n, "bitswap"}, s) })
		for _, other := range n.hosts {
			if err := h.Connect(t.Context(), *host.InfoFromHost(other)); err != nil {
				t.Fatal(err)
			}
		}

		n.dht = d
		n.hosts = append(n.hosts, h)
		n.addrs = append(n.addrs, fmt.Sprintf("/ip4/%s/tcp/4001/p2p/%s", ip, h.ID()))
	}
	return n
}

// settings returns the settings of a peer that uses the public nodes.
func (n *publicNodes) settings(node string) map[string]string {
	return map[string]string{"ipfs.node": node, "ipfs.listen": "/ip4/11.3.0.1/tcp/0", "give": "100MB", "tracker.reserve": "1MB",
		"network.bootstrap": strings.Join(n.addrs, ","), "network.delegated": ""}
}

type recorder struct {
	*publicNodes
	kind string
}

func (r recorder) Write(data []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.heard[r.kind] = append(r.heard[r.kind], data...)
	return len(data), nil
}

// requestsFor returns the kinds of requests that have contained a CID.
func (n *publicNodes) requestsFor(k cid.Cid) (kinds []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for kind, data := range n.heard {
		if bytes.Contains(data, k.Hash()) {
			kinds = append(kinds, kind)
		}
	}
	return kinds
}

// tempt gives a cluster every reason to tell the public nodes a CID. They connect to its IPFS
// nodes, a member adds a file, and pins a CID that they claim to have.
func (n *publicNodes) tempt(t *testing.T, r *daemontest.Rig, seed byte) (added, missing cid.Cid) {
	for _, p := range r.Peers {
		self, err := p.Self(t.Context())
		if err != nil || !strings.HasPrefix(self.IPFS.Agent, "pinfold/") {
			t.Fatalf("IPFS node: %+v, %v", self.IPFS, err)
		}
		info, err := peer.AddrInfoFromString(self.IPFS.Addresses[0])
		if err != nil {
			t.Fatal(err)
		}
		_ = n.hosts[0].Connect(t.Context(), *info) // an isolated node refuses
	}

	missing = daemontest.SimulatedCID(int(seed))
	if err := n.dht.Provide(t.Context(), missing, false); err != nil {
		t.Fatal(err)
	}
	if _, err := clienttest.Pin(t.Context(), r.Peers[0], pinset.Pin{CID: missing, Origins: n.addrs}, ""); err != nil {
		t.Fatal(err)
	}

	added = addFolder(t, r.Peers[0], daemontest.Noise(seed, 600_000))
	kubotest.Eventually(t, tiertest.Hang, "both members have the file", func() error {
		s, err := r.Peers[1].Status(t.Context(), added, false)
		if err == nil && s.Copies < 2 {
			err = fmt.Errorf("%d copies", s.Copies)
		}
		return err
	})
	return added, missing
}

func TestPublicNodesHearNoCIDOfAnIsolatedCluster(t *testing.T) {
	t.Parallel()
	if !kubotest.InOwnNetwork(t) {
		return
	}

	n := startPublicNodes(t)
	isolated := &daemontest.Rig{T: t}
	public := &daemontest.Rig{T: t}
	foundIsolated(isolated, n.settings("embedded"))
	isolated.Join(n.settings("kubo"))
	secret, secretWish := n.tempt(t, isolated, 1)

	public.Join(n.settings("embedded"))
	public.SetPolicy("public", "true")
	public.Join(n.settings("embedded"))
	open, openWish := n.tempt(t, public, 2)
	kubotest.Eventually(t, tiertest.Hang, "the public nodes hear the CIDs of the public cluster", func() error {
		announced, asked := n.requestsFor(open), n.requestsFor(openWish)
		if !slices.Contains(announced, "ADD_PROVIDER") || !slices.Contains(asked, "GET_PROVIDERS") || !slices.Contains(asked, "bitswap") {
			return fmt.Errorf("the file in %v, and the missing CID in %v", announced, asked)
		}
		return nil
	})

	for _, k := range []cid.Cid{secret, secretWish} {
		if kinds := n.requestsFor(k); len(kinds) > 0 {
			t.Errorf("the public nodes have heard %s in %v", k, kinds)
		}
	}
}

func TestVolunteerServesStrangersWhenTheArchiveIsGone(t *testing.T) {
	t.Parallel()
	if !kubotest.InOwnNetwork(t) {
		return
	}

	n := startPublicNodes(t)
	archive := &daemontest.Rig{T: t}
	volunteers := &daemontest.Rig{T: t}
	member := archive.Join(n.settings("embedded"))
	archive.SetPolicy("public", "true")
	item := addFolder(t, member, daemontest.Noise(1, 600_000))
	var published publish.Published
	kubotest.Eventually(t, tiertest.Hang, "the name and the list are announced", func() (err error) {
		if published, err = member.Get(t.Context(), publish.Start); err != nil {
			return err
		}
		if published.Error != "" || !slices.Contains(n.requestsFor(cid.MustParse(published.CID)), "ADD_PROVIDER") {
			return fmt.Errorf("published = %+v, want no error, and an ADD_PROVIDER for its CID", published)
		}
		return nil
	})

	v := volunteers.Prepare(n.settings("embedded"))
	o := v.Options()
	o.Volunteer = published.Name
	if _, err := daemon.Init(t.Context(), o, "volunteer"); err != nil {
		t.Fatal(err)
	}

	volunteers.Add(v, "")
	source, _ := follow.DefaultName(published.Name)
	has := func(p *daemontest.Peer) error {
		s, err := p.Status(t.Context(), item, false)
		if err == nil && s.Copies == 0 {
			err = fmt.Errorf("holdings = %+v, want a copy", s.Holdings)
		}
		return err
	}

	kubotest.Eventually(t, tiertest.Hang, "the volunteer has the item", func() error {
		if _, err := v.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: source}); err != nil {
			return err
		}
		return has(v)
	})

	archive.End(member)
	stranger := (&daemontest.Rig{T: t}).Join(n.settings("embedded"))
	kubotest.Eventually(t, tiertest.Hang, "the volunteer has announced the item", func() error {
		if found, err := n.dht.FindProviders(t.Context(), item); len(found) < 2 {
			return fmt.Errorf("providers: %v, %v", found, err)
		}
		return nil
	})
	if _, err := clienttest.Pin(t.Context(), stranger, pinset.Pin{CID: item}, ""); err != nil {
		t.Fatal(err)
	}
	kubotest.Eventually(t, tiertest.Hang, "a stranger has the item", func() error { return has(stranger) })
}
