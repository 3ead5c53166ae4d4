//go:build secondtier

package peers_test

import (
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/pinset"
)

// typeInProcess is typeAt for a simulated peer, which has no socket.
func typeInProcess(t *testing.T, p *daemontest.Peer, args ...string) (output string, code int) {
	var out strings.Builder
	code = cli.Run(cli.WithClient(t.Context(), p.Client), append([]string{"pinfold", "--api", "peer"}, args...), cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
	return strings.Join(strings.Fields(out.String()), " "), code
}

func mustType(t *testing.T, p *daemontest.Peer, args ...string) {
	t.Helper()
	if out, code := typeInProcess(t, p, args...); code != 0 {
		t.Fatalf("%v: exit code %d: %s", args, code, out)
	}
}

// withRealBlocks starts a cluster whose nodes have only the blocks that somebody has added.
func withRealBlocks(t *testing.T, peers int) *daemontest.Rig {
	r := daemontest.New(t, 0, nil)
	r.World.SimulatedDAG = nil
	for range peers {
		r.Join(nil)
	}
	return r
}

// treeOf returns the content of each file in a version.
func treeOf(t *testing.T, p *daemontest.Peer, v pinset.Pin) map[string]string {
	to := filepath.Join(t.TempDir(), "tree")
	mustType(t, p, "get", v.CID.String(), "-o", to)
	tree := map[string]string{}
	daemontest.NoError(t, fs.WalkDir(os.DirFS(to), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			tree[path] = string(daemontest.Must(os.ReadFile(filepath.Join(to, path))))
		}
		return err
	}))
	return tree
}

func TestWithdrawalLeavesEachVersionWithoutThePath(t *testing.T) {
	paths := []string{"a", "b", "private/x [1]*", "private/y", "sub/private"}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				dice := rand.New(rand.NewPCG(seed, 0))
				r := withRealBlocks(t, 2)
				alice, dir, isFollowed := r.Peers[0], filepath.Join(t.TempDir(), "Archive"), seed%2 == 1
				path := []string{"private", paths[2], "private", "a"}[seed/2]
				writeOldFile(t, filepath.Join(dir, "stays"), "stays")
				for i := range 6 {
					for j, at := range paths {
						if i == 0 || dice.IntN(4) == 0 {
							writeOldFile(t, filepath.Join(dir, at), strings.Repeat(fmt.Sprint(j), 1+i))
						}
					}
					if isFollowed {
						alice.Follow(t, follow.SourceRequest{Source: dir, Keep: 100, Every: follow.Never, Renews: 100, Folder: follow.FolderOptions{NoMtime: new(true)}})
					} else {
						mustType(t, alice, "add", "-r", "--wait", dir)
					}
					time.Sleep(time.Minute)
				}

				before := versionsNamed(t, alice, "Archive")
				want := map[int]map[string]string{}
				for _, v := range before {
					want[v.VersionNumber()] = treeOf(t, alice, v)
					maps.DeleteFunc(want[v.VersionNumber()], func(at, _ string) bool { return strings.HasPrefix(at+"/", path+"/") })
				}

				if out, code := typeInProcess(t, alice, "pin", "rm", "Archive/"+path, "--all-versions"); code == 0 || len(versionsNamed(t, alice, "Archive")) != len(before) {
					t.Fatalf("without --yes: %s", out)
				}
				at := r.Peers[int(seed/2)%2]
				if isFollowed {
					if out, code := typeInProcess(t, r.Peers[1], "pin", "rm", "Archive/"+path, "--all-versions", "--yes"); code == 0 {
						t.Fatalf("on another computer: %s", out)
					}
					at = alice
				}
				for range 2 {
					if out, code := typeInProcess(t, at, "pin", "rm", "Archive/"+path, "--all-versions", "--yes"); code != 0 || !strings.Contains(out, "trash empty") {
						t.Fatalf("exit code %d: %s", code, out)
					}
				}
				time.Sleep(time.Minute)
				checkWithdrawn(t, alice, before, want)
			})
		})
	}
}

