package httpapi

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

func TestLimitOnRemovalsIsNoFullDisk(t *testing.T) {
	err := pinset.Errorf(pinset.KindRefused, "unpin: %w", pinset.ErrMassRemoval).WithHint("wait")
	if p := api.NewProblem(err, 0); p.Status != http.StatusTooManyRequests || p.Type != "refused" {
		t.Errorf("got %+v, want the status 429 and the type refused", p)
	}
}

func TestNotesAreNoAlerts(t *testing.T) {
	s := serve(t, Config{})
	s.entries = []health.Finding{{Code: "paused", Severity: health.Info}}
	resp, err := http.Get(strings.Replace(s.tcp, "//", "//me:admin@", 1) + "/health/alerts")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "[]\n" {
		t.Errorf("got %s, want an empty list", body)
	}
}

func TestOnlyLocalProgramsNeedNoToken(t *testing.T) {
	read := []pinset.Scope{pinset.ScopeRead}
	open := serve(t, Config{Anonymous: read})
	proxied := serve(t, Config{Anonymous: read, Public: httpserver.PublicURL{Origin: "https://pins.example.org"}})
	for _, tc := range []struct {
		name, url string
		header    []string
		want      int
	}{
		{"a program", open.tcp + "/id", nil, 200},
		{"off by default", serve(t, Config{}).tcp + "/id", nil, 401},
		{"another scope", open.tcp + "/tokens", nil, 403},
		{"a wrong token", open.tcp + "/id", []string{"Authorization: Bearer wrong"}, 401},
		{"a foreign page", open.tcp + "/id", []string{browser, "Origin: https://example.org"}, 403},
		{"a page of this server", open.tcp + "/id", []string{browser, "Origin: " + open.tcp}, 401},
		{"the address bar", open.tcp + "/id", []string{"Sec-Fetch-Site: none"}, 401},
		{"a foreign host name", open.tcp + "/id", []string{"Host: example.org"}, 403},
		{"forwarded", open.tcp + "/id", []string{"X-Forwarded-For: 192.0.2.1"}, 401},
		{"behind a reverse proxy", proxied.tcp + "/id", nil, 401},
	} {
		if got, _, _ := ask(t, http.DefaultClient, "GET", tc.url, tc.header...); got != tc.want {
			t.Errorf("%s: status %d, want %d", tc.name, got, tc.want)
		}
	}
}
