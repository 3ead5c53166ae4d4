//go:build secondtier

package clients

import (
	"bytes"
	"encoding/json"
	"fmt"
	"mime/multipart"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// No IPFS node can provide these CIDs.
var (
	nobodyHas  = cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")
	neverThere = cid.MustParse("bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi")
)

// An ipfs-cluster uses pinfold's IPFS proxy as its IPFS node.
func TestIPFSClusterUsesPinfoldAsNode(t *testing.T) {
	ipfsClusterProgram(t)
	t.Parallel()
	port := testnettest.FreePort(t)
	kubo := kubotest.Start(t)
	peers := testnettest.Start(t, testnet.Options{Peers: 1, APIs: []string{kubo.API}, Env: []string{"PINFOLD_PROXY_LISTEN=127.0.0.1:" + port, noKeep}}).Peers
	testIPFSClusterAbove(t, port, peers[0], kubo)
}

// With noKeep and the policy trash=0, a removed pin leaves Kubo at once, as with ipfs-cluster.
const noKeep = "PINFOLD_TRACKER_KEEP=0s"

// testIPFSClusterAbove starts an ipfs-cluster that uses a peer's IPFS proxy at a local port.
func testIPFSClusterAbove(t *testing.T, port string, pinfold *testnet.Peer, kubo *kubotest.Daemon) {
	if _, err := pinfold.Client.Call(t.Context(), rights.SetPolicy, api.BodyOf(map[string]string{"trash": "0"})); err != nil {
		t.Fatal(err)
	}

	above := newIPFSCluster(t)
	above.Configure(t, "/ip4/127.0.0.1/tcp/"+port)
	above.Start(t, nil)
	above.AwaitMembers(t, 1)

	above.change(t, http.MethodPost, "/pins/"+nobodyHas.String())
	file := addUnpinned(t, kubo, 1_000_000)
	block := addUnpinned(t, kubo, 1000)
	lost := addUnpinned(t, kubo, 2000)
	above.change(t, http.MethodPost, "/pins/"+file.String())
	above.change(t, http.MethodPost, "/pins/"+lost.String())
	above.change(t, http.MethodPost, "/pins/ipfs/"+block.String()+"?mode=direct")
	for _, k := range []cid.Cid{file, block, lost} {
		above.awaitStatus(t, k, "pinned")
	}

	testnettest.AwaitPins(t, kubo, map[cid.Cid]string{file: "recursive", lost: "recursive", block: "direct"})

	content := testnettest.Random(20_000_000)
	added := above.add(t, content)
	above.awaitStatus(t, added, "pinned")
	if got := kubo.Run("--timeout="+testTimeout.String(), "cat", added.String()); got != string(content) {
		t.Errorf("Kubo has %d bytes of the added file, want %d", len(got), len(content))
	}

	if _, err := pinfold.Client.Unpin(t.Context(), pinset.Removal{CID: lost}); err != nil {
		t.Fatal(err)
	}
	for _, k := range []cid.Cid{file, block, lost, added} {
		above.change(t, http.MethodDelete, "/pins/"+k.String())
		above.awaitStatus(t, k, "unpinned")
	}

	testnettest.AwaitPins(t, kubo, map[cid.Cid]string{})
	if got, err := above.status(t, nobodyHas); got != "pinning" {
		t.Errorf("status of a CID that nobody has: %s, %v, want pinning", got, err)
	}
}

// A pinfold peer uses the IPFS proxy of an ipfs-cluster as its IPFS node.
func TestPinfoldUsesIPFSClusterAsNode(t *testing.T) {
	ipfsClusterProgram(t)
	t.Parallel()
	below := newIPFSCluster(t)
	kubo := kubotest.Start(t, kubotest.Syncing) // otherwise each copy counts a minute later
	below.Proxy = testnettest.FreePort(t)
	below.Configure(t, kubo.API)
	below.Start(t, nil)
	below.AwaitMembers(t, 1)
	peer := testnettest.Start(t, testnet.Options{Peers: 1, APIs: []string{"/ip4/127.0.0.1/tcp/" + below.Proxy}}).Peers[0]
	pinfold := peer.Client

	file, block := addUnpinned(t, kubo, 1_000_000), addUnpinned(t, kubo, 1000)
	below.change(t, http.MethodPost, "/pins/"+neverThere.String())
	below.awaitStatus(t, neverThere, "pinning") // from now on, the proxy lists the pin
	for _, p := range []pinset.Pin{{CID: nobodyHas}, {CID: neverThere}, {CID: file}, {CID: block, Mode: pinset.Direct}} {
		if _, err := clienttest.Pin(t.Context(), pinfold, p, ""); err != nil {
			t.Fatal(err)
		}
	}

	testnettest.AwaitStored(t, peer, file)
	testnettest.AwaitStored(t, peer, block)
	testnettest.AwaitPins(t, kubo, map[cid.Cid]string{file: "recursive", block: "direct"})

	if _, findings, err := pinfold.Health(t.Context()); err != nil || !slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Code == "ipfs-cluster" }) {
		t.Errorf("no warning about the ipfs-cluster: %v, %+v", err, findings)
	}

	content := testnettest.Random(20_000_000)
	added := testnettest.Add(t, peer, content, 1)
	testnettest.AwaitStored(t, peer, added)
	if got := kubo.Run("--timeout="+testTimeout.String(), "cat", added.String()); got != string(content) {
		t.Errorf("Kubo has %d bytes of the added file, want %d", len(got), len(content))
	}

	// ipfs-cluster has no pin names, so pinfold cannot recognize its own pins and keeps them.
	below.change(t, http.MethodDelete, "/pins/"+file.String())
	for _, k := range []cid.Cid{file, block, added} {
		if _, err := pinfold.Unpin(t.Context(), pinset.Removal{CID: k}); err != nil {
			t.Fatal(err)
		}
	}

	testnettest.AwaitPins(t, kubo, map[cid.Cid]string{block: "direct", added: "recursive"})
	for _, k := range []cid.Cid{nobodyHas, neverThere} {
		if s, err := pinfold.Status(t.Context(), k, false); err != nil || s.Copies > 0 {
			t.Errorf("%d copies of %s, which nobody has: %v", s.Copies, k, err)
		}
	}
}

