package daemon

import (
	"context"
	"maps"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// lock creates and locks the data directory. If the configuration is invalid, it does not
// touch the directory.
func (o Options) lock() (*flock.Flock, error) {
	if _, err := o.Dir.LoadConfig(o.Flags); err != nil {
		return nil, err
	}
	return o.lockDir()
}

// lockDir is like lock, whatever the configuration is.
func (o Options) lockDir() (*flock.Flock, error) {
	if n := o.Dir.TakeGroupRights(); n > 0 {
		o.Logger().Warn("took the group's rights from pinfold's files, because they contain keys", "directory", o.Dir, "files", n)
	}
	return o.Dir.Lock()
}

// configure returns the configuration, and saves the settings from the command line. The
// first start also chooses the disk space to lend and the IPFS node, and keeps these choices.
func (o Options) configure(ctx context.Context) (config.Config, error) {
	cfg, err := o.Dir.SavedConfig(o.unsaved, o.Dir.Environment(), o.Flags)
	if err != nil {
		return cfg, err
	}

	saved, err := o.Dir.SavedConfig(o.Flags)
	if err != nil {
		return cfg, err
	}
	isolated := saved
	if err := o.isolate(&cfg, &isolated); err != nil {
		return cfg, err
	}

	o.awaitKubo(ctx, cfg)
	if o.AskText != nil {
		if err := o.checkGiveFlag(ctx, cfg); err != nil {
			return cfg, err
		}
	}

	asked := map[string]string{}
	maps.Copy(asked, o.Flags)
	if name := o.askName(cfg); name != cfg.Name {
		cfg.Name = name
		asked["name"] = name
	}

	before := cfg
	if o.chooseNode(ctx, &cfg) {
		asked["ipfs.node"] = "kubo" // a yes counts as much as the flag
	}
	if err := ctx.Err(); err != nil { // Ask also returns false if the user presses Ctrl-C
		return cfg, err
	}

	if o.noKubo && cfg.NodeKind().IgnoresPolicy {
		return cfg, refuseOpenNode(cfg, pinset.Advise("join with pinfold's own node: leave out --kubo, and the settings ipfs.node and ipfs.api"))
	}

	chosen := saved
	if err := chosen.Apply(config.Diff(before, cfg)); err != nil {
		return cfg, err
	}
	if before.IPFS.Node == "auto" && o.Node == nil { // a later start may lack the variables that have decided
		chosen.IPFS.API = cfg.IPFS.API
		chosen.IPFS.Path = cfg.IPFS.Path
	}
	if err := o.Dir.CheckOwnBlocks(cfg); err != nil {
		return cfg, err
	}
	if !cfg.Give.IsSet && !cfg.NodeKind().Remote {
		give, err := o.chooseGive(ctx, cfg)
		if err != nil {
			return cfg, err
		}
		cfg.Give = give
		chosen.Give = cfg.Give
	}
	if err := ctx.Err(); err != nil && o.AskText != nil { // the user has pressed Ctrl-C instead of answering
		return cfg, err
	}

	if err := o.checkChange(ctx, api.ConfigChange{Set: o.Flags}, cfg); err != nil {
		return cfg, err
	}
	if err := o.Dir.SaveOptions(api.ConfigChange{Set: asked}); err != nil {
		return cfg, err
	}
	if err := o.Dir.Protect(isolatedData, config.Diff(saved, isolated)); err != nil {
		return cfg, err
	}
	if err := o.Dir.Choose(config.Diff(saved, chosen)); err != nil {
		return cfg, err
	}
	return cfg, o.Dir.KeepName()
}

// askText asks until check accepts the answer. It returns the suggestion if it cannot ask.
func (o Options) askText(question, suggestion string, check func(string) error) string {
	for prefix := ""; o.AskText != nil; {
		answer := o.AskText(prefix+question, suggestion)
		if answer == suggestion {
			break
		}
		err := check(answer)
		if err == nil {
			return answer
		}
		prefix = err.Error() + "\n"
	}
	return suggestion
}

// askName returns the name of this peer. It asks for it if the peer is new, and the user has
// not given a name yet.
func (o Options) askName(cfg config.Config) string {
	_, flag := o.Flags["name"]
	_, env := o.Dir.Environment()["name"]
	isGiven := flag || env || o.takesOldName
	isSetUp := disk.Exists(o.Dir.KeyFile()) || disk.Exists(o.Dir.Config()) && o.Dir == o.Dir.Home()
	if isGiven || isSetUp {
		return cfg.Name
	}
	return o.askText("Your name, as the other members see it", cfg.Name, func(name string) error {
		cfg.Name = name
		return cfg.Validate()
	})
}

// chooseGive asks the user how much to lend. The result is not set if the user leaves that to a Kubo
// which has not reported its space. kuboWatch then chooses later.
func (o Options) chooseGive(ctx context.Context, cfg config.Config) (config.OptionalSize, error) {
	give, err := o.defaultGive(ctx, cfg)
	if err != nil {
		return give, err
	}

	suggestion := "half of Kubo's free space"
	if give.IsSet {
		suggestion = sizeArgument(give.Bytes)
	}
	o.askText("Disk space to lend", suggestion, func(text string) (err error) {
		if err = cfg.Apply(map[string]string{"give": text}); err == nil {
			err = cfg.Validate()
		}
		if err == nil {
			err = o.checkGive(ctx, 0, cfg)
		}
		if err == nil {
			give = cfg.Give
		}
		return err
	})
	return give, nil
}

// createCluster founds a cluster. If the name is "", it asks for one or uses the usual one. It
// also writes the given files into the cluster's directory.
func (o Options) createCluster(ctx context.Context, name string, cfg config.Config, files map[string][]byte) (datadir.Cluster, error) {
	if _, isFirstHost := files[foundedBySecretFile]; usesSecret(cfg) && !isFirstHost {
		return datadir.Cluster{}, pinset.Errorf(pinset.KindConflict, "a computer with the settings secret or peers gets its cluster together with the other hosts, when it starts").
			WithHint("%s", o.Dir.Do(pinset.DoUp))
	}
	if name == "" {
		name = o.askText("Name of the new cluster", o.Dir.FreeName(defaultClusterName(cfg.Name)), func(name string) error { return o.Dir.CheckName(name, o.Dir) })
		if err := ctx.Err(); err != nil {
			return datadir.Cluster{}, err
		}
	}

	policy := identity.DefaultPolicy()
	switch {
	case o.Isolated:
		policy.Isolated = true
	case o.Public:
		policy.Public = true
	case o.Volunteer != "":
		policy.Public = true
		policy.Min = 1
		policy.Max = 1
		policy.Trash = 0
	}

	key, err := o.loadKey(cfg)
	if err != nil {
		return datadir.Cluster{}, err
	}

	rendezvous, err := identity.NewRendezvousKey()
	if err != nil {
		return datadir.Cluster{}, err
	}

	f, err := identity.FoundCluster(key, name, rendezvous, policy, time.Now())
	if err != nil {
		return datadir.Cluster{}, err
	}
	if o.Volunteer != "" {
		if files[volunteerFile], err = o.volunteerSettings().FirstFile(); err != nil {
			return datadir.Cluster{}, err
		}
	}
	return o.createClusterDir(f, identity.NewRendezvousKeys(rendezvous), files)
}

func (o Options) volunteerSettings() volunteer.Settings {
	return volunteer.Settings{Address: o.Volunteer, Only: o.Only, Nickname: o.Nickname}
}

// SaveSettings saves the settings in the flags and the environment, for a peer that will
// run as a service.
func SaveSettings(ctx context.Context, o Options) error {
	if config.Getenv(passwordVariable) != "" {
		o.Logger().Warn(passwordVariable + " is never saved, so a service needs it in its own environment")
	}

	lock, err := o.lock()
	if err != nil {
		return err
	}
	defer lock.Unlock()

	flags := o.Dir.PlainEnvironment() // as flags, the values get all checks
	maps.Copy(flags, o.Flags)
	o.Flags = flags
	if _, err := o.configure(ctx); err != nil {
		return err
	}
	return o.Dir.SaveEnvironment(flags)
}

// Init creates a peer without starting it, or saves the settings of one that exists. A peer with a
// shared secret gets no cluster before it starts.
func Init(ctx context.Context, o Options, clusterName string) (api.Joined, error) {
	lock, err := o.lock()
	if err != nil {
		return api.Joined{}, err
	}
	defer lock.Unlock()

	have, err := o.Dir.CurrentClusters()
	if err != nil {
		return api.Joined{}, err
	}

	known := len(have) > 0
	if known && (len(o.Flags) == 0 || clusterName != "") {
		return api.Joined{}, pinset.Errorf(pinset.KindConflict, "the pinfold in %s is already a member of cluster %s", o.Dir, have[0].ID).
			WithHint("%s", o.Dir.Do(pinset.DoUp))
	}

	cfg, err := o.configure(ctx)
	if err != nil {
		return api.Joined{}, err
	}
	if known {
		return api.Joined{Cluster: string(have[0].ID), Known: true}, nil
	}
	if usesSecret(cfg) && clusterName == "" {
		return api.Joined{Directory: string(o.Dir)}, nil
	}

	c, err := o.createCluster(ctx, clusterName, cfg, map[string][]byte{})
	if err != nil {
		return api.Joined{}, err
	}
	return api.Joined{Cluster: string(c.ID), Name: c.LocalName(), Directory: string(o.Dir)}, nil
}

func defaultClusterName(member string) string {
	if name := member + "'s cluster"; len(name) <= pinset.MaxName {
		return name
	}
	return member
}
