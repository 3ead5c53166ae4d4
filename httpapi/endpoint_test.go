package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// A new endpoint must not show the pins of other owners because somebody forgot a filter.
func TestOwnersNeedAnEndpointThatAdmitsThem(t *testing.T) {
	for _, forOwners := range []bool{false, true} {
		e := api.Endpoint[api.None, string]{Method: "GET", Path: "/new", Scope: pinset.ScopeRead, ForOwners: forOwners}
		s, err := New(Config{}, Deps{Authorise: grants, Routes: []api.Route{api.Answer(e, func(context.Context) (string, error) { return "pins", nil })}})
		if err != nil {
			t.Fatal(err)
		}
		for token, allowed := range map[string]bool{"reader": true, "admin": true, "alice": forOwners} {
			r, w := httptest.NewRequest("GET", "http://127.0.0.1/new", nil), httptest.NewRecorder()
			r.Header.Set("Authorization", "Bearer "+token)
			handler{s, httpserver.Rules{}}.ServeHTTP(w, r)
			if allowed != (w.Code == http.StatusOK) {
				t.Errorf("ForOwners %v, token %s: %d %s", forOwners, token, w.Code, w.Body)
			}
		}
	}
}

// A route without a scope needs no token, which must not happen by accident.
func TestEndpointNeedsAScope(t *testing.T) {
	e := api.Endpoint[api.None, string]{Method: "GET", Path: "/new"}
	if _, err := New(Config{}, Deps{Authorise: grants, Routes: []api.Route{api.Answer(e, func(context.Context) (string, error) { return "secret", nil })}}); err == nil {
		t.Error("the server accepts an endpoint that everybody can use")
	}
}