// ipfsCluster is a peer of ipfs-cluster.
type ipfsCluster struct{ *ipfsclustertest.Peer }

// ipfsClusterProgram returns the path of ipfs-cluster-service. Tests call it before t.Parallel,
// so that the first build runs once, and does not slow down tests that have timeouts.
func ipfsClusterProgram(t *testing.T) string {
	t.Helper()
	tiertest.Second(t, "starts ipfs-cluster")
	exe, err := ipfsclustertest.Build()
	if err != nil {
		t.Skipf("needs ipfs-cluster: %v", err)
	}
	return exe
}

// newIPFSCluster returns a new ipfs-cluster with one peer, which is not running yet.
func newIPFSCluster(t *testing.T) ipfsCluster {
	t.Helper()
	return ipfsCluster{ipfsclustertest.NewPeer(t, ipfsClusterProgram(t))}
}

func (r ipfsCluster) change(t *testing.T, method, path string) {
	t.Helper()
	if _, err := r.Ask(t.Context(), http.DefaultClient, method, path, "", nil); err != nil {
		t.Fatal(err)
	}
}

// Add adds a file to ipfs-cluster and returns its CID.
func (r ipfsCluster) add(t *testing.T, content []byte) cid.Cid {
	t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	part, err := form.CreateFormFile("file", "f")
	if err == nil {
		_, err = part.Write(content)
	}
	if err != nil || form.Close() != nil {
		t.Fatal(err)
	}

	reply, err := r.Ask(t.Context(), http.DefaultClient, http.MethodPost, "/add?stream-channels=false", form.FormDataContentType(), &body)
	var added []struct{ CID string }
	if err == nil {
		err = json.Unmarshal(reply, &added)
	}
	if err != nil || len(added) != 1 {
		t.Fatalf("add: %v: %s", err, reply)
	}
	return cid.MustParse(added[0].CID)
}

// status returns the status of a CID at the only peer of an ipfs-cluster, and the error that
// this peer reports.
func (r ipfsCluster) status(t *testing.T, k cid.Cid) (string, error) {
	t.Helper()
	reply, err := r.Ask(t.Context(), http.DefaultClient, http.MethodGet, "/pins/"+k.String(), "", nil)
	var m struct {
		Peers map[string]struct{ Status, Error string } `json:"peer_map"`
	}
	if err == nil {
		err = json.Unmarshal(reply, &m)
	}
	if err != nil {
		t.Fatal(err)
	}
	return m.Peers[r.ID].Status, fmt.Errorf("error %q", m.Peers[r.ID].Error)
}

func (r ipfsCluster) awaitStatus(t *testing.T, k cid.Cid, want string) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, "ipfs-cluster reports that "+k.String()+" is "+want, func() error {
		if got, err := r.status(t, k); got != want {
			return fmt.Errorf("status = %s: %w", got, err)
		}
		return nil
	})
}

// addUnpinned adds a file with random content to a Kubo, without a pin.
func addUnpinned(t *testing.T, kubo *kubotest.Daemon, size int) cid.Cid {
	t.Helper()
	file := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(file, testnettest.Random(size), 0o600); err != nil {
		t.Fatal(err)
	}
	return cid.MustParse(strings.TrimSpace(kubo.Run("add", "-Q", "--pin=false", "--cid-version=1", file)))
}
