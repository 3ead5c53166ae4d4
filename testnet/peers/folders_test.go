//go:build secondtier

package peers_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// addAlbum adds a folder that only the given peers hold. The first one adds it.
func addAlbum(t testing.TB, name string, dir files.Directory, holders ...*daemontest.Peer) (root cid.Cid) {
	t.Helper()
	template := pinset.Pin{Name: name, Replication: pinset.Replication{Min: len(holders), Max: len(holders)}}
	for _, p := range holders {
		self, err := p.Self(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		template.Include = append(template.Include, self.ID)
	}

	for a, err := range holders[0].Daemon.Cluster().Add(t.Context(), files.NewMapDirectory(map[string]files.Node{name: dir}), pinset.AddOptions{}, template) {
		if err != nil {
			t.Fatal(err)
		}
		root = a.CID
	}
	return root
}

// awaitVersions waits until a peer knows n versions of an item, and returns them.
func awaitVersions(t testing.TB, p *daemontest.Peer, k cid.Cid, n int) (versions []items.Version) {
	t.Helper()
	kubotest.Eventually(t, time.Minute, "the peer knows all versions", func() (err error) {
		if versions, err = p.Call(t.Context(), items.ListVersions, items.VersionQuery{CID: k}); err == nil && len(versions) != n {
			err = fmt.Errorf("%d versions, want %d", len(versions), n)
		}
		return err
	})
	return versions
}

func awaitCopy(t testing.TB, p *daemontest.Peer, k cid.Cid) {
	t.Helper()
	kubotest.Eventually(t, time.Minute, "the peer holds the version", func() error {
		if l, err := p.Daemon.Tracker().Local(t.Context(), k); err != nil || l.Status != pinset.StatusPinned {
			return fmt.Errorf("copy = %+v, want it pinned: %w", l, err)
		}
		return nil
	})
}

func expectFiles(t *testing.T, p *daemontest.Peer, k cid.Cid, want string) {
	t.Helper()
	page, err := p.Call(t.Context(), folders.ListFolder, folders.FolderQuery{CID: k, Search: "."})
	var names []string
	for _, e := range page.Entries {
		names = append(names, e.Name)
	}
	if got := strings.Join(names, " "); err != nil || got != want || page.Incomplete {
		t.Errorf("the folder has %q, want %q: %v", got, want, err)
	}
}

func addTo(t *testing.T, p *daemontest.Peer, k cid.Cid, path string, names ...string) cid.Cid {
	t.Helper()
	made, err := p.AddToFolder(t.Context(), api.FolderAdd{CID: k, Path: path}, daemontest.NamedFiles(names...))
	if err != nil {
		t.Errorf("add %q: %v", names, err)
		return k
	}
	return cid.MustParse(made.CID)
}

// Of two edits at once, only one is in the newest version. The other must be shown, and its only version must not
// be removed.
func TestConcurrentChangesToAFolderLoseNoFiles(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a, b := r.Join(nil), r.Join(nil)
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg"), a, b)
		awaitCopy(t, b, first)
		var uploads sync.WaitGroup
		for _, name := range []string{"3.jpg", "4.jpg"} {
			uploads.Go(func() { addTo(t, a, first, "", name) })
		}

		uploads.Wait()
		common := awaitVersions(t, b, first, 3)[2].Pin.CID
		awaitCopy(t, b, common)
		expectFiles(t, b, common, "1.jpg 2.jpg 3.jpg 4.jpg")

		a.Daemon.Network().Cut(b.ID(t))
		b.Daemon.Network().Cut(a.ID(t))
		addTo(t, a, common, "", "5.jpg")
		time.Sleep(time.Minute)
		if _, err := b.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: common, Path: "1.jpg"}); err != nil {
			t.Fatal(err)
		}

		a.Daemon.Network().Heal()
		b.Daemon.Network().Heal()
		time.Sleep(time.Minute)
		versions := awaitVersions(t, b, first, 5)
		for _, v := range versions[3:] {
			if _, err := a.Unpin(t.Context(), pinset.Removal{CID: v.Pin.CID}); pinset.KindOf(err) != pinset.KindConflict {
				t.Errorf("removing one side of a conflict: %v", err)
			}
		}
		if _, err := a.Call(t.Context(), folders.RestoreVersion, folders.RestoreQuery{CID: first, Over: versions[4].Pin.CID.String()}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("restoring a version over a conflict: %v", err)
		}

		// Neither side has removed the file of the other one.
		for _, v := range daemontest.Must(a.Call(t.Context(), items.ListFileVersions, items.FileQuery{CID: first, Path: "5.jpg"})) {
			if v.Change != "absent" && v.Change != "added" {
				t.Errorf("5.jpg in version %d: %s", v.Version, v.Change)
			}
		}
		for _, f := range daemontest.Must(a.Call(t.Context(), items.ListDeleted, items.FileQuery{CID: first})).Files {
			if f.File.Name != "1.jpg" {
				t.Errorf("%s counts as deleted", f.File.Name)
			}
		}

		page := daemontest.Must(b.Call(t.Context(), overview.ListItems, overview.ItemQuery{Search: "Photos", Limit: 10}))
		if !slices.ContainsFunc(page.Items, func(it overview.Item) bool { return it.Conflict }) {
			t.Errorf("the list shows no conflict: %+v", page.Items)
		}

		apart := versions[3]
		merged, err := b.Call(t.Context(), folders.MergeVersion, folders.MergeQuery{CID: apart.Pin.CID})
		if !apart.Conflict || err != nil {
			t.Fatalf("merge %+v: %v; want a version in conflict, and no error", apart, err)
		}
		if slices.ContainsFunc(awaitVersions(t, a, first, 6), func(v items.Version) bool { return v.Conflict }) {
			t.Error("a version is still apart")
		}

		expectFiles(t, a, cid.MustParse(merged.CID), "2.jpg 3.jpg 4.jpg 5.jpg")

		if _, err := a.Call(t.Context(), folders.RestoreVersion, folders.RestoreQuery{CID: first, Over: common.String()}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("undoing a change that the user has not seen: %v", err)
		}
		_, err = a.Call(t.Context(), folders.RestoreVersion, folders.RestoreQuery{CID: first, Over: merged.CID})
		if newest := awaitVersions(t, a, first, 6)[5]; err != nil || newest.Pin.CID != first {
			t.Errorf("the newest version is %s, want %s: %v", newest.Pin.CID, first, err)
		}
	})
}

