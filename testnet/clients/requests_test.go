//go:build secondtier

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

const withREST = "api.listen=127.0.0.1:0"

// bearer returns the header for a new token.
func (p *peer) bearer(flags ...string) map[string]string {
	out := p.must(append([]string{"token", "add", "test"}, flags...)...)
	return map[string]string{"Authorization": "Bearer " + regexp.MustCompile(`pinfold-token-\w+`).FindString(out)}
}

func lastCID(t *testing.T, text string) string {
	t.Helper()
	all := regexp.MustCompile(`\b(Qm|ba)\w{44,}`).FindAllString(text, -1)
	if len(all) == 0 {
		t.Fatalf("no CID in %q", text)
	}
	return all[len(all)-1]
}

func TestFailedUploadNeverEndsLikeAGoodOne(t *testing.T) {
	p := startPeer(t, nil, withREST)
	for _, address := range []string{p.api + "/api/v0/add", p.rest + "/add"} {
		body, kind := form([]file{{name: "d/a", data: "1"}, {name: "d/a", data: "2"}})
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, address, body)
		r.Header = http.Header{"Content-Type": {kind}, "User-Agent": {"node"}, "Authorization": {p.bearer("--scope", "add")["Authorization"]}}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err == nil || !strings.Contains(string(text), "two files have the name") {
			t.Errorf("%s answers %q and ends with %v, want the reason and a broken connection", address, text, err)
		}
	}
}

func TestUploadInAnyOrderGetsKubosCID(t *testing.T) {
	kubo := urlOf(t, kubotest.Start(t))
	p := startPeer(t, nil, withREST)
	header := p.bearer("--scope", "add")
	for seed, to := range []struct{ base, path string }{
		{p.api, "add?ignore=a&ignore=b"}, {p.api, "add?max-directory-links=2"}, {p.api, "add?pinfold-split=true"}, {p.rest, "/add?"}, {p.rest, "/add?pinfold-split=true"},
	} {
		dice := rand.New(rand.NewPCG(uint64(seed), 0))
		var site []file
		for i := range 40 {
			site = append(site, file{name: fmt.Sprintf("d/%d/%d/f%d", dice.IntN(2), dice.IntN(2), i), data: fmt.Sprint(i)})
		}

		want := lastCID(t, ask(t, kubo, request{path: strings.TrimPrefix(to.path, "/"), files: site}).body)
		if got := ask(t, to.base, request{path: to.path, files: site, header: header}); lastCID(t, got.body) != want {
			t.Fatalf("%s ends with %s %s, want %s", to.path, lastCID(t, got.body), got.trailer, want)
		}
		p.must("get", want, "-o", filepath.Join(t.TempDir(), "site"))
	}
}

func TestRemovalOfAMissingPathOrPinRemovesNothing(t *testing.T) {
	p := startPeer(t, nil, withREST)
	header := p.bearer("--scope", "pin,read")
	folder := lastCID(t, ask(t, p.api, request{path: "add", files: []file{{name: "d/song", data: "1"}}}).body)
	for _, name := range []string{".%23lock", "%23lock", "%3Fx", "%252e"} {
		if got := ask(t, p.rest, request{method: "DELETE", path: "/pins/ipfs/" + folder + "/" + name, header: header}); got.status != 404 {
			t.Errorf("DELETE of %s answers %d, want 404", name, got.status)
		}
	}

	for method, path := range map[string]string{"GET": "/allocations/", "DELETE": "/pins/"} {
		got := ask(t, p.rest, request{method: method, path: path + emptied, header: header})
		if strings.Contains(got.body, emptied) || !strings.Contains(got.body, "pin is not part of the pinset") {
			t.Errorf("%s %s answers %s, want the words of ipfs-cluster", method, path, got.body)
		}
	}
}

func TestSignedBlockIsPinnedWithItsPayload(t *testing.T) {
	for _, p := range []*peer{startPeer(t, nil), startPeer(t, kubotest.Start(t))} {
		payload := lastCID(t, ask(t, p.api, request{path: "block/put", files: []file{{name: "b", data: "signed"}}}).body)
		block, _ := cbor.Marshal(map[string]any{"payload": cid.MustParse(payload).Bytes(), "signatures": []any{map[string]any{"signature": []byte{1}}}})
		signed := lastCID(t, ask(t, p.api, request{path: "block/put?cid-codec=dag-jose", files: []file{{name: "b", data: string(block)}}}).body)

		p.must("pin", "add", "--wait", "--wait-timeout", "5m", signed)
		p.must("gc")
		if got := p.must("cat", signed+"/link"); got != "signed" {
			t.Errorf("the payload is %q, want %q", got, "signed")
		}
	}
}

// The test asks for everything that needs no argument, in both APIs.
func TestOwnersTokenLearnsOfNoOtherData(t *testing.T) {
	p := startPeer(t, kubotest.Start(t), withREST)
	folder := filepath.Join(t.TempDir(), "diary")
	if err := os.CopyFS(folder, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	p.must("follow", "add", folder)
	root := cid.MustParse(lastCID(t, p.must("pin", "ls", "--wide")))
	const wanted = "QmQzCQn4puG4qu8PVysxZmscmQ5vT1ZXpqo7f58Uh9QfyY"
	p.must("pin", "add", "--name", "diary 2", wanted)
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}
	p.pinfold("follow", "sync", "diary") // fails, so that a problem names it

	header := p.bearer("--scope", "read", "--owner", "app")
	header["Accept"] = "application/json"
	check := func(base, method, path string) {
		got := ask(t, base, request{method: method, path: path, header: header})
		for _, secret := range []string{"diary", wanted, root.String(), cid.NewCidV1(cid.Raw, root.Hash()).String()[10:]} {
			if strings.Contains(got.body, secret) {
				t.Errorf("%s tells of %s: %.500s", path, secret, got.body)
			}
		}
	}

	var rest struct{ Paths map[string]any }
	text, _ := os.ReadFile("../../docs/openapi.json")
	if err := json.Unmarshal(text, &rest); err != nil {
		t.Fatal(err)
	}
	for path := range rest.Paths {
		check(p.rest, "GET", path)
	}

	type command struct {
		Name        string
		Subcommands []command
	}
	var all command
	if err := json.Unmarshal([]byte(ask(t, p.kubo, request{path: "commands"}).body), &all); err != nil {
		t.Fatal(err)
	}
	var walk func(string, command)
	walk = func(above string, c command) {
		for _, sub := range c.Subcommands {
			check(p.api, "POST", above+sub.Name+"?verbose=true&names=true")
			walk(above+sub.Name+"/", sub)
		}
	}
	walk("", all)
}
