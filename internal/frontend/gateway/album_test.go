package gateway

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"image"
	"image/color"
	"image/jpeg"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	"github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/image/tiff"

	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// visitor is a stranger's browser that opens a page.
func visitor(r *http.Request, rules *httpserver.Rules) {
	stranger(r, rules)
	r.Header.Set("Accept", "text/html,application/xhtml+xml,*/*;q=0.8")
}

func gradient(blue uint8) image.Image {
	p := image.NewRGBA(image.Rect(0, 0, 240, 160))
	for i := range 240 * 160 {
		p.Set(i%240, i/240, color.RGBA{uint8(i % 240), uint8(i / 240), blue, 255})
	}
	return p
}

func (s *site) photo(blue uint8) cid.Cid {
	var out bytes.Buffer
	_ = jpeg.Encode(&out, gradient(blue), nil)
	return s.file(out.String())
}

func (s *site) scan() cid.Cid {
	var out bytes.Buffer
	_ = tiff.Encode(&out, gradient(128), nil)
	return s.file(out.String())
}

// joined returns a file that consists of several blocks.
func (s *site) joined(pieces ...cid.Cid) cid.Cid {
	sizes := unixfs.NewFSNode(unixfs.TFile)
	node := new(merkledag.ProtoNode)
	for _, piece := range pieces {
		sizes.AddBlockSize(uint64(len(s.data[piece])))
		_ = node.AddRawLink("", &ipld.Link{Cid: piece})
	}
	data, _ := sizes.GetBytes()
	node.SetData(data)
	return s.store(node)
}

// sizedFolder is like folder, and also stores the size of each entry.
func (s *site) sizedFolder(entries map[string]cid.Cid) cid.Cid {
	dir := unixfs.EmptyDirNode()
	for name, c := range entries {
		_ = dir.AddRawLink(name, &ipld.Link{Cid: c, Size: uint64(len(s.data[c]))})
	}
	return s.store(dir)
}

// shareAlbum pins "Family" with a secret photo and the folder "Summer", and shares only that folder.
func (s *site) shareAlbum(entries map[string]cid.Cid) (link Share, family, secret cid.Cid) {
	secret = s.photo(1)
	family = s.folder(map[string]cid.Cid{"Summer": s.sizedFolder(entries), "secret.jpg": secret})
	s.pins[family] = pinset.Pin{CID: family, Name: "Family", Mode: pinset.Recursive}
	return s.share(family.String()+"/Summer", 3600), family, secret
}

func unzip(t *testing.T, data []byte) map[string]string {
	t.Helper()
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		t.Fatal(err)
	}

	files := map[string]string{}
	for _, f := range archive.File {
		r, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		files[f.Name] = string(content)
	}
	return files
}

var anyCID = regexp.MustCompile(`\b(baf[a-z2-7]{50}|Qm\w{44})`)

func TestAlbumNamesNeitherHashesNorTheFolderAroundIt(t *testing.T) {
	s := newSite(t)
	link, _, _ := s.shareAlbum(map[string]cid.Cid{"a.jpg": s.photo(0), "more": s.holiday})
	for below, status := range map[string]int{"": 200, "?view=a.jpg": 200, "more/": 200, "more/?view=diary.txt": 200, "none/": 404, "?view=none": 404} {
		page := s.expect(visitor, link.Path+below, status, "<!doctype html>").Body.String()
		if anyCID.MatchString(page) || strings.Contains(page, "Family") {
			t.Errorf("%q tells too much: %s", below, page[strings.Index(page, "<body"):])
		}
	}
	s.pins[s.holiday] = pinset.Pin{CID: s.holiday, Mode: pinset.Recursive}
	s.expect(visitor, s.share(s.holiday.String(), 0).Path, 200, "<title>Shared files</title>")
}