func TestOnlyConcurrentAdditionsAreMergedWithoutACommand(t *testing.T) {
	t.Parallel()
	type change func(*testing.T, *daemontest.Peer, cid.Cid)
	adds := func(path, name string) change {
		return func(t *testing.T, p *daemontest.Peer, k cid.Cid) { addTo(t, p, k, path, name) }
	}
	removes := func(path string) change {
		return func(t *testing.T, p *daemontest.Peer, k cid.Cid) {
			daemontest.Must(p.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: k, Path: path}))
		}
	}
	addsOtherB := func(t *testing.T, p *daemontest.Peer, k cid.Cid) {
		other := files.NewMapDirectory(map[string]files.Node{"b.jpg": files.NewBytesFile([]byte("another photo"))})
		daemontest.Must(p.AddToFolder(t.Context(), api.FolderAdd{CID: k}, other))
	}

	for name, tc := range map[string]struct {
		sides []change
		want  string // the files of the merged version; "" if the conflict stays
	}{
		"two add files":               {[]change{adds("", "b.jpg"), adds("d", "c.jpg")}, "a.jpg b.jpg d/c.jpg"},
		"three add files":             {[]change{adds("", "b.jpg"), adds("", "c.jpg"), adds("", "e.jpg")}, "a.jpg b.jpg c.jpg e.jpg"},
		"two files get the same name": {[]change{adds("", "b.jpg"), addsOtherB}, ""},
		"one removes a file":          {[]change{adds("", "b.jpg"), removes("a.jpg")}, ""},
		"one removes an empty folder": {[]change{adds("", "b.jpg"), removes("d")}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 0, nil)
				r.World.SimulatedDAG = nil
				for range tc.sides {
					r.Join(nil)
				}
				album := files.NewMapDirectory(map[string]files.Node{"a.jpg": files.NewBytesFile([]byte("photo")), "d": daemontest.NamedFiles()})
				first := addAlbum(t, "Photos", album, r.Peers...)
				for _, p := range r.Peers {
					awaitCopy(t, p, first)
				}

				for _, p := range r.Peers {
					for _, other := range r.Peers {
						if other != p {
							p.Daemon.Network().Cut(other.ID(t))
						}
					}
				}
				for i, p := range r.Peers {
					tc.sides[i](t, p, first)
				}
				for _, p := range r.Peers {
					p.Daemon.Network().Heal()
				}
				time.Sleep(time.Minute)

				for _, p := range r.Peers {
					versions := daemontest.Must(p.Call(t.Context(), items.ListVersions, items.VersionQuery{CID: first}))
					hasConflict := slices.ContainsFunc(versions, func(v items.Version) bool { return v.Conflict })
					if want := tc.want == ""; hasConflict != want {
						t.Fatalf("conflict = %t, want %t", hasConflict, want)
					}
					if hasConflict {
						continue
					}
					expectFiles(t, p, versions[len(versions)-1].Pin.CID, tc.want)
					if len(tc.sides) == 2 && len(versions) != 4 {
						t.Errorf("%d versions, want the first, two sides and one merge", len(versions))
					}
				}
			})
		})
	}
}

