//go:build secondtier

package clients

import (
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// Kubo's RPC can only set the name of a pin. Pinning or adding the same data again changes
// nothing else, and without a name it changes nothing at all.
func TestRepinningKeepsOtherOptions(t *testing.T) {
	k := keeping{t: t, p: startPeer(t, nil)}
	added := k.root(k.added(), "Hash")
	block := k.root(request{path: "block/put?pin=true", files: greeting}, "Key")
	for _, row := range []keptRow{
		{"pin/add", "old", added, request{path: "pin/add?arg=" + added.String()}},
		{"pin/add with a name", "new", added, request{path: "pin/add?name=new&arg=" + added.String()}},
		{"add", "old", added, k.added()},
		{"add with a name", "new", added, request{path: "add?pin-name=new", files: greeting}},
		{"block/put", "old", block, request{path: "block/put?pin=true", files: greeting}},
	} {
		k.stays(row)
	}
}

func TestRepinningKeepsOtherOptionsWithKubo(t *testing.T) {
	k := keeping{t: t, p: startPeer(t, kubotest.Start(t))}
	added := k.root(k.added(), "Hash")
	block := k.root(request{path: "block/put?pin=true", files: greeting}, "Key")
	node := []file{{"node", `{"a":"b"}`, false}}
	put := k.root(request{path: "dag/put?pin=true", files: node}, "/")
	wide := []file{{"wide", strings.Repeat("x", 600<<10), false}}
	long := k.root(request{path: "add", files: wide}, "Hash")
	car := []file{{"car", k.answer(request{path: "dag/export?arg=" + added.String()}), false}}
	for _, row := range []keptRow{
		{"pin/add", "old", added, request{path: "pin/add?arg=" + added.String()}},
		{"add", "old", added, k.added()},
		{"add with Kubo's own rules", "new", added, request{path: "add?pin-name=new&inline=true&inline-limit=1", files: greeting}},
		{"add of a long file", "new", long, request{path: "add?pin-name=new", files: wide}},
		{"block/put", "old", block, request{path: "block/put?pin=true", files: greeting}},
		{"dag/put", "old", put, request{path: "dag/put?pin=true", files: node}},
		{"dag/import", "old", added, request{path: "dag/import", files: car}},
	} {
		k.stays(row)
	}
}

var greeting = []file{{"hello", "hello", false}}

// keptRow is a way to pin the same data again, and the new name of the pin.
type keptRow struct {
	what, name string
	cid        cid.Cid
	again      request
}

type keeping struct {
	t *testing.T
	p *peer
}

func (k keeping) added() request { return request{path: "add", files: greeting} }

func (k keeping) answer(q request) string {
	k.t.Helper()
	r := ask(k.t, k.p.api, q)
	if r.status != 200 || r.trailer != "" {
		k.t.Fatalf("%s answers %d %s %s, want 200 and no error", q.path, r.status, r.body, r.trailer)
	}
	return r.body
}

// root returns the CID after a key in a response.
func (k keeping) root(q request, key string) cid.Cid {
	k.t.Helper()
	_, after, _ := strings.Cut(k.answer(q), `"`+key+`":"`)
	text, _, _ := strings.Cut(after, `"`)
	c, err := cid.Decode(text)
	if err != nil {
		k.t.Fatalf("%s answers with %q, want a CID: %v", q.path, text, err)
	}
	return c
}

// stays sets all options that Kubo's RPC does not have, and pins again.
func (k keeping) stays(row keptRow) {
	k.t.Helper()
	rest := restclient.New(k.p.dir.Socket(), "")
	want := pinset.Pin{CID: row.cid, Name: "old", Replication: pinset.Replication{Min: 1, Max: 3}, Priority: pinset.PriorityHigh,
		ExpireAt: time.Now().Add(time.Hour).Truncate(time.Second), Metadata: map[string]string{"a": "b"}}
	if _, err := clienttest.Pin(k.t.Context(), rest, want, ""); err != nil {
		k.t.Fatal(err)
	}
	if body := k.answer(row.again); strings.Contains(strings.ReplaceAll(body, `"PinErrorMsg":""`, ""), "PinErrorMsg") {
		k.t.Errorf("%s: answer = %s, want no PinErrorMsg", row.what, body)
	}

	got, _, err := rest.PinOf(k.t.Context(), row.cid, "")
	if err != nil {
		k.t.Fatal(err)
	}

	if got.Name != row.name {
		k.t.Errorf("%s: Name = %q, want %q", row.what, got.Name, row.name)
	}
	if got.Replication != want.Replication {
		k.t.Errorf("%s: Replication = %v, want %v", row.what, got.Replication, want.Replication)
	}
	if got.Priority != want.Priority {
		k.t.Errorf("%s: Priority = %v, want %v", row.what, got.Priority, want.Priority)
	}
	if !got.ExpireAt.Equal(want.ExpireAt) {
		k.t.Errorf("%s: ExpireAt = %v, want %v", row.what, got.ExpireAt, want.ExpireAt)
	}
	if got.Metadata["a"] != "b" {
		k.t.Errorf("%s: Metadata = %v, want a=b", row.what, got.Metadata)
	}
}
