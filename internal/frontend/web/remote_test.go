package web_test

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
)

// With api.allow_remote, other computers reach the page without TLS and without a proxy.
func TestOnlyABrowserOnThisComputerOpensPortsAndInstallsServices(t *testing.T) {
	v, page := newVisitor(t, harbourStreet())
	v.login(page.LoginLinks(throughSocket(t))[0])
	for _, path := range []string{"/web/computer/phone", "/web/computer/autostart"} {
		for from, refused := range map[string]bool{"192.168.1.7:5000": true, "127.0.0.1:5000": false, "[::1]:5000": false} {
			w := httptest.NewRecorder()
			r := httptest.NewRequest("POST", v.prefix+path, strings.NewReader("do=on"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.AddCookie(v.cookies[0])
			r.RemoteAddr = from
			page.ServeHTTP(w, page.StripPrefix(r))
			if (w.Code >= 400) != refused {
				t.Errorf("%s from %s: status %d", path, from, w.Code)
			}
		}
	}
}

func TestNoBrowserIsOnThisComputerBehindAReverseProxy(t *testing.T) {
	v, page := newVisitor(t, harbourStreet())
	v.login(page.LoginLinks(throughSocket(t))[0])
	w := httptest.NewRecorder()
	r := httptest.NewRequest("POST", v.prefix+"/web/computer/autostart", strings.NewReader("form=autostart"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.AddCookie(v.cookies[0])
	r.RemoteAddr = "127.0.0.1:5000"
	rules := httpserver.Rules{Public: httpserver.PublicURL{Origin: "https://pins.example.org"}}
	rules.BehindProxy(page).ServeHTTP(w, page.StripPrefix(r))
	if w.Code < 400 || !strings.Contains(w.Body.String(), "api.url") {
		t.Errorf("status %d", w.Code)
	}
}
