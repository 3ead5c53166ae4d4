// Package events keeps a history of events for people, and one sample an hour of the
// collection's size. It sends the events to the user's webhook or command.
//
// Each peer records what it has seen itself. Nothing here is replicated.
package events

import (
	"context"
	"log/slog"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/journal"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the components that a Log uses.
type Config struct {
	Self  peer.ID
	Clock wait.Clock
	Log   *slog.Logger

	Store    ds.Datastore
	Pins     pinset.PinFinder
	Pin      func(ctx context.Context, c cid.Cid, owner string) (pinset.Pin, error)
	PinsOf   func(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	Changes  func(context.Context, pinset.Pin) (pinset.FileChanges, bool) // compares a version with the one before; may be nil
	Problems Problems
	Urgent   func() []health.Finding      // returns at least the findings whose message is sent at once; must be cheap
	Totals   func() (pinset.Totals, bool) // returns false if the copies have not been counted yet
	HasItems func() bool                  // must be cheap
	Space    func() (used, lent uint64)   // returns the disk space of all members in bytes
	Notify   func() Notify                // returns the settings, which can change at any time
	Program  func() string                // returns how a command in the log must begin to reach this peer
	Desktop  Desktop                      // may be nil
}

// Problems knows which problems are news; see package overview.
type Problems interface {
	News(ctx context.Context, isLost func(health.Severity, time.Time) bool) []health.Event
	Delivered(ctx context.Context, e health.Event)
}

// Notify says where to send events.
type Notify struct {
	Webhook  string // URL, or ""
	Command  string // shell command, or ""
	Desktop  bool   // whether to use the desktop if both are empty
	Severity string // least severity of the events to send
}

func (n Notify) wants(s health.Severity) bool {
	return n.hasReceiver() && s.AtLeast(health.Severity(n.Severity))
}

// Log records events and sends notifications. It is safe for concurrent use.
type Log struct {
	cfg       Config
	members   *members.Members
	self      peer.ID
	log       *slog.Logger
	recorder  *Recorder
	watch     watch // only recordEvents uses it
	samples   *journal.Journal[Sample]
	notifiers []*notifier
	desktop   *desktopNotifier
	lastOld   int             // ID of the last event before the start
	versions  chan newVersion // those that wait for their comparison
}

// New reads the stored events. Call Run to record new ones.
func New(ctx context.Context, ms *members.Members, cfg Config) (_ *Log, err error) {
	ev := &Log{cfg: cfg, members: ms, self: cfg.Self, log: cfg.Log, notifiers: []*notifier{{send: callWebhook}, {send: runCommand}}}
	ev.desktop = newDesktopNotifier(cfg.Desktop)
	ev.versions = make(chan newVersion, maxWaitingVersions)
	if ev.recorder, err = openRecorder(ctx, cfg.Store, cfg.Clock.Monotonic()); err == nil {
		ev.samples, err = journal.Open[Sample](ctx, cfg.Store, "/samples", maxSamples)
	}
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the stored events")
	}
	ev.recorder.pins = cfg.Pins
	ev.lastOld = int(ev.recorder.Latest().ID)
	return ev, nil
}

// Run records events and sends notifications until ctx ends.
func (ev *Log) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return ev.recordEvents(ctx) })
	g.Go(func() error { return ev.recordVersions(ctx) })
	for _, n := range ev.notifiers {
		g.Go(func() error { return ev.runNotifier(ctx, n) })
	}
	g.Go(func() error { return ev.runNotifier(ctx, &ev.desktop.notifier) })
	g.Go(func() error { return ev.watchDesktop(ctx) })
	if ev.log.Enabled(ctx, slog.LevelError) { // otherwise there is no log
		g.Go(func() error { return ev.logAlarms(ctx) })
		g.Go(func() error { return ev.watchMembers(ctx) })
	}
	err := g.Wait()
	_ = ev.recorder.Flush(context.WithoutCancel(ctx), ev.cfg.Clock.Monotonic(), ev.members.LastNameOf, true) // if the disk fails now, these events are lost
	return err
}

// Health reports notifications that cannot be sent.
func (ev *Log) Health() (out []health.Finding) {
	for _, n := range ev.notifiers {
		out = append(out, n.Health(ev.receivers())...)
	}
	if ev.tellsNobody() {
		out = append(out, kindNoReceiver.Found(nil))
	}
	return out
}
