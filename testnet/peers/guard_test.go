//go:build secondtier && unix

package peers_test

import (
	"errors"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// These tests have the questions of package guard, and what its answers cover. The generated lives look for leaks.

// wantFiles expects the paths of the files that a person gets from an item.
func (p friend) wantFiles(item string, want ...string) {
	p.Helper()
	dir := filepath.Join(p.TempDir(), "files")
	p.types("get " + item + " -o " + dir)
	if got := slices.Sorted(maps.Keys(readTree(p.T, dir))); !slices.Equal(got, want) {
		p.Errorf("%s has %q, want %q", item, got, want)
	}
}

func (p friend) problems() []health.Finding {
	_, all, err := p.Health(p.Context())
	daemontest.NoError(p.T, err)
	return all
}

// withPapers runs a test in which Ann has the private item Papers, with a will and a tax file.
func withPapers(t *testing.T, life func(t *testing.T, r *daemontest.Rig, ann, bob friend)) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
		ann.printSheet()
		ann.writeAll("Papers", "will", "2026/tax")
		ann.types("add -r --private ~/Papers")
		life(t, r, ann, bob)
	})
}

func TestOnlyTheFirstRunRefusesAndTheFlagCoversOnlyWhatItFinds(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		for name, command := range map[string]string{"Added": "add -r", "Followed": "follow add"} {
			command += " ~/" + name
			ann.writeAll(name, "list", "will")
			ann.types("! "+command, `1 file belongs to the private item "Papers"`, "will", "--private=false")
			ann.types(command + " --private=false")
			bob.wantFiles(name, "list", "will")

			ann.writeAll(name, "2026/tax")
			daemontest.NoError(t, os.Rename(filepath.Join(ann.home, name, "will"), filepath.Join(ann.home, name, "renamed")))
			ann.types(command+" --private=false", "left out 1 file of your private items", "2026/tax")
			bob.wantFiles(name, "list", "renamed")
			if said := bob.types("ls -r " + name); strings.Contains(said, "2026") {
				t.Errorf("%s has the name of a private folder: %s", name, said)
			}
		}

		ann.types("! add -r ~/Added --wait", "keep the original")
		ann.types("! add ~/Added/2026/tax --to Added", `"Papers"`)
		ann.types("add ~/Added/2026/tax --to Added --private=false")
		bob.wantFiles("Added", "list", "renamed", "tax")

		alarm := healthtest.Raised(t, "source-kept-back", ann.problems())
		if said := bob.types("status") + bob.types("follow ls"); strings.Contains(said, "tax") {
			t.Errorf("another member hears the name of a private file: %s", said)
		}

		request := follow.SourceRequest{Source: filepath.Join(ann.home, "Followed"), CanAsk: true}
		if _, err := ann.Call(t.Context(), follow.Add, api.BodyOf(request)); !errors.Is(err, pinset.ErrMayBePrivate) {
			t.Errorf("a person at a terminal gets %v, want the question", err)
		}
		request.KeptBack = new(false)
		daemontest.Must(ann.Call(t.Context(), follow.Add, api.BodyOf(request)))
		ann.types("follow sync Followed", "as you have chosen")
		alarm.Ended(ann.problems())
	})
}

func TestOrdinaryLifeHasNoFurtherQuestion(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, bob, ann, _ friend) {
		ann.printSheet()
		ann.writeAll("Home", "will", "Album/lake")
		ann.writeAll("Photos", "hill")
		ann.write("Home/empty", "")
		ann.write("Photos/empty", "")
		ann.types("follow add --private ~/Home")
		ann.types("follow add ~/Photos")
		ann.types("! follow add ~/Home/Album", `the private item "Home"`)
		ann.types("follow add ~/Home/Album --private=false")

		for _, photo := range []string{"one", "two"} {
			ann.writeAll("Home/Downloads", photo)
			ann.write("Photos/"+photo, "another "+photo)
			ann.types("follow sync Home")
			daemontest.NoError(t, os.Rename(filepath.Join(ann.home, "Home/Downloads", photo), filepath.Join(ann.home, "Home/Album", photo)))
			ann.types("follow sync Album")
			ann.types("follow sync Photos")
		}
		bob.wantFiles("Album", "lake", "one", "two")
		bob.wantFiles("Photos", "empty", "hill", "one", "two")
		if ann.WarnsOf(t, "source-kept-back") {
			t.Error("ordinary life has raised a warning")
		}
	})
}