func TestAlbumReachesNothingOutsideTheShare(t *testing.T) {
	s := newSite(t)
	link, family, secret := s.shareAlbum(map[string]cid.Cid{"beach.txt": s.beach, "..": s.beach, "../" + s.private.String(): s.beach})
	s.expect(member, at(family, "/secret.jpg"), 200, "") // what members have read gives strangers nothing
	own := s.share(family.String()+"/secret.jpg", 0)
	s.expect(stranger, "/share/"+own.CID.String()+"?album=thumbnail", 200, "") // nor does a cached thumbnail
	if err := s.RemoveShare(t.Context(), own.CID); err != nil {
		t.Fatal(err)
	}

	for _, outside := range []string{secret.String(), s.private.String(), family.String() + "/", family.String() + "/secret.jpg", "secret.jpg"} {
		for _, start := range []string{"/ipfs/", link.Path, link.Path + "../", link.Path + "%2e%2e%2f"} {
			for _, query := range []string{"", "?album=thumbnail", "?album=picture", "?album=zip", "?album=file", "?view=secret.jpg"} {
				w := httptest.NewRecorder()
				r := httptest.NewRequest("GET", start+outside+query, nil)
				r.Header.Set("Accept", "text/html")
				s.newHandler(httpserver.Rules{Remote: true}).ServeHTTP(w, r)
				if w.Code != 404 && w.Code != 400 {
					t.Errorf("%s: status = %d, want 404 or 400", r.URL, w.Code)
				}
			}
		}
		s.expect(visitor, link.Path+"?view="+url.QueryEscape("../"+outside)+"/", 404, "no such file")
	}

	files := unzip(t, s.expect(stranger, link.Path+"?album=zip", 200, "").Body.Bytes())
	for name, content := range files {
		isOwn := content == "sand and sea" || name == "Summer/" || strings.HasPrefix(name, "CHANGED")
		if !isOwn || slices.Contains(strings.Split(name, "/"), "..") {
			t.Errorf("the ZIP file has %q with %q", name, content)
		}
	}
}

func TestAlbumEndsWithItsLink(t *testing.T) {
	s := newSite(t)
	link, _, _ := s.shareAlbum(map[string]cid.Cid{"a.jpg": s.photo(0), "b.tif": s.scan()})
	parts := []string{"", "?view=a.jpg", "a.jpg?album=thumbnail", "b.tif?album=picture", "?album=zip"}
	for _, part := range parts {
		before := s.charged
		w := s.expect(visitor, link.Path+part, 200, "")
		if s.charged-before < w.Body.Len() || w.Header().Get("Cache-Control") != "private, no-store" {
			t.Errorf("%q: counted %d of %d bytes, and the header is %v", part, s.charged-before, w.Body.Len(), w.Header())
		}
	}

	if err := s.RemoveShare(t.Context(), link.CID); err != nil {
		t.Fatal(err)
	}
	for _, part := range parts {
		s.expect(visitor, link.Path+part, 404, notServed)
	}
}

func TestOnlyBrowsersWithALinkGetAnAlbum(t *testing.T) {
	s := newSite(t)
	isAlbum := func(who reader, path string) bool {
		return strings.Contains(s.expect(who, path, 200, "").Body.String(), "/* An album */")
	}
	s.policy.Public = true
	if isAlbum(visitor, at(s.holiday, "/")) {
		t.Error("a pin that is not shared is an album")
	}

	link := s.share(s.holiday.String(), 0)
	if !isAlbum(visitor, link.Path) {
		t.Error("a share in a public cluster is no album")
	}
	if isAlbum(stranger, link.Path) || isAlbum(visitor, link.Path+"?download=true") || isAlbum(visitor, link.Path+"beach.txt") {
		t.Error("a program gets an album")
	}
}

func TestSharedWebsiteIsNoAlbum(t *testing.T) {
	s := newSite(t)
	pages := map[string]cid.Cid{"index.html": s.file("<p>welcome"), "files": s.holiday}
	link, _, _ := s.shareAlbum(pages)
	s.expect(visitor, link.Path, 200, "<p>welcome")
	s.expect(visitor, link.Path+"?album=zip&view=1", 200, "<p>welcome")
	s.expect(visitor, link.Path+"files/", 200, `href="./beach.txt"`)

	link, _, _ = s.shareAlbum(map[string]cid.Cid{"site": s.folder(pages)})
	s.expect(visitor, link.Path, 200, "Download all")
	s.expect(visitor, link.Path+"site/", 200, "<p>welcome")
}

