package daemon

import (
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// JoinAgain prepares a stopped peer to forget the state of its cluster, and to fetch it anew from
// the members in an invite. The error has KindNotFound if the invite is for another cluster.
func JoinAgain(ctx context.Context, o Options, invite string) (api.Joined, error) {
	lock, err := o.lock()
	if err != nil {
		return api.Joined{}, err
	}
	defer lock.Unlock()

	clusters, err := o.Dir.CurrentClusters()
	if err != nil {
		return api.Joined{}, err
	}
	if len(clusters) == 0 {
		return api.Joined{}, pinset.NotFound("this computer is in no cluster yet").WithHint("leave out --again")
	}
	return o.joinAgain(ctx, clusters[0], invite)
}

// JoinAgain is like the function JoinAgain, and restarts the peer.
func (a apiDaemon) JoinAgain(ctx context.Context, invite string) (api.Joined, error) {
	if !a.d.replacing.TryLock() {
		return api.Joined{}, errReplacing()
	}
	joined, err := a.d.opts.joinAgain(ctx, a.d.clusterDir, invite)
	if err != nil {
		a.d.replacing.Unlock()
		return joined, err
	}
	a.d.stopWith(ErrRestart)
	joined.Restarts = true
	return joined, nil
}

// joinAgain makes sure that a member of the invite takes this peer, and leaves the rest to the
// next start.
func (o Options) joinAgain(ctx context.Context, c datadir.Cluster, text string) (api.Joined, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return api.Joined{}, pinset.Invalid("%v", err).WithHint("copy the whole long line from your friend’s message")
	}
	if invite.Cluster != c.ID {
		return api.Joined{}, pinset.NotFound("the invite is for cluster %q, but this computer is in %q", invite.Name, c.LocalName()).
			WithHint("choose the cluster with --cluster NAME. To join a new one, leave out --again")
	}

	cfg, err := o.configure(ctx)
	if err != nil {
		return api.Joined{}, err
	}

	key, err := c.LoadKey()
	if err != nil {
		return api.Joined{}, err
	}

	record, err := newJoinRecord(cfg, key, invite.Cluster)
	if err != nil {
		return api.Joined{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	w, err := gossip.FetchFounding(ctx, o.network(cfg, key, o.publicNodesWith(cfg, invite)), invite, record)
	if err != nil {
		return api.Joined{}, joinError(err, invite.Name)
	}

	invite.Peers = append(invite.Peers, w.From)
	if err := disk.WriteFile(c.Path(datadir.AgainFile), []byte(invite.String())); err != nil {
		return api.Joined{}, pinset.Wrap(pinset.KindUnavailable, err, "save the invite")
	}
	return api.Joined{Cluster: string(c.ID), Name: c.LocalName(), Directory: string(o.Dir)}, nil
}
