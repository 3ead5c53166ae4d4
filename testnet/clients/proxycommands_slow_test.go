//go:build secondtier

package clients

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func adminHeader(t *testing.T, p *peer) map[string]string {
	t.Helper()
	made, err := restclient.New(p.dir.Socket(), "").AddToken(t.Context(), api.Token{Note: "admin", Scopes: []string{"admin"}}, "")
	if err != nil {
		t.Fatal(err)
	}
	return map[string]string{"Authorization": "Bearer " + made.Text}
}

// This sends each command that Kubo has to the embedded node.
func TestGuideListsWhatTheEmbeddedNodeDoesNotOffer(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guide/kubo-clients.md")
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
	admin := adminHeader(t, p)
	unused := slices.Clone(listed)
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
