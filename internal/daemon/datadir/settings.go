package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/pinset"
)

// A value comes from the defaults, a choice of pinfold, config.toml, a choice that protects private
// data, the environment or a flag. The later one wins. config.toml changes only if the user asks for it.

// readSettings returns the values in config.toml, and pinfold's choices.
func (d Dir) readSettings() (file map[string]string, all choices, err error) {
	if err := d.checkFormat(); err != nil { // the files of a newer version can have unknown keys
		return nil, nil, err
	}
	if file, err = config.ReadFile(d.Config()); err != nil {
		return nil, nil, err
	}
	all, err = d.readChoices()
	return file, all, err
}

// pendingChange is a change by the user that is not saved yet.
type pendingChange struct {
	dir   Dir
	asked api.ConfigChange

	file   map[string]string // the values in config.toml before the change
	inFile config.Config     // the defaults and config.toml after the change
	saved  config.Config     // the same with the choices that remain
}

// prepare checks the keys and values of a change.
func (d Dir) prepare(change api.ConfigChange) (p pendingChange, err error) {
	file, all, err := d.readSettings()
	if err != nil {
		return p, err
	}
	p = pendingChange{dir: d, asked: change, file: file, inFile: d.defaults()}

	values := map[string]string{}
	maps.Copy(values, file)
	for _, key := range change.Unset {
		if err := config.CheckKey(key); err != nil {
			return p, err
		}
		delete(values, key)
	}
	maps.Copy(values, change.Set)
	if err := p.inFile.Apply(values); err != nil {
		return p, err
	}

	p.endChoices(all)
	chosen, err := all.inForce(values).values(d.Environment())
	if err != nil {
		return p, err
	}
	p.saved = p.inFile
	if err := p.saved.Apply(chosen); err != nil {
		return p, err
	}
	return p, p.saved.Validate()
}

func (p pendingChange) endChoices(all choices) {
	for _, s := range config.Touched(p.asked) {
		delete(all, s.Key)
	}
}

// saveInFile ends the choices last, so that a failure lifts no protection.
func (p pendingChange) saveInFile() error {
	if err := config.Save(p.dir.Config(), p.dir.defaults(), p.inFile, p.asked); err != nil {
		return err
	}
	return p.dir.changeChoices(p.endChoices)
}

// saveAsChoices returns an error if config.toml would override the change.
func (p pendingChange) saveAsChoices() error {
	overridden := p.inFile
	if err := overridden.Apply(p.file); err != nil {
		return err
	}
	for _, s := range config.Touched(p.asked) {
		if !s.Same(&overridden, &p.inFile) {
			return pinset.Errorf(pinset.KindConflict, "%s has another value in %s, and %w", s.Key, p.dir.Config(), config.ErrReadOnly).
				WithHint("change or remove the setting where this file comes from")
		}
	}

	return p.dir.changeChoices(func(all choices) {
		p.endChoices(all)
		for _, s := range config.Touched(api.ConfigChange{Set: p.asked.Set}) {
			all[s.Key] = choice{Value: s.Exact(&p.inFile)}
		}
	})
}

// applied returns the configuration with the environment, which must not override the change.
func (p pendingChange) applied() (config.Config, error) {
	next := p.saved
	if err := next.Apply(p.dir.Environment()); err != nil {
		return next, err
	}
	return next, cmp.Or(checkEffect(p.asked, p.saved, next), next.Validate())
}

// Changed returns what SaveChange would return, and writes nothing.
func (d Dir) Changed(change api.ConfigChange) (next config.Config, err error) {
	p, err := d.prepare(change)
	if err != nil {
		return next, err
	}
	if next, err = p.applied(); err != nil {
		return next, err
	}

	_, err = config.Edit(d.Config(), d.defaults(), p.inFile, change)
	return next, err
}

