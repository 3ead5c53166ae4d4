//go:build secondtier

package clients

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// bring adds a file without pinning it and returns its CID.
func bring(t *testing.T, p *peer, text string) string {
	t.Helper()
	r := ask(t, p.api, request{path: "block/put", files: []file{{"f", text, false}}})
	_, rest, _ := strings.Cut(r.body, `"Key":"`)
	k, _, ok := strings.Cut(rest, `"`)
	if !ok || r.trailer != "" {
		t.Fatalf("block/put answers %d %s %s, want a key and no error", r.status, r.body, r.trailer)
	}
	return k
}

// ipfs-cluster's proxy ignores some of them, such as a second argument or --recursive=false.
func TestAllArgumentsAndOptionsAreUsed(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		a, b := bring(t, p, "one"), bring(t, p, "two")
		if r := ask(t, p.api, request{path: "pin/add?name=both&arg=" + a + "&arg=" + b}); r.status != 200 || !strings.Contains(r.body, a) || !strings.Contains(r.body, b) {
			t.Fatalf("two arguments: %d %s", r.status, r.body)
		}

		for _, k := range []string{a, b} {
			if r := ask(t, p.api, request{path: "pin/ls?names=true&type=recursive&arg=" + k}); r.status != 200 || !strings.Contains(r.body, `"Name":"both"`) {
				t.Errorf("pin/ls of %s answers %d %s, want 200 with the name \"both\"", k, r.status, r.body)
			}
		}

		direct := bring(t, p, "three")
		for range 2 { // again: it stays direct
			if r := ask(t, p.api, request{path: "pin/add?recursive=false&arg=" + direct}); r.status != 200 {
				t.Errorf("direct: %d %s", r.status, r.body)
			}
		}

		if r := ask(t, p.api, request{path: "pin/ls?type=direct"}); !strings.Contains(r.body, direct) || strings.Contains(r.body, a) {
			t.Errorf("the direct ones: %s", r.body)
		}
		if r := ask(t, p.api, request{path: "pin/ls?type=recursive"}); strings.Contains(r.body, direct) || !strings.Contains(r.body, a) || !strings.Contains(r.body, b) {
			t.Errorf("the recursive ones: %s", r.body)
		}

		for _, options := range []string{"only-hash=true&progress=false", "stream-channels=true&w=false&n=true"} { // java-ipfs-http-client sends short names
			r := ask(t, p.api, request{path: "add?" + options, files: []file{{"f", "only its hash", false}}})
			if r.status != 200 || strings.Count(r.body, "\n") != 1 || strings.Contains(r.body, "Message") {
				t.Errorf("add?%s answers %d %s, want 200 with one line and no error", options, r.status, r.body)
			}
		}

		if r := ask(t, p.api, request{path: "pin/rm?r=false&arg=" + a}); !strings.Contains(r.body, "pinned recursively") {
			t.Errorf("recursive=false: %d %s", r.status, r.body)
		}
		if r := ask(t, p.api, request{path: "pin/add?progress=true&arg=" + bring(t, p, "four")}); !strings.Contains(r.body, `"Pins"`) {
			t.Errorf("progress: %s", r.body)
		}
		if r := ask(t, p.api, request{path: "pin/rm?arg=" + a + "&arg=" + b}); r.status != 200 {
			t.Errorf("two out: %d %s", r.status, r.body)
		}
		if r := ask(t, p.api, request{path: "pin/ls?type=recursive"}); strings.Contains(r.body, a) || strings.Contains(r.body, b) {
			t.Errorf("both are gone: %s", r.body)
		}
	})
}

// It tries an image, a form and a script.
func TestWebPagesCannotUnpin(t *testing.T) {
	p := startPeer(t, nil)
	k := bring(t, p, "kept")
	if r := ask(t, p.api, request{path: "pin/add?arg=" + k}); r.status != 200 {
		t.Fatalf("pin/add answers %d %s, want 200", r.status, r.body)
	}

	for _, path := range []string{"pin/rm?arg=" + k, "repo/gc", "pin/update?arg=" + k + "&arg=" + emptied} {
		for _, tc := range []struct {
			method, origin string
			status         int
		}{{http.MethodGet, "", 405}, {http.MethodGet, "https://evil.example", 405}, {http.MethodPost, "https://evil.example", 403}, {http.MethodPost, "null", 403}} {
			q := request{method: tc.method, path: path, header: map[string]string{"User-Agent": "Mozilla/5.0"}}
			if tc.origin != "" {
				q.header["Origin"] = tc.origin
			}
			r := ask(t, p.api, q)
			if share := r.header.Get("Access-Control-Allow-Origin"); r.status != tc.status || share != "" {
				t.Errorf("%s %s from %q: %d, shared with %q", tc.method, path, tc.origin, r.status, share)
			}
		}
	}

	if r := ask(t, p.api, request{path: "pin/ls?arg=" + k}); r.status != 200 {
		t.Errorf("unpinned: %s", r.body)
	}
}

// The error is the same as in Kubo, and the pin stays in the pinset.
func TestTimeoutOption(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		for limit := 50 * time.Millisecond; !slices.Contains(pinsOf(t, p), world); limit *= 2 { // time enough for the claim
			for _, q := range []string{"pin/add?arg=" + world, "pin/add?progress=true&arg=" + world} {
				q += "&timeout=" + limit.String()
				if r := ask(t, p.api, request{path: q}); r.status == 200 && r.trailer == "" || !strings.Contains(r.body+r.trailer, "context deadline exceeded") {
					t.Errorf("%s answers %d %q %q, want an error about the deadline", q, r.status, r.body, r.trailer)
				}
			}
		}

		if r := ask(t, p.api, request{path: "pin/add?timeout=soon&arg=" + world}); r.status != 400 {
			t.Errorf("no duration: %d %s", r.status, r.body)
		}
		if r := ask(t, p.api, request{path: "pin/rm?arg=" + world}); r.status != 200 {
			t.Errorf("the claim: %d %s", r.status, r.body)
		}
		kubotest.Eventually(t, testTimeout, "nothing runs any more", idle)
	})
}

