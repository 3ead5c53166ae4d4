package inprocess

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/daemon/program"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config says which peer to run. Only Dir is required.
type Config struct {
	// Dir is the directory for the peer's key, settings and data. Start creates it if necessary.
	// With the same Dir, a later Start continues as the same member.
	Dir string

	// Settings has keys and values as you would type them after `pinfold config set`, such as
	// "give": "10GB". docs/guide/configuration.md lists them. Start saves them in Dir, so a key that
	// you leave out later keeps its value.
	//
	// Without "give", a new peer lends half of the free disk space. Without "name", it has the name of
	// the computer. With "secret" and "peers", a new peer forms one cluster with those hosts. They must be able
	// to find it, so it then listens on port 9096, or on its port in "peers" if all are on localhost.
	// The hosts found their cluster only once all of them run, so start them concurrently the first time.
	Settings map[string]string

	// Invite is the text of an invite; see [client.Client.Invite]. The peer joins that cluster. Once it is a
	// member, Start ignores the invite, so you can pass it each time. A new peer with neither an invite nor
	// a secret founds a cluster.
	//
	// If Dir has another cluster without pins and without other members, the peer gives that up, with its trash.
	Invite string

	// Log gets the peer's log, whatever the settings log.level and log.format say. If it is nil, nothing is logged.
	Log *slog.Logger
}

// Peer is a running peer. It is safe for concurrent use.
type Peer struct {
	dir    datadir.Dir
	client *client.Client
	stop   context.CancelFunc

	nextStart atomic.Pointer[chan struct{}] // closed and replaced each time that the peer has started

	done chan struct{}
	err  error // why the peer has stopped; read it only after done is closed
}

// Start starts a peer, and returns once it is a member of its cluster and answers its client.
// The caller must then call Close. A peer that the others have removed starts, too, so that you can still read
// its files. It is then not among the Members of its client.
//
// ctx limits only the start. Give it a deadline if the peer joins, because Start waits for as long as
// nobody is online who can let the peer in. If ctx ends first, the error wraps ctx.Err().
//
// Other errors are those of package client. An unknown or invalid setting is [client.ErrInvalid].
// The error is [client.ErrConflict] if a peer runs in Dir already, if the peer has left the cluster of the invite, or if
// the invite is for another cluster than the one in Dir, and that one has pins or other members.
func Start(ctx context.Context, cfg Config) (*Peer, error) {
	p, err := start(ctx, cfg)
	return p, restclient.Public(err)
}

func start(ctx context.Context, cfg Config) (*Peer, error) {
	if cfg.Dir == "" {
		return nil, pinset.Invalid("start a peer: Config.Dir is empty").WithHint("name a directory for the peer's key and data")
	}
	dir, err := filepath.Abs(cfg.Dir) // the program can change its working directory later
	if err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "start a peer in %s", cfg.Dir)
	}

	life, stop := context.WithCancel(context.Background())
	p := &Peer{dir: datadir.Dir(dir), stop: stop, done: make(chan struct{})}
	p.client = client.NewWithDialer(p.dial, "")
	firstStart := make(chan struct{})
	p.nextStart.Store(&firstStart)

	o := daemon.Options{Dir: p.dir, Flags: maps.Clone(cfg.Settings), Log: cfg.Log, Version: version()}
	go func() {
		p.err = program.UpAsLibrary(life, o, strings.TrimSpace(cfg.Invite), p.started)
		_ = p.client.Close() // it never fails
		close(p.done)
	}()

	select {
	case <-firstStart:
		err = p.awaitMembership(ctx)
	case <-p.done:
		err = p.errStopped()
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil {
		return p, nil
	}

	// The peer's own error explains more than that of a request to it.
	if p.Close() != nil && !errors.Is(p.err, context.Canceled) {
		err = p.err
	}
	if ended := ctx.Err(); ended != nil && !errors.Is(err, ended) {
		err = fmt.Errorf("%w: %w", ended, err)
	}
	if err == ctx.Err() { // which says nothing about the peer
		err = pinset.Errorf(pinset.KindUnavailable, "the peer in %s has not become a member in time: %w", dir, err).
			WithHint("a peer that joins waits for a member who is online, and one with a secret for the hosts in the setting peers. Its log says what is missing")
	}
	return nil, err
}

func (p *Peer) started(daemon.StartInfo) {
	next := make(chan struct{})
	close(*p.nextStart.Swap(&next))
}

// awaitMembership waits until a member has let this peer in. Before that, the peer would refuse to pin.
func (p *Peer) awaitMembership(ctx context.Context) error {
	rest := restclient.NewWithDialer("http://pinfold", func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dial(ctx) })
	defer rest.Close()

	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: time.Second}
	for {
		self, err := rest.Self(ctx)
		if err != nil || self.State != "joining" {
			return err
		}
		if err := wait.Sleep(ctx, backoff.Next()); err != nil {
			return err
		}
	}
}

// Client returns the peer's client, which has the rights of an admin. It is always the same one, so do not close it.
//
// While the peer restarts, new requests wait for it. Those that are under way fail with
// [client.ErrUnavailable], as all do once the peer has stopped. A watch outlasts a restart, and ends with the peer.
func (p *Peer) Client() *client.Client { return p.client }

// restartTimeout keeps a request from waiting for ever if the socket fails for another reason than a restart.
const restartTimeout = time.Minute

// dial connects to the peer's socket, and waits while the peer restarts.
func (p *Peer) dial(ctx context.Context) (net.Conn, error) {
	connect := func(at string) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", at) }
	for {
		select {
		case <-p.done:
			return nil, p.errStopped() // the socket can be that of a later peer by now
		default:
		}

		nextStart := *p.nextStart.Load() // before the attempt, so that no start is missed
		conn, err := disk.WithSocketPath(p.dir.Socket(), connect)
		if err == nil {
			return conn, nil
		}

		select {
		case <-nextStart:
		case <-p.done:
		case <-ctx.Done():
			return nil, err
		case <-time.After(restartTimeout):
			return nil, err
		}
	}
}

func (p *Peer) errStopped() error {
	return pinset.Errorf(pinset.KindUnavailable, "the peer in %s has stopped", p.dir)
}

// Done returns a channel that is closed once the peer has stopped for good. Without Close, that happens if
// it fails, leaves its cluster, or is stopped with `pinfold down`. An eviction does not stop it.
func (p *Peer) Done() <-chan struct{} { return p.done }

// Close stops the peer, and waits until it has closed its files and ports, and unlocked its directory. The
// peer stays a member. Close returns an error if the peer has failed. Further calls return the same.
func (p *Peer) Close() error {
	p.stop()
	<-p.done
	return restclient.Public(p.err)
}

// version returns the version of this module in the program, which the other members show.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == "github.com/pinfold/pinfold" && m.Replace == nil {
				return strings.TrimPrefix(m.Version, "v")
			}
		}
	}
	return "devel"
}
