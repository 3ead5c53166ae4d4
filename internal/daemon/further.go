package daemon

import (
	"cmp"
	"context"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// NewCluster creates a cluster with the given name and its peer, without starting the peer.
// The computer's other peers may be running. o.Flags are the settings of the new peer, and
// o.Isolated and o.Volunteer set its kind. Joined.Directory is the new peer's directory: o.Dir if
// that was never in a cluster, and otherwise a new one.
func NewCluster(ctx context.Context, o Options, name string) (api.Joined, error) {
	if err := o.Dir.CheckName(name, ""); err != nil {
		return api.Joined{}, err
	}
	if !o.Dir.Has("clusters") && len(o.Dir.LocalClusters()) == 0 {
		return Init(ctx, o, name)
	}
	if err := o.checkFurther(); err != nil {
		return api.Joined{}, err
	}

	o, err := o.further(name, "")
	var made api.Joined
	if err == nil {
		made, err = Init(ctx, o, name)
	}
	if err != nil && o.Dir != "" {
		o.Dir.Discard()
	}

	made.Added = true
	return made, err
}

// JoinFurther joins the cluster of an invite with a further peer, and leaves the computer's
// other peers alone, which may be running. It does not start the new peer. If the computer
// is in this cluster already, JoinFurther only saves the addresses in the invite.
func JoinFurther(ctx context.Context, o Options, text string) (api.Joined, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return o.join(ctx, text, nil, nil) // explains what is wrong with the invite
	}
	if c, err := o.Dir.Find(string(invite.Cluster)); err == nil && (c.Dir == o.Dir || !o.IsLibrary) {
		o.Dir = c.Dir
		return o.joinAs(ctx, text, []datadir.Cluster{c.Cluster}, nil)
	}
	if err := o.checkFurther(); err != nil {
		return api.Joined{}, err
	}

	restored := o.Dir.RestoredPeer()
	if o.savedKey != nil { // the key that waits there is for another cluster
		restored = ""
	}
	if dir := cmp.Or(restored, o.Dir.VacantFor(invite.Cluster)); dir != "" {
		o.Dir = dir
	} else if o, err = o.further(cmp.Or(o.ClusterName, invite.Name), invite.Cluster); err != nil {
		return api.Joined{}, err
	}
	if o.savedKey != nil {
		if err := o.Dir.ForgetIdentity(); err != nil {
			return api.Joined{}, err
		}
	}

	joined, err := joinStopped(ctx, o, text) // after an error the directory stays, because a member may have admitted its key
	if err == nil && restored != "" {
		err = disk.WriteFile(restored.Path(datadir.FurtherFile), []byte(invite.Cluster))
	}

	joined.Added = true
	return joined, err
}

// joinAs is like join, and also gives the cluster a name that no other cluster of this
// computer has.
func (o Options) joinAs(ctx context.Context, text string, old []datadir.Cluster, checkEmpty func(datadir.Cluster) error) (api.Joined, error) {
	if o.ClusterName != "" {
		if err := o.Dir.CheckName(o.ClusterName, o.Dir); err != nil {
			return api.Joined{}, err
		}
	}

	joined, err := o.join(ctx, text, old, checkEmpty)
	if err != nil {
		return joined, err
	}

	c := datadir.Cluster{Dir: o.Dir, ID: identity.ClusterID(joined.Cluster)}
	joined.Name = c.LocalName()
	joined.Directory = string(o.Dir)
	if joined.Known {
		return joined, nil
	}

	name := o.ClusterName
	if name == "" {
		name = o.freeName(joined.Name)
	}
	if name == joined.Name {
		return joined, nil
	}
	if err := disk.WriteFile(c.Path(datadir.NameFile), []byte(name)); err != nil { // the peer has joined all the same
		o.Logger().Warn("cannot save the name of the cluster", "err", err)
		return joined, nil
	}

	joined.Name = name
	return joined, nil
}

// FreeName suggests a name for the cluster that o's peer has joined. If the computer has
// other clusters, the user can choose another one.
func (o Options) freeName(founders string) string {
	name := o.Dir.FreeName(founders)
	if len(o.Dir.LocalClusters()) > 1 {
		name = o.askText("Name of the cluster on this computer", name, func(name string) error { return o.Dir.CheckName(name, o.Dir) })
	}
	return name
}

// further creates the directory and the configuration of a further peer, and returns its
// options. Their Dir is "" if the directory could not be made.
func (o Options) further(name string, id identity.ClusterID) (Options, error) {
	model := o.Dir.Home()
	if !disk.Exists(model.Config()) {
		model = o.Dir
	}

	flags := o.Flags
	cfg, err := model.LoadForFurther()
	o.Dir = ""
	if err != nil {
		return o, err
	}
	if o.Dir, err = model.MakeFurther(name, id); err != nil {
		return o, err
	}
	if cfg, err = o.Dir.Inherit(cfg, flags); err != nil {
		return o, err
	}
	return o, o.Dir.SaveInherited(model, cfg)
}

func (l *stateLayer) checkEnd() error {
	if checkEmpty(l.state) == nil {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "this computer is the last member, so leaving would end the cluster and lose its items").
		WithHint("if you no longer need them, remove them first: %s", l.opts.Dir.Do(pinset.DoPinRm))
}

// endCluster lets the last member leave a cluster without pins. The user cannot just remove
// the data directory, because that of the first peer contains all the others.
func (l *stateLayer) endCluster() error {
	l.timedState.refuseCommits(pinset.Errorf(pinset.KindUnavailable, "%w", errLeft))
	err := l.checkEnd() // a pin can have arrived since the plan
	if err == nil {
		err = disk.WriteFile(l.clusterDir.Path("leaving"), nil)
	}
	if err != nil {
		l.timedState.refuseCommits(nil)
		return err
	}

	l.stopWith(errLeft)
	return nil
}
