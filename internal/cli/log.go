package cli

import (
	"fmt"
	"io"
	"log"
	"log/slog"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	logging "github.com/ipfs/go-log/v2"
	"github.com/libp2p/go-libp2p/gologshim"
	"github.com/urfave/cli/v2"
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

// logger returns the log of a command. It prints sentences, except with --verbose or --json.
func logger(c *cli.Context) *slog.Logger {
	if c.Bool("verbose") || c.Bool("json") {
		return rawLogger(c)
	}
	return slog.New(slog.NewTextHandler(sentenceWriter{c.App.ErrWriter}, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

// rawLogger returns a log whose lines consist of KEY=VALUE.
func rawLogger(c *cli.Context) *slog.Logger {
	level := slog.LevelWarn
	if c.Bool("verbose") {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewTextHandler(c.App.ErrWriter, &slog.HandlerOptions{Level: level}))
}

// sentenceWriter prints each line of a slog.TextHandler as a sentence, after the time.
type sentenceWriter struct{ out io.Writer }

func (w sentenceWriter) Write(line []byte) (int, error) {
	text := readableLog(string(line))
	layout := time.DateTime
	if onTerminal(w.out) {
		layout = "15:04"
		text = wrap(text, len(layout)+2)
	}

	_, err := fmt.Fprintf(w.out, "%s  %s\n", time.Now().Format(layout), text)
	return len(line), err
}

var (
	logLine   = regexp.MustCompile(`(?m)^time=\S+ level=.*`)
	logField  = regexp.MustCompile(`([^\s=]+)=("(?:\\.|[^"\\])*"|\S*)`)
	logLevels = map[string]string{"WARN": "warning: ", "ERROR": "error: "}
)

// readableLog turns the lines of a slog.TextHandler into sentences, and keeps all other lines. It
// works on text, so that it can also show the log file of a service.
func readableLog(text string) string {
	return logLine.ReplaceAllStringFunc(strings.TrimSpace(text), func(line string) string {
		var sentence, cause, advice string
		var details []string
		for _, field := range logField.FindAllStringSubmatch(line, -1) {
			key, value := field[1], field[2]
			if unquoted, err := strconv.Unquote(value); err == nil {
				value = unquoted
			}

			switch {
			case key == slog.TimeKey, key == "component", value == "": // these tell people nothing
			case key == slog.LevelKey:
				sentence = logLevels[value]
			case key == slog.MessageKey:
				sentence += value
			case key == "err":
				cause = ": " + value
			case key == "do":
				advice = "\nto do: " + value
			default:
				details = append(details, key+" "+value)
			}
		}

		if len(details) > 0 {
			sentence += " (" + strings.Join(details, ", ") + ")"
		}
		return sentence + cause + advice
	})
}