// checkEffect returns an error if the environment would override a change.
func checkEffect(change api.ConfigChange, saved, next config.Config) error {
	for _, s := range config.Touched(change) {
		if !s.Same(&saved, &next) {
			variable := config.EnvName(s.Key)
			if config.SecretFile(s.Key) != "" {
				variable += "_FILE"
			}
			return pinset.Errorf(pinset.KindConflict, "%s is set by the environment variable %s", s.Key, variable).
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
	if strings.HasPrefix(s.Key, "log.") && d != d.Home() {
		return pinset.Errorf(pinset.KindConflict, "%s cannot be set for this cluster, because all clusters of a computer share one log", s.Key).
			WithHint("set it in %s, or with the variable %s", d.Home().Config(), config.EnvName(s.Key))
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
		return pinset.Errorf(pinset.KindConflict, "state.store is fixed after the first start, and this computer uses %s", have).
			WithHint("to use %s, make a new member, and join with it: %s", next.State.Store, pinset.DoWithDir.With("OTHER", "config", "set", "state.store", next.State.Store))
	}
	return nil
}

// checkAddresses returns an error if a listener has the port of another one, in this cluster or
// another. That listener may not run now, and the next start would fail.
func (d Dir) checkAddresses(s config.Setting, next config.Config) error {
	addrs := s.Text(&next)
	if !config.IsListenSetting(s) || addrs == "" {
		return nil
	}

	for port := range config.PortsIn(addrs) {
		for _, other := range d.LocalClusters() {
			if other.Dir != d && other.ports()[port] {
				return pinset.Errorf(pinset.KindConflict, "%s: cluster %q has the port %d", s.Key, other.Name, port).WithHint("choose another port")
			}
		}
		for _, other := range config.Settings() {
			hasPort := config.IsListenSetting(other) && config.PortsIn(other.Text(&next))[port]
			if hasPort && other.Key != s.Key && !areApart(addrs, other.Text(&next)) {
				return pinset.Errorf(pinset.KindConflict, "%s: %s has the port %d", s.Key, other.Key, port).WithHint("choose another port")
			}
		}
	}
	return nil
}

// areApart reports whether two listeners each have an IP address of their own.
func areApart(a, b string) bool {
	x, errX := netip.ParseAddrPort(a)
	y, errY := netip.ParseAddrPort(b)
	return cmp.Or(errX, errY) == nil && x != y && !slices.ContainsFunc([]netip.Addr{x.Addr(), y.Addr()}, netip.Addr.IsUnspecified)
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

// SaveChange writes a change to config.toml, and returns the configuration that then applies. If that
// file cannot take the change, the error wraps config.ErrReadOnly.
func (d Dir) SaveChange(change api.ConfigChange) (next config.Config, err error) {
	p, err := d.prepare(change)
	if err != nil {
		return next, err
	}
	if next, err = p.applied(); err != nil {
		return next, err
	}
	return next, p.saveInFile()
}

// SaveOptions saves settings that come with another command than `pinfold config set`. If config.toml
// is read-only, they become choices, so that the command still works.
func (d Dir) SaveOptions(change api.ConfigChange) error {
	p, err := d.prepare(change)
	if err != nil {
		return err
	}
	if err := p.saveInFile(); !errors.Is(err, config.ErrReadOnly) {
		return err
	}
	return p.saveAsChoices()
}

// PlainEnvironment is Environment without the secrets from files, which must never be copied.
func (d Dir) PlainEnvironment() map[string]string {
	env := d.Environment()
	maps.DeleteFunc(env, func(key, _ string) bool { return config.SecretFile(key) != "" })
	return env
}

// SaveEnvironment saves the settings in variables for a service, which does not see them, unless a
// flag overrides them. Of a secret in a file, it saves the path.
func (d Dir) SaveEnvironment(flags map[string]string) error {
	change := api.ConfigChange{Set: map[string]string{}}
	files := choices{}
	for key, value := range d.Environment() {
		if _, isFlag := flags[key]; isFlag {
			continue
		}
		if path := config.SecretFile(key); path != "" {
			files[key] = choice{File: path}
			change.Unset = append(change.Unset, key)
		} else {
			change.Set[key] = value
		}
	}
	if len(config.Touched(change)) == 0 {
		return nil
	}

	if err := d.SaveOptions(change); err != nil {
		return err
	}
	return d.changeChoices(func(all choices) { maps.Copy(all, files) })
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

// LoadConfig applies the saved settings, the environment and the flags to the defaults.
func (d Dir) LoadConfig(flags map[string]string) (config.Config, error) {
	return d.SavedConfig(d.Environment(), flags)
}

// SavedConfig is like LoadConfig without the environment.
func (d Dir) SavedConfig(changes ...map[string]string) (config.Config, error) {
	return d.loadOver(d.defaults(), changes...)
}

func (d Dir) loadOver(cfg config.Config, changes ...map[string]string) (config.Config, error) {
	file, all, err := d.readSettings()
	if err != nil {
		return cfg, err
	}
	chosen, err := all.inForce(file).values(d.Environment())
	if err != nil {
		return cfg, err
	}
	return config.Load(d.Config(), cfg, append([]map[string]string{chosen}, changes...)...)
}

// SaveConfig writes cfg to config.toml, as a user would with an editor. It is for programs that set up
// peers, such as `pinfold testnet`.
func (d Dir) SaveConfig(cfg config.Config) error {
	return config.Save(d.Config(), d.defaults(), cfg, api.ConfigChange{})
}

// ChoosePorts is Config.ChoosePorts for the ports that nobody has set. It saves nothing. The flags must be
// saved already.
//
// A default name gets the members' port if that has moved, because a namesake would count as an old computer.
func (d Dir) ChoosePorts(cfg *config.Config, locks *config.PortLocks) ([]config.MovedPort, error) {
	file, all, err := d.readSettings()
	if err != nil {
		return nil, err
	}
	chosen := d.Environment()
	maps.Copy(chosen, file)
	hasDefaultName := chosen["name"] == "" && cfg.Name == config.Defaults().Name
	for key, c := range all {
		chosen[key] = c.Value
	}

	taken := d.takenPorts()
	maps.Copy(taken, d.ports())
	moved, err := cfg.ChoosePorts(chosen, taken, locks)
	for _, m := range moved {
		if m.Key == "network.listen" && hasDefaultName {
			cfg.Name += fmt.Sprint("-", m.To)
		}
	}
	return moved, err
}

// ApplyUnset applies those values to cfg whose keys have neither a saved value nor a variable. It saves
// nothing. The flags must be saved already.
func (d Dir) ApplyUnset(cfg *config.Config, values map[string]string) error {
	set, err := d.Settings(*cfg)
	if err != nil {
		return err
	}

	unset := map[string]string{}
	for _, s := range set {
		if value, ok := values[s.Key]; ok && s.Source == "default" {
			unset[s.Key] = value
		}
	}
	return cfg.Apply(unset)
}

// Settings lists all settings, and says where each value comes from.
func (d Dir) Settings(cfg config.Config) ([]api.Setting, error) {
	file, all, err := d.readSettings()
	if err != nil {
		return nil, err
	}

	chosen := all.inForce(file)
	settings, err := config.Describe(d.Config(), d.Environment(), cfg)
	for i, s := range settings {
		switch c, isChosen := chosen[s.Key]; {
		case !isChosen || s.Source == "environment":
		case c.Protects != "":
			settings[i].Source = "protection"
		default:
			settings[i].Source = "state"
		}
	}
	return settings, err
}
