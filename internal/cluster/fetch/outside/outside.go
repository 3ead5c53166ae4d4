// Package outside gets the blocks that no member has. The IPFS node searches for them among strangers, and goes past
// holes (holes.go), within the disk quota (room.go). The last source is a gateway that a pin names (gateway.go).
package outside

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/cluster/fetch/downlink"
	"github.com/pinfold/pinfold/internal/cluster/fetch/nodes"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/network/trustless"
)

// Node is this peer's IPFS node; see package ipfsclient.
type Node interface {
	LocalBlock(ctx context.Context, c cid.Cid) ([]byte, error)
	Reader(ctx context.Context) ipld.DAGService
}

// Config contains what Outside uses.
type Config struct {
	Members   *members.Members
	State     nodes.State
	Node      Node
	Nodes     *nodes.Nodes
	Downlink  *downlink.Downlink
	Transport http.RoundTripper // to gateways

	// Room returns how many bytes of the disk quota are neither used nor reserved. If it is nil, there is no limit.
	Room func() uint64
}

// Outside is safe for concurrent use.
type Outside struct {
	Config
	client    *trustless.Client
	claims    sync.Map     // contains the roots for which this peer asks a gateway, as CIDv1
	borrowers atomic.Int64 // number of requests that have borrowed space; see awaitRoom
}

// New returns an Outside that answers the members at once.
func New(cfg Config) *Outside {
	o := &Outside{Config: cfg, client: trustless.New(cfg.Transport)}
	cfg.Members.Mux().Handle(claimRequest, o.answerClaim)
	return o
}
