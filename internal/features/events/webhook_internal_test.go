package events

import (
	"net/http"
	"net/http/httptest"
	"testing"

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
