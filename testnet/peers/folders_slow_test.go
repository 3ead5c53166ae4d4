//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"html"
	"image"
	"image/jpeg"
	"io"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestChangeAFolderThatAnotherMemberHolds(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "give": "100MB", "tracker.reserve": "0"})
	kubo := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "give": "100MB", "tracker.reserve": "0"})
	for i, holder := range []*daemontest.Peer{embedded, kubo} {
		other := []*daemontest.Peer{kubo, embedded}[i]
		own := fmt.Sprint("a-file-in-two-blocks.", i)
		first := addAlbum(t, own, files.NewMapDirectory(map[string]files.Node{"d": daemontest.NamedFiles(own, "b.jpg")}), holder)
		awaitVersions(t, other, first, 1)
		second := addTo(t, other, first, "d", "c.jpg")
		awaitCopy(t, other, second) // the only copy so far
		awaitCopy(t, holder, second)
		third, err := holder.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: first, Path: "d/b.jpg"})
		if err != nil {
			t.Fatal(err)
		}

		awaitVersions(t, other, first, 3)
		expectFiles(t, other, cid.MustParse(third.CID), "d/"+own+" d/c.jpg")
		expectFiles(t, other, first, "d/"+own+" d/b.jpg")
		awaitCopy(t, holder, first)

		restore := func(k cid.Cid, path string) cid.Cid {
			t.Helper()
			made, err := other.Call(t.Context(), folders.RestoreFile, api.FolderChange{CID: k, Path: path})
			if err != nil {
				t.Fatal(err)
			}
			return cid.MustParse(made.CID)
		}

		remove := func(k cid.Cid, path string) {
			daemontest.Must(other.Call(t.Context(), folders.RemoveFromFolder, folders.RemoveQuery{CID: k, Path: path}))
		}

		fourth := restore(first, "d/b.jpg")
		expectFiles(t, other, fourth, "d/"+own+" d/b.jpg d/c.jpg") // the file that was added later stays
		remove(fourth, "d/c.jpg")
		restore(fourth, "d/c.jpg")
		if slices.ContainsFunc(awaitVersions(t, other, first, 3), func(v items.Version) bool { return v.Conflict }) {
			t.Error("returning to the same files twice looks like concurrent changes")
		}

		addTo(t, other, fourth, "", own)
		remove(fourth, "d")
		expectFiles(t, other, restore(first, "d/b.jpg"), own+" d/b.jpg") // its folder returns, too
	}
}

func TestMoveInAFolderThatAnotherMemberHolds(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	embedded := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "give": "100MB", "tracker.reserve": "0"})
	kubo := r.Join(map[string]string{"ipfs.node": "kubo", "ipfs.api": kubotest.Start(t).API, "give": "100MB", "tracker.reserve": "0"})
	for i, holder := range []*daemontest.Peer{embedded, kubo} {
		other := []*daemontest.Peer{kubo, embedded}[i]
		own := fmt.Sprint("a.", i)
		first := addAlbum(t, own, files.NewMapDirectory(map[string]files.Node{"d": daemontest.NamedFiles(own, "b.jpg")}), holder)
		awaitVersions(t, other, first, 1)
		move := func(q folders.MoveQuery) (api.NewVersion, error) {
			q.CID = first
			return other.Call(t.Context(), folders.MoveInFolder, q)
		}
		daemontest.Must(other.Call(t.Context(), folders.MakeFolder, folders.NewFolderQuery{CID: first, Name: "e"}))
		daemontest.Must(move(folders.MoveQuery{Path: "d/b.jpg", Into: new(""), Name: new("c #1?.jpg")}))
		last := cid.MustParse(daemontest.Must(move(folders.MoveQuery{Path: "d", Into: new("e")})).CID)
		awaitVersions(t, holder, first, 4)
		awaitCopy(t, holder, last)
		expectFiles(t, holder, last, "c #1?.jpg e/d/"+own)
		expectFiles(t, holder, first, "d/"+own+" d/b.jpg")

		for _, q := range []folders.MoveQuery{{}, {Path: "d/.."}, {Path: "d", Into: new("..")}, {Path: "d", Into: new("d")}, {Path: "d", Name: new("")}, {Path: "d", Name: new("e/f")}} {
			if _, err := move(q); pinset.KindOf(err) != pinset.KindInvalid {
				t.Errorf("move %+v: %v", q, err)
			}
		}

		if _, err := other.Call(t.Context(), folders.MakeFolder, folders.NewFolderQuery{CID: first, Name: "e"}); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("a folder in place of another one: %v", err)
		}
	}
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
					if it, err := p.Call(b.Context(), overview.GetItem, overview.OneItem{CID: root}); err != nil || len(it.Holders) == 0 {
						return fmt.Errorf("item = %+v, want a holder: %w", it, err)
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
	home := login.Request.URL
	began := time.Now()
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