func TestNewReaderMakesTheGuardJudgeEverythingAgain(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		sheet := string(daemontest.Must(os.ReadFile(filepath.Join(ann.home, "sheet"))))
		for name, command := range map[string]string{"Added": "add -r", "Followed": "follow add"} {
			ann.write(name+"/own", "only in "+name)
			ann.writeAll(name, "will")
			ann.write(name+"/sheet", sheet)
			ann.types(command + " --private ~/" + name)
			ann.wantFiles(name, "own", "sheet", "will")

			for range 2 {
				ann.types(command + " --readers p1 ~/" + name)
				bob.wantFiles(name, "own")
			}
		}

		// What a reader gets is private on his computer, too.
		bob.writeAll("Desk", "list")
		bob.types("get Added/own -o ~/Desk/own")
		bob.write("Desk/own", "edited")
		bob.write("Desk/copy", "only in Added")
		bob.types("! add -r ~/Desk", `2 files belong to the private item "Added"`)
	})
}

func TestPeerGuardsTheUploadsOfItsUser(t *testing.T) {
	withPapers(t, func(t *testing.T, _ *daemontest.Rig, ann, bob friend) {
		large := strings.Repeat("film ", guard.PieceSize/4)
		ann.write("Papers/film", large)
		ann.types("add -r --private ~/Papers")
		sheet := string(daemontest.Must(os.ReadFile(filepath.Join(ann.home, "sheet"))))

		upload := func(query string, contents map[string]string) (warning string, _ error) {
			entries := map[string]files.Node{}
			for name, content := range contents {
				entries[name] = files.NewBytesFile([]byte(content))
			}
			root := files.NewMapDirectory(map[string]files.Node{"Up": files.NewMapDirectory(entries)})
			for a, err := range ann.Add(t.Context(), root, daemontest.Must(url.ParseQuery(query))) {
				if err != nil {
					return "", err
				}
				warning += a.Warning
			}
			time.Sleep(time.Minute)
			return warning, nil
		}

		for _, query := range []string{"from=page", ""} {
			_, err := upload(query, map[string]string{"a": "the text of will", "b": large, "c": large + "and more"})
			if !errors.Is(err, pinset.ErrMayBePrivate) || !strings.Contains(err.Error(), "2 files") {
				t.Errorf("%q: got %v, want a question about two files", query, err)
			}
		}
		if _, err := upload("private=false", map[string]string{"list": "milk", "key": sheet}); err == nil {
			t.Error("a client that hears no warning has added a folder with a key")
		}

		warning, err := upload("from=page&private=false", map[string]string{"a": "the text of will", "c": large + "and more", "key": sheet})
		if err != nil || !strings.Contains(warning, `"key"`) {
			t.Errorf("got %q and %v, want a warning that names the key", warning, err)
		}
		bob.wantFiles("Up", "a", "c")

		warning, err = upload("from=page", map[string]string{"moved": "the text of will", "b": large})
		if err != nil || !strings.Contains(warning, `"b"`) {
			t.Errorf("a later upload: got %q and %v, want a warning that names the film", warning, err)
		}
		bob.wantFiles("Up", "moved")

		more := files.NewMapDirectory(map[string]files.Node{"b": files.NewBytesFile([]byte(large))})
		if _, err := ann.AddToFolder(t.Context(), api.FolderAdd{CID: ann.newest("Up").CID}, more); !errors.Is(err, pinset.ErrMayBePrivate) {
			t.Errorf("single files for a folder: got %v, want the question", err)
		}
	})
}

func TestChoicesGoOnAtANewComputer(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
		ann.printSheet()
		for _, folder := range []string{"Docs/added", "Docs/followed", "plain"} {
			ann.write(folder+"/letter", "a letter in "+folder)
			ann.write(folder+"/diary", "a diary in "+folder)
		}
		ann.writeAll("Photos", "lake")
		ann.types("add -r ~/Docs/added --name One --ignore diary --readers p1")
		ann.types("follow add ~/Docs/followed --name Two --ignore diary --readers p1")
		ann.types("add -r ~/plain --name Three --ignore diary")

		ann = ann.getsNewComputer(r, bob, "p2")
		ann.types("! add -r ~/Photos", "cannot tell", `"One"`, "key add")
		ann.types("! add -r ~/plain --name Three --new-version --private=false", "only its key opens those patterns")
		ann.types("key add ~/sheet")
		ann.printSheet()
		ann.types("add -r ~/Photos")
		ann.types("! follow add ~/Docs", `"One"`, `"Two"`)

		ann.types("! add -r ~/Docs/added --private", "--name One --ignore diary --readers p1", "--new-version")
		for _, folder := range []string{"Docs/added", "Docs/followed", "plain"} {
			ann.write(folder+"/new", "news in "+folder)
		}
		ann.types("add -r ~/Docs/added --private --new-version")
		ann.types("follow add ~/Docs/followed --yes")
		ann.types("add -r ~/plain", "--name Three --ignore diary")
		for _, name := range []string{"One", "Two", "Three"} {
			bob.wantFiles(ann.newest(name).CID.String(), "letter", "new")
		}
	})
}

