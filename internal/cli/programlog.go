package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"

	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// programLog is the log of `up` and `service run`. All that they print passes through it, from the
// start to the error that ends them.
type programLog struct {
	*slog.Logger
	c    *cli.Context
	home datadir.Dir // its settings apply to the peers of all clusters

	queues     []*logs.Queue
	out        io.Writer // writes to all queues
	isTerminal bool

	level  slog.LevelVar
	isJSON atomic.Bool

	hasGreeted bool // only started uses it, whose calls do not overlap
}

// openUpLog opens the log of `up`. As with other servers, it goes to standard error. With --json, it
// is the command's result, and so goes to standard output.
func openUpLog(c *cli.Context, dir datadir.Dir) *programLog {
	l := &programLog{c: c, home: dir.Home(), isTerminal: onTerminal(c.App.Writer) && onTerminal(c.App.ErrWriter)}
	if c.Bool("json") {
		return l.open(c.App.Writer)
	}
	return l.open(c.App.ErrWriter)
}

// openServiceLog opens the log of `service run`. Under systemd, it also goes to the journal.
func openServiceLog(c *cli.Context, dir datadir.Dir, file io.Writer) *programLog {
	l := &programLog{c: c, home: dir.Home()}
	if os.Getenv("JOURNAL_STREAM") != "" {
		return l.open(file, c.App.ErrWriter)
	}
	return l.open(file)
}

func (l *programLog) open(outs ...io.Writer) *programLog {
	// Go would end the program at a write to a closed pipe. signal.Ignore would also reach notify.command.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)

	var queues []io.Writer
	for _, out := range outs {
		q := logs.NewQueue(out, func(lost int) { l.Warn("the log has lost lines, because it could not be written", "lines", lost) })
		l.queues = append(l.queues, q)
		queues = append(queues, q)
	}
	l.out = io.MultiWriter(queues...)

	options := logOptions(&l.level)
	formats := formatSwitch{isJSON: &l.isJSON, text: slog.NewTextHandler(l.out, options), json: slog.NewJSONHandler(l.out, options)}
	if l.isTerminal {
		formats.text = sentenceHandler{out: l.out, level: &l.level, wraps: true, showsTime: true}
	}
	l.Logger = slog.New(formats)

	given, _ := keyValues("--set", l.c.StringSlice("set")) // the start reports a mistake
	l.readSettings(given)
	l.Info("pinfold is starting", "version", buildVersion(), "pid", os.Getpid())
	return l
}

// readSettings applies log.level and log.format. The flags are those that are not saved yet.
func (l *programLog) readSettings(flags map[string]string) {
	saved := map[string]string{}
	if cfg, err := l.home.LoadConfig(nil); err == nil {
		saved["log.level"] = cfg.Log.Level
		saved["log.format"] = cfg.Log.Format
	} else { // the start reports the mistake in another setting, and needs the log for that
		saved, _ = config.ReadFile(l.home.Config())
	}
	setting := func(key string) string { return cmp.Or(flags[key], l.home.Environment()[key], saved[key]) }

	l.isJSON.Store(l.c.Bool("json") || setting("log.format") == "json")
	if l.c.Bool("verbose") {
		l.level.Set(slog.LevelDebug)
	} else if l.level.UnmarshalText([]byte(setting("log.level"))) != nil {
		l.level.Set(slog.LevelInfo)
	}
}

func (l *programLog) isForPeople() bool { return l.isTerminal && !l.isJSON.Load() }

// started tells that a peer has started.
func (l *programLog) started(info daemon.StartInfo) {
	l.readSettings(nil) // a peer also starts again after a change of its settings
	if !l.isForPeople() {
		attrs := append([]slog.Attr{logs.Event("started"), slog.String("version", buildVersion())}, info.Attrs()...)
		l.LogAttrs(l.c.Context, slog.LevelInfo, "the peer is online", attrs...)
		return
	}

	var greeting bytes.Buffer
	if dir := datadir.Dir(info.Directory); len(dir.Clusters()) > 1 {
		printOnline(&greeting, dir, info, !l.hasGreeted, l.c.Bool("verbose"))
	} else {
		printGreeting(&greeting, dir, info, l.c.Bool("verbose"))
	}
	l.hasGreeted = true
	_, _ = greeting.WriteTo(l.out) // a queue never fails
}

// close logs why the program ends, and closes the log. It returns the error for the command.
func (l *programLog) close(err error) error {
	defer func() {
		for _, q := range l.queues {
			q.Close()
		}
	}()

	switch {
	case err != nil && l.isForPeople(): // Run prints it, like the error of any command
		return err
	case err == nil || errors.Is(err, context.Canceled):
		l.Info("pinfold has stopped", logs.Event("stopped"))
	default:
		attrs := []any{logs.Event("stopped"), "err", pinset.Message(err)}
		if todo := pinset.TodoOf(err); todo.Advice != "" {
			attrs = append(attrs, "do", layOut(l.c.App, todo))
		}
		l.Error("pinfold has stopped", attrs...)
	}

	if err == nil {
		return nil
	}
	return loggedError{err}
}

// loggedError is an error that is in the log already, so that it only decides the exit code.
type loggedError struct{ error }

func (e loggedError) Unwrap() error { return e.error }

// formatSwitch passes each line to the handler of the present format.
type formatSwitch struct {
	isJSON     *atomic.Bool
	text, json slog.Handler // both have the same level
}

func (s formatSwitch) Enabled(ctx context.Context, level slog.Level) bool {
	return s.text.Enabled(ctx, level)
}

func (s formatSwitch) Handle(ctx context.Context, r slog.Record) error {
	if s.isJSON.Load() {
		return s.json.Handle(ctx, r)
	}
	return s.text.Handle(ctx, r)
}

func (s formatSwitch) WithAttrs(attrs []slog.Attr) slog.Handler {
	return formatSwitch{s.isJSON, s.text.WithAttrs(attrs), s.json.WithAttrs(attrs)}
}

func (s formatSwitch) WithGroup(name string) slog.Handler {
	return formatSwitch{s.isJSON, s.text.WithGroup(name), s.json.WithGroup(name)}
}
