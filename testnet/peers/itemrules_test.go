//go:build secondtier && unix

package peers_test

import (
	"errors"
	"html"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// These tests have the refusals and the questions of package item, which a generated life takes for right answers.

func (p friend) writeAll(folder string, names ...string) {
	for _, name := range names {
		p.write(folder+"/"+name, "the text of "+name)
	}
}

// getsNewComputer returns a person whose files have survived, on a peer with another key.
func (p friend) getsNewComputer(r *daemontest.Rig, admin friend, name string) friend {
	old := p.ID(p.T)
	r.End(p.Peer)
	blockNodeOf(p.Peer).Stop()
	time.Sleep(5 * time.Minute)

	p.Peer = r.Prepare(map[string]string{"name": name})
	invite := daemontest.Must(admin.Call(p.Context(), rights.InviteReplacement, rights.ReplacementInvite{ID: old}))
	daemontest.Must(daemon.Join(p.Context(), p.Options(), invite.Text))
	r.Run(p.Peer)
	time.Sleep(10 * time.Minute)
	return p
}

func TestBackupBelongsToItsMakerAlsoWhenItIsStopped(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, admin, ann, bob friend) {
		ann.writeAll("Photos", "lake", "hill")
		bob.writeAll("Photos", "cat")
		ann.types("follow add ~/Photos")
		for _, other := range []friend{bob, admin} {
			other.types("! pin add Photos --name Old", "only that member can rename it")
		}
		bob.types("! add -r ~/Photos --new-version", "only that member makes its versions", "--to")

		ann.types("follow rm Photos")
		bob.types("! pin add Photos --name Old", "only that member can rename it")
		bob.types("! pin rm Photos --all-versions --force", "only that member or an admin")
		bob.types("! withdraw Photos/lake --yes", "only that member or an admin")
		bob.types("! add -r ~/Photos --new-version --exact", "only that member makes its versions")
		bob.types("! follow rm Photos --unpin --force", "only that member or an admin")
		ann.types("pin add Photos --name Pictures")

		admin.types("pin rm Pictures --all-versions --force")
		if !ann.WarnsOf(t, "mass-removal") {
			t.Errorf("she hears nothing of the removal: %v", ann.Warnings(t))
		}
	})
}

func TestWhoeverTakesOverABackupIsAskedAboutItsWithdrawals(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, admin, ann, bob friend) {
		for _, p := range []friend{ann, bob} {
			p.writeAll("Photos", "lake", "hill", "diary")
		}
		ann.types("follow add ~/Photos")
		ann.types("withdraw Photos/diary --yes")
		admin.types("follow rm Photos")

		bob.types("! follow add ~/Photos --name Photos", `has withdrawn "diary"`, "--new-version")
		bob.write("Photos/new", "new")
		bob.types("follow add ~/Photos --name Photos --new-version", "withdrawn")
		admin.types("cat Photos/new")
		admin.types("! cat Photos/diary")

		bob.types("withdraw --undo Photos/diary")
		bob.types("follow sync Photos")
		admin.types("cat Photos/diary")
	})
}

func TestFollowingUnderTheNameOfAnItemWithWithdrawalsAsks(t *testing.T) {
	withFriends(t, func(_ *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
		ann.writeAll("Photos", "lake", "diary")
		ann.types("add -r ~/Photos")
		ann.types("withdraw Photos/diary --yes")
		ann.writeAll("moved/Photos", "lake", "diary", "hill")

		ann.types("! follow add ~/moved/Photos", "files were withdrawn", "--new-version")
		ann.types("follow add ~/moved/Photos --new-version")
		bob.types("cat Photos/hill")
		bob.types("! cat Photos/diary")
	})
}

func TestUnchangedFolderBecomesTheNewestVersionAgain(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
		ann.writeAll("Photos", "lake")
		ann.types("follow add ~/Photos")
		ann.writeAll("added/Photos", "lake", "hill")
		ann.types("add -r ~/added/Photos --new-version")
		bob.write("cat", "a cat")
		bob.types("add ~/cat --to Photos")

		ann.types("follow sync Photos")
		wantSame(t, "files", fileTree(treeOf(t, ann.Peer, ann.newest("Photos"))).paths(), []string{"lake"})
		ann.types("follow accept --dry-run Photos", "cat")
	})
}

