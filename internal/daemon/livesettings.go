package daemon

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/pinset"
)

// liveSettings is a configuration that can change while the daemon runs.
type liveSettings struct {
	dir datadir.Dir // contains the configuration file

	// notify.command is read only at the start, when the owners of the files are checked.
	command        string
	ignoresCommand bool

	mu  sync.Mutex
	cfg config.Config

	nodeSpace uint64 // bytes that this peer lends while give is not set, such as its space in a linked cluster
	measured  uint64 // size from the last call of updateLinkSpace, rounded
}

func newLiveSettings(dir datadir.Dir, cfg config.Config) *liveSettings {
	command := cfg.Notify.Command
	return &liveSettings{dir: dir, cfg: cfg, command: command, ignoresCommand: command == "" && config.IgnoresCommand(dir.Config())}
}

func (o *liveSettings) config() config.Config {
	o.mu.Lock()
	defer o.mu.Unlock()
	cfg := o.cfg
	if !cfg.Give.IsSet {
		cfg.Give.Bytes = o.nodeSpace
	}
	return cfg
}

func (o *liveSettings) lent() uint64 { return o.config().Give.Bytes }

func (o *liveSettings) setNodeSpace(bytes uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.nodeSpace, o.measured = bytes, bytes
}

// updateLinkSpace returns how much of the given space to lend. It ignores a new size
// until two calls in a row agree on it.
func (o *liveSettings) updateLinkSpace(bytes uint64) (lent uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := roundSpace(bytes)
	if now == o.measured {
		o.nodeSpace = now
	}
	o.measured = now
	return o.nodeSpace
}

func (o *liveSettings) yields() bool { return o.config().Traffic.Yield }

func (o *liveSettings) trafficLimits() tracker.TrafficLimits {
	limits, _ := o.config().TrafficLimits() // there is no error, because the configuration was validated
	return limits
}

func (o *liveSettings) list() ([]api.Setting, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dir.Settings(o.cfg)
}

// saveOption changes the one setting behind a command such as `pinfold queue pause`.
func (o *liveSettings) saveOption(key, value string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if fixed, ok := o.dir.Environment()[key]; ok && fixed != value {
		return pinset.Errorf(pinset.KindConflict, "%s is set by the environment variable %s", key, config.EnvName(key)).
			WithHint("change the variable, and restart pinfold")
	}

	values := map[string]string{key: value}
	if err := o.dir.SaveOptions(api.ConfigChange{Set: values}); err != nil {
		return err
	}
	return o.cfg.Apply(values)
}

// choose saves values that pinfold has chosen, and applies those that the user does not override.
func (o *liveSettings) choose(values map[string]string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, err := o.dir.LoadConfig(values); err != nil { // an invalid choice would stop the next start
		return err
	}
	if err := o.dir.Choose(values); err != nil {
		return err
	}

	next, err := o.dir.LoadConfig(nil)
	if err == nil {
		o.cfg = next
	}
	return err
}

// change changes the configuration file and the running daemon, or nothing after an error.
func (o *liveSettings) change(change api.ConfigChange) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	next, err := o.dir.SaveChange(change)
	if err != nil {
		return err
	}
	o.cfg = next
	return nil
}

// checkLive returns an error if a setting needs a restart.
func checkLive(values map[string]string) error {
	for _, s := range config.Touched(api.ConfigChange{Set: values}) {
		if !s.Has("live") {
			return pinset.Errorf(pinset.KindConflict, "%s cannot be changed without a restart", s.Key).
				WithHint("%s", pinset.DoConfigSet.With(s.Key, "VALUE"))
		}
	}
	return nil
}

// Set changes live settings of the daemon, and refuses all others.
func (a apiDaemon) Set(ctx context.Context, changes map[string]string) (warnings []string, err error) {
	if err := checkLive(changes); err != nil {
		return nil, err
	}
	return a.d.changeLive(ctx, api.ConfigChange{Set: changes})
}

// changeLive changes settings of the daemon, and updates this peer's member record. It returns a
// warning if the peer lends less disk space than it already uses, or more than it can
// fill within its traffic limit.
func (d *Daemon) changeLive(ctx context.Context, change api.ConfigChange) (warnings []string, err error) {
	next, err := d.opts.Dir.Changed(change)
	if err != nil {
		return nil, err
	}
	if err := d.opts.checkChange(ctx, change, next); err != nil {
		return nil, err
	}
	if err := d.settings.change(change); err != nil {
		return nil, err
	}
	if err := d.record.Sync(ctx, d.network.Peers()); err != nil { // the change is valid and saved, and Record.Run tries again
		warnings = append(warnings, "the other members do not know of this change yet: "+pinset.Message(err))
	}
	if _, ok := change.Set["give"]; ok {
		d.opts.measureDisks(ctx)
	}

	give := d.settings.lent()
	if used := d.tracker.Stats().Used; used > give {
		when := "once other members hold it"
		if d.volunteer.IsVolunteer() {
			when = "soon, even if no other volunteer has it"
		}
		warnings = append(warnings, fmt.Sprintf("this computer holds %s, but lends only %s. It deletes the rest %s", pinset.FormatSize(used), pinset.FormatSize(give), when))
	}

	days := d.state.Authority().Policy().FillDays
	perDay := d.settings.trafficLimits().PerDay()
	if perDay > 0 && perDay < give/days {
		warnings = append(warnings, fmt.Sprintf("this computer lends %s, but its traffic limit is %s a day. So it gets at most %s of data, which it can fetch in %d days",
			pinset.FormatSize(give), pinset.FormatSize(perDay), pinset.FormatSize(perDay*days), days))
	}
	return warnings, nil
}

var forGood = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// Pause stops this peer from fetching new pins, for ever if the time is 0. The peer keeps
// its data, and other members do not take over its pins.
func (a apiDaemon) Pause(_ context.Context, d time.Duration) error {
	until := forGood
	switch {
	case d < 0:
		return pinset.Invalid("pause %s: want a time such as 2h", pinset.FormatDuration(d))
	case d > 0:
		until = time.Now().Add(d).UTC()
	}
	return a.d.settings.saveOption("traffic.paused_until", until.Format(time.RFC3339))
}

func (a apiDaemon) Resume(context.Context) error {
	return a.d.settings.saveOption("traffic.paused_until", "")
}

func (o *liveSettings) Health() (out []health.Finding) {
	if o.ignoresCommand {
		f := kindCommandIgnored.Found(health.Args{"file": o.dir.Config()})
		if mark := config.UncheckedMark(o.dir.Config()); disk.Exists(mark) {
			f.Todo = pinset.Advise("pinfold has made it private since. Check its settings. Then run this, and restart pinfold: %s", pinset.DoOtherProgram.With("rm", mark))
		}
		out = append(out, f)
	}

	end := o.trafficLimits().Paused
	if !end.After(time.Now()) {
		return out
	}
	until := ""
	if end.Before(forGood) {
		until = " until " + end.Local().Format("2006-01-02 15:04")
	}
	return append(out, kindPaused.Found(health.Args{"until": until}))
}

func (a apiDaemon) Queue(ctx context.Context, most int) (pinset.Queue, error) {
	q, err := a.d.tracker.Queue(ctx, most)
	if end := a.d.settings.trafficLimits().Paused; end.After(time.Now()) {
		q.PausedUntil = end
	}
	return q, err
}

func (o *liveSettings) notify() events.Notify {
	n := o.config().Notify
	return events.Notify{Webhook: n.Webhook, Command: o.command, Desktop: n.Desktop, Severity: n.Severity}
}
