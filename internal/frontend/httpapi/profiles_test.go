package httpapi

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

func TestProfilesAreOnlyOnTheSocket(t *testing.T) {
	s, err := New(Config{}, Deps{Daemon: newFake(), Authorise: grants})
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name   string
		rules  httpserver.Rules
		header []string
		want   int
	}{
		{"socket", httpserver.Rules{Socket: true}, nil, http.StatusOK},
		{"socket behind a reverse proxy", httpserver.Rules{Socket: true}, []string{"X-Forwarded-For: 192.0.2.1"}, http.StatusUnauthorized},
		{"port", httpserver.Rules{}, nil, http.StatusUnauthorized},
		{"port with an admin's token", httpserver.Rules{}, []string{"Authorization: Bearer admin"}, http.StatusForbidden},
	} {
		site := httptest.NewServer(handler{s, c.rules})
		if code, _, _ := ask(t, site.Client(), "GET", site.URL+"/debug/pprof/heap", c.header...); code != c.want {
			t.Errorf("%s: status %d, want %d", c.name, code, c.want)
		}
		site.Close()
	}
}
