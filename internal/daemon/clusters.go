package daemon

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Program runs the peers of all clusters of a computer. See package program.
type Program interface {
	// Peer returns the state of the peer in a directory.
	Peer(dir datadir.Dir) PeerState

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
func (o Options) peer(dir datadir.Dir) PeerState {
	if o.Program == nil {
		return PeerState{}
	}
	return o.Program.Peer(dir)
}

// otherClusters returns a finding if another cluster of this computer has failed. Tokens
// with few rights can read findings, so it says nothing about the cluster.
func (b *base) otherClusters() (out []health.Finding) {
	for _, dir := range b.opts.Dir.PeerDirs() {
		if r := b.opts.peer(dir); r.Err != nil || r.Daemon == nil && r.HasFailed {
			return []health.Finding{kindOtherCluster.Found(nil)}
		}
	}
	return nil
}

// ListClusters implements httpapi.Clusters.
func (a apiDaemon) ListClusters(ctx context.Context) ([]api.Cluster, error) {
	all := a.d.opts.Dir.Clusters()
	for i := range all {
		c := &all[i]
		c.Current = datadir.Dir(c.Directory) == a.d.opts.Dir
		r := a.d.opts.peer(datadir.Dir(c.Directory))
		if c.Current {
			r.Daemon = a.d
			c.FirstStart = a.d.isFirstStart(ctx)
		}

		switch d := r.Daemon; {
		case d != nil:
			o, err := d.aggregator.Overview(ctx)
			if err != nil {
				return nil, err
			}
			c.State = o.Verdict.String()
			c.Title = o.Title
			c.Running = true
			c.Lends = d.settings.lent()
			c.Members = len(d.state.Authority().Members())
			c.Pins = uint64(o.Items)
			c.Used = d.tracker.Stats().Used
			c.Volunteer = d.volunteer.IsVolunteer()
		case r.Err != nil:
			c.State = "failed"
			c.Error = pinset.Message(r.Err)
			c.Todo = pinset.TodoOf(r.Err)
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

func (a apiDaemon) ClusterLogin(ctx context.Context, in api.ByCluster) ([]string, error) {
	c, err := a.d.opts.Dir.Find(in.Cluster)
	if err != nil {
		return nil, err
	}
	r := a.d.opts.peer(c.Dir)
	if r.Daemon == nil {
		return nil, pinset.Errorf(pinset.KindUnavailable, "cluster %q does not run", c.Name).WithHint("%s", pinset.TodoOf(r.Err).Or("try again in a few seconds"))
	}
	return r.Daemon.web.LoginLinks(ctx), nil
}

// checkUpload decides for all front ends whether a request may bring data into the cluster.
func (l *stateLayer) checkUpload(named string) error {
	return l.clusterDir.CheckUpload(l.founding, named)
}

// clusterNames implements web.Config.Clusters.
func (l *featureLayer) clusterNames() ([]api.Cluster, string) {
	all := l.opts.Dir.Clusters()
	for i := range all {
		all[i].Current = datadir.Dir(all[i].Directory) == l.opts.Dir
		all[i].FirstStart = all[i].Current && l.isFirstStart(context.Background())
	}
	return all, l.opts.Dir.Program()
}
