package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/cluster/follow"
	"github.com/pinfold/pinfold/cluster/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

// retryInterval is the time between two attempts to start a peer that has failed.
const retryInterval = 30 * time.Second

// program runs the peers of all clusters in a home directory.
type program struct {
	ctx     context.Context
	stop    func()  // ends ctx
	opts    Options // the flags are only for the peer in opts.Dir
	started func(StartInfo)
	running sync.WaitGroup
	output  sync.Mutex // held during the calls of started and opts.Event

	mu    sync.Mutex
	peers map[Dir]*runningPeer
	over  bool // no peer runs any more, so Up returns
}

// runningPeer is the state of one peer of a program, whose mutex protects the fields.
type runningPeer struct {
	daemon *Daemon       // nil unless the peer runs
	err    error         // why the peer has failed; nil while it starts or runs
	tried  chan struct{} // closed once this attempt to start has succeeded or failed
	told   string        // the last error that the user was told
}

// Up runs the peers of all clusters in o.Dir's home directory, and calls started whenever one
// of them has started. If there is no cluster, it creates one. o.Flags change only the peer in
// o.Dir, and Up fails if that peer cannot start with them.
//
// A peer restarts when it joins another cluster or gets new settings. A peer that fails is tried
// again for as long as another one runs.
// Up returns when ctx ends or no peer runs, with the errors of those that failed.
func Up(ctx context.Context, o Options, started func(StartInfo)) error {
	unlock, err := lockHome(o)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	p := &program{ctx: ctx, stop: stop, opts: o, started: started, peers: map[Dir]*runningPeer{}}
	if len(o.Flags) > 0 || len(o.Dir.LocalClusters()) == 0 {
		p.mu.Lock()
		first := p.start(o.Dir, o.Flags)
		p.mu.Unlock()
		<-first.tried
		if p.isOver() {
			p.running.Wait()
			return p.failures(false)
		}
	}
	p.startAll()
	retries := make(chan struct{})
	go func() {
		defer close(retries)
		for wait.Sleep(ctx, retryInterval) == nil {
			p.startAll()
		}
	}()
	p.running.Wait()
	interrupted := ctx.Err() != nil
	stop()
	<-retries
	return p.failures(interrupted)
}

// lockHome locks the home directory, unless its format or the settings would keep the peers from starting.
func lockHome(o Options) (unlock func(), err error) {
	if err := o.Dir.RefuseNewer(); err != nil {
		return nil, err
	}
	if len(o.Flags) > 0 || len(o.Dir.LocalClusters()) < 2 { // a mistake in the file of one peer must not stop the others
		if _, err := o.Dir.LoadConfig(o.Flags); err != nil {
			return nil, err
		}
	}
	return o.Dir.LockHome()
}

// LockHome makes sure that only one program runs the peers of a home directory.
func (d Dir) LockHome() (unlock func(), err error) {
	home := d.Home()
	if err := home.CheckUser(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(string(home), 0o700); err != nil {
		return nil, home.WriteError("make directory", err)
	}
	l := flock.New(home.Path("up.lock"))
	if ok, err := l.TryLock(); err != nil {
		return nil, home.WriteError("lock", err)
	} else if !ok {
		return nil, home.alreadyRunning()
	}
	return func() { _ = l.Unlock() }, nil
}

func (p *program) isOver() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.over
}

// startAll starts the peers that do not run. It returns channels that are closed once each
// peer has started or failed.
func (p *program) startAll() (tried []chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.over || p.ctx.Err() != nil {
		return nil
	}
	for _, c := range p.opts.Dir.LocalClusters() {
		r := p.peers[c.Dir]
		if r == nil || r.err != nil {
			r = p.start(c.Dir, nil)
		}
		tried = append(tried, r.tried)
	}
	return tried
}

