//go:build secondtier

package testnet_test

import (
	"context"
	"flag"
	"net/http"
	"net/url"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/ipfsclustertest"
)

var (
	chaosRival   = flag.Bool("chaos.rival", false, "run TestIPFSClusterSpeed, which builds ipfs-cluster")
	rivalFetches = flag.Int("chaos.fetches", 10, "setting concurrent_pins of ipfs-cluster; its default is 10")
)

// TestIPFSClusterSpeed measures ipfs-cluster in the same way as
// TestPinWhileKillingPeersAndKubos -chaos.calm measures pinfold. ipfs-cluster has some
// advantages: it acknowledges a pin before it is on disk, its Kubos are connected already, and
// the test does not wait for its status.
func TestIPFSClusterSpeed(t *testing.T) {
	if !*chaosRival {
		t.Skip("needs -chaos.rival and a Go module proxy")
	}
	exe, err := ipfsclustertest.Build()
	if err != nil {
		t.Fatal(err)
	}

	c := newChaos(t)
	var rivals []*ipfsclustertest.Peer
	for n, k := range c.kubos {
		kubotest.Connect(t, k, c.kubos[(n+1)%len(c.kubos)])
		r := ipfsclustertest.NewPeer(t, exe)
		r.Fetches = *rivalFetches
		r.Configure(t, k.API)
		r.Start(t, rivals)
		rivals = append(rivals, r)
	}

	for _, r := range rivals {
		r.AwaitMembers(t, len(rivals))
	}
	httpClient := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	t.Cleanup(httpClient.CloseIdleConnections)
	c.pinAt = func(ctx context.Context, n int, k cid.Cid) error { return pinAtRival(ctx, rivals[n], httpClient, k) }
	defer func(calm bool) { *chaosCalm = calm }(*chaosCalm)

	*chaosCalm = true // this test only measures the speed
	c.measure("ipfs-cluster "+ipfsclustertest.Version, func() {})
}

func pinAtRival(ctx context.Context, r *ipfsclustertest.Peer, by *http.Client, k cid.Cid) error {
	how := url.Values{"name": {"chaos"}, "replication-min": {"3"}, "replication-max": {"3"}}
	_, err := r.Ask(ctx, by, http.MethodPost, "/pins/"+k.String()+"?"+how.Encode(), "", nil)
	return err
}
