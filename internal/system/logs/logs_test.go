package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestRetryWarnsOnceAndLogsTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		note := Retrying(slog.New(slog.NewTextHandler(&out, nil)), "save")
		full := errors.New("full")
		for _, err := range []error{nil, full, full, nil, nil, full} {
			note(t.Context(), err)
		}

		stopped, stop := context.WithCancel(t.Context())
		stop()
		note(stopped, nil)

		var got []string
		for line := range strings.Lines(out.String()) {
			_, rest, _ := strings.Cut(strings.TrimSpace(line), " ") // after the time
			got = append(got, rest)
		}
		want := []string{
			`level=WARN msg="cannot save, will retry" err=full`,
			`level=INFO msg="can save again" ends="cannot save, will retry"`,
			`level=WARN msg="cannot save, will retry" err=full`,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestQueueCountsWhatAStalledReaderMisses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		var q *Queue
		q = NewQueue(w, func(lost int) { fmt.Fprintln(q, "lost", lost) })

		fmt.Fprintln(q, "first")
		synctest.Wait()
		for range queueLength + 7 {
			fmt.Fprintln(q, "more")
		}

		var got strings.Builder
		go func() { _, _ = io.Copy(&got, r) }()
		synctest.Wait()
		if want := "first\n" + strings.Repeat("more\n", queueLength) + "lost 7\n"; got.String() != want {
			t.Errorf("the reader got %d bytes, want %d, with the number of lost lines", got.Len(), len(want))
		}
		q.Close()
		w.Close()
	})
}

func TestQueueClosesWithoutAReader(t *testing.T) {
	for name, wait := range map[string]time.Duration{"stalled": flushTime, "gone": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, w := io.Pipe()
				defer r.Close()
				if name == "gone" {
					r.Close()
				}

				q := NewQueue(w, func(int) { t.Error("a report, although nobody reads") })
				if _, err := fmt.Fprintln(q, "line"); err != nil {
					t.Error(err)
				}

				began := time.Now()
				q.Close()
				fmt.Fprintln(q, "late")
				if took := time.Since(began); took != wait {
					t.Errorf("Close took %v, want %v", took, wait)
				}
			})
		})
	}
}
