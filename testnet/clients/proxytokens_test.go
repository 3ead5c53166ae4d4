//go:build secondtier

package clients

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// A token has the same rights in the REST API and in this one, and is revoked in both.
func TestTokensWorkForBothAPIs(t *testing.T) {
	p := startPeer(t, nil, "proxy.anonymous=read", "api.listen=127.0.0.1:0")
	rest := restclient.New(p.dir.Socket(), "")
	ctx := t.Context()
	token := func(tok api.Token, secret string) (id, text string) {
		made, err := rest.AddToken(ctx, tok, secret)
		if err != nil {
			t.Fatal(err)
		}
		return made.ID, made.Text
	}

	const secret = "a-secret-that-kubo-had-before"
	reader, readText := token(api.Token{Note: "reader", Scopes: []string{"read"}}, "")
	_, addText := token(api.Token{Note: "alice", Scopes: []string{"add", "pin", "read"}, Owner: "alice"}, "")
	_, prefixText := token(api.Token{Note: "news", Scopes: []string{"pin"}, NamePrefix: "news/"}, "")
	token(api.Token{Note: "kubo's", Scopes: []string{"add", "pin"}}, "basic:bob:"+secret)
	as := func(text, path string, files ...file) answer {
		q := request{path: path, files: files, header: map[string]string{"Authorization": "Bearer " + text}}
		if text == "" {
			q.header = nil
		}
		return ask(t, p.api, q)
	}

	const somePeer = "/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf"
	hi := file{"f", "hello\n", false}
	for _, tc := range []struct {
		who, text, path string
		status          int
		says            string
	}{
		{"nobody", "", "pin/ls", 200, ""},
		{"nobody", "", "pin/rm?arg=" + hello, 403, "scope pin"},
		{"a stranger", "pinfold-token-of-nobody", "pin/ls", 401, "unknown token (create a token on that computer: pinfold token add NOTE --scope read)"},
		{"reader", readText, "pin/ls", 200, ""},
		{"reader", readText, "pin/rm?arg=" + hello, 403, "pin/rm needs scope pin, but reader has read (pinfold token add NOTE --scope pin)"},
		{"alice", addText, "repo/gc", 403, "alice has add, pin, read"},
		{"alice", addText, "swarm/connect?arg=/ip4/127.0.0.1/tcp/22" + somePeer, 403, "public IP addresses"},
		{"alice", addText, "ping?arg=/dns4/localhost/tcp/22" + somePeer, 403, "public IP addresses"},
		{"reader", readText, "repo/gc", 403, "scope gc"},
		{"reader", readText, "shutdown", 403, "not available with pinfold"},
		{"reader", readText, "config?arg=Datastore.StorageMax&arg=1MB", 403, "not available with pinfold"},
		{"news", prefixText, "pin/add?name=other&arg=" + hello, 403, `"news/"`},
		{"news", prefixText, "pin/ls", 403, "scope read"},
	} {
		r := as(tc.text, tc.path)
		if r.status != tc.status || !strings.Contains(r.body, strings.ReplaceAll(tc.says, `"`, `\"`)) {
			t.Errorf("%s, %s: %d %s, want %d %s", tc.who, tc.path, r.status, r.body, tc.status, tc.says)
		}
	}

	if r := as(addText, "add?to-files=", hi); r.status != 403 || !strings.Contains(r.body, "scope files") { // it is the root
		t.Errorf("alice adds to the files: %d %s", r.status, r.body)
	}
	if r := as(addText, "add?pin-name=hers", hi); r.status != 200 || r.trailer != "" {
		t.Fatalf("alice adds: %d %s %s", r.status, r.body, r.trailer)
	}
	if r := as(addText, "pin/ls?names=true"); !strings.Contains(r.body, "hers") {
		t.Errorf("alice sees %s", r.body)
	}

	basic := map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte("bob:"+secret))}
	if r := ask(t, p.api, request{path: "pin/rm?arg=" + hello, header: basic}); r.status != 500 || !strings.Contains(r.body, "not pinned") {
		t.Errorf("another owner's pin: %d %s", r.status, r.body)
	}
	if r := as("", "pin/ls"); r.body != "{}\n" {
		t.Errorf("nobody sees %s", r.body)
	}
	if r := as(addText, "pin/rm?arg="+hello); r.status != 200 {
		t.Errorf("alice's own pin: %d %s", r.status, r.body)
	}
	if err := rest.RevokeToken(ctx, reader); err != nil {
		t.Fatal(err)
	}
	if r := as(readText, "pin/ls"); r.status != 401 {
		t.Errorf("a token that was revoked: %d %s", r.status, r.body)
	}

	_, soon := token(api.Token{Note: "soon over", Scopes: []string{"pin"}, Expires: time.Now().Add(time.Hour)}, "")
	if r := as(soon, "pin/rm?arg="+hello); r.status != 500 {
		t.Errorf("a token of an hour: %d %s", r.status, r.body)
	}
	if all, err := rest.Tokens(ctx); err != nil || strings.Contains(fmt.Sprint(all), soon) || len(all) != 5 {
		t.Errorf("Tokens = %v, %v; want 5, without their secrets", all, err)
	}
}

