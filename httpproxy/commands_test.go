package httpproxy_test

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/httpproxy"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func adminHeader(t *testing.T, p *peer) map[string]string {
	t.Helper()
	made, err := client.New(p.dir.Socket(), "").AddToken(t.Context(), api.Token{Note: "admin", Scopes: []string{"admin"}}, "")
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"Authorization": "Bearer " + made.Text}
}

// added adds files and returns the last CID.
func added(t *testing.T, p *peer, query string, files ...file) string {
	t.Helper()
	r := ask(t, p.api, request{path: "add?" + query, files: files})
	lines := strings.Split(strings.TrimSpace(r.body), "\n")
	var m struct{ Hash string }
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &m); err != nil || m.Hash == "" {
		t.Fatalf("add: %d %s %s", r.status, r.body, r.trailer)
	}
	return m.Hash
}

// This sends each command that Kubo has to the embedded node.
func TestGuideListsWhatTheEmbeddedNodeDoesNotOffer(t *testing.T) {
	guide, err := os.ReadFile("../docs/guide/kubo-clients.md")
	if err != nil {
		t.Fatal(err)
	}

	_, table, _ := strings.Cut(string(guide), "| not offered |")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for row := range strings.Lines(table) {
		cell, _, _ := strings.Cut(strings.TrimPrefix(row, "|"), "|")
		for _, m := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(cell, -1) {
			listed = append(listed, m[1])
		}
	}

	commands := append(strings.Split(strings.TrimSpace(kubotest.Start(t).Run("commands")), "\n")[1:], "ipfs add --nocopy")
	within := func(command, group string) bool { return strings.HasPrefix(command+" ", "ipfs "+group+" ") }
	notInRPC := []string{"commands completion", "config edit", "daemon", "diag datastore", "files chroot", "init", "key export", "key rotate", "repo migrate", "update"}
	p := startPeer(t, nil)
	admin, unused := adminHeader(t, p), slices.Clone(listed)
	for _, command := range commands {
		if slices.ContainsFunc(notInRPC, func(group string) bool { return within(command, group) }) {
			continue
		}
		name, option, _ := strings.Cut(strings.TrimPrefix(command, "ipfs "), " --")
		q := request{path: strings.ReplaceAll(name, " ", "/") + "?timeout=1s&" + option, header: admin}
		if option != "" {
			q.files = tree()
		}

		r := ask(t, p.api, q)
		covers := func(group string) bool { return within(command, group) }
		switch missing := strings.Contains(r.body, "not available with"); {
		case r.status == 404 && !slices.ContainsFunc(commands, func(c string) bool { return strings.HasPrefix(c, command+" ") }):
			t.Errorf("%s is unknown: add it to commands.go", command)
		case r.status != 404 && missing != slices.ContainsFunc(listed, covers):
			t.Errorf("the guide is wrong about %s: %d %s", command, r.status, cut(r.body))
		case missing:
			unused = slices.DeleteFunc(unused, covers)
		}
	}

	if len(unused) > 0 && os.Getenv(kubotest.BinaryVariable) == "" {
		t.Errorf("the guide lists %q, which Kubo does not have", unused)
	}
}

func TestBlockRmKeepsNeededBlocks(t *testing.T) {
	p := startPeer(t, nil)
	added(t, p, "", tree()...)
	inFiles := added(t, p, "pin=false&to-files=/kept", file{"f", "only in the MFS", false})
	asRaw := func(k string) string { return cid.NewCidV1(cid.Raw, cid.MustParse(k).Hash()).String() }
	for k, says := range map[string]string{rootOfD: "pinned: recursive", childOfD: "pinned via " + rootOfD, asRaw(childOfD): "pinned via", asRaw(rootOfD): "needed by", inFiles: "needed by"} {
		if r := ask(t, p.api, request{path: "block/rm?force=true&arg=" + k}); !strings.Contains(r.body, `"Error":"`+says) {
			t.Errorf("%s: %d %s, want %s", k, r.status, r.body, says)
		}
		if r := ask(t, p.api, request{path: "block/stat?offline=true&arg=" + k}); r.status != 200 {
			t.Errorf("%s is gone: %s", k, r.body)
		}
	}
}

