package events

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestWebhookGetsEventAsJSON(t *testing.T) {
	event := health.Event{ID: 7, Time: time.Unix(1e9, 0).UTC(), Code: health.EventProblem, Severity: health.Warning, Text: "“photos” has too few copies", Count: 1}
	status := http.StatusOK
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var got health.Event
		if err := json.NewDecoder(r.Body).Decode(&got); err != nil || r.Method != http.MethodPost || r.URL.RawQuery != "m={{.text}}" {
			t.Errorf("request %s %s, error %v; want a POST of an event, with the query unchanged", r.Method, r.URL, err)
		}
		if diff := cmp.Diff(event, got); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		w.WriteHeader(status)
	}))
	defer server.Close()

	var cfg Notify
	cfg.Webhook = server.URL + "/secret?m={{.text}}"
	if err := callWebhook(t.Context(), cfg, event); err != nil {
		t.Error(err)
	}

	status = http.StatusBadGateway
	if err := callWebhook(t.Context(), cfg, event); err == nil || !strings.Contains(err.Error(), "502") {
		t.Errorf("the server fails: %v", err)
	}

	server.Close()
	if err := callWebhook(t.Context(), cfg, event); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("the server is gone: %v", err)
	}
}

func TestCommandGetsEventInVariables(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the command is for a Unix shell")
	}
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}

	out := filepath.Join(t.TempDir(), "out")
	var cfg Notify
	cfg.Command = `echo "$PINFOLD_EVENT_ID $PINFOLD_EVENT_SEVERITY: $PINFOLD_EVENT_TEXT" > ` + out
	event := health.Event{ID: 7, Severity: health.Error, Text: "“$(reboot)” `reboot` \" has too few copies"}
	if err := runCommand(t.Context(), cfg, event); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(out); err != nil || string(got) != "7 error: "+event.Text+"\n" {
		t.Errorf("the command wrote %q, %v; want %q", got, err, "7 error: "+event.Text+"\n")
	}

	cfg.Command = "echo no such address; exit 3"
	if err := runCommand(t.Context(), cfg, event); err == nil || !strings.Contains(err.Error(), "no such address") {
		t.Errorf("a command that fails: %v", err)
	}
}

func TestFailedNotificationsAreRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tries []time.Duration
		var answer error
		start := time.Now()
		n := &notifier{send: func(context.Context, Notify, health.Event) error {
			tries = append(tries, time.Since(start))
			return answer
		}}
		config := func() Notify { return Notify{Severity: "warning", Command: "true"} }
		event := health.Event{Time: start, Severity: health.Error}
		answer = http.ErrHandlerTimeout
		var whileFailing []health.Finding
		go func() {
			time.Sleep(time.Minute)
			whileFailing = n.Health(n.failed)
			answer = nil
		}()

		n.notify(t.Context(), config, event)
		if diff := cmp.Diff([]time.Duration{0, 5 * time.Second, 15 * time.Second, 35 * time.Second, 75 * time.Second}, tries); diff != "" {
			t.Errorf("(-want +got)\n%s", diff)
		}
		healthtest.Raised(t, "notifications", whileFailing).Ended(n.Health(n.failed))

		tries = nil
		answer = http.ErrHandlerTimeout
		n.notify(t.Context(), config, event)
		if took := time.Since(start); took < notifyFor || took > notifyFor+time.Hour || len(tries) > 200 {
			t.Errorf("it gives up after %s and %d attempts", took, len(tries))
		}

		tries = nil
		answer = errRejected
		n.notify(t.Context(), config, health.Event{Time: time.Now(), Severity: health.Error})
		n.notify(t.Context(), config, health.Event{Time: time.Now(), Severity: health.Info})
		if len(tries) != 1 {
			t.Errorf("%d attempts for a rejected event and one that is not severe enough", len(tries))
		}
	})
}