// A token with a name prefix cannot rename a pin of somebody else by adding the same data.
func TestNamePrefixProtectsExistingPins(t *testing.T) {
	over := func(t *testing.T, kubo *kubotest.Daemon) {
		p := startPeer(t, kubo, "api.listen=127.0.0.1:0")
		made, err := restclient.New(p.dir.Socket(), "").AddToken(t.Context(), api.Token{Note: "news", Scopes: []string{"add", "pin", "read"}, NamePrefix: "news/"}, "")
		if err != nil {
			t.Fatal(err)
		}

		news := func(path string, some ...file) answer {
			return ask(t, p.api, request{path: path, files: some, header: map[string]string{"Authorization": "Bearer " + made.Text}})
		}
		raw := bring(t, p, "kept")
		hi := file{"f", "hello\n", false}
		for _, path := range []string{"add?pin-name=mine", "pin/add?recursive=false&name=mine&arg=" + childOfD, "pin/add?name=mine&arg=" + raw} {
			q := request{path: path}
			switch {
			case strings.HasPrefix(path, "add"):
				q.files = []file{hi}
			case strings.Contains(path, childOfD):
				ask(t, p.api, request{path: "add?pin=true", files: tree()})
			}
			if r := ask(t, p.api, q); r.status != 200 || r.trailer != "" {
				t.Fatalf("%s answers %d %s %s, want 200 and no error", path, r.status, r.body, r.trailer)
			}
		}

		if r := news("add?pin-name=news/1", file{"g", "news\n", false}); r.status != 200 || r.trailer != "" {
			t.Fatalf("what is new: %d %s %s", r.status, r.body, r.trailer)
		}
		_, after, _ := strings.Cut(news("pin/ls?type=recursive").body, `"Keys":{"`)
		own, _, _ := strings.Cut(after, `"`)
		for _, tc := range []struct {
			path  string
			files []file
		}{
			{"add?pin-name=news/2", []file{hi}},
			{"add?pin-name=news/2&wrap-with-directory=false&mtime=0", []file{hi}},
			{"block/put?pin=true", []file{{"b", "kept", false}}},
			{"pin/add?name=news/2&arg=" + hello, nil},
			{"pin/update?arg=" + own + "&arg=" + childOfD, nil},
			{"pin/rm?arg=" + hello, nil},
		} {
			r := news(tc.path, tc.files...)
			succeeds := r.status == 200 && r.trailer == ""
			saysWhy := strings.Contains(r.body+r.trailer, "may only change items") || strings.Contains(r.body, "not possible with")
			if succeeds || !saysWhy {
				t.Errorf("%s answers %d %s %s, want a refusal that names the limit of the token", tc.path, r.status, r.body, r.trailer)
			}
		}

		rest := restclient.New(p.rest, made.Text)
		var last error
		for _, err := range rest.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile([]byte("hello\n"))}), map[string][]string{"name": {"news/3"}}) {
			last = err
		}

		if pinset.KindOf(last) != pinset.KindForbidden {
			t.Errorf("POST /add: %v", last)
		}
		all := ask(t, p.api, request{path: "pin/ls?names=true&stream=true"}).body
		for _, k := range []string{hello, childOfD, raw} {
			if !strings.Contains(all, `{"Cid":"`+k+`","Name":"mine"`) {
				t.Errorf("%s has another name: %s", k, all)
			}
		}
	}

	t.Run("embedded", func(t *testing.T) { over(t, nil) })
	t.Run("kubo", func(t *testing.T) { over(t, kubotest.Start(t)) })
}

