package daemon

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/pinset"
)

// ChangeConfig changes the settings of a peer that does not run. It refuses values with which
// the peer could not start, as far as it can tell without starting it.
func ChangeConfig(ctx context.Context, o Options, change api.ConfigChange) error {
	next, err := o.Dir.Changed(change)
	if err != nil {
		return err
	}
	defer o.Dir.LockConfig(ctx)()

	lock, err := o.lockDir()
	if err != nil {
		return err
	}
	defer lock.Unlock()

	if err := o.checkChange(ctx, change, next); err != nil {
		return err
	}
	for _, s := range config.Touched(change) {
		if err := checkPortIsFree(s, next); err != nil {
			return err
		}
	}

	_, err = o.Dir.SaveChange(change)
	return err
}

// ChangeConfig changes settings of the daemon. If one of them needs a restart, the peer stops
// after its answer, and LastChange tells how the restart went.
func (a apiDaemon) ChangeConfig(ctx context.Context, change api.ConfigChange) (api.ConfigChanged, error) {
	d := a.d
	for _, s := range config.Touched(change) {
		if !s.Has("live") && !s.Has("token") && !api.CallerOf(ctx).Local {
			return api.ConfigChanged{}, pinset.Forbidden("a token may not change %s", s.Key).
				WithHint("on the computer where pinfold runs, type: %s", pinset.DoConfigSet.With(s.Key, "VALUE"))
		}
	}

	next, err := d.opts.Dir.Changed(change)
	if err != nil {
		return api.ConfigChanged{}, err
	}
	if !d.needsRestart(change, next) {
		warnings, err := d.changeLive(ctx, change)
		return api.ConfigChanged{Warnings: warnings}, err
	}
	if d.opts.Program == nil {
		return api.ConfigChanged{}, pinset.Errorf(pinset.KindConflict, "this change needs a restart, but another program runs pinfold")
	}
	if err := d.opts.checkChange(ctx, change, next); err != nil {
		return api.ConfigChanged{}, err
	}
	if err := d.checkOptionalPorts(change, next); err != nil {
		return api.ConfigChanged{}, err
	}
	if !d.replacing.TryLock() {
		return api.ConfigChanged{}, errReplacing()
	}

	d.confirmNewNode(ctx, &change, next)
	d.configChange.Store(&change)
	d.stopWith(ErrRestart)
	return api.ConfigChanged{Restarts: true}, nil
}

// checkOptionalPorts returns an error if a change moves a listener such as the gateway to a port
// of another program. The peer would start without that listener, so no old value would return.
func (b *base) checkOptionalPorts(change api.ConfigChange, next config.Config) error {
	now := b.settings.config()
	for _, s := range config.Touched(change) {
		_, stopsStart := config.OtherPorts[s.Key]
		if !config.IsListenSetting(s) || stopsStart || maps.Equal(config.PortsIn(s.Text(&next)), config.PortsIn(s.Text(&now))) {
			continue
		}
		if err := checkPortIsFree(s, next); err != nil {
			return err
		}
	}
	return nil
}

// needsRestart reports whether a change applies only when the peer starts.
func (b *base) needsRestart(change api.ConfigChange, next config.Config) bool {
	now := b.settings.config() // differs from b.cfg after `pinfold share open`, or if the user has edited the file
	if now.Give.IsSet && !next.Give.IsSet && !next.NodeKind().Remote {
		return true // the start chooses the size
	}
	return slices.ContainsFunc(config.Touched(change), func(s config.Setting) bool {
		return !s.Has("live") && !(s.Same(&next, &b.cfg) && s.Same(&next, &now))
	})
}

// LastChange returns an error if the peer could not start with the last change of its settings.
func (a apiDaemon) LastChange(context.Context) (api.ConfigChanged, error) {
	if a.d.configChange.Load() != nil {
		return api.ConfigChanged{Restarts: true}, nil
	}
	if err := a.d.opts.undone; err != nil {
		return api.ConfigChanged{}, pinset.Errorf(pinset.KindConflict, "nothing has changed, because pinfold cannot start with the new settings: %v", err).
			WithHint("%s", pinset.TodoOf(err))
	}
	return api.ConfigChanged{Warnings: a.d.node.notes}, nil
}

// NewAfter is like New, but first saves a change of the settings, unless that is nil. If the peer
// cannot start with the change, NewAfter puts the old settings back and starts the peer with those.
func NewAfter(ctx context.Context, o Options, change *api.ConfigChange) (*Daemon, error) {
	if change == nil {
		return New(ctx, o)
	}
	o.Ask = nil // the user is at another terminal
	o.AskText = nil
	defer o.Dir.LockConfig(ctx)()

	restore, err := o.Dir.BackUpSettings()
	if err != nil {
		o.undone = err
		return New(ctx, o)
	}
	if _, o.undone = o.Dir.SaveChange(*change); o.undone != nil {
		return New(ctx, o)
	}

	d, err := New(ctx, o)
	if err == nil {
		return d, nil
	}

	o.undone = err
	o.Logger().Warn("the peer cannot start with the new settings, so it uses the old ones", "err", err)
	if err := restore(); err != nil {
		return nil, errors.Join(o.undone, pinset.Wrap(pinset.KindUnavailable, err, "restore %s", o.Dir.Config()))
	}
	return New(ctx, o)
}

// PendingChange returns the settings for which the peer has stopped with ErrRestart, or nil.
func (d *Daemon) PendingChange() *api.ConfigChange { return d.configChange.Load() }
