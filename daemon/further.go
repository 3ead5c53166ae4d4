package daemon

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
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

// Discard removes the directory of a further peer that has never had a cluster.
func (d Dir) Discard() {
	if cfg, err := d.SavedConfig(); err == nil && cfg.IPFS.Path != "" && filepath.Base(cfg.IPFS.Path) == d.blocksFolder() {
		_ = os.Remove(cfg.IPFS.Path) // only succeeds if it is empty
	}
	_ = os.RemoveAll(string(d)) // a directory without a cluster does no harm
}

// blocksFolder is the name of a further peer's folder in the first peer's ipfs.path.
func (d Dir) blocksFolder() string { return "pinfold-more-" + filepath.Base(string(d)) }

// JoinFurther joins the cluster of an invite with a further peer, and leaves the computer's
// other peers alone, which may be running. It does not start the new peer. If the computer
// is in this cluster already, JoinFurther only saves the addresses in the invite.
func JoinFurther(ctx context.Context, o Options, text string) (api.Joined, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return o.join(ctx, text, nil, nil) // explains what is wrong with the invite
	}
	if c, err := o.Dir.Find(string(invite.Cluster)); err == nil {
		o.Dir = c.Dir
		return o.joinAs(ctx, text, []Cluster{c.Cluster}, nil)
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
		err = disk.WriteFile(restored.Path(FurtherFile), []byte(invite.Cluster))
	}
	joined.Added = true
	return joined, err
}

// joinAs is like join, and also gives the cluster a name that no other cluster of this
// computer has.
func (o Options) joinAs(ctx context.Context, text string, old []Cluster, checkEmpty func(Cluster) error) (api.Joined, error) {
	if o.ClusterName != "" {
		if err := o.Dir.CheckName(o.ClusterName, o.Dir); err != nil {
			return api.Joined{}, err
		}
	}
	joined, err := o.join(ctx, text, old, checkEmpty)
	if err != nil {
		return joined, err
	}
	c := Cluster{o.Dir, identity.ClusterID(joined.Cluster)}
	joined.Name, joined.Directory = c.LocalName(), string(o.Dir)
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
	if err := disk.WriteFile(c.Path(NameFile), []byte(name)); err != nil { // the peer has joined all the same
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
	return o, o.Dir.SaveConfig(cfg)
}

// notInherited lists the settings that a further peer does not take from the first one.
var notInherited = []string{"api.anonymous", "api.url", "gateway.url", "give", "ipfs.path", "metrics.listen", "pinning.listen", "network.announce", "node.listen", "node.announce", "node.private_kubo", "proxy.socket", "proxy.origins", "proxy.keep_files", "traffic.paused_until"}

// Inherit returns the configuration of the further peer in d: that of the first peer, with
// ports and a place for blocks of its own. The flags are those that the caller will apply.
func (d Dir) Inherit(first Config, flags map[string]string) (Config, error) {
	cfg, defaults := first, Defaults()
	for _, s := range Settings() {
		if slices.Contains(notInherited, s.Key) {
			if err := s.Set(&cfg, s.Text(&defaults)); err != nil {
				return cfg, err
			}
		}
	}
	node := cmp.Or(flags["ipfs.node"], first.IPFS.Node)
	if flags["ipfs.node"] == "" && NodeKinds[node].Remote { // that space was given for the first cluster
		node = "embedded"
	}
	if _, otherAPI := flags["ipfs.api"]; node != first.IPFS.Node || otherAPI {
		cfg.IPFS.API, cfg.IPFS.Auth, cfg.IPFS.ID = "", "", ""
	}
	cfg.IPFS.Node = node
	if cfg.NodeKind().BuiltIn {
		cfg.IPFS.ID = ""
		if _, given := flags["ipfs.path"]; !given && first.IPFS.Path != "" {
			cfg.IPFS.Path = filepath.Join(first.IPFS.Path, d.blocksFolder())
			if err := os.Mkdir(cfg.IPFS.Path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
				return cfg, pinset.Errorf(pinset.KindUnavailable, "make a folder for the data: %w", err).WithHint("check whether its disk is connected")
			}
		}
	}
	return cfg, cfg.PickPorts(d.takenPorts())
}

// CheckOwnBlocks returns an error if another peer of this computer has the same ipfs.path. Each
// embedded node would delete the blocks of the other as garbage, and serve them to its own members.
func (d Dir) CheckOwnBlocks(cfg Config) error {
	own, err := os.Stat(cfg.IPFS.Path)
	if err != nil || !cfg.NodeKind().BuiltIn {
		return nil // no path is set, or the node reports the missing folder
	}
	for _, dir := range d.PeerDirs() {
		if filepath.Clean(string(dir)) == filepath.Clean(string(d)) || dir.ClusterName() == "" && !disk.Exists(dir.IPFS()) {
			continue
		}
		other, _ := dir.LoadConfig(nil) // a peer with a mistake in its file does not start
		if theirs, err := os.Stat(other.IPFS.Path); err == nil && os.SameFile(own, theirs) {
			return pinset.Errorf(pinset.KindConflict, "ipfs.path %s contains the data of the peer in %s, and two clusters cannot share it", cfg.IPFS.Path, dir).
				WithHint("set ipfs.path to another folder, which can be inside this one")
		}
	}
	return nil
}

// takenPorts returns the ports in the configurations of all peers in d's home directory.
func (d Dir) takenPorts() map[int]bool {
	taken := map[int]bool{}
	for _, dir := range d.PeerDirs() {
		maps.Copy(taken, dir.ports())
	}
	return taken
}

// ports returns the ports in the configuration of the peer in d.
func (d Dir) ports() map[int]bool {
	ports := map[int]bool{}
	cfg, _ := d.LoadConfig(nil) // after a mistake in the file, this contains at least the default ports
	for _, s := range Settings() {
		if IsListenSetting(s) {
			maps.Copy(ports, PortsIn(s.Text(&cfg)))
		}
	}
	return ports
}

// BelongsElsewhere reports whether the peer in d must not use the invite, even if its own
// cluster seems empty. That is so if another peer of this computer is in the invite's cluster.
// It is also so if d's peer has joined a cluster, but has not received its pins and members yet,
// or if a restored key awaits the invite.
func (d Dir) BelongsElsewhere(text string) bool {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return false
	}
	if c, err := d.Find(string(invite.Cluster)); err == nil {
		return c.Dir != d
	}
	if d.RestoredPeer() != "" {
		return true
	}
	current, _, _ := d.ReadClusters()
	return len(current) > 0 && current[0].Has("joining")
}

// endCluster lets the last member leave a cluster without pins. The user cannot just remove
// the data directory, because that of the first peer contains all the others.
func (d *Daemon) endCluster() error {
	d.timed.refuseCommits(pinset.Errorf(pinset.KindUnavailable, "%w", errLeft))
	err := checkEmpty(d.state)
	if err != nil {
		err = pinset.Errorf(pinset.KindConflict, "this peer is the last member, so leaving would end the cluster and lose its pins").
			WithHint("if you no longer need them, remove them first: %s pin rm", d.opts.Dir.Program())
	} else {
		err = disk.WriteFile(d.dir.Path("leaving"), nil)
	}
	if err != nil {
		d.timed.refuseCommits(nil)
		return err
	}
	d.stopWith(errLeft)
	return nil
}
