package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/frontend/web"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/ipfsclient"
)

// Options says which peer to run, and what differs from its saved configuration.
type Options struct {
	Dir     datadir.Dir
	Flags   map[string]string // maps keys of settings to their values on the command line
	Version string
	Node    ipfsclient.Node  // IPFS node to use in tests; if nil, the daemon opens the node in the configuration
	Clock   func() time.Time // wrong clock to use in tests, for the dates of pins and messages; time.Now if nil
	Log     *slog.Logger
	Ask     func(question string) bool // asks the user a yes-or-no question, to which Enter means no; nil if the daemon cannot ask the user

	// AskText asks the user for a line of text, and returns the suggestion if they only press
	// Enter. It is nil if the daemon cannot ask the user.
	AskText func(question, suggestion string) string

	ClusterName string // name for a cluster that is created or joined; "" for the usual one

	// These fields matter only when the peer creates its cluster.
	Public    bool     // let everyone on the Internet fetch the files
	Isolated  bool     // keep CIDs and data among the members
	Volunteer string   // name of a published archive, of which the cluster keeps a part for everyone
	Only      []string // for a volunteer; see volunteer.Settings
	Nickname  string   // likewise

	Autostart Autostart // nil if the program cannot install a service for itself

	isEvicted     bool      // whether the running peer knows that it was evicted
	savedKey      *savedKey // with which the peer joins; nil for its own key
	joinsBySecret bool      // whether the peer tries to join again and again, and logs why by itself
	takesOldName  bool      // whether the peer joins as a new computer, so that it need not ask for a name

	changesCluster bool // whether the peer is about to join or found a cluster, in place of any that it has
	noKubo         bool // whether its invite forbids a node that serves strangers
	strangersRead  bool // whether strangers can read the files of that cluster already, so that Kubo needs no question
	declinesKubo   bool // whether the user wants no Kubo unasked, even then

	unsaved map[string]string // what this start has chosen, and saves once it has succeeded

	undone error // why the peer could not start with the last change of its settings, or nil

	daemon *Daemon // whose options these are, or were copied from; nil for a peer that does not run

	Program Program // runs this peer and those of the computer's other clusters; nil if the caller runs the peer
	Process Process

	IsLibrary bool // another program runs this one peer; see library.go

	// Tests use these fields to replace the network and the listeners.
	Network func(*gossip.Config)
	API     interface {
		net.Listener
		Dial(ctx context.Context, network, addr string) (net.Conn, error)
	}
	Proxy, Gateway net.Listener

	// RenewsKey lets an evicted peer join with a new key. Only a person may ask for that, or an old invite would undo the eviction.
	RenewsKey bool

	// KeepTrying makes Join try until a writer is online, instead of giving up after joinTimeout.
	KeepTrying bool
}

// Logger returns o.Log, or a logger that discards everything.
func (o Options) Logger() *slog.Logger {
	if o.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	return o.Log
}

// StartInfo is the information that `pinfold up` prints when the daemon has started.
type StartInfo struct {
	Name        string   `json:"name"`
	Peer        string   `json:"peer"`
	Cluster     string   `json:"cluster"`
	ClusterName string   `json:"cluster_name"`
	Directory   string   `json:"directory"`
	Node        string   `json:"ipfs_node"`
	Readers     string   `json:"readers"` // describes who can fetch the cluster's files
	Give        uint64   `json:"give"`
	Addresses   []string `json:"addresses"`
	Web         string   `json:"web,omitempty"` // link that opens the web page; it works once
	API         []string `json:"api"`
	Proxy       []string `json:"proxy,omitempty"`   // addresses at which Kubo's clients can use this peer
	Gateway     string   `json:"gateway,omitempty"` // address with which share links begin
	Notes       []string `json:"notes,omitempty"`
}

func (b *base) closeAll() error {
	var errs []error
	for _, closeComponent := range slices.Backward(b.closers) {
		errs = append(errs, closeComponent())
	}
	return errors.Join(errs...)
}

