package cli

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/features/audit"
)

func TestAuditExitCode(t *testing.T) {
	key, err := identity.NewKey()
	if err != nil {
		t.Fatal(err)
	}

	for name, tc := range map[string]struct {
		broken, code int
	}{"kept": {0, 0}, "broken": {1, 1}} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/audit" || r.URL.Query().Get("since") == "" {
				t.Errorf("asked for %s", r.URL)
			}
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(audit.Audit{Pins: 3, Broken: tc.broken, Members: []audit.AuditedPeer{{Peer: key.ID(), Name: "bob", Promised: 3, Lost: uint64(tc.broken)}}})
		}))
		defer srv.Close()

		for _, flags := range [][]string{nil, {"--json"}} {
			var out, errs bytes.Buffer
			args := append([]string{"pinfold", "--dir", t.TempDir(), "--api", strings.TrimPrefix(srv.URL, "http://")}, flags...)
			code := Run(t.Context(), append(args, "audit", "--since", "12h"), Streams{In: strings.NewReader(""), Out: &out, Err: &errs})
			if code != tc.code || !strings.Contains(out.String(), "bob") || (code == 1) != strings.Contains(errs.String(), "found problems at 1 of 1 member: reported items are missing, or a check failed") {
				t.Errorf("%s %q: exit code %d, want %d\n%s%s", name, flags, code, tc.code, &out, &errs)
			}
		}
	}
}