// start runs the peer in a directory. p.mu must be held.
func (p *program) start(dir Dir, flags map[string]string) *runningPeer {
	r := &runningPeer{tried: make(chan struct{})}
	if last := p.peers[dir]; last != nil {
		r.told = last.told
	}
	p.peers[dir] = r
	o := p.opts
	o.Dir, o.Flags, o.Program = dir, flags, p
	if len(p.peers) > 1 {
		o.Ask, o.AskText = nil, nil // other peers print to the terminal
	}
	if dir != p.opts.Dir {
		o.API, o.ClusterName = nil, ""
	}
	if dir != dir.Home() {
		o.Log = o.Logger().With("peer", filepath.Base(string(dir)))
	}
	if o.Event != nil {
		o.Event = func(text string) { p.tell(dir, text) }
	}
	tried := sync.OnceFunc(func() { close(r.tried) })
	p.running.Go(func() {
		defer tried()
		p.ended(dir, r, p.run(o, r, tried))
	})
	return r
}

// run runs a peer until it stops or fails, and restarts it when it joins another cluster
// or gets new settings.
func (p *program) run(o Options, r *runningPeer, online func()) error {
	var change *api.ConfigChange
	for restarts := false; ; restarts = true {
		d, err := NewAfter(p.ctx, o, change)
		if restarts && p.ctx.Err() != nil && errors.Is(err, context.Canceled) {
			return nil // the user has stopped a running peer, and cannot know that it was restarting
		}
		if err != nil {
			return err
		}
		info := d.StartInfo(p.ctx)
		p.output.Lock()
		p.started(info)
		p.output.Unlock()
		p.setDaemon(r, d)
		online()
		err = d.Serve(p.ctx)
		p.setDaemon(r, nil)
		if err = errors.Join(err, d.Close()); !errors.Is(err, ErrRestart) {
			return err
		}
		change = d.PendingChange()
		o.Flags = nil // use the configuration file instead, where `pinfold join` can have changed these settings
	}
}

func (p *program) setDaemon(r *runningPeer, d *Daemon) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r.daemon = d
}

// ended records that a peer has stopped. It tells the user of a new error if other peers go on.
func (p *program) ended(dir Dir, r *runningPeer, err error) {
	p.mu.Lock()
	r.err = err
	if err == nil {
		delete(p.peers, dir)
	}
	p.over = true
	for _, other := range p.peers {
		p.over = p.over && other.err != nil
	}
	news := err != nil && !p.over && p.ctx.Err() == nil && err.Error() != r.told
	if news {
		r.told = err.Error()
	}
	p.mu.Unlock()
	if news {
		p.opts.Logger().Error("a cluster does not run; the others go on, and pinfold tries again", "cluster", dir.ClusterName(), "err", err, "do", pinset.HintOf(err))
	}
}

// ClusterName returns the name of the peer's cluster on this computer, or "" if it has none.
func (d Dir) ClusterName() string {
	if current, _, _ := d.ReadClusters(); len(current) > 0 {
		return current[0].LocalName()
	}
	return ""
}

// tell passes on a message for the user. With several clusters, it says which one is meant.
func (p *program) tell(dir Dir, text string) {
	if dir.Selector() != "" {
		text = dir.ClusterName() + ": " + text
	}
	p.output.Lock()
	defer p.output.Unlock()
	p.opts.Event(text)
}

