package cluster_test

import (
	"bytes"
	"fmt"
	"html"
	"image"
	"image/jpeg"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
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
func awaitVersions(t testing.TB, p *daemontest.Peer, k cid.Cid, n int) (versions []cluster.Version) {
	t.Helper()
	kubotest.Eventually(t, time.Minute, "the peer knows all versions", func() (err error) {
		if versions, err = client.Call(t.Context(), p, cluster.ListVersions, cluster.VersionQuery{CID: k}); err == nil && len(versions) != n {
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
			return fmt.Errorf("%+v, %w", l, err)
		}
		return nil
	})
}

func expectFiles(t *testing.T, p *daemontest.Peer, k cid.Cid, want string) {
	t.Helper()
	page, err := client.Call(t.Context(), p, cluster.ListFolder, cluster.FolderQuery{CID: k, Search: "."})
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
	made, err := p.AddToFolder(t.Context(), api.FolderChange{CID: k, Path: path}, daemontest.NamedFiles(names...))
	if err != nil {
		t.Errorf("add %q: %v", names, err)
		return k
	}
	return cid.MustParse(made.CID)
}

func TestChangeAFolderThatAnotherMemberHolds(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "give": "100MB", "tracker.reserve": "0"})
	kubo := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "give": "100MB", "tracker.reserve": "0"})
	for i, holder := range []*daemontest.Peer{embedded, kubo} {
		other, own := []*daemontest.Peer{kubo, embedded}[i], fmt.Sprint("a-file-in-two-blocks.", i)
		first := addAlbum(t, own, files.NewMapDirectory(map[string]files.Node{"d": daemontest.NamedFiles(own, "b.jpg")}), holder)
		awaitVersions(t, other, first, 1)
		second := addTo(t, other, first, "d", "c.jpg")
		awaitCopy(t, other, second) // the only copy so far
		awaitCopy(t, holder, second)
		third, err := client.Call(t.Context(), holder, cluster.RemoveFromFolder, api.FolderChange{CID: first, Path: "d/b.jpg"})
		if err != nil {
			t.Fatal(err)
		}

		awaitVersions(t, other, first, 3)
		expectFiles(t, other, cid.MustParse(third.CID), "d/"+own+" d/c.jpg")
		expectFiles(t, other, first, "d/"+own+" d/b.jpg")
		awaitCopy(t, holder, first)

		change := func(e api.Endpoint[api.FolderChange, api.NewVersion], k cid.Cid, path string) cid.Cid {
			t.Helper()
			made, err := client.Call(t.Context(), other, e, api.FolderChange{CID: k, Path: path})
			if err != nil {
				t.Fatal(err)
			}
			return cid.MustParse(made.CID)
		}

		fourth := change(cluster.RestoreFile, first, "d/b.jpg")
		expectFiles(t, other, fourth, "d/"+own+" d/b.jpg d/c.jpg") // the file that was added later stays
		change(cluster.RemoveFromFolder, fourth, "d/c.jpg")
		change(cluster.RestoreFile, fourth, "d/c.jpg")
		if slices.ContainsFunc(awaitVersions(t, other, first, 3), func(v cluster.Version) bool { return v.Conflict }) {
			t.Error("returning to the same files twice looks like concurrent changes")
		}

		addTo(t, other, fourth, "", own)
		change(cluster.RemoveFromFolder, fourth, "d")
		expectFiles(t, other, change(cluster.RestoreFile, first, "d/b.jpg"), own+" d/b.jpg") // its folder returns, too
	}
}

