package datadir

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/daemon/config"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/pinset"
)

// Changed returns the configuration after a change, as it is saved and as it applies with the
// environment. It writes nothing.
func (d Dir) Changed(change api.ConfigChange) (saved, next config.Config, err error) {
	if err := d.checkFormat(); err != nil {
		return saved, next, err
	}
	file, err := config.ReadFile(d.Config())
	if err != nil {
		return saved, next, err
	}

	values := map[string]string{}
	maps.Copy(values, file)
	for _, key := range change.Unset {
		if err := config.CheckKey(key); err != nil {
			return saved, next, err
		}
		delete(values, key)
	}

	maps.Copy(values, change.Set)
	saved = d.defaults()
	if err := saved.Apply(values); err != nil {
		return saved, next, err
	}
	if err := saved.Validate(); err != nil {
		return saved, next, err
	}

	next = saved
	if err := next.Apply(d.Environment()); err != nil {
		return saved, next, err
	}
	return saved, next, checkEffect(change, saved, next)
}

// checkEffect returns an error if the environment would override a change.
func checkEffect(change api.ConfigChange, saved, next config.Config) error {
	for _, s := range config.Touched(change) {
		if !s.Same(&saved, &next) {
			return pinset.Errorf(pinset.KindConflict, "%s is set by the environment variable %s", s.Key, config.EnvName(s.Key)).
				WithHint("change the variable, and restart pinfold")
		}
	}
	return nil
}

// CheckSetting returns an error if the new value of a setting does not suit what the directory contains.
func (d Dir) CheckSetting(s config.Setting, next config.Config) error {
	if s.Key == "ipfs.node" && next.NodeKind().IgnoresPolicy {
		current, _, _ := d.ReadClusters() // after an error, the peer does not start
		if isolated, _ := AnyIsolated(current); isolated {
			return pinset.Errorf(pinset.KindConflict, "this cluster is isolated, so it can only use the embedded IPFS node")
		}
	}
	return cmp.Or(d.checkAddresses(s, next), d.checkStore(s, next))
}

// checkStore returns an error if the setting names another database than the one that has the state.
func (d Dir) checkStore(s config.Setting, next config.Config) error {
	current, _, _ := d.ReadClusters() // after an error, the peer does not start
	if s.Key != "state.store" || len(current) == 0 {
		return nil
	}
	if have := crdtstate.StoreIn(current[0].Path("state")); have != "" && have != next.State.Store {
		return pinset.Errorf(pinset.KindConflict, "state.store is fixed after the first start, and this peer uses %s", have).
			WithHint("to use %s, make a new peer, and join with it: %s", next.State.Store, pinset.DoWithDir.With("OTHER", "config", "set", "state.store", next.State.Store))
	}
	return nil
}

// checkAddresses returns an error if a listener has a port of another cluster. That
// cluster may not run now, and would fail at its next start.
func (d Dir) checkAddresses(s config.Setting, next config.Config) error {
	addrs := s.Text(&next)
	if !config.IsListenSetting(s) || addrs == "" {
		return nil
	}

	for _, other := range d.LocalClusters() {
		if other.Dir == d {
			continue
		}
		theirs := other.Dir.ports()
		for port := range config.PortsIn(addrs) {
			if theirs[port] {
				return pinset.Errorf(pinset.KindConflict, "%s: cluster %q has the port %d", s.Key, other.Name, port).WithHint("choose another port")
			}
		}
	}
	return nil
}

// LockConfig waits until nobody else changes the settings of a peer that does not run. Without it,
// a command could take a restarting peer for a stopped one, and keep it from starting. If ctx ends
// or the file cannot be made, LockConfig returns without the lock.
func (d Dir) LockConfig(ctx context.Context) (unlock func()) {
	l := flock.New(d.Path("config.lock"))
	if d.CheckUser() == nil {
		_, _ = l.TryLockContext(ctx, 20*time.Millisecond)
	}
	return func() { _ = l.Unlock() }
}

// SaveChange writes a change to the configuration file, and returns the configuration that then applies.
func (d Dir) SaveChange(change api.ConfigChange) (config.Config, error) {
	saved, next, err := d.Changed(change)
	if err != nil {
		return next, err
	}
	return next, config.Save(d.Config(), d.defaults(), saved, change)
}

// defaults returns the default settings of the peer in d. In an isolated cluster, Kubo clients
// need a token: every user of the computer reaches their port, and so may a reverse proxy.
func (d Dir) defaults() config.Config {
	cfg := config.Defaults()
	current, _, _ := d.ReadClusters() // after an error, the peer does not start
	if isolated, _ := AnyIsolated(current); isolated {
		cfg.Proxy.Anonymous = nil
	}
	return cfg
}

// Environment returns the settings in environment variables, for the peer in d. Further peers
// have none, because they need other ports and sizes.
func (d Dir) Environment() map[string]string {
	if d != d.Home() {
		return map[string]string{}
	}
	return config.FromEnvironment()
}

// LoadConfig applies the configuration file, the environment and the flags to the defaults.
func (d Dir) LoadConfig(flags map[string]string) (config.Config, error) {
	return d.SavedConfig(d.Environment(), flags)
}

// SavedConfig is like LoadConfig without the environment, so that the result can be saved.
func (d Dir) SavedConfig(changes ...map[string]string) (config.Config, error) {
	return d.loadOver(d.defaults(), changes...)
}

func (d Dir) loadOver(cfg config.Config, changes ...map[string]string) (config.Config, error) {
	if err := d.checkFormat(); err != nil { // the file of a newer version can have unknown keys
		return cfg, err
	}
	return config.Load(d.Config(), cfg, changes...)
}

// SaveConfig writes the settings that have changed to the configuration file, and leaves the
// rest of the file as it is.
func (d Dir) SaveConfig(cfg config.Config) error {
	return d.SaveAsked(cfg, api.ConfigChange{})
}

// SaveAsked is like SaveConfig, for a configuration that contains a change by the user.
func (d Dir) SaveAsked(cfg config.Config, asked api.ConfigChange) error {
	return config.Save(d.Config(), d.defaults(), cfg, asked)
}

// ReplaceBusyPorts moves listeners away from default ports that are in use, in cfg and in the file.
// The flags must be saved already.
func (d Dir) ReplaceBusyPorts(cfg *config.Config) ([]config.MovedPort, error) {
	file, err := config.ReadFile(d.Config())
	if err != nil {
		return nil, err
	}
	chosen := d.Environment()
	maps.Copy(chosen, file)

	taken := d.takenPorts()
	maps.Copy(taken, d.ports())
	moved, err := cfg.ReplaceBusyDefaults(chosen, taken)
	if err != nil || len(moved) == 0 {
		return nil, err
	}

	change := api.ConfigChange{Set: map[string]string{}}
	for _, m := range moved {
		change.Set[m.Key] = m.Text(cfg)
	}
	_, err = d.SaveChange(change)
	return moved, err
}

// Settings lists all settings, and says where each value comes from.
func (d Dir) Settings(cfg config.Config) ([]api.Setting, error) {
	return config.Describe(d.Config(), d.Environment(), cfg)
}