// An older version that becomes the newest one again is the model for all later ones.
func TestReturningToAnOlderVersionKeepsTheItemAsLongAsBefore(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a := r.Join(nil)
		ctx := t.Context()
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg"), a)
		change := func(k cid.Cid, expiry time.Time, copies int) {
			_, _, err := a.Daemon.Cluster().ChangePin(ctx, k, "", func(p pinset.Pin, _ bool) (pinset.Pin, error) {
				p.ExpireAt = expiry
				p.Replication.Max = copies
				return p, nil
			})
			daemontest.NoError(t, err)
		}

		expectFirst := func(after string, versions, copies int) {
			all := awaitVersions(t, a, first, versions)
			if p := all[versions-1].Pin; p.CID != first || !p.ExpireAt.IsZero() || p.Replication.Max != copies {
				t.Errorf("after %s, the newest version is %s, with %d copies until %v", after, p.CID, p.Replication.Max, p.ExpireAt)
			}
			if slices.ContainsFunc(all, func(v items.Version) bool { return v.Conflict }) {
				t.Errorf("after %s, a version is apart", after)
			}
		}

		second := addTo(t, a, first, "", "2.jpg")
		change(second, time.Now().Add(time.Hour), 1)
		daemontest.Must(a.Call(ctx, folders.RemoveFromFolder, folders.RemoveQuery{CID: second, Path: "2.jpg"}))
		expectFirst("a removal", 2, 1)

		third := addTo(t, a, first, "", "3.jpg")
		change(first, time.Now().Add(time.Hour), 1)
		change(third, time.Time{}, 3)
		daemontest.Must(a.Call(ctx, folders.RestoreVersion, folders.RestoreQuery{CID: first, Over: third.String()}))
		expectFirst("an undo", 3, 3)
	})
}

func TestRestoredVersionWhoseNumberIsTakenIsInConflict(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a := r.Join(nil)
		ctx := t.Context()
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg"), a)
		removed := daemontest.Must(a.Unpin(ctx, pinset.Removal{CID: addTo(t, a, first, "", "2.jpg")})).Pin
		addTo(t, a, addTo(t, a, first, "", "3.jpg"), "", "4.jpg")
		next := awaitVersions(t, a, first, 3)[1].Pin

		// Earlier releases gave the next version the number of the removed one.
		stored := removed
		stored.Number, stored.Seen = next.Number, next.Seen
		for _, p := range []pinset.Pin{removed, stored} {
			daemontest.Must(a.Daemon.Cluster().Repin(ctx, []pinset.Pin{p}))
			for _, v := range awaitVersions(t, a, first, 4) {
				if v.Conflict != (v.Pin.CID == p.CID && p.Number == next.Number) {
					t.Errorf("with the number %d restored, version %d, %s: conflict is %t", p.Number, v.Pin.Number, v.Pin.CID, v.Conflict)
				}
			}
			daemontest.Must(a.Unpin(ctx, pinset.Removal{CID: p.CID, Force: true}))
		}
	})
}