// failures returns the errors of the peers that have failed. No peer may be running. If the
// user has stopped the program, it leaves out the errors that they already know.
func (p *program) failures(interrupted bool) error {
	var errs []error
	for _, dir := range slices.Sorted(maps.Keys(p.peers)) {
		err := p.peers[dir].err
		if dir.Selector() != "" {
			if interrupted && err.Error() == p.peers[dir].told {
				continue
			}
			err = fmt.Errorf("cluster %q: %w", dir.ClusterName(), err)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Peer implements daemon.Program.
func (p *program) Peer(dir Dir) PeerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.peers[dir]
	if r == nil {
		return PeerState{}
	}
	return PeerState{Daemon: r.daemon, Err: r.err, Known: true, HasFailed: r.told != ""}
}

// StartAll implements daemon.Program.
func (p *program) StartAll(ctx context.Context) error {
	for _, tried := range p.startAll() {
		select {
		case <-tried:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Stop implements daemon.Program.
func (p *program) Stop() { p.stop() }

// Program runs the peers of all clusters of a computer. See package program.
type Program interface {
	// Peer returns the state of the peer in a directory.
	Peer(dir Dir) PeerState

	// StartAll starts the peers that do not run, and returns once each has started or failed.
	StartAll(ctx context.Context) error

	// Stop stops all peers. It does not wait for them.
	Stop()
}

// PeerState says how one peer of a Program is doing.
type PeerState struct {
	Daemon    *Daemon // nil unless the peer runs
	Err       error   // why the peer has failed; nil while it starts or runs
	Known     bool    // false if the program has not started the peer
	HasFailed bool    // the user was told of a failure, in this attempt or an earlier one
}

// peer returns the state of the peer in a directory, or the zero value if no Program runs the peers.
func (o Options) peer(dir Dir) PeerState {
	if o.Program == nil {
		return PeerState{}
	}
	return o.Program.Peer(dir)
}

// otherClusters returns a finding if another cluster of this computer has failed. Tokens
// with few rights can read findings, so it says nothing about the cluster.
func (d *Daemon) otherClusters() (out []health.Finding) {
	for _, dir := range d.opts.Dir.PeerDirs() {
		if r := d.opts.peer(dir); r.Err != nil || r.Daemon == nil && r.HasFailed {
			return []health.Finding{{Code: "other-cluster", Severity: health.Warning, Title: "another cluster of this computer does not run",
				Advice: "to see which one, and why: pinfold cluster ls"}}
		}
	}
	return nil
}

// ListClusters implements httpapi.Clusters.
func (a apiDaemon) ListClusters(ctx context.Context) ([]api.Cluster, error) {
	all := a.d.opts.Dir.Clusters()
	for i := range all {
		c := &all[i]
		c.Current = Dir(c.Directory) == a.d.opts.Dir
		r := a.d.opts.peer(Dir(c.Directory))
		if c.Current {
			r.Daemon, c.FirstStart = a.d, a.d.isFirstStart(ctx)
		}
		switch d := r.Daemon; {
		case d != nil:
			c.Running, c.State, c.Lends = true, d.safety(ctx), d.settings.lent()
			c.Members, c.Pins, c.Used = len(d.state.Authority().Members()), uint64(d.state.Summary().Count), d.tracker.Stats().Used
			c.Volunteer = d.sources.IsVolunteer()
		case r.Err != nil:
			c.State, c.Error, c.Advice = "failed", pinset.Message(r.Err), pinset.HintOf(r.Err)
		case r.Known:
			c.State = "starting"
		}
	}
	return all, nil
}

// StartClusters returns once each cluster has started or failed.
func (a apiDaemon) StartClusters(ctx context.Context) ([]api.Cluster, error) {
	if p := a.d.opts.Program; p != nil {
		if err := p.StartAll(ctx); err != nil {
			return nil, err
		}
	}
	return a.ListClusters(ctx)
}

func (a apiDaemon) RenameCluster(_ context.Context, in api.Rename) error {
	return a.d.opts.Dir.Rename(in.Cluster, in.Name)
}

func (a apiDaemon) DefaultCluster(_ context.Context, in api.ByCluster) error {
	return a.d.opts.Dir.SetDefault(in.Cluster)
}

func (a apiDaemon) ClusterLogin(_ context.Context, in api.ByCluster) ([]string, error) {
	c, err := a.d.opts.Dir.Find(in.Cluster)
	if err != nil {
		return nil, err
	}
	r := a.d.opts.peer(c.Dir)
	if r.Daemon == nil {
		return nil, pinset.Errorf(pinset.KindUnavailable, "cluster %q does not run", c.Name).WithHint("%s", cmp.Or(pinset.HintOf(r.Err), "try again in a few seconds"))
	}
	return r.Daemon.web.LoginLinks(), nil
}

// safety returns the state in the cluster's overview.
func (d *Daemon) safety(ctx context.Context) string {
	o, err := d.overview.Overview(ctx)
	if err != nil {
		return string(overview.SafetyUnknown)
	}
	if o.State == overview.SafetySafe && slices.ContainsFunc(d.sources.Health(), follow.IsAlarm) {
		return string(overview.SafetyShort)
	}
	return string(o.State)
}

// clusterNames implements web.Config.Clusters.
func (d *Daemon) clusterNames() ([]api.Cluster, string) {
	all := d.opts.Dir.Clusters()
	for i := range all {
		all[i].Current = Dir(all[i].Directory) == d.opts.Dir
		all[i].FirstStart = all[i].Current && d.isFirstStart(context.Background())
	}
	return all, d.opts.Dir.Program()
}