func TestWithdrawalsHoldForHerUsualCommandsInANewCluster(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
		ann.writeAll("Added", "lake", "diary")
		ann.writeAll("Followed", "hill", "tax")
		ann.types("add -r ~/Added")
		ann.types("follow add ~/Followed")
		ann.types("withdraw Added/diary --yes")
		ann.types("withdraw Followed/tax --yes")
		bob.types("state export ~/export")

		elsewhere := r.Elsewhere()
		bob.Peer, ann.Peer = elsewhere.Join(nil), elsewhere.Join(nil)
		bob.types("state import ~/export")
		ann.types("add -r ~/Added", `was withdrawn: "Added/diary"`)
		ann.types("! follow add ~/Followed", `has withdrawn "tax"`)
	})
}

func TestNewComputerNeedsTheKeyOfHerWithdrawals(t *testing.T) {
	withFriends(t, func(_ *testing.T, r *daemontest.Rig, admin, ann, cleo friend) {
		ann.writeAll("Papers", "will", "diary")
		ann.printSheet()
		ann.types("add -r ~/Papers --readers p3")
		ann.types("withdraw Papers/diary --yes")

		ann = ann.getsNewComputer(r, admin, "p2")
		ann.types("! add -r ~/Papers --readers p3 --new-version", "only its key opens", "key add")
		ann.types("! add -r ~/Papers --readers p3 --new-version --unignore-all", "a key that this computer lacks", "key add")
		ann.types("! add -r ~/Papers --readers p3", "a key that this computer lacks")
		ann.types("key add ~/sheet")
		ann.types("add -r ~/Papers --readers p3 --new-version", `was withdrawn: "Papers/diary"`)
		cleo.types("cat Papers/will")
		cleo.types("! cat Papers/diary")
	})
}

func TestWithdrawalOnANewComputerKeepsTheOldSheetValid(t *testing.T) {
	withFriends(t, func(_ *testing.T, r *daemontest.Rig, admin, ann, _ friend) {
		ann.writeAll("Papers", "will", "diary")
		ann.printSheet()
		ann.types("add -r ~/Papers --private")

		ann = ann.getsNewComputer(r, admin, "p2")
		ann.types("key add ~/sheet")
		ann.types("withdraw Papers/diary --yes")

		admin.types("key add " + filepath.Join(ann.home, "sheet"))
		admin.types("cat Papers/will")
		admin.types("! cat Papers/diary")
	})
}

func TestFilesOfUnknownOriginNeedAnAnswer(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, _ friend) {
		ann.writeAll("Photos", "lake", "blurred")
		bob.write("cat", "a cat")
		ann.types("add -r ~/Photos")
		bob.types("add ~/cat --to Photos")
		ann.types("pin rm Photos --version 1 --force")

		// Her computer remembers what it has sent, so nothing is in doubt.
		daemontest.NoError(t, os.Remove(filepath.Join(ann.home, "Photos/blurred")))
		if said := ann.types("add -r ~/Photos"); strings.Contains(said, "kept") {
			t.Errorf("she is warned without need: %s", said)
		}
		wantSame(t, "files", fileTree(treeOf(t, ann.Peer, ann.newest("Photos"))).paths(), []string{"cat", "lake"})

		ann = ann.getsNewComputer(r, bob, "p2")
		add := func(answer string) (err error) {
			upload := files.NewMapDirectory(map[string]files.Node{"Photos": files.NewMapDirectory(map[string]files.Node{"hill": files.NewBytesFile([]byte("a hill"))})})
			options := url.Values{"name": {"Photos"}, "from": {"home"}, "version-of": {ann.newest("Photos").CID.String()}, "unknown-files": {answer}}
			for _, err = range ann.Add(t.Context(), upload, options) {
			}
			return err
		}
		if err := add("ask"); !errors.Is(err, pinset.ErrUnknownFiles) || !strings.Contains(err.Error(), `"cat"`) {
			t.Errorf("error = %v, want a question that names the files", err)
		}
		daemontest.NoError(t, add("omit"))
		wantSame(t, "files after her yes", fileTree(treeOf(t, ann.Peer, ann.newest("Photos"))).paths(), []string{"hill"})
	})
}

