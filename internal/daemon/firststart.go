package daemon

import (
	"cmp"
	"context"
	"maps"
	"os"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// firstStartFile is in the directory of a cluster that pinfold has created without asking the user
// anything. Such a peer works like any other, but its web page first offers to replace the cluster.
const firstStartFile = "first-start"

// isUnasked reports whether the user has had no say in the cluster that the peer creates as it starts.
func (o Options) isUnasked() bool {
	_, flag := o.Flags["name"]
	_, env := o.Dir.Environment()["name"]
	return o.AskText == nil && o.ClusterName == "" && !flag && !env
}

// isFirstStart reports whether the cluster has a firstStartFile, and nothing would be lost with it.
func (l *featureLayer) isFirstStart(ctx context.Context) bool {
	if !l.clusterDir.Has(firstStartFile) {
		return false
	}
	sources, err := l.allSources().Sources(ctx)
	if err != nil {
		return false
	}

	a := l.state.Authority()
	if checkEmpty(l.state) != nil || l.tracker.Stats().Used > 0 || len(sources)+len(a.Invites())+len(a.Links()) > 0 {
		_ = os.Remove(l.clusterDir.Path(firstStartFile)) // after an error, the next call tries again
		return false
	}
	return true
}

// CreateCluster implements httpapi.Clusters.
func (a apiDaemon) CreateCluster(ctx context.Context, in api.Body[api.NewCluster]) (api.Joined, error) {
	o, err := a.d.opts.forNewCluster(in.Value)
	if err != nil {
		return api.Joined{}, err
	}
	if a.d.isFirstStart(ctx) {
		return a.d.replaceFirstCluster(ctx, o)
	}
	made, err := NewCluster(ctx, o, o.ClusterName)
	if err == nil {
		_, err = a.StartClusters(ctx)
	}
	return made, err
}

// forNewCluster checks a request, and returns the options with which to create its cluster.
func (o Options) forNewCluster(in api.NewCluster) (Options, error) {
	if in.Isolated && in.Public || in.Volunteer != "" && (in.Isolated || in.Public) {
		return o, pinset.Invalid("choose only one of public, isolated and volunteer")
	}
	o.Ask = nil
	o.AskText = nil
	o.Flags = map[string]string{}
	o.ClusterName = in.Name
	o.Public = in.Public
	o.Isolated = in.Isolated
	o.Volunteer = in.Volunteer
	maps.Copy(o.Flags, in.Settings)
	if in.Volunteer != "" {
		o.Only = in.Only
		o.Nickname = in.Nickname
		source, err := o.volunteerSettings().Check()
		if err != nil {
			return o, err
		}
		o.ClusterName = cmp.Or(in.Name, source)
		o.Flags["ipfs.public"] = "true"
	}
	return o, checkAPISettings(in.Settings)
}

// replaceFirstCluster creates a cluster in place of the current one, and stops the daemon with
// ErrRestart. A new name is not enough, because name and kind are part of the founding record.
func (l *featureLayer) replaceFirstCluster(ctx context.Context, o Options) (_ api.Joined, err error) {
	if err := o.Dir.CheckName(o.ClusterName, o.Dir); err != nil {
		return api.Joined{}, err
	}
	if !l.replacing.TryLock() {
		return api.Joined{}, errReplacing()
	}

	l.timedState.refuseCommits(errReplacing())
	defer func() {
		if err != nil {
			l.timedState.refuseCommits(nil)
			l.replacing.Unlock()
		}
	}()

	if !l.isFirstStart(ctx) { // a pin has just arrived
		return api.Joined{}, pinset.Errorf(pinset.KindConflict, "%w", errInUse).WithHint("try again, to create a further cluster")
	}
	o.changesCluster = true
	cfg, err := o.configure(ctx)
	if err != nil {
		return api.Joined{}, err
	}

	c, err := o.createCluster(ctx, o.ClusterName, cfg, map[string][]byte{"replaces": []byte(l.clusterDir.ID + "\n")})
	if err != nil {
		return api.Joined{}, err
	}

	l.stopWith(ErrRestart)
	return api.Joined{Cluster: string(c.ID), Name: o.ClusterName, Directory: string(o.Dir), Restarts: true}, nil
}

func errReplacing() error {
	return pinset.Errorf(pinset.KindUnavailable, "pinfold is restarting, or changing to another cluster").WithHint("try again in a few seconds")
}

// PrepareFirstStart makes sure that a computer without a cluster can start a peer, and so show the
// web page. It writes a missing configuration.
func PrepareFirstStart(ctx context.Context, o Options) error {
	if len(o.Dir.LocalClusters()) > 0 {
		return nil
	}
	_ = os.Remove(o.Dir.JoinFailedFile()) // the page offers to join again
	if disk.Exists(o.Dir.Config()) {
		return nil
	}

	o.Ask = nil
	o.AskText = nil
	return SaveSettings(ctx, o)
}
