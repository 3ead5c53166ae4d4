package daemon

import (
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// With the setting key_seed, a peer's key follows from its settings. So a host with an empty disk is
// the same member again. A seed never replaces a key.

// loadKey returns the peer's key, and creates it if there is none.
func (o Options) loadKey(cfg config.Config) (identity.Key, error) {
	key, err := o.futureKey(cfg)
	if err != nil || disk.Exists(o.Dir.KeyFile()) {
		return key, err
	}
	if err := key.Save(o.Dir.KeyFile()); err != nil {
		return key, err
	}
	return o.Dir.LoadKey() // a restored key comes first
}

// futureKey is like loadKey, but does not save a key from a seed, so that the user can still correct the name.
func (o Options) futureKey(cfg config.Config) (identity.Key, error) {
	key, hasSeed := cfg.KeyFromSeed()
	if !hasSeed || disk.Exists(o.Dir.KeyFile()) {
		return o.Dir.LoadKey()
	}
	if !o.hasChosenName(cfg) { // the name of a container can be random
		return identity.Key{}, pinset.Invalid("a key seed needs the setting name, because the key follows from both").
			WithHint("give each host its own name, and never change it")
	}
	return key, nil
}

func (o Options) hasChosenName(cfg config.Config) bool {
	settings, _ := o.Dir.Settings(cfg) // cfg was just read from the same files
	isSet := func(s api.Setting) bool { return s.Key == "name" && (s.Source == "file" || s.Source == "environment") }
	return o.Flags["name"] != "" || slices.ContainsFunc(settings, isSet)
}

// keyOutlivesDisk reports whether the peer can get its key back after the loss of its directory.
func (o Options) keyOutlivesDisk(cfg config.Config, key identity.Key) bool {
	seeded, _ := cfg.KeyFromSeed()
	return seeded.ID() == key.ID() || disk.Exists(o.Dir.KeySavedFile())
}

// checkKeySeed reports a seed that would not bring this member back.
func (b *base) checkKeySeed() []health.Finding {
	if cfg := b.settings.config(); cfg.KeySeed == "" || b.opts.keyOutlivesDisk(cfg, b.key) {
		return nil
	}
	return []health.Finding{kindKeyNotFromSeed.Found(nil)}
}
