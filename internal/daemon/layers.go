package daemon

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/paths"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/frontend/httpapi"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/internal/work/catchup"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/metrics"
)

// A peer consists of layers, which this file lists from the bottom up. Each embeds the one below it,
// and a method belongs to the lowest layer that has what it needs. So the compiler refuses a call to
// a layer that is not built yet. The exceptions are in latebindings.go.

// base is what a peer has before it opens anything: its settings and its key. It also collects
// what the layers above it have opened.
type base struct {
	opts       Options
	cfg        config.Config // as of the start
	settings   *liveSettings
	movedPorts []config.MovedPort // by this start
	key        identity.Key
	self       peer.ID

	clock         wait.Clock
	log           *slog.Logger
	clusterLog    *slog.Logger // for the packages below cluster, and the features that use them
	progressBoard progress.Board
	catchUps      *catchup.Counter

	components []component
	closers    []func() error // functions that close the open components, in the order in which the components were opened
	late       *lateBindings

	stop      context.CancelCauseFunc // set by Serve
	replacing sync.Mutex              // held while another cluster replaces this one, and for good once it has, or once a restart is due
}

func newBase(o Options) *base {
	log := o.Logger()
	return &base{opts: o, clock: o.Clock, log: log, clusterLog: log.With("component", "cluster"), catchUps: catchup.NewCounter(), late: new(lateBindings)}
}

// nodeLayer has the IPFS node, which stores the data.
type nodeLayer struct {
	*base
	node        *ipfsNode
	publicNodes *publicnodes.List // nil if this peer stays out of the public IPFS network
}

// stateLayer has the replicated state of this peer's cluster.
type stateLayer struct {
	*nodeLayer
	clusterDir     datadir.Cluster
	readingKeys    *privacy.Keys
	founding       *identity.Founding
	rendezvousKeys *identity.RendezvousKeys
	stewards       *identity.Stewards
	state          *crdtstate.State
	timedState     *timedState // wraps state, and is what components commit to
	record         *members.Record
}

// networkLayer has the connections to the other members, their presence, and what changes their rights.
type networkLayer struct {
	*stateLayer
	store   ds.Batching // stores status reports, offline times, events and the history
	network *gossip.Network
	members *members.Members
	rights  *rights.Rights
}

// coreLayer has the components that pin, fetch and count copies.
type coreLayer struct {
	*networkLayer
	fetcher      *fetch.Fetcher
	repair       *repair.Node
	tracker      *tracker.Tracker
	reporter     *status.Reporter
	pinnedBlocks *gateway.PinnedBlocks
	items        *item.Store
	cluster      *cluster.Cluster
	splitter     *split.Splitter
	remnants     *remnants.Controller
	paths        *paths.Controller
	folders      *folders.Folders
	pinner       *pinner.Pinner
	freesOnLeave atomic.Bool // see web.Config.FreeOnLeave
}

// featureLayer has those features that something else in the daemon calls. The others are only components.
type featureLayer struct {
	*coreLayer
	volunteer  *volunteer.Follower
	aggregator *overview.Aggregator
	history    *history.History
	linker     *link.Linker
	publisher  *publish.Publisher
	follower   *follow.Follower
	privacy    *privacy.Service
	ownPins    *ownPins
	diskWatch  *diskWatch
}

// Daemon is a peer with all its components. It is the top layer, which has the front ends.
type Daemon struct {
	*featureLayer
	gateway *gateway.Gateway
	metrics *metrics.Metrics
	web     *web.Server
	api     *httpapi.Server
	proxy   *httpproxy.Server // nil if the IPFS proxy is off

	password    apiPassword
	guesses     guesses
	tokens      *identity.TokenStore
	certificate *datadir.Certificate // of all listeners with TLS

	phone        sync.Mutex                       // held while web.listen changes
	configChange atomic.Pointer[api.ConfigChange] // the settings for which the peer restarts, or nil
}

// openLayers builds the layers on a base that has its settings and its key. After an error,
// b.closeAll closes what is open.
func openLayers(ctx context.Context, b *base, password apiPassword) (*Daemon, error) {
	node, err := openNode(ctx, b)
	if err != nil {
		return nil, err
	}
	state, err := openState(ctx, node)
	if err != nil {
		return nil, err
	}
	if err := checkOpenNode(state.clusterDir, state.state.Authority(), b.self, b.cfg); err != nil {
		return nil, err
	}
	network, err := openNetwork(ctx, state)
	if err != nil {
		return nil, err
	}
	core, err := openCore(ctx, network)
	if err != nil {
		return nil, err
	}
	features, err := openFeatures(ctx, core)
	if err != nil {
		return nil, err
	}

	d := &Daemon{featureLayer: features, password: password}
	for _, open := range []func(context.Context) error{d.openGateway, d.openMetrics, d.openAPI, d.openProxy} {
		if err := open(ctx); err != nil {
			return nil, err
		}
	}
	return d, checkNames(d.components)
}