func TestLaterChoicesOverruleADataDirectoryFromABackup(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
		ann.printSheet()
		ann.writeAll("Papers", "will")
		ann.writeAll("Photos", "lake")
		ann.types("follow add ~/Papers --readers p1")
		ann.types("follow add ~/Photos")
		ann.writeAll("Films", "cat")
		ann.types("follow add ~/Films --ignore *.tmp")
		backup := ann.backUp(r)

		ann.types("follow add ~/Papers --readers p2")
		ann.writeAll("Papers", "later")
		ann.writeAll("Photos", "nude")
		ann.types("follow add ~/Photos --ignore nude")
		ann.writeAll("Films", "nude")
		ann.types("follow add ~/Films --ignore nude")
		ann.types("follow sync Papers")

		ann.writeAll("Papers", "latest")
		ann.writeAll("Photos", "hill")
		ann.rollBack(r, backup)
		bob.wantFiles("Photos", "hill", "lake")
		bob.wantFiles("Films", "cat")
		ann.wantFiles("Papers", "later", "latest", "will")
		bob.types("! cat Papers/latest", "p2 can open it")

		ann.types("health", "older readers or patterns")
	})
}

func TestPlainCopiesAreNamedAndOfferedOnceThePrivateItemIsSafe(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, bob, ann, _ friend) {
		ann.printSheet()
		ann.writeAll("Cabinet", "list", "Papers/will", "Papers/Album/lake")
		ann.types("add -r ~/Cabinet")
		ann.types("add -r ~/Cabinet/Papers/Album")
		ann.types("add -r --private ~/Cabinet/Papers", `2 files in "Cabinet"`, `1 file in "Album"`)

		time.Sleep(5 * time.Minute)
		ann.types("health", "a plain item has files")
		if said := ann.types("withdraw", "withdraw Cabinet/Papers"); strings.Contains(said, "Album") {
			t.Errorf("a plain folder inside the private one is offered: %s", said)
		}

		ann.types("withdraw Cabinet/Papers --yes")
		time.Sleep(5 * time.Minute)
		if daemontest.Finding(t, ann.Peer, "plain-copies") != nil {
			t.Error("the offer stays after the withdrawal")
		}
		bob.wantFiles("Cabinet", "list")
	})
}

func TestWrappedFilesKeepTheirPermissions(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		ann.writeAll(".", "will", "codes")
		daemontest.NoError(t, os.Chmod(filepath.Join(ann.home, "will"), 0o600))
		daemontest.NoError(t, os.Chmod(filepath.Join(ann.home, "codes"), 0o640))
		ann.types("add -w --name Both ~/will ~/codes")
		ann.types("get Both -o ~/back")
		for name, want := range map[string]os.FileMode{"will": 0o600, "codes": 0o640} {
			wantSame(t, "mode of "+name, daemontest.Must(os.Stat(filepath.Join(ann.home, "back", name))).Mode().Perm(), want)
		}
	})
}

func TestPinningAFriendsPrivateItemAsksNothing(t *testing.T) {
	withPapers(t, func(_ *testing.T, r *daemontest.Rig, ann, bob friend) {
		bob.printSheet()
		bob.writeAll("Letters", "june")
		bob.types("add -r ~/Letters --readers p2")
		bob.writeAll("Diary", "july")
		bob.types("add -r ~/Diary --private")

		for _, name := range []string{"Letters", "Diary"} {
			ann.types("pin add --replication 3 " + bob.newest(name).CID.String())
		}
		r.End(ann.Peer)
		r.Run(ann.Peer)
		ann.writeAll("Photos", "sea")
		ann.types("add -r ~/Photos")
	})
}