func TestVersionsInPartsGoOnlyWhenALaterOneIsSafe(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
		ann.writeAll("Archive", "lake", "diary", "draft")
		ann.types("add -r --split ~/Archive")
		ann.types("! withdraw Archive/diary --yes", "stays out of new versions", "add or scan the folder again")
		alarm := healthtest.Raised(t, "withdrawn-stays", ann.Warnings(t))
		bob.types("cat Archive/lake")

		daemontest.NoError(t, os.Remove(filepath.Join(ann.home, "Archive/draft")))
		ann.types("add -r --split ~/Archive", `was withdrawn: "Archive/diary"`)
		bob.types("! cat Archive/diary")
		ann.types("! withdraw Archive/diary --yes", `no other version has "draft"`, "pin rm --force")
		bob.types("cat Archive/draft --version 1")

		page := browse(t, ann.Peer, http.MethodGet, "/web/withdrawals", nil).Body.String()
		_, dialog, _ := strings.Cut(page, `data-form="withdrawal-remove"`)
		dialog, _, _ = strings.Cut(dialog, "</form>")
		form := url.Values{}
		for _, field := range regexp.MustCompile(`name="(\w+)" value="(.*?)"`).FindAllStringSubmatch(dialog, -1) {
			form.Add(field[1], html.UnescapeString(field[2]))
		}
		browse(t, ann.Peer, http.MethodPost, "/web/withdrawals/remove", form)
		time.Sleep(5 * time.Minute)
		wantSame(t, "number of versions", len(versionsNamed(t, bob.Peer, "Archive")), 1)
		alarm.Ended(ann.Warnings(t))

		// Without files of their own, a script removes them, too.
		ann.writeAll("Archive", "tax")
		ann.types("add -r --split ~/Archive")
		ann.types("! withdraw Archive/tax --yes")
		ann.write("Archive/new", "new")
		ann.types("add -r --split ~/Archive")
		ann.types("withdraw Archive/tax --yes", `no version of "Archive" has "tax" now`)
	})
}

func TestRemovingASourceOrAListAsksTheQuestionsOfAPlan(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := withGateways(t, 2)
		ann, bob := sitsAt(t, r.Peers[0]), sitsAt(t, r.Peers[1])
		ann.writeAll("Site", "index.html")
		ann.types("follow add ~/Site")
		ann.types("pin add Site --name Flyer")
		share(t, bob.Peer, ann.newest("Flyer").CID.String(), false)
		time.Sleep(time.Minute)

		ann.write("art", ann.newest("Flyer").CID.String()+"\n")
		ann.types("list add art ~/art")
		remove := url.Values{"do": {"remove"}, "list": {"art"}}
		if page := browse(t, bob.Peer, http.MethodPost, "/web/lists", remove).Body.String(); !strings.Contains(page, "was added or changed by p1") {
			t.Errorf("the page does not ask: %s", page)
		}
		bob.types("list rm art --force", `"art" was added or changed by p1`)
		ann.types("follow rm Flyer --unpin --force", "the share link to")
	})
}

func TestRequestThatNamesAnOwnerChangesNoOtherItem(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		ann.writeAll("Own", "lake", "hill")
		ann.types("add -r ~/Own")
		root := ann.newest("Own").CID
		ann.types("pin add " + root.String() + " --owner app")

		_, err := ann.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: root, Owner: "app", Path: "lake"})
		wantSame(t, "the refusal of a removal", pinset.KindOf(err), pinset.KindRefused)
		_, err = ann.Call(t.Context(), folders.RestoreFile, api.FolderChange{CID: root, Owner: "gone", Path: "lake"})
		wantSame(t, "that for an owner without a pin", pinset.KindOf(err), pinset.KindNotFound)
		ann.types("! pin rm "+root.String()+"/lake --owner app", "another program")
		ann.types("cat Own/lake")
	})
}

func TestDropDoesNotWaitForItsFollower(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, ann, bob, _ friend) {
		ann.writeAll("Scans", "lake", "tax")
		ann.types("follow add ~/Scans")
		ann.types("withdraw Scans/tax --yes")
		r.End(ann.Peer)
		blockNodeOf(ann.Peer).Stop()

		bob.write("one", "one")
		began := time.Now()
		if said, code := bob.run("add ~/one --to Scans"); code != 0 || time.Since(began) > 10*time.Second { // in virtual time
			t.Errorf("after %v, the exit code is %d: %s", time.Since(began), code, said)
		}
	})
}