func TestAlbumGivesErrorsForMissingData(t *testing.T) {
	s := newSite(t)
	piece := s.file(strings.Repeat("x", 1<<20))
	last := s.file("the end")
	photo := s.photo(0)
	link, _, _ := s.shareAlbum(map[string]cid.Cid{"a.jpg": photo, "more": s.holiday,
		"small":  s.folder(map[string]cid.Cid{"a.txt": s.joined(s.beach, last)}),
		"zlarge": s.folder(map[string]cid.Cid{"a.bin": s.joined(append(slices.Repeat([]cid.Cid{piece}, 9), last)...)})})
	files := unzip(t, s.expect(stranger, link.Path+"?album=zip", 200, "").Body.Bytes())
	if len(files) != 9 || files["Summer/small/a.txt"] != "sand and seathe end" || len(files["Summer/zlarge/a.bin"]) != 9<<20+7 {
		t.Errorf("the ZIP file has %q", slices.Sorted(maps.Keys(files)))
	}

	delete(s.data, last)
	delete(s.data, photo)
	delete(s.data, s.holiday)
	s.expect(visitor, link.Path, 200, "<small>missing</small>")
	s.expect(visitor, link.Path+"a.jpg?album=thumbnail", 504, "<svg")
	for _, part := range []string{"more/", "?view=more", "small/?view=a.txt", "small/?album=zip", "?album=zip"} {
		w := s.expect(visitor, link.Path+part, 504, "Try again later")
		if saved := w.Header().Get("Content-Disposition"); saved != "" {
			t.Errorf("%q: the browser saves the error as %s", part, saved)
		}
	}

	server := httptest.NewServer(s.newHandler(httpserver.Rules{Remote: true}))
	defer server.Close()
	resp, err := http.Get(server.URL + link.Path + "zlarge/?album=zip")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	if n, err := io.Copy(io.Discard, resp.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the download has ended after %d bytes with %v", n, err)
	}
}

// largeFolder returns a folder with several blocks, whose files are called 0.txt, 1.txt and so on.
func (s *site) largeFolder(files int) cid.Cid {
	ctx := s.t.Context()
	dag := mdtest.Mock()
	shard, _ := hamt.NewShard(dag, 256)
	for i := range files {
		_ = shard.SetLink(ctx, fmt.Sprintf("%d.txt", i), &ipld.Link{Cid: s.beach, Size: 12})
	}

	root, err := shard.Node()
	if err != nil {
		s.t.Fatal(err)
	}

	for queue := []ipld.Node{root}; len(queue) > 0; queue = queue[1:] {
		s.store(queue[0])
		for _, l := range queue[0].Links() {
			if node, err := dag.Get(ctx, l.Cid); err == nil {
				queue = append(queue, node)
			}
		}
	}
	return pinset.V1(root.Cid())
}

func TestLargeAlbumHasPagesAndALimit(t *testing.T) {
	s := newSite(t)
	large := s.largeFolder(1000)
	link, _, _ := s.shareAlbum(map[string]cid.Cid{"large": large})
	a := &album{v: &visit{g: s.Gateway}}
	var err error
	for _, err = range a.newReader(errAway, 500).List(t.Context(), large.String()) {
	}

	if status, _ := explain(err); status != http.StatusForbidden {
		t.Errorf("a listing beyond the limit ends with %v", err)
	}
	s.expect(visitor, link.Path+"large/", 200, `href="?offset=60"`)
	s.expect(visitor, link.Path+"large/?offset=960", 200, "961 to 1,000 of 1,000")
	s.expect(visitor, link.Path+"large/?view=59.txt", 200, `href="?view=60.txt"`)
	s.expect(visitor, link.Path+"large/?view=60.txt", 200, `href="?offset=60#`)
}