func TestMoveInAFolderThatAnotherMemberHolds(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "100MB", "tracker.reserve": "0"})
	kubo := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "give": "100MB", "tracker.reserve": "0"})
	for i, holder := range []*daemontest.Peer{embedded, kubo} {
		other, own := []*daemontest.Peer{kubo, embedded}[i], fmt.Sprint("a.", i)
		first := addAlbum(t, own, files.NewMapDirectory(map[string]files.Node{"d": daemontest.NamedFiles(own, "b.jpg")}), holder)
		awaitVersions(t, other, first, 1)
		move := func(q cluster.MoveQuery) (api.NewVersion, error) {
			q.CID = first
			return client.Call(t.Context(), other, cluster.MoveInFolder, q)
		}
		daemontest.Must(client.Call(t.Context(), other, cluster.MakeFolder, cluster.NewFolderQuery{CID: first, Name: "e"}))
		daemontest.Must(move(cluster.MoveQuery{Path: "d/b.jpg", Into: new(""), Name: new("c #1?.jpg")}))
		last := cid.MustParse(daemontest.Must(move(cluster.MoveQuery{Path: "d", Into: new("e")})).CID)
		awaitVersions(t, holder, first, 4)
		awaitCopy(t, holder, last)
		expectFiles(t, holder, last, "c #1?.jpg e/d/"+own)
		expectFiles(t, holder, first, "d/"+own+" d/b.jpg")

		for _, q := range []cluster.MoveQuery{{}, {Path: "d/.."}, {Path: "d", Into: new("..")}, {Path: "d", Into: new("d")}, {Path: "d", Name: new("")}, {Path: "d", Name: new("e/f")}} {
			if _, err := move(q); pinset.KindOf(err) != pinset.KindInvalid {
				t.Errorf("move %+v: %v", q, err)
			}
		}

		if _, err := client.Call(t.Context(), other, cluster.MakeFolder, cluster.NewFolderQuery{CID: first, Name: "e"}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("a folder in place of another one: %v", err)
		}
	}
}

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

		a.Daemon.Cut(b.ID(t))
		b.Daemon.Cut(a.ID(t))
		addTo(t, a, common, "", "5.jpg")
		time.Sleep(time.Minute)
		if _, err := client.Call(t.Context(), b, cluster.RemoveFromFolder, api.FolderChange{CID: common, Path: "1.jpg"}); err != nil {
			t.Fatal(err)
		}

		a.Daemon.Heal()
		b.Daemon.Heal()
		time.Sleep(time.Minute)
		versions := awaitVersions(t, b, first, 5)
		for _, v := range versions[3:] {
			if _, err := a.Unpin(t.Context(), pinset.Removal{CID: v.Pin.CID}); pinset.KindOf(err) != pinset.KindConflict {
				t.Errorf("removing one side of a conflict: %v", err)
			}
		}
		if _, err := client.Call(t.Context(), a, cluster.RestoreVersion, cluster.RestoreQuery{CID: first, Over: versions[4].Pin.CID.String()}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("restoring a version over a conflict: %v", err)
		}

		// Neither side has removed the file of the other one.
		for _, v := range daemontest.Must(client.Call(t.Context(), a, cluster.ListFileVersions, cluster.FileQuery{CID: first, Path: "5.jpg"})) {
			if v.Change != "absent" && v.Change != "added" {
				t.Errorf("5.jpg in version %d: %s", v.Version, v.Change)
			}
		}
		for _, f := range daemontest.Must(client.Call(t.Context(), a, cluster.ListDeleted, cluster.FileQuery{CID: first})).Files {
			if f.File.Name != "1.jpg" {
				t.Errorf("%s counts as deleted", f.File.Name)
			}
		}

		page := daemontest.Must(client.Call(t.Context(), b, overview.ListItems, overview.ItemQuery{Search: "Photos", Limit: 10}))
		if !slices.ContainsFunc(page.Items, func(it overview.Item) bool { return it.Conflict }) {
			t.Errorf("the list shows no conflict: %+v", page.Items)
		}

		apart := versions[3]
		merged, err := client.Call(t.Context(), b, cluster.MergeVersion, cluster.MergeQuery{CID: apart.Pin.CID})
		if !apart.Conflict || err != nil {
			t.Fatalf("%+v, %v", apart, err)
		}
		if slices.ContainsFunc(awaitVersions(t, a, first, 6), func(v cluster.Version) bool { return v.Conflict }) {
			t.Error("a version is still apart")
		}

		expectFiles(t, a, cid.MustParse(merged.CID), "2.jpg 3.jpg 4.jpg 5.jpg")

		if _, err := client.Call(t.Context(), a, cluster.RestoreVersion, cluster.RestoreQuery{CID: first, Over: common.String()}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("undoing a change that the user has not seen: %v", err)
		}
		_, err = client.Call(t.Context(), a, cluster.RestoreVersion, cluster.RestoreQuery{CID: first, Over: merged.CID})
		if newest := awaitVersions(t, a, first, 6)[5]; err != nil || newest.Pin.CID != first {
			t.Errorf("the newest version is %s, want %s: %v", newest.Pin.CID, first, err)
		}
	})
}