// The REST API replaces the whole pin instead.
func TestPinningAgainChangesOnlyTheName(t *testing.T) {
	p := startPeer(t, nil)
	rest := restclient.New(p.dir.Socket(), "")
	k := cid.MustParse(bring(t, p, "pinned again"))
	put := func(pin pinset.Pin) {
		t.Helper()
		pin.CID = k
		if _, err := clienttest.Pin(t.Context(), rest, pin, ""); err != nil {
			t.Fatal(err)
		}
	}

	full := pinset.Pin{Name: "first", Metadata: map[string]string{"a": "b"}, Replication: pinset.Replication{Min: 1, Max: 1}, ExpireAt: time.Now().Add(time.Hour).UTC().Truncate(time.Second)}
	put(full)
	for _, name := range []string{"second", ""} {
		if r := ask(t, p.api, request{path: "pin/add?arg=" + k.String() + "&name=" + name}); r.status != 200 {
			t.Fatalf("pin/add answers %d %s, want 200", r.status, r.body)
		}
		got := statusOf(t, p, k.String()).Pins[0]
		if got.Name != name {
			t.Errorf("Name = %q, want %q", got.Name, name)
		}
		if got.Metadata["a"] != "b" {
			t.Errorf("pinned here as %q: Metadata = %v, want a=b", name, got.Metadata)
		}
		if got.Replication != full.Replication {
			t.Errorf("pinned here as %q: Replication = %v, want %v", name, got.Replication, full.Replication)
		}
		if !got.ExpireAt.Equal(full.ExpireAt) {
			t.Errorf("pinned here as %q: ExpireAt = %v, want %v", name, got.ExpireAt, full.ExpireAt)
		}
	}

	put(pinset.Pin{Name: "third"})
	got := statusOf(t, p, k.String()).Pins[0]
	if got.Name != "third" {
		t.Errorf("pinned by the REST API: Name = %q, want third", got.Name)
	}
	if len(got.Metadata) > 0 {
		t.Errorf("pinned by the REST API: Metadata = %v, want none", got.Metadata)
	}
	if got.Replication != (pinset.Replication{}) {
		t.Errorf("pinned by the REST API: Replication = %v, want the default", got.Replication)
	}
	if !got.ExpireAt.IsZero() {
		t.Errorf("pinned by the REST API: ExpireAt = %v, want none", got.ExpireAt)
	}
}

func TestInvalidRequestsChangeNothing(t *testing.T) {
	overBoth(t, func(t *testing.T, p *peer) {
		kept := pinned(t, p, "kept")
		text := []file{{"f", "text", false}}
		for _, q := range []request{
			{path: "pin/add"}, {path: "pin/add?arg=nonsense"}, {path: "pin/add?arg=" + kept + "&recursive=perhaps"}, {path: "pin/add?recursive=false&arg=" + kept},
			{path: "pin/add?arg=" + kept + "&name=" + strings.Repeat("n", 300)}, {path: "pin/add?pinfold-wait=soon&arg=" + hello}, {path: "pin/add?timeout=soon&arg=" + hello},
			{path: "pin/add?cid-base=none&arg=" + hello}, {path: "pin/add?encoding=xml&arg=" + hello}, {path: "pin/add?progress=true&progress=false&arg=" + hello},
			{path: "pin/rm"}, {path: "pin/rm?arg=nonsense"}, {path: "pin/rm?recursive=false&arg=" + kept}, {path: "pin/rm?recursive=x&arg=" + kept}, {path: "pin/rm?arg=" + world},
			{path: "pin/update?arg=" + kept}, {path: "pin/update?arg=" + world + "&arg=" + hello}, {path: "pin/update?unpin=x&arg=" + kept + "&arg=" + hello}, {path: "pin/update?arg=" + kept + "&arg=nonsense"},
			{path: "add"}, {path: "add?progress=perhaps", files: text}, {path: "add?cid-version=two", files: text}, {path: "add?chunker=bogus", files: text}, {path: "add?hash=bogus", files: text},
			{path: "add?pin-name=" + strings.Repeat("n", 300), files: text}, {path: "add?pinfold-wait=soon", files: text}, {path: "add?mtime=x", files: text},
			{path: "block/put?pin=perhaps", files: text}, {path: "block/put?pin=true&mhtype=bogus", files: text}, {path: "block/put?pin=true&cid-codec=bogus", files: text}, {path: "block/put?pin=true"},
			{path: "dag/put?pin=perhaps", files: text}, {path: "dag/put?pin=true", files: []file{{"f", "]]", false}}}, {path: "dag/put?pin=true&store-codec=bogus", files: text}, {path: "dag/import", files: text}, {path: "dag/import?pin-roots=x", files: text},
			{path: "repo/gc?silent=perhaps"}, {path: "pin/ls?type=bogus"}, {path: "pin/nothing?arg=" + kept}, {path: "pin/rm/../nothing?arg=" + kept},
		} {
			r := ask(t, p.api, q)
			if r.status < 400 && r.trailer == "" && !strings.Contains(r.body, `"PinErrorMsg":"`) {
				t.Errorf("%s answers %d %s, want an error", q.path, r.status, r.body)
			}
			if isUnknown := strings.Contains(q.path, "/nothing?"); (r.status == 404) != isUnknown {
				t.Errorf("%s answers %d %s; want 404: %v", q.path, r.status, r.body, isUnknown)
			}
			mustHold(t, p, kept)
		}
	})
}
