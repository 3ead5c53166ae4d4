package testnet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Options determine which peers a Network has, and where it stores their data.
type Options struct {
	Peers int
	Kubos int      // how many peers use Kubo, which is the program ipfs on the PATH; the other peers use the embedded IPFS node
	APIs  []string // RPC addresses of running IPFS nodes; the first peer uses the first address, and so on
	Homes []string // place of each peer (see Places); the last one also applies to all further peers; if empty, all peers are on loopback
	Dir   string   // directory for the data of all peers; default: DefaultDir
	Keep  bool     // keep the directory when the network stops, and use its content again at the next start; otherwise, Start deletes the content
	Exe   string   // path of the pinfold program
	Give  string   // disk space that each peer lends, such as "10GB"
	Env   []string // further environment variables of the running peers, as NAME=VALUE

	PeerEnv [][]string // like Env; the first peer gets the first list, and so on

	Cluster string   // name of the cluster; default: a name that contains the name of the first peer
	Links   []string // invites from other clusters, which the peers use as their IPFS nodes; the first peer uses the first invite, and so on
}

// DefaultDir returns the directory in which a testnet stores its data if the user chooses
// no other: pinfold-testnet-UID in the directory for temporary files.
func DefaultDir() string {
	return filepath.Join(os.TempDir(), fmt.Sprintf("pinfold-testnet-%d", os.Getuid()))
}

// Network is a running cluster. Its peers have the names p1, p2 and so on.
type Network struct {
	opts  Options
	lock  *flock.Flock
	Peers []*Peer // in the order in which they were started

	internet *Internet // simulated Internet between the peers; nil if the peers are on loopback
	public   []string  // addresses of the public IPFS nodes in the simulated Internet

	copies int // number of copies that AddSample requests, or 0 for its default
}

// Start returns when all peers are members of the cluster that the first one creates.
func Start(ctx context.Context, opts Options) (_ *Network, err error) {
	if opts.Peers < 1 || opts.Peers > 50 {
		return nil, pinset.Invalid("cannot start %d members: use 1 to 50", opts.Peers)
	}
	if opts.Dir == "" {
		opts.Dir = DefaultDir()
	}
	if err := os.MkdirAll(filepath.Dir(opts.Dir), 0o700); err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "create directory %s", opts.Dir)
	}

	n := &Network{opts: opts, lock: flock.New(opts.Dir + ".lock")}
	isLocked, err := n.lock.TryLock()
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "lock %s", opts.Dir)
	}
	if !isLocked {
		return nil, pinset.Errorf(pinset.KindConflict, "a testnet is already running in %s", opts.Dir).
			WithHint("stop it with Ctrl-C in its terminal, or use another directory: pinfold testnet --keep DIR")
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
		}
	}()

	if !opts.Keep {
		if err := os.RemoveAll(opts.Dir); err != nil { // an earlier testnet that was killed has left its data
			return nil, err
		}
	}
	if err := os.MkdirAll(opts.Dir, 0o700); err != nil {
		return nil, pinset.Wrap(pinset.KindInvalid, err, "create directory %s", opts.Dir)
	}
	if len(opts.Homes) > 0 {
		if n.internet, err = NewInternet(ctx, internetName(opts.Dir)); err != nil {
			return nil, err
		}
		if n.public, err = n.internet.StartIPFS(ctx, opts.Dir); err != nil {
			return nil, err
		}
	}

	for i := range opts.Peers {
		link := ""
		if i < len(opts.Links) {
			link = opts.Links[i]
		}
		if err := n.AddPeer(ctx, link); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// AddPeer starts another peer. If link is an invite to another cluster, the peer uses
// that cluster as its IPFS node.
func (n *Network) AddPeer(ctx context.Context, link string) error {
	p := newPeer(n.opts.Dir, len(n.Peers))
	p.exe = n.opts.Exe
	p.env = n.opts.Env
	if i := len(n.Peers); i < len(n.opts.PeerEnv) {
		p.env = slices.Concat(p.env, n.opts.PeerEnv[i])
	}
	p.internet = n.internet
	n.Peers = append(n.Peers, p)
	if err := n.startPeer(ctx, p, len(n.Peers)-1, link); err != nil {
		return fmt.Errorf("start %s: %w", p.Name, err)
	}
	return nil
}

func (n *Network) startPeer(ctx context.Context, p *Peer, i int, link string) (err error) {
	if n.internet != nil {
		if _, err := n.internet.AddHost(ctx, p.Name, n.opts.Homes[min(i, len(n.opts.Homes)-1)]); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(p.Dir, 0o700); err != nil {
		return err
	}

	kubo := ""
	if i < len(n.opts.APIs) {
		kubo = n.opts.APIs[i]
	} else if i < n.opts.Kubos {
		if kubo, err = p.startKubo(ctx, n.public); err != nil {
			return err
		}
	}
	if err := p.configure(n.opts.Give, kubo, n.public); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(p.Dir, "clusters")); err != nil { // the peer has no cluster from an earlier run with Options.Keep
		join := []string{"init"}
		if n.opts.Cluster != "" {
			join = append(join, "--cluster", n.opts.Cluster)
		}
		if i > 0 {
			invite, err := n.Peers[0].Client.Call(ctx, rights.Invite, rights.DefaultInvite())
			if err != nil {
				return fmt.Errorf("get invite from %s: %w", n.Peers[0].Name, err)
			}
			join = []string{"join", invite.Text, "--name", p.Name}
		}
		if err := p.run(ctx, join...); err != nil {
			return err
		}
	}
	if link != "" {
		if err := p.run(ctx, "link", "join", link); err != nil {
			return err
		}
	}
	if err := p.Start(ctx); err != nil {
		return err
	}
	return p.awaitMembers(ctx, i+1)
}

func internetName(dir string) string {
	return fmt.Sprintf("pinfold-%08x", crc32.ChecksumIEEE([]byte(dir)))
}

// Attach returns the network that another process runs in a directory.
func Attach(ctx context.Context, dir string) (*Network, error) {
	n := &Network{opts: Options{Dir: dir, Keep: true}}
	for i := 0; disk.Exists(newPeer(dir, i).Dir); i++ {
		n.Peers = append(n.Peers, newPeer(dir, i))
	}

	if len(n.running(ctx)) == 0 {
		return nil, pinset.Errorf(pinset.KindUnavailable, "no testnet is running in %s", dir).WithHint("start one: pinfold testnet")
	}
	return n, nil
}

// running returns the peers that answer, and notes their IDs.
func (n *Network) running(ctx context.Context) (running []*Peer) {
	for _, p := range n.Peers {
		if self, err := p.Client.Self(ctx); err == nil {
			p.id = self.Peer
			running = append(running, p)
		}
	}
	return running
}

// Dir returns the directory that contains the data of all peers.
func (n *Network) Dir() string { return n.opts.Dir }

// Close stops all processes. It removes the directory, unless Options.Keep is set.
func (n *Network) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	stopped := make(chan error, len(n.Peers))
	for _, p := range n.Peers {
		go func() { stopped <- p.Stop(ctx) }()
	}

	var errs []error
	for range n.Peers {
		errs = append(errs, <-stopped)
	}

	if n.internet != nil {
		errs = append(errs, n.internet.Close())
	}
	errs = append(errs, n.lock.Unlock(), os.Remove(n.lock.Path()))
	if !n.opts.Keep {
		errs = append(errs, os.RemoveAll(n.opts.Dir))
	}
	return errors.Join(errs...)
}

