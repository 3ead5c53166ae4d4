package httpserver

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestParsePublicURL(t *testing.T) {
	for text, want := range map[string]string{"": "", "https://Example.org:443/a/B/": "https://example.org/a/B", "http://[::1]:8080/": "http://[::1]:8080"} {
		if got, err := ParsePublicURL(text); err != nil || got.String() != want {
			t.Errorf("%q: %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"example.org", "ftp://a", "https://", "https://a/b/../c", "https://a//b", "https://a/b?c", "https://me@a", `https://a/"`, "https://a/%62"} {
		if got, err := ParsePublicURL(text); err == nil {
			t.Errorf("%q is accepted as %q", text, got)
		}
	}
}

func TestRequestsBehindAProxy(t *testing.T) {
	const forwarded, own, refused = "X-Forwarded-For: 192.0.2.1,", "Origin: https://example.org", "refused"
	rules := Rules{Port: "9094", Public: PublicURL{"https://example.org", "/pins"}}
	handler := rules.BehindProxy(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rules.Check(r, nil) != nil {
			fmt.Fprint(w, refused)
		} else {
			fmt.Fprintf(w, "%s local=%t", r.URL.Path, rules.IsLocal(r))
		}
	}))

	for _, tc := range []struct{ name, host, headers, want string }{
		{"a request without a trace of the proxy keeps its path", "127.0.0.1:9094", "", "/pins/x local=false"},
		{"the own page", "127.0.0.1:9094", forwarded + own, "/x local=false"},
		{"a proxy that keeps the host and adds no header", "example.org", own, "/x local=false"},
		{"a foreign page", "127.0.0.1:9094", forwarded + "Origin: https://evil.example", refused},
		{"a foreign page that names itself as the proxy", "127.0.0.1:9094", "X-Forwarded-Host: evil.example,X-Forwarded-Proto: https,Origin: https://evil.example", refused},
		{"another port of the host", "example.org", forwarded + own + ":8443", refused},
		{"the host without TLS", "example.org", forwarded + "Origin: http://example.org", refused},
		{"a page on the visitor's own computer", "127.0.0.1:9094", forwarded + "Origin: http://127.0.0.1:9094", refused},
		{"a sandboxed page", "example.org", forwarded + "Origin: null", refused},
		{"DNS rebinding", "evil.example:9094", forwarded + own, refused},
		{"the proxy's origin past the proxy", "127.0.0.1:9094", own, refused},
	} {
		r := httptest.NewRequest("POST", "http://"+tc.host+"/pins/x", nil)
		w := httptest.NewRecorder()
		for line := range strings.SplitSeq(tc.headers, ",") {
			if name, value, ok := strings.Cut(line, ": "); ok {
				r.Header.Set(name, value)
			}
		}
		handler.ServeHTTP(w, r)
		if w.Body.String() != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, w.Body, tc.want)
		}
	}
}

func TestOnlyKnownClientsGetTrailers(t *testing.T) {
	for _, tc := range []struct {
		header http.Header
		want   bool
	}{
		{http.Header{"User-Agent": {"go-ipfs-cmds/http"}}, true},
		{http.Header{"User-Agent": {"pinfold"}}, true},
		{http.Header{"User-Agent": {"curl/8"}, "Te": {"gzip, Trailers"}}, true},
		{http.Header{"User-Agent": {"curl/8"}}, false},
		{http.Header{"User-Agent": {"Go-http-client/1.1"}}, false},
		{http.Header{"User-Agent": {"pinfold"}, "X-Forwarded-For": {"192.0.2.1"}}, false},
	} {
		if got := ReadsTrailers(&http.Request{Header: tc.header}); got != tc.want {
			t.Errorf("ReadsTrailers(%v) = %t, want %t", tc.header, got, tc.want)
		}
	}
}
