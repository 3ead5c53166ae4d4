package events

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/health"
)

// An admin token can set the webhook. Kubo would let it remove the pins of the node's owner.
func TestWebhookCannotUseTheAPIsOfThisComputer(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/redirect":
			http.Redirect(w, r, "/api/v0/repo/gc", http.StatusTemporaryRedirect)
		case r.URL.Path != "/hook":
			t.Errorf("the webhook has called %s", r.URL)
		case r.Header.Get("Sec-Fetch-Site") != "cross-site":
			t.Error("api.anonymous would apply to the webhook")
		}
	}))
	defer srv.Close()

	for path, allowed := range map[string]bool{"/hook": true, "/api/v0/pin/rm?arg=x": false, "/%61pi/v0/repo/gc": false, "/redirect": false} {
		if err := callWebhook(t.Context(), Notify{Webhook: srv.URL + path}, health.Event{}); (err == nil) != allowed {
			t.Errorf("%s: error = %v, want success: %t", path, err, allowed)
		}
	}
}

func TestKnownServicesGetAMessage(t *testing.T) {
	e := health.Event{Severity: health.Warning, Text: "<!all>", Detail: "why"}
	for address, want := range map[string]string{
		"https://ntfy.sh/topic":                "pinfold warning: <!all>\nwhy",
		"https://ntfy.sh/topic?tpl=yes":        `"detail":"why"`,
		"https://hooks.slack.com/services/a":   `"text":"pinfold warning: \u0026lt;!all`,
		"https://discord.com/api/webhooks/1/a": `{"allowed_mentions":{"parse":[]},"content":"pinfold warning`,
		"https://example.org/":                 `"detail":"why"`,
	} {
		u, _ := url.Parse(address)
		if _, body := encodeFor(u, e); !strings.Contains(string(body), want) {
			t.Errorf("%s gets %s, want %s", address, body, want)
		}
	}
}

type fakeDesktop struct{ checkErr, notifyErr error }

func (d fakeDesktop) Check(context.Context) error { return d.checkErr }

func (d fakeDesktop) Notify(context.Context, string, string) error { return d.notifyErr }

func TestAlarmIsDeliveredOrThereIsATip(t *testing.T) {
	for name, tc := range map[string]struct {
		settings        Notify
		desktop         fakeDesktop
		isShown, hasTip bool
	}{
		"a desktop":             {Notify{Desktop: true}, fakeDesktop{}, true, false},
		"no desktop":            {Notify{Desktop: true}, fakeDesktop{checkErr: io.EOF}, false, true},
		"the desktop fails":     {Notify{Desktop: true}, fakeDesktop{notifyErr: io.EOF}, false, true},
		"there is no item yet":  {Notify{}, fakeDesktop{}, false, false},
		"it is turned off":      {Notify{}, fakeDesktop{}, false, true},
		"a command comes first": {Notify{Desktop: true, Command: "true"}, fakeDesktop{}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ev := &Log{log: slog.New(slog.DiscardHandler), cfg: Config{Notify: func() Notify { return tc.settings }}, desktop: newDesktopNotifier(tc.desktop)}
			ev.cfg.HasItems = func() bool { return name != "there is no item yet" }
			go ev.watchDesktop(t.Context())
			synctest.Wait()

			if got := ev.desktop.notify(t.Context(), ev.receivers, health.Event{Time: time.Now()}); got != tc.isShown {
				t.Errorf("%s: shown = %t", name, got)
			}
			if found := ev.Health(); (len(found) > 0) != tc.hasTip || slices.ContainsFunc(found, health.Finding.IsAlarm) {
				t.Errorf("%s: findings = %v", name, found)
			}
		})
	}
}

func TestDiscordShowsANameAsText(t *testing.T) {
	u, _ := url.Parse("https://discord.com/api/webhooks/1/a")
	_, body := encodeFor(u, health.Event{Text: "*a_b* [c](https://d)"})
	if want := `\\*a\\_b\\* \\[c\\](https\\://d)`; !strings.Contains(string(body), want) {
		t.Errorf("Discord gets %s, want %s", body, want)
	}
}
