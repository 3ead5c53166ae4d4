package cli

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	redrawTime = 100 * time.Millisecond // on a terminal
	lineTime   = time.Minute            // in a pipe
	rateWindow = 30 * time.Second       // the rate is that of the last one or two of these
)

// progressBar shows all long work on standard error. A terminal gets one line that is drawn again and
// again, and a pipe gets a line a minute. It is safe for concurrent use.
type progressBar struct {
	c      *cli.Context
	isLive bool // whether it is on a terminal

	mu      sync.Mutex
	work    pinset.Work
	next    time.Time // when to show it again
	isDrawn bool

	older, newer sample
}

type sample struct {
	at   time.Time
	done uint64 // see pinset.Work.Amounts
}

// newProgressBar returns a bar for a step with the given number of bytes, or -1.
func newProgressBar(c *cli.Context, step string, total int64) *progressBar {
	b := &progressBar{c: c, isLive: onTerminal(c.App.ErrWriter), work: pinset.Work{Step: step, TotalBytes: uint64(max(total, 0))}}
	if !b.isLive {
		b.next = time.Now().Add(lineTime)
	}
	return b
}

func showsProgress(c *cli.Context) bool { return !c.Bool("json") && !c.Bool("no-progress") }

// change edits the figures, and shows them if that is due.
func (b *progressBar) change(edit func(*pinset.Work)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	edit(&b.work)

	done, _ := b.work.Amounts()
	now := sample{time.Now(), done}
	if b.older.at.IsZero() || now.done < b.newer.done {
		b.older, b.newer = now, now
	} else if now.at.Sub(b.newer.at) >= rateWindow {
		b.older, b.newer = b.newer, now
	}

	switch {
	case now.at.Before(b.next) || !showsProgress(b.c):
	case b.isLive:
		fmt.Fprintf(raw(b.c.App.ErrWriter), "\r%s\033[K", withBar(b.text(now), b.work, b.columns()-1))
		b.isDrawn = true
		b.next = now.at.Add(redrawTime)
	default:
		fmt.Fprintln(b.c.App.ErrWriter, b.text(now))
		b.next = now.at.Add(lineTime)
	}
}

func (b *progressBar) columns() int {
	if f, ok := raw(b.c.App.ErrWriter).(*os.File); ok {
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			return columns
		}
	}
	return width
}

// text returns the figures, with the rate and the time left if these are known.
func (b *progressBar) text(now sample) string {
	text := oneLine(b.work.String())
	seconds := now.at.Sub(b.older.at).Seconds()
	if seconds < 1 || now.done == b.older.done {
		return text
	}

	rate := float64(now.done-b.older.done) / seconds
	if b.work.TotalItems == 0 {
		text += ", " + pinset.FormatSize(uint64(rate)) + "/s"
	}
	if _, total := b.work.Amounts(); total > now.done {
		left := int64(float64(total-now.done) / rate)
		text += fmt.Sprintf(", %d:%02d:%02d left", left/3600, left/60%60, left%60)
	}
	return text
}

// withBar fits a text into one line. If the total is known, it adds a percentage, and a bar where that fits.
func withBar(text string, w pinset.Work, columns int) string {
	amount, total := w.Amounts()
	if total == 0 || amount == 0 {
		return fmt.Sprintf("%.*s", columns, text)
	}

	share := min(1, float64(amount)/float64(total))
	text = fmt.Sprintf("%d%% %s", int(100*share), text)
	if length := min(columns-len([]rune(text))-3, 30); length >= 3 {
		done := int(float64(length) * share)
		text += " [" + strings.Repeat("#", done) + strings.Repeat("-", length-done) + "]"
	}
	return fmt.Sprintf("%.*s", columns, text)
}

func (b *progressBar) set(to pinset.Work) { b.change(func(w *pinset.Work) { *w = to }) }

func (b *progressBar) countItems(done, total int) {
	b.change(func(w *pinset.Work) {
		w.Items = uint64(done)
		w.TotalItems = uint64(total)
	})
}

// makeRoom clears the bar if standard output is on the terminal, too.
func (b *progressBar) makeRoom() {
	if b.isLive && onTerminal(b.c.App.Writer) {
		b.Clear()
	}
}

// Add counts files and bytes. The bytes can be negative.
func (b *progressBar) Add(files int, bytes int64) {
	b.change(func(w *pinset.Work) {
		w.Files += uint64(files)
		w.Bytes += uint64(bytes)
	})
}

// Write counts the bytes in p.
func (b *progressBar) Write(p []byte) (int, error) {
	b.Add(0, int64(len(p)))
	return len(p), nil
}

// Clear removes the bar from the terminal, until it changes.
func (b *progressBar) Clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.isDrawn {
		fmt.Fprint(raw(b.c.App.ErrWriter), "\r\033[K")
		b.isDrawn = false
	}
}

// showWork shows the progress of the peer's work of a kind, until stop is called. name is the beginning
// of pinset.Work.Name.
func showWork(c *cli.Context, running *restclient.Client, kind, name string) (stop func()) {
	running.Notify = nil // the bar says that the peer is busy
	ctx, cancel := context.WithCancel(c.Context)
	bar := newProgressBar(c, "", -1)
	var watch sync.WaitGroup
	watch.Go(func() {
		for wait.Sleep(ctx, 500*time.Millisecond) == nil {
			all, _ := running.Get(ctx, api.GetWork) // the command itself reports a peer that fails
			if i := slices.IndexFunc(all, func(w pinset.Work) bool { return w.Kind == kind && strings.HasPrefix(w.Name, name) }); i >= 0 {
				bar.set(all[i])
			}
		}
	})
	if kind == pinset.WorkScan {
		watch.Go(func() { reportPartWaits(ctx, c, running, bar) })
	}

	return func() {
		cancel()
		watch.Wait()
		bar.Clear()
	}
}

// copyWork returns how far the copies of an item are. The bytes are those of the copy that is furthest.
func copyWork(s pinset.Summary) pinset.Work {
	w := pinset.Work{Step: copyProgress(s), TotalBytes: s.DataSize()}
	for _, h := range s.Holdings {
		if h.Status == pinset.StatusPinning && h.Progress.Bytes > w.Bytes {
			w.Step = fmt.Sprintf("%d of %d copies; %s has", s.Copies, s.Copies+s.Short, h.Name)
			w.Bytes = h.Progress.Bytes
		}
	}
	return w
}
