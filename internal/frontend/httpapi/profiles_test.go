package httpapi

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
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

func TestKindsOfProfiles(t *testing.T) {
	s, err := New(Config{}, Deps{Daemon: newFake(), Authorise: grants})
	if err != nil {
		t.Fatal(err)
	}
	site := httptest.NewServer(handler{s, httpserver.Rules{Socket: true}})
	defer site.Close()

	const gzip = "\x1f\x8b"
	for path, want := range map[string]string{
		"profile?seconds=0.01": gzip, "heap?gc=1": gzip, "trace?seconds=0.01": "go 1.", "goroutine?debug=2": "goroutine ",
		"heap?seconds=1": "takes no seconds", "": "trace, allocs",
	} {
		resp, err := site.Client().Get(site.URL + profilesPath + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("%s: %.200q, %v; want %q in it", path, body, err, want)
		}
	}
}
