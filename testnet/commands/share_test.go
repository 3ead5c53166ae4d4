//go:build secondtier

package commands

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestShareLinkWorksOnTheGatewayOfAnotherMember(t *testing.T) {
	t.Parallel()
	alice := testnettest.StartPeer(t, "alice", "")
	alice.Expect(testnettest.Command{Args: "policy set replication=1"})
	dir := filepath.Join(t.TempDir(), "holiday")
	film := strings.Repeat("sand and sea ", 100_000)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{"film.txt": film, "diary.txt": "dear diary"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	root := alice.Output("add", "-rQ", "--on", "alice", dir)
	folder := "/ipfs/" + strings.TrimSpace(root)
	bob := testnettest.StartPeerIn(t, testnettest.NewDir(t), alice.Invite(), map[string]string{"name": "bob", "gateway.listen": "127.0.0.1:0"})
	alice.Expect(
		testnettest.Command{Args: "share holiday/film.txt --expire-in 1d", Text: []string{"?filename=film.txt", "nobody can open", "pinfold share open"}},
		testnettest.Command{Args: "share holiday/nothing.txt", Code: 3},
		testnettest.Command{Args: "share holiday --expire-in soon", Code: 2},
	)

	until := func(what string, done func() bool) {
		t.Helper()
		kubotest.Eventually(t, tiertest.Hang, what, func() error {
			if !done() {
				return errors.New("not yet")
			}
			return nil
		})
	}

	var list gateway.Shares
	until("bob knows the share", func() bool {
		_, out, _ := bob.Run("--json", "share", "ls")
		return json.Unmarshal([]byte(out), &list) == nil && len(list.Shares) == 1
	})
	if len(list.TooOld) > 0 {
		t.Errorf("%q count as too old", list.TooOld)
	}
	answers := func(host, path string, status int, text string) func() bool {
		return func() bool {
			r, _ := http.NewRequestWithContext(t.Context(), "GET", list.Reach.URL+path, nil)
			r.Host = host
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			body, _ := io.ReadAll(resp.Body)
			return resp.StatusCode == status && strings.Contains(string(body), text)
		}
	}

	until("a stranger reads the film", answers("example.org", list.Shares[0].Path, 200, film))
	until("a tunnel to the port of the link does not give the diary", answers("localhost", folder+"/diary.txt", 404, ""))
	until("a stranger cannot read the diary", answers("example.org", folder+"/diary.txt", 404, ""))
	bob.Expect(
		testnettest.Command{Args: "share ls", Text: []string{"holiday/film.txt (made by alice", "only this computer"}},
		testnettest.Command{Args: "share rm holiday/film.txt", Text: []string{"ended the share link"}},
		testnettest.Command{Args: "share rm holiday/film.txt", Code: 3},
	)

	until("the link has ended", answers("localhost", list.Shares[0].Path, 404, ""))

	carol := testnettest.StartPeerIn(t, testnettest.NewDir(t), alice.Invite(), map[string]string{"name": "carol"})
	var link string // without a host, because her gateway is off
	until("carol shares the folder", func() bool {
		code, out, _ := carol.Run("share", "holiday")
		link = regexp.MustCompile(`/share/\w+`).FindString(out) // the slash is missing if she cannot read the folder yet
		return code == 0
	})
	carol.Expect(
		testnettest.Command{Args: "share holiday", Text: []string{link, "to change its end, add --expire-in"}},
		testnettest.Command{Args: "share holiday --expire-in 0", Text: []string{link, "its end was"}},
	)
	until("a stranger reads the diary", answers("example.org", link+"/diary.txt", 200, "dear diary"))
	until("alice knows the link", func() bool {
		_, out, _ := alice.Run("share", "ls")
		return strings.Contains(out, "made by carol")
	})
	alice.Expect(
		testnettest.Command{Args: "share holiday --latest"},
		testnettest.Command{Args: "peers evict carol --force", Text: []string{"Ended 1 share link", `carol can still read new versions of "holiday"`}},
		testnettest.Command{Args: "share rm holiday"},
	)
	until("carol's link has ended", answers("example.org", link+"/diary.txt", 404, "ask them for a new one"))

	alice.Expect(
		testnettest.Command{Args: "share holiday/diary.txt"},
		testnettest.Command{Args: "pin rm holiday"},
		testnettest.Command{Args: "share ls", Text: []string{"holiday/diary.txt (made by alice)", "does not work any more"}},
	)
}

func TestLatestLinkDoesNotOpenALaterFolderWithTheSameName(t *testing.T) {
	t.Parallel()
	alice := testnettest.StartPeerWith(t, map[string]string{"gateway.listen": "127.0.0.1:0"})
	follow := func(text string) testnettest.Command {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "a.txt"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return testnettest.Command{Args: "follow add --name Photos --new-version --every never " + dir, Text: []string{"only when you run"}}
	}

	alice.Expect(
		follow("first"),
		testnettest.Command{Args: "share Photos --latest", Text: []string{"/latest/"}},
		testnettest.Command{Args: "follow rm Photos"},
		follow("the same item goes on"),
		testnettest.Command{Args: "share ls", Text: []string{"always shows the newest version"}},
		testnettest.Command{Args: "follow rm Photos --unpin --force"},
		testnettest.Command{Args: "share ls", Text: []string{"the item was removed"}},
		follow("private"),
		testnettest.Command{Args: "share ls", Text: []string{"nothing is shared"}},
	)
}