// An older version that becomes the newest one again is the model for all later ones.
func TestReturningToAnOlderVersionKeepsTheItemAsLongAsBefore(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a, ctx := r.Join(nil), t.Context()
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg"), a)
		change := func(k cid.Cid, expiry time.Time, copies int) {
			_, _, err := a.Daemon.Cluster().ChangePin(ctx, k, "", func(p pinset.Pin, _ bool) (pinset.Pin, error) {
				p.ExpireAt, p.Replication.Max = expiry, copies
				return p, nil
			})
			daemontest.NoError(t, err)
		}

		expectFirst := func(after string, versions, copies int) {
			all := awaitVersions(t, a, first, versions)
			if p := all[versions-1].Pin; p.CID != first || !p.ExpireAt.IsZero() || p.Replication.Max != copies {
				t.Errorf("after %s, the newest version is %s, with %d copies until %v", after, p.CID, p.Replication.Max, p.ExpireAt)
			}
			if slices.ContainsFunc(all, func(v cluster.Version) bool { return v.Conflict }) {
				t.Errorf("after %s, a version is apart", after)
			}
		}

		second := addTo(t, a, first, "", "2.jpg")
		change(second, time.Now().Add(time.Hour), 1)
		daemontest.Must(client.Call(ctx, a, cluster.RemoveFromFolder, api.FolderChange{CID: second, Path: "2.jpg"}))
		expectFirst("a removal", 2, 1)

		third := addTo(t, a, first, "", "3.jpg")
		change(first, time.Now().Add(time.Hour), 1)
		change(third, time.Time{}, 3)
		daemontest.Must(client.Call(ctx, a, cluster.RestoreVersion, cluster.RestoreQuery{CID: first, Over: third.String()}))
		expectFirst("an undo", 3, 3)
	})
}

func TestRestoredVersionWhoseNumberIsTakenIsInConflict(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a, ctx := r.Join(nil), t.Context()
		first := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg"), a)
		removed := daemontest.Must(a.Unpin(ctx, pinset.Removal{CID: addTo(t, a, first, "", "2.jpg")})).Pin
		addTo(t, a, addTo(t, a, first, "", "3.jpg"), "", "4.jpg")

		daemontest.Must(a.Daemon.Cluster().Repin(ctx, []pinset.Pin{removed}))
		for _, v := range awaitVersions(t, a, first, 4) {
			if v.Conflict != (v.Pin.CID == removed.CID) {
				t.Errorf("version %d, %s: conflict is %t", v.Pin.Number, v.Pin.CID, v.Conflict)
			}
		}
	})
}

