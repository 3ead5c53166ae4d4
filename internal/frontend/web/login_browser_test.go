//go:build secondtier

package web_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// A browser opens at most 6 connections to a server, so many tabs would block each other.
func TestHiddenPageDoesNotListen(t *testing.T) {
	b := open(t, harbourStreet(), "/", desktop)
	b.await("changes.readyState === EventSource.OPEN")
	show := "Object.defineProperty(document, 'hidden', { value: %t, configurable: true }); document.dispatchEvent(new Event('visibilitychange'))"
	eval[bool](b, fmt.Sprintf(show, true))
	b.await("changes.readyState === EventSource.CLOSED")
	eval[bool](b, fmt.Sprintf(show, false))
	b.await("changes.readyState === EventSource.OPEN")
}

// Browsers do not keep the cookies of different ports apart.
func TestOtherPortsGetNoCookie(t *testing.T) {
	a := harbourStreet()
	b := open(t, a, "/", desktop)
	b.do(chromedp.Navigate(a.server.LoginLinks(throughSocket(t))[0]))
	b.sees("All 12 items are safe")
	other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Cookie") + r.Referer(); strings.Contains(got, "pinfold") || strings.Contains(got, "session") {
			t.Errorf("another port has received %s", got)
		}
		_, _ = io.WriteString(w, `<!doctype html><link rel="icon" href="data:,">another server`)
	}))
	defer other.Close()

	eval[string](b, fmt.Sprintf("location.href = %q", other.URL+"/web/items"))
	b.do(chromedp.WaitNotPresent("main"))
	b.sees("another server")

	b.do(chromedp.Navigate(site().URL + "/web/members")) // the user types the address
	b.do(chromedp.WaitReady("body.members"))
	b.expectError("401")
}
