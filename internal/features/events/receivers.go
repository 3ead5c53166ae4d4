package events

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Every alarm has a receiver, or pinfold says that it has none.

// Desktop shows notifications; see package desktop.
type Desktop interface {
	Check(context.Context) error
	Notify(ctx context.Context, title, text string) error
}

// desktopInterval is how often a peer looks whether its user has logged in or out.
const desktopInterval = 2 * time.Minute

// desktopNotifier is the receiver of a peer that has no other.
type desktopNotifier struct {
	notifier
	desktop Desktop // can be nil
	exists  atomic.Bool
}

func newDesktopNotifier(desktop Desktop) *desktopNotifier {
	d := &desktopNotifier{desktop: desktop}
	d.send = func(ctx context.Context, cfg Notify, e health.Event) error {
		if !cfg.Desktop {
			return errUnset
		}
		if e.Advice != "" { // nobody can copy a command from a notification
			e.Todo = pinset.Advise("open pinfold's page, or run: %s", pinset.DoHealth)
		}
		return desktop.Notify(ctx, "pinfold: "+string(e.Severity), message(e))
	}
	return d
}

// receivers returns the settings, without a desktop that is not needed or not there.
func (ev *Log) receivers() Notify {
	n := ev.cfg.Notify()
	n.Desktop = n.needsDesktop() && ev.desktop.exists.Load()
	return n
}

func (n Notify) needsDesktop() bool { return n.Desktop && n.Webhook == "" && n.Command == "" }

func (n Notify) hasReceiver() bool { return n.Desktop || n.Webhook != "" || n.Command != "" }

// tellsNobody reports whether an alarm would reach nobody. That matters only once there is an item to lose.
func (ev *Log) tellsNobody() bool {
	n := ev.receivers()
	return ev.cfg.HasItems() && (!n.hasReceiver() || len(ev.desktop.Health(n)) > 0)
}

// watchDesktop finds out whether there is a desktop, and says once if nobody will be told.
func (ev *Log) watchDesktop(ctx context.Context) error {
	d := ev.desktop
	mustSay := ev.log.Enabled(ctx, slog.LevelInfo)
	return wait.Loop{}.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		if d.desktop != nil && ev.cfg.Notify().needsDesktop() {
			d.exists.Store(d.desktop.Check(ctx) == nil)
		}
		if mustSay && ev.tellsNobody() && wait.Sleep(ctx, time.Second) == nil { // after the greeting
			mustSay = false
			tip := ev.members.Present([]health.Finding{kindNoReceiver.Found(nil)})[0]
			ev.log.Info("tip: "+tip.Title, logs.Event("tip"), "do", tip.At(ev.cfg.Program()).Advice)
		}
		return desktopInterval, nil
	})
}

// logAlarms logs each alarm and its end. Nobody may be looking, so that does not deliver it.
func (ev *Log) logAlarms(ctx context.Context) error {
	endings := []health.EventCode{health.EventSolved, health.EventMuted, health.EventUnmuted, health.EventRepaired}
	return ev.eachNewEvent(ctx, func(e health.Event) {
		var level slog.Level
		switch {
		case e.Severity.AtLeast(health.Error):
			level = slog.LevelError
		case e.Severity.AtLeast(health.Warning):
			level = slog.LevelWarn
		case slices.Contains(endings, e.Code):
			level = slog.LevelInfo
		default: // watchMembers is quicker with the members, and pins get no lines
			return
		}

		attrs := []slog.Attr{
			logs.Event(e.Code), slog.String("problem", e.Problem), slog.String("subject", e.Subject),
			slog.String("detail", e.Detail), slog.String("do", e.At(ev.cfg.Program()).Advice),
		}
		isEmpty := func(a slog.Attr) bool { return a.Value.String() == "" }
		ev.log.LogAttrs(ctx, level, e.Text, slices.DeleteFunc(attrs, isEmpty)...)
	})
}

// message returns an event for people, with a line each for what has happened, why, and what to do.
func message(e health.Event) string {
	text := e.Text
	if e.Detail != "" {
		text += "\n" + e.Detail
	}
	if e.Advice != "" {
		text += "\nto do: " + e.Advice
	}
	return text
}