func TestChangingAFolderLeavesItemsWithTheSameData(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		a, ctx := r.Join(nil), t.Context()
		root, twin := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg"), a), addAlbum(t, "Twin", daemontest.NamedFiles("2.jpg"), a)
		second, err := a.PinWith(ctx, root.String(), url.Values{"name": {"Copy"}, "separate": {"true"}})
		daemontest.NoError(t, err)
		expect := func(k cid.Cid, owner, name string, want int) {
			t.Helper()
			versions, err := client.Call(ctx, a, cluster.ListVersions, cluster.VersionQuery{CID: k, Owner: &owner})
			if err != nil || len(versions) != want || versions[0].Pin.Name != name {
				t.Errorf("%s has the versions %v, want %d: %v", name, versions, want, err)
			}
		}

		_, err = a.AddToFolder(ctx, api.FolderChange{CID: root, Owner: second.Pin.Owner}, daemontest.NamedFiles("3.jpg"))
		daemontest.NoError(t, err)
		expect(root, "", "Photos", 1)
		made, err := client.Call(ctx, a, cluster.RemoveFromFolder, api.FolderChange{CID: root, Path: "1.jpg"})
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
		root, twin := addAlbum(t, "Photos", daemontest.NamedFiles("1.jpg", "2.jpg", large), a), addAlbum(t, "Twin", daemontest.NamedFiles("2.jpg", large), a)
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
			if _, err := client.Call(t.Context(), row.p, cluster.RemoveFromFolder, api.FolderChange{CID: row.k, Path: "1.jpg"}); err == nil || !strings.Contains(err.Error(), row.says) {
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

// BenchmarkFirstThumbnails measures the time from the request for the page of a folder with 10,000
// photos until its first thumbnail, and its first five, have arrived. No cache is warm. The photos
// on the first page have 12 megapixels. Run it with -benchtime 1x.
func BenchmarkFirstThumbnails(b *testing.B) {
	picture := image.NewYCbCr(image.Rect(0, 0, 4000, 3000), image.YCbCrSubsampleRatio420)
	for i, n := range daemontest.Noise(1, len(picture.Y)) {
		picture.Y[i] = byte(i%4000/20) + n%24
	}

	var photo bytes.Buffer
	if err := jpeg.Encode(&photo, picture, &jpeg.Options{Quality: 85}); err != nil {
		b.Fatal(err)
	}

	for _, node := range []string{"embedded", "kubo"} {
		b.Run(node, func(b *testing.B) {
			r := daemontest.NewOverTCP(b, 0, nil)
			r.World = nil
			set := map[string]string{"ipfs.node": node, "give": "1GB", "tracker.reserve": "0", "api.listen": "127.0.0.1:0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0"}
			if node == "kubo" {
				set["ipfs.api"] = kubotest.Start(b).API
			}

			holder := r.Join(set)
			other := r.Join(map[string]string{"ipfs.node": "embedded", "give": "1GB", "tracker.reserve": "0", "api.listen": "127.0.0.1:0", "ipfs.listen": "/ip4/127.0.0.1/tcp/0"})
			photos := map[string]files.Node{}
			for i := range 10_000 {
				content := io.Reader(strings.NewReader(fmt.Sprint(i)))
				if i < 60 {
					content = io.MultiReader(bytes.NewReader(photo.Bytes()), content)
				}
				photos[fmt.Sprintf("IMG_%05d.jpg", i)] = files.NewReaderFile(content)
			}

			root := addAlbum(b, "Photos", files.NewMapDirectory(photos), holder)
			for name, p := range map[string]*daemontest.Peer{"holder": holder, "other": other} {
				kubotest.Eventually(b, time.Minute, "the page knows the copy", func() error {
					if it, err := client.Call(b.Context(), p, overview.GetItem, overview.OneItem{CID: root}); err != nil || len(it.Holders) == 0 {
						return fmt.Errorf("%+v, %w", it, err)
					}
					return nil
				})
				page, first, five := timeThumbnails(b, p, root)
				b.ReportMetric(page.Seconds(), "s-page-"+name)
				b.ReportMetric(first.Seconds(), "s-first-"+name)
				b.ReportMetric(five.Seconds(), "s-five-"+name)
			}
		})
	}
}

// timeThumbnails loads the page of an item, and then five thumbnails at once, as a browser does.
func timeThumbnails(b *testing.B, p *daemontest.Peer, root cid.Cid) (page, first, five time.Duration) {
	jar, _ := cookiejar.New(nil)
	get := func(address string) (*http.Response, []byte) {
		resp, err := (&http.Client{Jar: jar}).Get(address)
		if err != nil {
			panic(err)
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return resp, body
	}

	links, err := p.LoginLinks(b.Context())
	if err != nil {
		b.Fatal(err)
	}

	login, _ := get(links[0])
	home, began := login.Request.URL, time.Now()
	_, body := get(home.JoinPath("web/items", root.String()).String())
	page = time.Since(began)
	sources := regexp.MustCompile(`<img src="([^"]+)"`).FindAllSubmatch(body, 5)
	if len(sources) < 5 {
		b.Fatalf("the page has no thumbnails: %s", body)
	}

	arrived := make(chan time.Duration)
	for _, source := range sources {
		go func() {
			if resp, _ := get("http://" + home.Host + html.UnescapeString(string(source[1]))); resp.Header.Get("Content-Type") != "image/jpeg" {
				b.Errorf("%s is no thumbnail", source[1])
			}
			arrived <- time.Since(began)
		}()
	}

	first = <-arrived
	for range 4 {
		five = <-arrived
	}
	return page, first, five
}
