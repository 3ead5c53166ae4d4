package peers_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/privacy"
	"github.com/pinfold/pinfold/internal/storage/guard"
)

// These are the parts of TestReleasedDataOpensWhole for what privateRelease has added.

// fileTree has the content of each file, by its path with slashes.
type fileTree map[string]string

// The newest version of each private folder in the fixture.
var (
	releasedLetters = fileTree{"january": "first letter"}
	releasedRecipes = fileTree{"bread": "flour and water"}
	releasedJournal = fileTree{"cover": "journal 2"}
	releasedTapes   = fileTree{"one": strings.Repeat("on tape\n", 50_000), "two": "the second tape"}
)

func readTree(t *testing.T, dir string) fileTree {
	t.Helper()
	tree := fileTree{}
	daemontest.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			tree[path] = string(daemontest.Must(os.ReadFile(filepath.Join(dir, path))))
		}
		return err
	}))
	return tree
}

func (tree fileTree) writeTo(t *testing.T, dir string) {
	t.Helper()
	files := fstest.MapFS{}
	for path, content := range tree {
		files[path] = &fstest.MapFile{Data: []byte(content)}
	}
	daemontest.NoError(t, os.CopyFS(dir, files))
}

// runLocally is runCommand on the peer's own computer.
func runLocally(t *testing.T, p *daemontest.Peer, args ...string) string {
	t.Helper()
	return runCommand(t, p, append([]string{"--dir", string(p.Dir)}, args...)...)
}

// runStopped runs a command that needs no running peer.
func runStopped(t *testing.T, dir string, args ...string) (output string, code int) {
	var out strings.Builder
	code = cli.Run(t.Context(), append([]string{"pinfold", "--dir", dir}, args...), cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	return out.String(), code
}

// download returns the files that `pinfold get` saves.
func download(t *testing.T, p *daemontest.Peer, args ...string) fileTree {
	t.Helper()
	to := filepath.Join(t.TempDir(), "download")
	runLocally(t, p, append([]string{"get", "-o", to}, args...)...)
	return readTree(t, to)
}

func wantRefusal(t *testing.T, p *daemontest.Peer, reason string, args ...string) {
	t.Helper()
	out, succeeded := tryCommand(t, p, append([]string{"--dir", string(p.Dir)}, args...)...)
	if succeeded || !strings.Contains(out, reason) {
		t.Errorf("pinfold %q: %s, want a refusal with %q", args, out, reason)
	}
}

func checkReleasedPrivateItems(t *testing.T, p *daemontest.Peer, top string) {
	t.Helper()
	wantSame(t, "letters", download(t, p, "letters"), releasedLetters)
	wantSame(t, "tapes", download(t, p, "tapes"), releasedTapes)
	wantSame(t, "tapes are split", versionsNamed(t, p, "tapes")[0].Split, true)
	wantSame(t, "first journal", download(t, p, "journal", "--version", "1"), fileTree{"cover": "journal 1"})
	wantSame(t, "journal", download(t, p, "journal"), releasedJournal)
	wantRefusal(t, p, "no key", "get", "recipes", "-o", filepath.Join(top, "recipes"))

	will := filepath.Join(t.TempDir(), "will")
	runLocally(t, p, "get", "Will", "-o", will)
	wantSame(t, "Will", string(daemontest.Must(os.ReadFile(will))), "all to the cat")
	wantSame(t, "date of Will", daemontest.Must(os.Stat(will)).ModTime().UTC(), time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC))
	wantSame(t, "the sheet is confirmed", daemontest.Must(p.Get(t.Context(), privacy.GetSheet)).IsSaved, true)
	_, findings, err := p.Health(t.Context())
	daemontest.NoError(t, err)
	wantSame(t, "health asks to check the sheet", strings.Contains(fmt.Sprint(findings), "six characters"), true)

	// The next version has the readers of the last one.
	fileTree{"january": "first letter", "february": "second letter"}.writeTo(t, filepath.Join(top, "letters"))
	runLocally(t, p, "add", "-r", "--private", "--new-version", filepath.Join(top, "letters"))
	if status := runLocally(t, p, "status", "letters"); !strings.Contains(status, "bob can open") {
		t.Errorf("status of the next letters: %s, want bob as a reader", status)
	}

	// The recorded paths are still known, and so is the content of the items.
	if runtime.GOOS != "windows" {
		daemontest.NoError(t, daemon.PrivatePaths(p.Dir).Known.Read(func(v guard.View) {
			if len(v.ItemsAbove(guard.Resolved(recordedTop+"/tapes/two"))) == 0 {
				t.Error("a path inside a private folder is not known as private")
			}
		}))
	}
	fileTree{"copy": "all to the cat"}.writeTo(t, filepath.Join(top, "copies"))
	var said strings.Builder
	args := []string{"pinfold", "--dir", string(p.Dir), "add", filepath.Join(top, "copies", "copy")}
	if cli.Run(cli.WithClient(t.Context(), p.Client), args, cli.Streams{Out: &said, Err: &said}) == 0 || !strings.Contains(said.String(), `"Will"`) {
		t.Errorf("a plain add of a private file: %s, want a refusal that names its item", &said)
	}
}