func TestOnlyAdminsSeeTheArgumentsOfOtherClients(t *testing.T) {
	p := startPeer(t, kubotest.Start(t))
	ask(t, p.kubo, request{path: "diag/cmds/set-time?arg=1h"})
	ask(t, p.kubo, request{path: "pin/remote/service/add?arg=s&arg=http://127.0.0.1:1&arg=the-secret"})
	if r := ask(t, p.api, request{path: "diag/cmds"}); !strings.Contains(r.body, "pin/remote/service/add") || strings.Contains(r.body, "the-secret") {
		t.Errorf("without a token: %d %s", r.status, cut(r.body))
	}

	admin := adminHeader(t, p)
	if r := ask(t, p.api, request{path: "diag/cmds", header: admin}); !strings.Contains(r.body, "the-secret") {
		t.Errorf("admin: %d %s", r.status, cut(r.body))
	}
	if r := ask(t, p.api, request{path: "nothing", header: admin}); r.status != 404 {
		t.Errorf("an admin's unknown command: %d %s", r.status, r.body)
	}
}

func TestWebUI(t *testing.T) {
	over := func(t *testing.T, kubo *kubotest.Daemon) {
		p := startPeer(t, kubo)
		if kubo != nil && os.Getenv(kubotest.BinaryVariable) == "" {
			q := request{method: "GET", path: "/webui/"}
			if want, got := ask(t, p.kubo, q).header.Get("Location"), ask(t, p.api, q).header.Get("Location"); got != ".."+want+"/" {
				t.Errorf("redirects to %s, but Kubo to %s", got, want)
			}
		}

		ui := "/ipfs/" + added(t, p, "wrap-with-directory=true", file{"index.html", "<p>start", false}, file{"main.js", "run()", false})
		other := added(t, p, "", file{"f", "<p>another page", false})
		httpproxy.SetWebUI(t, ui)
		type header = map[string]string
		link := header{"Referer": "https://site.example/", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "document"}
		for _, tc := range []struct {
			path   string
			header header
			status int
			says   string // in Location, Content-Type and the body
		}{
			{"/webui", link, 302, ui[1:] + "/"},
			{"/webui/", nil, 302, ".." + ui + "/"},
			{ui, nil, 302, ".." + ui + "/"},
			{ui + "/", link, 200, "text/html; charset=utf-8 <p>start"},
			{ui + "/main.js", header{"Referer": p.api + ui + "/"}, 200, "javascript; charset=utf-8 run()"},
			{ui + "/nothing.js", nil, 404, ""},
			{ui + "/main.js", header{"Referer": "https://site.example/", "Sec-Fetch-Mode": "no-cors"}, 403, ""},
			{ui + "/", header{"Host": "rebound.example"}, 403, ""},
			{ui + "/", header{"X-Forwarded-For": "192.0.2.1"}, 401, ""},
			{"/ipfs/" + other, nil, 405, ""},
			{ui + "/../" + other, nil, 405, ""},
		} {
			r := ask(t, p.api, request{method: "GET", path: tc.path, header: tc.header})
			if got := r.header.Get("Location") + " " + r.header.Get("Content-Type") + " " + r.body; r.status != tc.status || !strings.Contains(got, tc.says) {
				t.Errorf("%s %v: %d %s, want %d %s", tc.path, tc.header, r.status, got, tc.status, tc.says)
			}
		}

		desktop := header{"User-Agent": "ipfs-desktop/0.47.0 (Electron 38.0.0)", "Sec-Fetch-Site": "cross-site"}
		if r := ask(t, p.api, request{path: "id", header: desktop}); r.status != 200 {
			t.Errorf("IPFS Desktop: %d %s", r.status, r.body)
		}

		desktop["Origin"] = "https://site.example"
		if r := ask(t, p.api, request{path: "id", header: desktop}); r.status != 403 {
			t.Errorf("a page that claims to be IPFS Desktop: %d %s", r.status, r.body)
		}
	}

	t.Run("embedded", func(t *testing.T) { over(t, nil) })
	t.Run("kubo", func(t *testing.T) { over(t, kubotest.Start(t)) })
}
