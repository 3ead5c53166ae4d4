package httpapi

import (
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

// A new endpoint must not show the pins of other owners because somebody forgot a filter.
func TestOwnersNeedAnEndpointThatAdmitsThem(t *testing.T) {
	for _, forOwners := range []bool{false, true} {
		e := api.Endpoint[api.None, string]{Method: "GET", Path: "/new", BeforePinset: true, Scope: pinset.ScopeRead, ForOwners: forOwners}
		s, err := New(Config{}, Deps{Authorise: grants, Routes: []api.Route{api.Answer(e, func(context.Context) (string, error) { return "pins", nil })}})
		if err != nil {
			t.Fatal(err)
		}

		for token, allowed := range map[string]bool{"reader": true, "admin": true, "alice": forOwners} {
			r := httptest.NewRequest("GET", "http://127.0.0.1/new", nil)
			w := httptest.NewRecorder()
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
	e := api.Endpoint[api.None, string]{Method: "GET", Path: "/new", BeforePinset: true}
	if _, err := New(Config{}, Deps{Authorise: grants, Routes: []api.Route{api.Answer(e, func(context.Context) (string, error) { return "secret", nil })}}); err == nil {
		t.Error("the server accepts an endpoint that everybody can use")
	}
}

// The command line turns "query parameter NAME" into the name of its flag.
func TestErrorsNameTheQueryParameter(t *testing.T) {
	s := serve(t, Config{})
	c := restclient.New(s.tcp, "admin")
	_, err := c.Call(t.Context(), plan.Get, plan.Query{If: []string{"a,b"}})
	if want := `query parameter if: "a,b": commas are not allowed`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	_, err = c.Call(t.Context(), overview.ListItems, overview.ItemQuery{Order: "x"})
	if want := `query parameter sort: "x": want newest, oldest, name or largest`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestNameInThePath(t *testing.T) {
	type byName struct {
		Name string `path:"name"`
	}
	e := api.Endpoint[byName, string]{Method: "GET", Path: "/new/{name...}", BeforePinset: true, Scope: pinset.ScopeRead}
	echo := api.Handle(e, func(_ context.Context, in byName) (string, error) { return in.Name, nil })
	s, err := New(Config{}, Deps{Authorise: grants, Routes: []api.Route{echo}})
	if err != nil {
		t.Fatal(err)
	}

	server := httptest.NewServer(handler{s, httpserver.Rules{}})
	defer server.Close()
	c := restclient.New(server.URL, "admin")
	for _, name := range []string{"a/b c", "a.b"} {
		if got, err := c.Call(t.Context(), e, byName{name}); err != nil || got != name {
			t.Errorf("name %q: got %q, %v", name, got, err)
		}
	}

	if _, err := c.Call(t.Context(), e, byName{}); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("an empty name: %v", err)
	}
}

func TestWatchersShareOneBudget(t *testing.T) {
	type query struct {
		Follow bool `query:"follow"`
	}
	began := make(chan struct{})
	stay := func(ctx context.Context, endless bool) iter.Seq2[string, error] {
		if endless {
			began <- struct{}{}
			<-ctx.Done()
		}
		return func(yield func(string, error) bool) { yield("line", nil) }
	}
	s, err := New(Config{}, Deps{Daemon: newFake(), Routes: []api.Route{
		api.HandleStream(api.Stream[api.None, string](api.Watch), func(ctx context.Context, _ api.None) iter.Seq2[string, error] { return stay(ctx, true) }),
		api.HandleStream(api.Stream[query, string]{Method: "GET", Path: "/new", BeforePinset: true, Scope: pinset.ScopeRead},
			func(ctx context.Context, q query) iter.Seq2[string, error] { return stay(ctx, q.Follow) }),
	}})
	if err != nil {
		t.Fatal(err)
	}

	// open returns 0 if the request stays open, and otherwise its status.
	ctx, disconnect := context.WithCancel(t.Context())
	var running sync.WaitGroup
	open := func(ctx context.Context, path string) int {
		status := make(chan int, 1)
		running.Go(func() {
			w := httptest.NewRecorder()
			handler{s, httpserver.Rules{Socket: true}}.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", path, nil))
			status <- w.Code
		})
		select {
		case <-began:
			return 0
		case code := <-status:
			return code
		}
	}

	endless := []string{"/watch", "/new?follow=true"}
	for i := range maxWatchers {
		if code := open(ctx, endless[i%2]); code != 0 {
			t.Fatalf("watcher %d gets the status %d", i, code)
		}
	}
	for path, want := range map[string]int{endless[0]: 503, endless[1]: 503, "/new": 200} {
		if code := open(ctx, path); code != want {
			t.Errorf("at the limit, %s gets the status %d, want %d", path, code, want)
		}
	}

	disconnect()
	running.Wait()
	if code := open(t.Context(), "/watch"); code != 0 {
		t.Errorf("after the watchers have left, a new one gets the status %d", code)
	}
}
