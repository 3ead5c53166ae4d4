// Package logs has what pinfold adds to log/slog: marks for the lines that people want to see, warnings
// that have an end, and a writer that never blocks.
//
// Every package logs by the same rules, which docs/guide/monitoring.md promises to operators:
//
//   - Info is for changes that an operator wants to find later. What repeats in a healthy peer, or
//     happens for each pin or request, is Debug.
//   - Trouble that lasts gets one warning when it begins, and one line with Ends when it is over.
//     Retry does that for work that is repeated.
//   - The key "err" has the cause, "detail" an explanation, and "do" what the user can do.
package logs

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// The keys of Event and Ends.
const (
	eventKey = "event"
	endsKey  = "ends"
)

// Event marks a line whose message is a whole sentence for people. The code names it for programs, and
// stays the same in later versions.
func Event[Code ~string](code Code) slog.Attr { return slog.String(eventKey, string(code)) }

// Ends marks a line as the end of the warning or error with this message.
func Ends(message string) slog.Attr { return slog.String(endsKey, message) }

// IsMarked reports whether a line has the attribute of Event or Ends.
func IsMarked(r slog.Record) (found bool) {
	r.Attrs(func(a slog.Attr) bool {
		found = a.Key == eventKey || a.Key == endsKey
		return !found
	})
	return found
}

// Retry logs the results of work that is repeated. The zero value has seen no failure. It is safe for
// concurrent use.
type Retry struct{ isFailing atomic.Bool }

// Note warns of the first failure in a row, and logs the success that ends the row. The task completes
// "cannot …", as in "save events". A result after the end of ctx does not count.
func (r *Retry) Note(ctx context.Context, log *slog.Logger, task string, err error) {
	if ctx.Err() != nil {
		return
	}

	wasFailing := r.isFailing.Swap(err != nil)
	if err == nil && !wasFailing {
		return
	}

	warning := "cannot " + task + ", will retry"
	switch {
	case err == nil:
		log.Info("can "+task+" again", Ends(warning))
	case wasFailing:
		log.Debug(warning, "err", err)
	default:
		log.Warn(warning, "err", err)
	}
}

// Retrying returns the method Note of a new Retry, for a loop that has one task.
func Retrying(log *slog.Logger, task string) func(context.Context, error) {
	var r Retry
	return func(ctx context.Context, err error) { r.Note(ctx, log, task, err) }
}
