package httpserver

import (
	"log"
	"log/slog"
	"strings"
)

// errorLog returns the log for an http.Server.
func errorLog(to *slog.Logger) *log.Logger { return log.New(errorWriter{to}, "", 0) }

type errorWriter struct{ log *slog.Logger }

// Write warns only of the server's own trouble. Any port scanner can cause the other messages, and
// net/http tells them apart only by their text.
func (w errorWriter) Write(line []byte) (int, error) {
	text := strings.TrimSpace(string(line))
	if strings.Contains(text, "panic serving") || strings.HasPrefix(text, "http: Accept error") {
		w.log.Warn(text)
	} else {
		w.log.Debug(text)
	}
	return len(line), nil
}
