package cli

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	logging "github.com/ipfs/go-log/v2"
	"github.com/libp2p/go-libp2p/gologshim"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/system/logs"
)

// silenceLibraries turns off the three logs that libraries write to standard error. Those of IPFS
// and libp2p stay if the user has asked for them.
func silenceLibraries() {
	log.SetOutput(io.Discard)
	if os.Getenv("GOLOG_LOG_LEVEL") != "" {
		return
	}

	cfg := logging.GetConfig()
	cfg.Stderr = false
	logging.SetupLogging(cfg)
	gologshim.SetDefaultHandler(slog.DiscardHandler)
}

// silenceBadger keeps badger's own messages off the terminal, because failed calls return their errors.
// Call it after silenceLibraries, which resets all levels.
func silenceBadger() { _ = logging.SetLogLevel("badger", "fatal") }

// logger returns the log of a command that runs no peer.
func logger(c *cli.Context) *slog.Logger {
	out := c.App.ErrWriter
	switch {
	case c.Bool("verbose"):
		return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: slog.LevelDebug}))
	case c.Bool("json"):
		return slog.New(slog.NewJSONHandler(out, logOptions(slog.LevelWarn)))
	}
	return slog.New(sentenceHandler{out: out, level: slog.LevelInfo, wraps: onTerminal(out)})
}

// logOptions makes a log write each CID as a string. As JSON, a CID would be the object {"/": "Qm…"}.
func logOptions(level slog.Leveler) *slog.HandlerOptions {
	return &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if k, isCID := a.Value.Any().(cid.Cid); isCID {
			return slog.String(a.Key, k.String())
		}
		return a
	}}
}

// sentenceHandler prints a log for people. Unless its level is debug, it prints only warnings, errors,
// and the lines that package logs has marked.
type sentenceHandler struct {
	out       io.Writer // gets one write for each line, from any goroutine
	level     slog.Leveler
	wraps     bool
	showsTime bool
	attrs     []slog.Attr
}

func (h sentenceHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.level.Level()
}

func (h sentenceHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.attrs = slices.Concat(h.attrs, attrs)
	return h
}

// WithGroup ignores the group, because a sentence has no place for it.
func (h sentenceHandler) WithGroup(string) slog.Handler { return h }

func (h sentenceHandler) Handle(ctx context.Context, r slog.Record) error {
	isNews := r.Level >= slog.LevelWarn || logs.IsMarked(r)
	if !isNews && !h.Enabled(ctx, slog.LevelDebug) {
		return nil
	}

	r = r.Clone()
	r.AddAttrs(h.attrs...)
	text := sentence(r)

	clock := ""
	if h.showsTime {
		clock = r.Time.Format("15:04  ")
	}
	if h.wraps {
		text = wrap(text, len(clock))
	}
	_, err := fmt.Fprintln(h.out, clock+text)
	return err
}

var levelWords = map[slog.Level]string{slog.LevelWarn: "warning: ", slog.LevelError: "error: "}

// sentence returns what has happened, and then a line each for the detail and for what to do.
func sentence(r slog.Record) string {
	var cluster, cause, detail, advice string
	var others []string
	r.Attrs(func(a slog.Attr) bool {
		switch value := a.Value.Resolve().String(); {
		case value == "", a.Key == "component": // these tell people nothing
		case a.Key == "cluster_name":
			cluster = value + ": "
		case a.Key == "err":
			cause = ": " + value
		case a.Key == "detail":
			detail = "\n" + value
		case a.Key == "do":
			advice = "\nto do: " + value
		default:
			others = append(others, a.Key+" "+value)
		}
		return true
	})

	text := cluster + levelWords[r.Level] + r.Message
	if len(others) > 0 && !logs.IsMarked(r) { // a marked message says it all
		text += " (" + strings.Join(others, ", ") + ")"
	}
	return text + cause + detail + advice
}