// checkWithdrawn compares the versions with the trees that they must have, by their old numbers.
func checkWithdrawn(t *testing.T, p *daemontest.Peer, before []pinset.Pin, want map[int]map[string]string) {
	after := versionsNamed(t, p, "Archive")
	last := before[len(before)-1]
	trees := map[int]map[string]string{}
	for _, v := range after {
		trees[v.VersionNumber()] = treeOf(t, p, v)
		if diff := cmp.Diff(want[min(v.VersionNumber(), last.VersionNumber())], trees[v.VersionNumber()]); diff != "" {
			t.Errorf("version %d (-want +got):\n%s", v.VersionNumber(), diff)
		}
		i := slices.IndexFunc(before, func(old pinset.Pin) bool { return old.Number == v.Number })
		if i >= 0 && (!v.Created.Equal(before[i].Created) || v.ID() != before[i].ID() || !maps.Equal(v.Seen, before[i].Seen)) || v.Noted().Locked != "" {
			t.Errorf("version %d is %+v", v.VersionNumber(), v)
		}
	}

	for number, tree := range want {
		isKept := func(v pinset.Pin) bool {
			return v.VersionNumber() >= number && maps.Equal(tree, trees[v.VersionNumber()])
		}
		if !slices.ContainsFunc(after, isKept) {
			t.Errorf("the rest of version %d is gone", number)
		}
	}
	if conflicts := pinset.GroupItems(after)[0].Conflicts; len(conflicts) > 0 {
		t.Errorf("conflicts: %v", conflicts)
	}
}

func TestWithdrawnFilesAreNoLossButOthersAre(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		alice, dir := withRealBlocks(t, 1).Peers[0], filepath.Join(t.TempDir(), "Archive")
		for i := range 100 {
			writeOldFile(t, filepath.Join(dir, []string{"private", "also", "other", "stays"}[i%4], fmt.Sprint(i)), fmt.Sprint("file ", i))
		}
		alice.Follow(t, follow.SourceRequest{Source: dir, Every: follow.Never})
		stateAfter := func(path string) follow.SourceState {
			time.Sleep(time.Minute)
			mustType(t, alice, "pin", "rm", "Archive/"+path, "--all-versions", "--yes")
			time.Sleep(8 * 24 * time.Minute)
			return syncSource(t, alice, "Archive").State
		}

		if state := stateAfter("private"); state == follow.StateLocked || state == follow.StateShrunk {
			t.Errorf("after a withdrawal, the source is %s", state)
		}
		daemontest.NoError(t, os.RemoveAll(filepath.Join(dir, "other")))
		if state := stateAfter("also"); state != follow.StateLocked {
			t.Errorf("after a loss beside a withdrawal, the source is %s", state)
		}
	})
}

func TestOldVersionStaysUntilItsReplacementHasItsCopies(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		alice, bob, dir := r.Peers[0], r.Peers[1], filepath.Join(t.TempDir(), "Archive")
		writeOldFile(t, filepath.Join(dir, "tax"), "private")
		writeOldFile(t, filepath.Join(dir, "copy"), "private")
		mustType(t, alice, "add", "-r", "--replication", "2", "--wait", dir)
		r.End(bob)
		time.Sleep(5 * time.Minute)

		out, code := typeInProcess(t, alice, "pin", "rm", "Archive/tax", "--all-versions", "--yes")
		if code == 0 || !strings.Contains(out, `"tax" stays in 1 version`) || !strings.Contains(out, `stays in "Archive" as "copy"`) {
			t.Errorf("exit code %d: %s", code, out)
		}
		time.Sleep(time.Hour)
		left := func() []pinset.Pin {
			versions := versionsNamed(t, alice, "Archive")
			return daemontest.Must(alice.Call(t.Context(), items.GetWithdrawal, api.FolderChange{CID: versions[0].CID, Path: "tax"})).Having
		}
		if len(left()) != 1 {
			t.Fatal("the old version has gone while its replacement had one copy")
		}

		r.Run(bob)
		time.Sleep(10 * time.Minute)
		if len(left()) != 0 {
			t.Error("the old version stays")
		}
	})
}

func TestNoMergeBringsAWithdrawnFileBack(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := withRealBlocks(t, 2)
		alice, bob, dir := r.Peers[0], r.Peers[1], t.TempDir()
		for _, name := range []string{"Archive/tax", "Archive/letter", "alice", "bob"} {
			writeOldFile(t, filepath.Join(dir, name), name)
		}
		mustType(t, alice, "add", "-r", "--replication", "1..2", "--wait=pinned:2", filepath.Join(dir, "Archive"))

		r.End(alice)
		mustType(t, bob, "add", filepath.Join(dir, "bob"), "--to", "Archive")
		r.End(bob)
		r.Run(alice)
		time.Sleep(5 * time.Minute)
		mustType(t, alice, "add", filepath.Join(dir, "alice"), "--to", "Archive")
		mustType(t, alice, "pin", "rm", "Archive/tax", "--all-versions", "--yes")

		r.Run(bob)
		time.Sleep(10 * time.Minute)
		item := pinset.GroupItems(versionsNamed(t, alice, "Archive"))[0]
		if tree := treeOf(t, alice, item.Newest()); len(item.Conflicts) != 1 || tree["tax"] != "" {
			t.Errorf("the newest version has %v, and the conflicts are %v", tree, item.Conflicts)
		}
	})
}