// New opens all components of a peer. The caller must then call Run, which also closes them.
func New(ctx context.Context, o Options) (_ *Daemon, err error) {
	b := newBase(o)
	defer func() {
		if err != nil {
			err = errors.Join(err, b.closeAll())
		}
	}()

	password, err := readPassword(o.Dir)
	if err != nil {
		return nil, err
	}
	lock, err := o.lock()
	if err != nil {
		return nil, err
	}

	b.closers = append(b.closers, lock.Unlock)
	defer o.Dir.BeginStart()()
	if err := o.Dir.TakeNextKey(); err != nil {
		return nil, err
	}
	if b.cfg, err = o.configure(ctx); err != nil {
		return nil, err
	}
	if err := o.checkNodeChange(ctx, b.cfg); err != nil {
		return nil, err
	}

	var ports config.PortLocks
	defer ports.Release()
	if o.unsaved, err = b.choosePorts(&ports); err != nil {
		return nil, err
	}
	if err := o.findClusterBySecret(ctx, &b.cfg); err != nil {
		return nil, err
	}

	b.settings = newLiveSettings(o.Dir, b.cfg)
	if b.settings.ignoresCommand {
		o.Logger().Warn(kindCommandIgnored.Title, "file", o.Dir.Config())
	}
	if b.key, err = o.loadKey(b.cfg); err != nil {
		return nil, err
	}
	b.self = b.key.ID()

	d, err := openLayers(ctx, b, password)
	if err != nil {
		return nil, err
	}

	if len(o.unsaved) > 0 {
		if err := d.settings.choose(o.unsaved); err != nil {
			return nil, err
		}
	}

	d.warnOfOverruled()
	d.opts.daemon = d
	d.recordNode()
	return d, nil
}

// choosePorts locks the peer's ports, and returns an error if some are in use. The first start replaces
// those that the user has not chosen, and returns the settings that this has changed.
func (b *base) choosePorts(locks *config.PortLocks) (changed map[string]string, err error) {
	before := b.cfg
	if !b.opts.Dir.Has(nodeFile) { // no start has succeeded yet
		if err := b.opts.applyLibraryDefaults(&b.cfg); err != nil {
			return nil, err
		}
		if b.movedPorts, err = b.opts.Dir.ChoosePorts(&b.cfg, locks); err != nil {
			return nil, err
		}
	}
	return config.Diff(before, b.cfg), b.cfg.CheckPorts(b.opts.Dir.Program(), locks)
}

func movedPortsNote(moved []config.MovedPort) string {
	var each []string
	for _, m := range moved {
		each = append(each, fmt.Sprintf("%d in place of %d (%s)", m.To, m.From, m.Key))
	}
	return "the usual ports were taken, so pinfold keeps these: " + strings.Join(each, ", ")
}

// StartInfo describes this peer and the problems that were found when it started.
func (d *Daemon) StartInfo(ctx context.Context) StartInfo {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	g := StartInfo{
		Name: d.cfg.Name, Peer: d.self.String(), Cluster: string(d.founding.ID()), ClusterName: d.clusterDir.LocalName(), Directory: string(d.opts.Dir),
		Node: d.node.description, Readers: d.readers(), Give: d.settings.lent(), API: d.api.Addrs(), Notes: d.node.notes,
	}
	if d.proxy != nil {
		g.Proxy = d.proxy.Addrs()
	}

	g.Gateway = d.gateway.URL()
	if links := d.web.LoginLinks(ctx); len(links) > 0 {
		g.Web = links[0]
	}

	repo, _ := d.node.RepoStat(ctx)                           // ignore the error, because checkLent accepts an unknown disk size
	if err := checkLent(d.cfg.Give.Bytes, repo); err != nil { // the disk can have less space than at the last start, because of other programs
		g.Notes = append(g.Notes, fmt.Sprintf("%v. The cluster stores the rest of the data on other members", err))
	}

	if len(d.movedPorts) > 0 {
		g.Notes = append(g.Notes, movedPortsNote(d.movedPorts))
	}

	d.ownPins.update(ctx)
	for _, h := range d.ownPins.health() {
		g.Notes = append(g.Notes, h.Title+"\n  "+h.Advice)
	}
	for _, h := range d.members.Present(d.findings()) {
		if h.Severity == health.Error {
			g.Notes = append(g.Notes, fmt.Sprintf("problem: %s\n  what to do: %s", h.Title, h.Advice))
		}
	}

	addrs := members.WithoutIP(d.network.Addrs(), config.ContainerIP())
	if other := slices.DeleteFunc(slices.Clone(addrs), manet.IsIPLoopback); len(other) > 0 {
		addrs = other // leave out loopback addresses, because other computers cannot use them
	}

	for _, a := range addrs {
		g.Addresses = append(g.Addresses, a.String())
	}
	return g
}