// checkReleasedWithdrawnContent expects that withdrawn content stays out under another name, and that its path does.
func checkReleasedWithdrawnContent(t *testing.T, p *daemontest.Peer, top string) {
	t.Helper()
	fileTree{"cover": "journal 3", "renamed": "withdrawn from journal", "passport": "a new one"}.writeTo(t, filepath.Join(top, "journal"))
	runLocally(t, p, "follow", "sync", "journal")
	wantSame(t, "next journal", download(t, p, "journal"), fileTree{"cover": "journal 3"})

	copied := filepath.Join(top, "copied")
	fileTree{"renamed": "withdrawn from album"}.writeTo(t, copied)
	runLocally(t, p, "add", filepath.Join(copied, "renamed"), "--to", "album")
	wantSame(t, "album", download(t, p, "album"), fileTree{"cover": "album 2"})

	list := runLocally(t, p, "withdraw")
	for _, name := range []string{"album", "scans", "mail", "journal"} {
		if !strings.Contains(list, name+"/passport") {
			t.Errorf("withdrawals: %s, want %s/passport", list, name)
		}
	}
}

// checkReleasedCarriedFile expects that Bob's file is still known as his, although alice has made the last version.
func checkReleasedCarriedFile(t *testing.T, p *daemontest.Peer, top string) {
	t.Helper()
	wantSame(t, "trip", download(t, p, "trip"), fileTree{"cover": "trip 2", "beach": "Bob at the beach"})

	fileTree{"map": "trip 3"}.writeTo(t, filepath.Join(top, "trip"))
	runLocally(t, p, "add", "-r", "--new-version", filepath.Join(top, "trip"))
	wantSame(t, "next trip", download(t, p, "trip"), fileTree{"map": "trip 3", "beach": "Bob at the beach"})
}

// checkReleasedInbox expects that a file which was accepted is not saved again, even after alice has renamed it.
func checkReleasedInbox(t *testing.T, p *daemontest.Peer, top string) {
	t.Helper()
	wantSame(t, "family", download(t, p, "family"), fileTree{"cover": "family 1", "church": "an accepted photo"})

	var waiting []string
	for _, f := range daemontest.Must(p.Call(t.Context(), follow.ListInbox, follow.InboxQuery{Name: "family"})) {
		waiting = append(waiting, fmt.Sprintf("%s from %s: %s", f.Path, f.From, f.State))
	}
	wantSame(t, "inbox", waiting, []string{"church from bob: saved", "wedding from bob: waiting"})

	fileTree{"cover": "family 1", "chapel": "an accepted photo"}.writeTo(t, filepath.Join(top, "family"))
	runLocally(t, p, "follow", "accept", "family")
	wantSame(t, "next family", download(t, p, "family"), fileTree{"cover": "family 1", "chapel": "an accepted photo", "wedding": "a waiting photo"})
}

// checkReleasedKeys opens the private items with each kind of stored key.
func checkReleasedKeys(t *testing.T, from release) {
	inFixture := func(name string) string { return filepath.Join(from.folder(), name) }
	withMember := func(title, name string, check func(*testing.T, *daemontest.Peer)) {
		t.Run(title, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				dayAfter(t, from)
				r := releasedRig(t)
				p := releasedPeer(r, unpackReleased(t, from, "embedded.zip"), name, nil)
				runAlone(t, r, p)
				check(t, p)
			})
		})
	}

	withMember("a reader with a further key", "bob", func(t *testing.T, bob *daemontest.Peer) {
		wantSame(t, "letters", download(t, bob, "letters"), releasedLetters)
		wantSame(t, "recipes", download(t, bob, "recipes"), releasedRecipes)

		wantRefusal(t, bob, "alice can open it", "cat", "journal/cover")
		runLocally(t, bob, "key", "add", inFixture("alice.sheet"))
		wantSame(t, "journal", download(t, bob, "journal"), releasedJournal)
	})

	withMember("a member that has joined again", "carol", func(t *testing.T, carol *daemontest.Peer) {
		wantSame(t, "letters", download(t, carol, "letters"), releasedLetters)
		wantSame(t, "recipes", download(t, carol, "recipes"), releasedRecipes)
		wantSame(t, "her clusters", len(carol.Dir.LocalClusters()), 1)

		old := readJSON[releasedFacts](t, from.folder(), "facts.json").OldCarol
		if saved := runLocally(t, carol, "key", "save", "-"); !strings.Contains(saved, old) {
			t.Errorf("her key does not name her earlier peer ID %s", old)
		}

		// A new computer with her saved key has all that her own has.
		next := t.TempDir()
		if out, code := runStopped(t, next, "key", "restore", inFixture("carol.key")); code != 0 {
			t.Fatalf("key restore: %s", out)
		}
		keyOf := func(dir datadir.Dir) string {
			return string(daemontest.Must(daemontest.Must(dir.Sheet()).Member.Text()))
		}
		wantSame(t, "the restored key", keyOf(datadir.Dir(next)), keyOf(carol.Dir))
	})

	t.Run("disks and a sheet", func(t *testing.T) {
		top := unpackReleased(t, from, "embedded.zip")
		bob, carol := filepath.Join(top, "bob"), filepath.Join(top, "carol") // the coded item needs two disks
		ofCarol := map[string]fileTree{"letters": releasedLetters, "recipes": releasedRecipes}
		for key, want := range map[string]map[string]fileTree{
			"alice.sheet":     {"letters": releasedLetters, "journal": releasedJournal, "tapes": releasedTapes},
			"carol-old.sheet": ofCarol,
			"carol.sheet":     ofCarol, // only the further key in these two opens the items
			"carol.key":       ofCarol,
		} {
			to := filepath.Join(t.TempDir(), "rescued")
			if out, code := runStopped(t, t.TempDir(), "get", "--all", "--disk", bob, "--disk", carol, "--key", inFixture(key), "-o", to); code != 0 {
				t.Errorf("get --disk with %s: %s", key, out)
			}
			for name, files := range want {
				wantSame(t, name+" with "+key, readTree(t, filepath.Join(to, name)), files)
			}
		}
	})
}
