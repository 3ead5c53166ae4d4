package httpproxy

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// Every request is either a command from the table or one that needs scope admin, with a
// clean name. Malformed requests fail with a client error.
func FuzzRequest(f *testing.F) {
	form := "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\nQmX\nQmY\n\r\n--b--\r\n"
	f.Add("/api/v0/pin/add", "arg=x&recursive=false&name=%zz", form)
	f.Add("/api/v0/pin/ls/bafy", "arg=x&type=direct&timeout=1s", "")
	f.Add("/api/v0//id/../config/show", "arg=Datastore", "--b")
	f.Add("/api/v0/add", "progress=perhaps&cid-version=99999999999", form[:40])
	f.Add("/api/v0/%2e%2e/shutdown", ";;&&==", strings.Repeat("x", 100))
	f.Add("/api/v0/repo/gc/", "encoding=xml", "")
	s := &Server{log: discard()}
	s.commands = s.commandTable()
	f.Fuzz(func(t *testing.T, at, query, body string) {
		r := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", strings.NewReader(body))
		r.URL = &url.URL{Path: at, RawQuery: query}
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		w := httptest.NewRecorder()
		c := newCall(s, w, r)
		defer c.close()

		tail, err := c.findCommand()
		if err != nil {
			if !errors.Is(err, errNotFound) {
				t.Fatalf("findCommand for %q: %v, want errNotFound or no error", at, err)
			}
			return
		}
		if known := s.commands[c.cmd.name] != nil; known == c.cmd.unlisted || !known && c.cmd.scope != pinset.ScopeAdmin {
			t.Fatalf("%q: command = %+v, want a known one, or an unlisted one for admins", at, c.cmd)
		}
		if name := strings.TrimSuffix(c.cmd.name, "/"); name != "" && path.Clean("/"+name) != "/"+name {
			t.Fatalf("%q: goes on as %q", at, c.cmd.name)
		}

		err = c.parse(tail)
		plain, isText := errors.AsType[*textError](err)
		isBadRequest := isText && plain.status == http.StatusBadRequest
		if err != nil && !isBadRequest && pinset.KindOf(err) != pinset.KindInvalid {
			t.Fatalf("parse %q?%q: %v, want status 400, KindInvalid or no error", at, query, err)
		}
		if err == nil && !c.cmd.forwarded && len(c.args) < len(c.cmd.args) {
			t.Fatalf("%q?%q: %d of %d arguments", at, query, len(c.args), len(c.cmd.args))
		}
	})
}

func TestFormWithoutBoundary(t *testing.T) {
	s := &Server{log: discard(), cfg: Config{Anonymous: []pinset.Scope{pinset.ScopeAdd}}}
	s.commands = s.commandTable()
	r := httptest.NewRequest("POST", "http://localhost:9095/api/v0/add", strings.NewReader("x"))
	r.Header.Set("Content-Type", "multipart/form-data")
	w := httptest.NewRecorder()
	handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, r)
	if w.Code != http.StatusBadRequest {
		t.Errorf("%d %s, want 400 as from Kubo", w.Code, w.Body)
	}
}