// Attrs returns the fields for the log, under their names in JSON. It leaves out the login link, because
// others can read a log, and the link makes them admins.
func (g StartInfo) Attrs() (all []slog.Attr) {
	g.Web, _, _ = strings.Cut(g.Web, LoginPath)
	for field, value := range reflect.ValueOf(g).Fields() {
		name, option, _ := strings.Cut(field.Tag.Get("json"), ",")
		if option != "omitempty" || value.Len() > 0 {
			all = append(all, slog.Any(name, value.Interface()))
		}
	}
	return all
}

// LoginPath follows the address of the web page in a login link.
const LoginPath = "/web/login"

// Run runs the peer until ctx ends or a component of the daemon fails. If it returns
// ErrRestart, the caller must open a new Daemon.
func (d *Daemon) Run(ctx context.Context) error {
	return errors.Join(d.Serve(ctx), d.Close())
}

// Close closes all components after Serve has returned. If the peer has left its cluster, Close first
// unpins the data that other members hold.
func (d *Daemon) Close() error { return errors.Join(d.unpinAfterLeave(), d.closeAll()) }

// Serve is like Run, but leaves the components open. The caller must then call Close.
func (d *Daemon) Serve(ctx context.Context) error {
	ctx, d.stop = context.WithCancelCause(ctx)
	defer d.stop(nil)
	g, ctx := errgroup.WithContext(ctx)
	for _, c := range d.components {
		if c.run == nil {
			continue
		}
		g.Go(func() error {
			if err := c.run(ctx); err != nil && ctx.Err() == nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			return nil
		})
	}

	err := g.Wait()
	if errors.Is(context.Cause(ctx), ErrRestart) {
		return errors.Join(err, ErrRestart)
	}
	return err
}

// leave waits until this peer has left its cluster, and then stops the daemon. The file
// "leaving" exists if the peer had already left when the daemon started.
func (l *networkLayer) leave(ctx context.Context) error {
	if !l.clusterDir.Has("leaving") {
		select {
		case <-l.rights.Departure.Left():
		case <-ctx.Done():
			return nil
		}
		if err := disk.WriteFile(l.clusterDir.Path("leaving"), nil); err != nil { // stopping the daemon can take long, so first record that the peer has left
			return err
		}
	}
	l.stopWith(errLeft)
	return nil
}

// Services returns the addresses of the proxy, the REST API and the gateway, without those of sockets.
func (g StartInfo) Services() (all []web.Service) {
	for _, addr := range g.Proxy {
		if at, err := netip.ParseAddrPort(strings.TrimPrefix(addr, "http://")); err == nil {
			multi, _ := manet.FromNetAddr(net.TCPAddrFromAddrPort(at)) // any TCP address converts
			all = append(all, web.Service{Name: "proxy", Address: "ipfs --api " + multi.String()})
		} else if strings.HasPrefix(addr, "http") {
			all = append(all, web.Service{Name: "proxy", Address: addr})
		}
	}
	for _, addr := range g.API {
		if strings.HasPrefix(addr, "http") {
			all = append(all, web.Service{Name: "REST API", Address: addr})
		}
	}
	if g.Gateway != "" {
		all = append(all, web.Service{Name: "gateway", Address: g.Gateway})
	}
	return all
}

func (d *Daemon) services() []web.Service {
	g := StartInfo{API: d.api.Addrs(), Gateway: d.gateway.URL()}
	if d.proxy != nil {
		g.Proxy = d.proxy.Addrs()
	}
	return g.Services()
}