func TestChangingAFolderLeavesItemsWithTheSameData(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a := r.Join(nil)
		ctx := t.Context()
		root := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg"), a)
		twin := addAlbum(t, "Twin", daemontest.NamedFiles("2.jpg"), a)
		second, err := a.PinWith(ctx, root.String(), url.Values{"name": {"Copy"}, "separate": {"true"}})
		daemontest.NoError(t, err)
		expect := func(k cid.Cid, owner, name string, want int) {
			t.Helper()
			versions, err := a.Call(ctx, items.ListVersions, items.VersionQuery{CID: k, Owner: &owner})
			if err != nil || len(versions) != want || versions[0].Pin.Name != name {
				t.Errorf("%s has the versions %v, want %d: %v", name, versions, want, err)
			}
		}

		_, err = a.AddToFolder(ctx, api.FolderAdd{CID: root, Owner: second.Owner}, daemontest.NamedFiles("3.jpg"))
		daemontest.NoError(t, err)
		expect(root, "", "Photos", 1)
		made, err := a.Call(ctx, folders.RemoveFromFolder, folders.RemoveQuery{CID: root, Path: "1.jpg"})
		daemontest.NoError(t, err)
		expect(twin, made.Owner, "Photos", 2)
		expect(twin, "", "Twin", 1)
		expect(root, second.Pin.Owner, "Copy", 2)
	})
}

func TestRefusedChangesToAFolder(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a, small := r.Join(nil), r.Join(map[string]string{"give": "2MB"})
		large := strings.Repeat("x", 150) + ".jpg" // 3 MB
		root := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg", large), a)
		twin := addAlbum(t, "Twin", daemontest.NamedFiles("2.jpg", large), a)
		foreign := addAlbum(t, "Foreign", daemontest.NamedFiles("1.jpg"), a)
		if _, _, err := a.Daemon.Cluster().Pin(t.Context(), pinset.Pin{CID: foreign, Name: "Foreign", Owner: "app", Include: []peer.ID{a.ID(t)}}); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Unpin(t.Context(), pinset.Removal{CID: foreign}); err != nil {
			t.Fatal(err)
		}

		awaitVersions(t, small, root, 1)
		for _, row := range []struct {
			p    *daemontest.Peer
			k    cid.Cid
			says string
		}{{small, root, "must fetch all of it"}, {a, foreign, "belongs to another program"}} {
			if _, err := row.p.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: row.k, Path: "1.jpg"}); err == nil || !strings.Contains(err.Error(), row.says) {
				t.Errorf("%v, want %q", err, row.says)
			}
		}

		awaitVersions(t, a, root, 1)
		awaitVersions(t, a, twin, 1)

		var reads atomic.Int32
		a.Daemon.Cluster().OnRead(func(cid.Cid, string) { reads.Add(1) })
		expectFiles(t, a, twin, "2.jpg "+large)
		body, _, err := a.Preview(t.Context(), root.String()+"/1.jpg")
		if err != nil || reads.Load() > 0 {
			t.Fatalf("a preview has counted as %d reads: %v", reads.Load(), err)
		}
		body.Close()
	})
}

func TestExactVersionNamesTheFilesOfOthersThatItLacks(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := newRig(t, nil)
		alice, bob := r.Peers[0], r.Join(nil)
		addVersion := func(p *daemontest.Peer, of string, names ...string) api.Added {
			time.Sleep(time.Minute) // virtual time, in which the members hear of each other's changes
			entries := map[string]files.Node{}
			for _, name := range names {
				entries[name] = files.NewBytesFile([]byte(name))
			}
			upload := files.NewMapDirectory(map[string]files.Node{"shared": files.NewMapDirectory(entries)})
			all := collect(t, p.Add(t.Context(), upload, url.Values{"name": {"shared"}, "from": {"home"}, "version-of": {of}, "exact": {"true"}}))
			return all[len(all)-1]
		}

		first := addVersion(alice, "", "kept", "hers")
		if got := addVersion(bob, *first.CID, "kept", "hers", "his").Warning; got != "" {
			t.Errorf("a version with all files: %s", got)
		}
		if got := addVersion(alice, "", "kept").Warning; !strings.Contains(got, `have added: "his". `) {
			t.Errorf("the warning is %q, want only Bob's file", got)
		}
		if got := addVersion(alice, "", "kept", "new").Warning; got != "" {
			t.Errorf("the version after that: %s", got)
		}
	})
}
