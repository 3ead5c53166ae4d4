package daemontest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// AnyPort is a multiaddress that selects a free port on loopback.
const AnyPort = "/ip4/127.0.0.1/tcp/0"

// AwaitNode returns the addresses of the cluster's IPFS node, once the peer knows so many.
func (p *Peer) AwaitNode(t *testing.T, addrs int) []string {
	t.Helper()
	var info gateway.NodeInfo
	kubotest.Eventually(t, time.Minute, fmt.Sprintf("the cluster's IPFS node has %d addresses", addrs), func() (err error) {
		info, err = p.Get(t.Context(), gateway.GetNode)
		if err != nil {
			return err
		}
		if len(info.Addresses) != addrs {
			return fmt.Errorf("addresses = %v, want %d", info.Addresses, addrs)
		}
		if addrs == 0 && info.Here {
			return fmt.Errorf("the node still runs here: %+v", info)
		}
		return nil
	})
	return info.Addresses
}

// HostPort returns the HOST:PORT of a multiaddress.
func HostPort(t *testing.T, addr string) string {
	_, at, err := manet.DialArgs(ma.StringCast(addr))
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// KuboCat is `ipfs cat`. It gives up after the timeout.
func KuboCat(t *testing.T, kubo *kubotest.Daemon, root string, timeout time.Duration, progress io.Writer) ([]byte, error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	req, _ := http.NewRequestWithContext(ctx, "POST", "http://"+HostPort(t, kubo.API)+"/api/v0/cat?arg="+root, nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(io.TeeReader(resp.Body, progress))
}