// Cut splits the network. Each group is a list of peers, such as "p1,p2", which can then
// reach only each other. A peer in no group is alone.
func (n *Network) Cut(ctx context.Context, groups ...string) error {
	groupOf := map[string]int{}
	for i, g := range groups {
		for name := range strings.SplitSeq(g, ",") {
			if _, err := n.peer(name); err != nil {
				return err
			}
			groupOf[name] = i + 1
		}
	}

	for _, p := range n.running(ctx) {
		var unreachable daemon.CutRequest
		for _, q := range n.Peers {
			if q != p && q.id.ID != "" && (groupOf[p.Name] == 0 || groupOf[p.Name] != groupOf[q.Name]) {
				unreachable.Members = append(unreachable.Members, q.id.ID)
				if q.id.IPFS.Peer != "" { // the peer ID is empty if the IPFS node is unavailable
					unreachable.IPFS = append(unreachable.IPFS, q.id.IPFS.Peer)
				}
			}
		}
		if err := p.setBlocked(ctx, unreachable); err != nil {
			return fmt.Errorf("block connections of %s: %w", p.Name, err)
		}
	}
	return nil
}

// Heal reconnects all peers after Cut.
func (n *Network) Heal(ctx context.Context) error {
	var errs []error
	for _, p := range n.running(ctx) {
		errs = append(errs, p.setBlocked(ctx, daemon.CutRequest{}))
	}
	return errors.Join(errs...)
}

// Move gives a peer's home a new public address.
func (n *Network) Move(ctx context.Context, name string) error {
	p, err := n.peer(name)
	if err != nil {
		return err
	}
	internet := &Internet{name: internetName(n.opts.Dir)}
	return internet.Move(ctx, p.Name)
}

func (n *Network) peer(name string) (*Peer, error) {
	for _, p := range n.Peers {
		if p.Name == name {
			return p, nil
		}
	}
	return nil, pinset.NotFound("no member is called %q: there are p1 to p%d", name, len(n.Peers))
}

// setBlocked makes the peer's daemon block all connections to the given members and IPFS
// nodes, and allow all others. It waits until the daemon has done so.
func (p *Peer) setBlocked(ctx context.Context, req daemon.CutRequest) error {
	ctx, cancel := context.WithTimeoutCause(ctx, time.Minute, fmt.Errorf("%s does not react; did the testnet start it?", p.Name))
	defer cancel()

	raw, err := json.Marshal(req)
	if err == nil {
		err = os.WriteFile(p.controlFile()+".new", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(p.controlFile()+".new", p.controlFile())
	}

	for err == nil {
		if _, err := os.Stat(p.controlFile()); err != nil {
			return nil
		}
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-time.After(20 * time.Millisecond):
		}
	}
	return err
}
