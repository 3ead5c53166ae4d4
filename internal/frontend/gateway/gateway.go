package gateway

import (
	"context"
	"iter"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	boxo "github.com/ipfs/boxo/gateway"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/work/cache"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// These limits bound the memory that readers can use.
const (
	maxConnections = 512
	maxKnownLinks  = 50_000 // size of Gateway.reached
)

const (
	maxAnswer  = 7 * 24 * time.Hour // a large download with an upload limit can take days
	retryEvery = time.Minute        // time between two attempts to open a port that is taken
)

// Config contains the settings of a Gateway, and the parts of the program that it uses.
type Config struct {
	Listen string // host:port; "" turns the gateway off, while shares can still be changed
	URL    string // address under which others reach the gateway, such as https://files.example.org; may be ""
	Public bool   // whether this peer gives all pins to strangers if the cluster's policy allows it

	HasProxy bool // whether a reverse proxy leads to this peer's other ports, so that it may lead to this one, too

	SharePort SharePortConfig
	Local     net.Listener // replaces the port of Listen in tests; may be nil

	State   State
	Self    peer.ID
	Clock   wait.Clock
	Members Members
	Blocks  Blocks
	Log     *slog.Logger

	NoteRead func(path string)                                       // counts a read for the rules on demand
	Newest   func(ctx context.Context, name string) (cid.Cid, error) // returns the newest version of a followed /ipns/NAME, or cid.Undef
	LocalIP  func() string                                           // returns this computer's address in its network

	// NewestClear returns the newest of some versions without withdrawn content, or zero; see package folders.
	NewestClear func(context.Context, []pinset.Pin) (pinset.Pin, error)
	// WithdrawnIn returns the paths at which a version is known to have withdrawn content. It can be nil.
	WithdrawnIn func(context.Context, pinset.Pin) []string

	IsLeaf   func(cid.Cid) bool                  // reports whether a block is known to have no links, without reading it
	IsPublic func(context.Context, cid.Cid) bool // reports whether this peer keeps a block that strangers may get; see PinnedBlocks

	InContainer bool // whether LocalIP cannot tell that address, because this peer runs in a container
	HiddenPorts bool // whether even this computer reaches only the ports that the container publishes
}

// State is the replicated state.
type State interface {
	CheckPinset() error
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error]
	QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error]
	Records(ctx context.Context, prefix string) (map[string][]byte, error)
	Commit(ctx context.Context, ops ...pinset.Op) (pinset.ChangeID, error)
	Origin(ctx context.Context, key string) (author peer.ID, seq uint64, err error)
	Policy() identity.Policy
	IsEntitled(id peer.ID) bool
	OldGateways() []string // returns the names of the members that do not serve new links
}

// Members knows this peer's role, and the names of the members; see package members.
type Members interface {
	CheckWriter() error
	LastNameOf(id peer.ID) string
}

// Gateway serves the cluster's files over HTTP, and keeps the shares. It is safe for concurrent use.
type Gateway struct {
	cfg            Config
	handler        http.Handler // boxo's gateway, which reads only within a visit
	own, forOthers *Blockstore  // separate, so that strangers do not delay local readers
	strangers      *strangers
	reached        cache.LRU[link, cid.Cid] // maps links in the blocks that were served to their allowed root
	inside         inside
	albums         albums
	versions       *versionSearch
	sharePort      sharePort

	mu        sync.Mutex // protects the fields below
	listeners httpserver.Listeners
	failed    error // why the port is not open
}

// New returns a gateway, and opens its port. A port that cannot be opened is no error: Health
// reports it, and Run tries again. The caller must call Close.
func New(cfg Config) (*Gateway, error) {
	g := &Gateway{cfg: cfg, own: NewBlockstore(cfg.Blocks), forOthers: newSharedBlockstore(cfg.Blocks), strangers: newStrangers(cfg.Blocks)}
	g.versions = newVersionSearch(g)
	g.sharePort.addr = cfg.SharePort.Listen
	g.sharePort.closed.Store(cfg.SharePort.IsClosed)
	if cfg.Listen == "" {
		return g, nil
	}
	if err := g.prepare(); err != nil {
		return nil, err
	}
	if cfg.Local != nil {
		g.listeners = httpserver.Listeners{{Listener: cfg.Local, Rules: httpserver.Rules{Socket: true}}}
	}
	g.open()
	return g, nil
}

// prepare creates the handler, before the first port opens.
func (g *Gateway) prepare() error {
	if g.handler != nil {
		return nil
	}
	g.reached, _ = lru.New[link, cid.Cid](maxKnownLinks) // fails only if the size is not positive
	g.albums = newAlbums()
	backend, err := newBackend(g)
	if err != nil {
		return err
	}

	g.handler = boxo.NewHandler(boxo.Config{
		DeserializedResponses: true, NoDNSLink: true, DeprecatedXIpfsPath: true, MaxRequestDuration: maxAnswer,
		MetricsRegistry: prometheus.NewRegistry(), // the default one is shared by all peers in this program
	}, backend)
	return nil
}

// open opens the port unless it is open, and returns its listener, or nil.
func (g *Gateway) open() httpserver.Listeners {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.listeners == nil {
		public, _ := httpserver.ParsePublicURL(g.cfg.URL) // the daemon has validated it
		g.listeners, g.failed = httpserver.Config{Name: "gateway", AllowRemote: true, Public: public}.Open("", []string{g.cfg.Listen})
		for i := range g.listeners {
			g.listeners[i].Rules.MaxConnections = maxConnections
		}
	}
	return g.listeners
}

// Run answers requests until ctx ends.
func (g *Gateway) Run(ctx context.Context) error {
	for g.cfg.Listen != "" {
		if listeners := g.open(); listeners != nil {
			return listeners.Serve(ctx, g.cfg.Log, g.newHandler)
		}
		if err := wait.Sleep(ctx, retryEvery); err != nil {
			return err
		}
	}
	return nil
}

// Close closes the ports.
func (g *Gateway) Close() error {
	g.sharePort.end()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.listeners.Close()
}

// listening returns the host:port of the gateway, or "" and the error that keeps it from listening.
func (g *Gateway) listening() (string, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.listeners == nil {
		return "", g.failed
	}
	return g.listeners[0].Listener.Addr().String(), nil
}

// URL returns the address of the gateway, or "" if it does not listen.
func (g *Gateway) URL() string { return g.gatewayReach().URL }

func (g *Gateway) isolated() bool { return g.cfg.State.Policy().Isolated }

// public reports whether strangers may read all pins.
func (g *Gateway) public() bool { return g.cfg.Public && g.cfg.State.Policy().Public && !g.isolated() }

// unusedAddress returns an address to suggest for the gateway. Further clusters have 8091, 8101 and so on.
func unusedAddress(host string) (addr string) {
	for port := 8091; port < 8291; port += 10 {
		addr = net.JoinHostPort(host, strconv.Itoa(port))
		if l, err := net.Listen("tcp", addr); err == nil {
			_ = l.Close()
			break
		}
	}
	return addr
}

// Health reports that the port cannot be opened. That is a warning only if the user has set up
// the gateway for others, because many programs use the default port.
func (g *Gateway) Health() []health.Finding {
	_, err := g.listening()
	if err == nil {
		return nil
	}

	host, _, _ := net.SplitHostPort(g.cfg.Listen)
	kind := kindGatewayPort
	if host != "" && audienceOf(host) == Computer && g.cfg.URL == "" {
		kind = kindUnusedGatewayPort
	}

	f := kind.Found(health.Args{"address": unusedAddress(host)}).Because(pinset.Message(err))
	return []health.Finding{f}
}