func TestRestoreLeavesOutWhatIsWithdrawn(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		alice, dir := withRealBlocks(t, 1).Peers[0], filepath.Join(t.TempDir(), "Archive")
		for _, name := range []string{"tax", "a", "b", "c"} {
			writeOldFile(t, filepath.Join(dir, name), name)
			mustType(t, alice, "add", "-r", dir)
		}
		second := versionsNamed(t, alice, "Archive")[1]

		mustType(t, alice, "pin", "rm", "Archive/tax", "--all-versions", "--yes")
		typeInProcess(t, alice, "pin", "restore", "--since", "2h")
		for _, v := range versionsNamed(t, alice, "Archive") {
			if treeOf(t, alice, v)["tax"] != "" {
				t.Errorf("restoring all that was removed brings the file back in version %d", v.VersionNumber())
			}
		}

		mustType(t, alice, "pin", "rm", "Archive", "--version", "2", "--force")
		if out, code := typeInProcess(t, alice, "pin", "restore", second.CID.String()); code != 0 || !strings.Contains(out, `withdrawn from this item: "tax"`) {
			t.Errorf("restoring a version by its CID: exit code %d: %s", code, out)
		}
		wantSame(t, "version 2", treeOf(t, alice, versionsNamed(t, alice, "Archive")[1]), map[string]string{"a": "a"})

		mustType(t, alice, "withdraw", "--undo", "Archive/tax")
		mustType(t, alice, "pin", "restore", second.CID.String())
		mustType(t, alice, "add", "-r", dir)
		time.Sleep(time.Hour)
		if versions := versionsNamed(t, alice, "Archive"); (pinset.Item{Versions: versions}).Index(second) < 0 || treeOf(t, alice, versions[len(versions)-1])["tax"] == "" {
			t.Errorf("after the end of the withdrawal, the versions are %v", versions)
		}
	})
}

func TestWithdrawalSparesAFileWithALikeName(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other systems cannot have both files")
	}
	for _, names := range [][2]string{{"B\u00fccher", "Bu\u0308cher"}, {"M\xfcller", "M\xf6ller"}} {
		daemontest.Simulated(t, func(t *testing.T) {
			alice, dir := withRealBlocks(t, 1).Peers[0], filepath.Join(t.TempDir(), "Archive")
			for _, name := range names {
				writeOldFile(t, filepath.Join(dir, name), name)
			}
			alice.Follow(t, follow.SourceRequest{Source: dir, Every: follow.Never})
			withdraw := []string{"pin", "rm", "Archive/" + names[0], "--all-versions", "--yes"}
			mustType(t, alice, withdraw...)
			syncSource(t, alice, "Archive")
			for _, v := range versionsNamed(t, alice, "Archive") {
				if tree := treeOf(t, alice, v); !slices.Equal(slices.Collect(maps.Values(tree)), names[1:]) {
					t.Errorf("version %d has %q", v.VersionNumber(), tree)
				}
			}
		})
	}
}

func TestDeletingOneRemovedItemSparesAnotherWithItsData(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 1, nil)
		p := r.Peers[0]
		k := daemontest.SimulatedCID(1).String()
		mustType(t, p, "pin", "add", k, "--name", "photo", "--replication", "1", "--wait")
		mustType(t, p, "pin", "add", k, "--name", "art", "--owner", "gallery", "--replication", "1")
		mustType(t, p, "pin", "rm", "--force", "photo")
		mustType(t, p, "pin", "rm", "--force", k, "--owner", "gallery")
		time.Sleep(time.Minute)

		if out, code := typeInProcess(t, p, "trash", "empty", "--yes", "art"); code == 0 || r.NodePins() != 1 {
			t.Errorf("deleting one of them leaves %d copies, and says: %s", r.NodePins(), out)
		}
		mustType(t, p, "trash", "empty", "--yes", k)
		if r.NodePins() != 0 {
			t.Error("deleting both leaves the copy")
		}
	})
}
