package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// silentInput interrupts the command that reads it, and never answers.
type silentInput struct {
	interrupt func()
	end       <-chan struct{}
}

func (s silentInput) Read([]byte) (int, error) {
	s.interrupt()
	<-s.end
	return 0, io.EOF
}

func TestInterruptEndsCommandsWithSilentInput(t *testing.T) {
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(peer.Close)

	for _, command := range []string{"add -", "pin add -", "pin rm -", "state import -", "list add names -", "audit verify -", "join"} {
		t.Run(command, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			var out strings.Builder
			done := make(chan int, 1)
			go func() {
				args := append([]string{"pinfold", "--api", peer.URL}, strings.Fields(command)...)
				done <- Run(ctx, args, Streams{In: silentInput{interrupt, t.Context().Done()}, Out: io.Discard, Err: &out})
			}()

			select {
			case code := <-done:
				if code != 130 {
					t.Errorf("exit code = %d, want 130: %s", code, &out)
				}
			case <-time.After(tiertest.Hang):
				t.Error("the command still runs")
			}
		})
	}
}