// block/put, dag/put and dag/import cannot name a pin. With a name prefix, they store data but
// do not pin it.
func TestNamePrefixAppliesToPutAndImport(t *testing.T) {
	p := startPeer(t, kubotest.Start(t), "api.listen=127.0.0.1:0")
	made, err := restclient.New(p.dir.Socket(), "").AddToken(t.Context(), api.Token{Note: "news", Scopes: []string{"add", "pin", "read"}, NamePrefix: "news/"}, "")
	if err != nil {
		t.Fatal(err)
	}

	const rootOfCar = "bafkreig5aheoyibfuhvt2tutayi2ek7jfqsu5yatmwizataw7qnf4ztrkq"
	doc := file{"d", `{"a":1}`, false}
	carFile := file{"c", car, false}
	for _, there := range []bool{false, true} {
		for _, tc := range []struct {
			path string
			file file
			pins bool
		}{
			{"dag/put?pin=false", doc, false}, {"dag/put?pin=true", doc, true},
			{"dag/import?pin-roots=false", carFile, false}, {"dag/import", carFile, true}, {"dag/import?stats=true", carFile, true},
			{"block/put", doc, false}, {"block/put?pin=true", doc, true},
		} {
			r := ask(t, p.api, request{path: tc.path, files: []file{tc.file}, header: map[string]string{"Authorization": "Bearer " + made.Text}})
			if said := strings.Contains(r.body+r.trailer, "may only change items whose name starts with"); said != tc.pins || !tc.pins && r.status != 200 {
				t.Errorf("%s answers %d %s %s; want a refusal because of the name: %v", tc.path, r.status, r.body, r.trailer, tc.pins)
			}
		}

		want := []string(nil)
		if there {
			want = []string{rootOfCar}
		}

		mustHold(t, p, want...)
		if r := ask(t, p.api, request{path: "pin/add?name=mine&arg=" + rootOfCar}); r.status != 200 {
			t.Fatalf("pin/add answers %d %s, want 200", r.status, r.body)
		}
	}

	if r := ask(t, p.api, request{path: "pin/ls?names=true&arg=" + rootOfCar}); !strings.Contains(r.body, `"Name":"mine"`) {
		t.Errorf("it has another name: %s", r.body)
	}
	ask(t, p.api, request{path: "pin/rm?arg=" + rootOfCar})
	if r := ask(t, p.api, request{path: "dag/import", files: []file{carFile}}); !strings.Contains(r.body, rootOfCar) || !strings.Contains(r.body, `"PinErrorMsg":""`) {
		t.Errorf("without a prefix: %d %s", r.status, r.body)
	}
	mustHold(t, p, rootOfCar)
}

func TestWrongTokensRaiseANote(t *testing.T) {
	p := startPeer(t, nil)
	for i := range 20 {
		ask(t, p.api, request{path: "pin/ls", header: map[string]string{"Authorization": fmt.Sprint("Bearer guess", i)}})
	}

	_, findings, err := restclient.New(p.dir.Socket(), "").Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Code == "wrong-passwords" }) {
		t.Errorf("findings = %v, want wrong-passwords", findings)
	}
}
