package dav

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/boxo/ipld/merkledag"
	boxofs "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/boxo/ipld/unixfs/hamt"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// world is a Server with pins and blocks in memory.
type world struct {
	t      *testing.T
	server *Server
	store  ds.Datastore
	token  string

	mu      sync.Mutex
	pins    []pinset.Pin
	changes byte
	scans   int // how often all pins were read
	blocks  map[cid.Cid][]byte
	fetched int // in bytes
}

var grants = map[string]httpserver.Grant{
	"dav":   {Scopes: []pinset.Scope{pinset.ScopeDAV}},
	"alice": {Scopes: []pinset.Scope{pinset.ScopeDAV}, Owner: "alice"},
	"read":  {Scopes: []pinset.Scope{pinset.ScopeRead}},
	"psa":   {Scopes: []pinset.Scope{pinset.ScopePSA}, Owner: "alice"},
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, store: ds.NewMapDatastore(), token: "dav", blocks: map[cid.Cid][]byte{}}
	w.restart()
	return w
}

func (w *world) restart() {
	w.server = New(Config{
		State: w, Store: w.store, NoteRead: func(string) {}, Log: slog.New(slog.DiscardHandler),
		Reader: func(context.Context, cid.Cid) ipld.DAGService { return unixfs.NewReader(1, w.block) },
		Authorise: func(_ context.Context, token string) (httpserver.Grant, error) {
			if g, ok := grants[token]; ok {
				return g, nil
			}
			return httpserver.Grant{}, errors.New("unknown token")
		},
	})
}

func (w *world) block(_ context.Context, k cid.Cid) ([]byte, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	data, ok := w.blocks[pinset.V1(k)]
	if !ok {
		return nil, pinset.NotFound("%w: no member has block %s", pinset.ErrMissing, k)
	}
	w.fetched += len(data)
	return data, nil
}

func (w *world) Summary() pinset.StateSummary {
	return pinset.StateSummary{Digest: [32]byte{w.changes}}
}

func (w *world) SizedPins(context.Context, string) iter.Seq2[pinset.Pin, error] {
	w.scans++
	return func(yield func(pinset.Pin, error) bool) {
		for _, p := range w.pins {
			if !yield(p, nil) {
				return
			}
		}
	}
}

func day(n int) time.Time { return time.Date(2026, 3, n, 18, 30, 0, 0, time.UTC) }

// pin adds a pin. Those with the same item, other than 0, are versions in the order of their days.
func (w *world) pin(name string, nd ipld.Node, item pinset.ItemID, created int, owner string) {
	size, _ := nd.Size()
	w.setPins(append(w.pins, pinset.Pin{CID: nd.Cid(), Name: name, Item: item, Number: uint64(created), Created: day(created), Owner: owner, Size: size}))
}

func (w *world) setPins(pins []pinset.Pin) {
	w.pins = pins
	w.changes++
	w.server.items.nextRead = time.Time{}
}

func (w *world) put(nd ipld.Node) ipld.Node {
	w.blocks[pinset.V1(nd.Cid())] = nd.RawData()
	return nd
}

func (w *world) lose(nd ipld.Node) { delete(w.blocks, pinset.V1(nd.Cid())) }

func (w *world) raw(data string) ipld.Node { return w.put(merkledag.NewRawNode([]byte(data))) }

// file returns a file that consists of the given ones.
func (w *world) file(parts ...ipld.Node) ipld.Node {
	fsn := boxofs.NewFSNode(boxofs.TFile)
	nd := new(merkledag.ProtoNode)
	for _, p := range parts {
		fsn.AddBlockSize(describeBlock(p).size)
		w.check(nd.AddNodeLink("", p))
	}
	data, err := fsn.GetBytes()
	w.check(err)
	nd.SetData(data)
	return w.put(nd)
}

// folder takes pairs of a name and a node.
func (w *world) folder(pairs ...any) ipld.Node {
	nd := boxofs.EmptyDirNode()
	for pair := range slices.Chunk(pairs, 2) {
		w.check(nd.AddNodeLink(pair[0].(string), pair[1].(ipld.Node)))
	}
	return w.put(nd)
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// aborted is the status of a response whose connection the server has closed.
const aborted = -1

func (w *world) do(method, at string, header ...string) (rec *httptest.ResponseRecorder) {
	r := httptest.NewRequest(method, (&url.URL{Path: Path + at}).EscapedPath(), nil)
	if w.token != "" {
		r.SetBasicAuth("anybody", w.token)
	}

	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	rec = httptest.NewRecorder()
	defer func() {
		if cause := recover(); cause == http.ErrAbortHandler {
			rec.Code = aborted
		} else if cause != nil {
			panic(cause)
		}
	}()

	w.server.Serve(rec, r)
	return rec
}

type property struct {
	Href     string `xml:"href"`
	Size     string `xml:"propstat>prop>getcontentlength"`
	Modified string `xml:"propstat>prop>getlastmodified"`
}

func (w *world) properties(at string) []property {
	w.t.Helper()
	rec := w.do("PROPFIND", at, "Depth", "1")
	if rec.Code != http.StatusMultiStatus {
		w.t.Fatalf("PROPFIND %s: %d %s", at, rec.Code, rec.Body)
	}
	var answer struct {
		Responses []property `xml:"response"`
	}
	w.check(xml.Unmarshal(rec.Body.Bytes(), &answer))
	return answer.Responses[1:]
}

// list returns the names in a folder. Those of folders end with a slash.
func (w *world) list(at string) (names []string) {
	w.t.Helper()
	for _, p := range w.properties(at) {
		href, err := url.PathUnescape(p.Href)
		w.check(err)
		names = append(names, strings.TrimPrefix(href, path.Join(Path, at)+"/"))
	}
	return names
}

func (w *world) wantList(at string, want ...string) {
	w.t.Helper()
	if got := w.list(at); !slices.Equal(got, want) {
		w.t.Errorf("%s has %q, want %q", at, got, want)
	}
}

func (w *world) wantFile(at, want string) {
	w.t.Helper()
	if rec := w.do("GET", at); rec.Code != http.StatusOK || rec.Body.String() != want {
		w.t.Errorf("GET %s: %d %q, want %q", at, rec.Code, rec.Body, want)
	}
}

func (w *world) wantStatus(want int, method, at string, header ...string) {
	w.t.Helper()
	if rec := w.do(method, at, header...); rec.Code != want {
		w.t.Errorf("%s %s %q with token %q: %d %q, want %d", method, at, header, w.token, rec.Code, rec.Body, want)
	}
}

// contents maps the name of each file in a folder to its content.
func (w *world) contents(at string) map[string]string {
	all := map[string]string{}
	for _, name := range w.list(at) {
		if !strings.HasSuffix(name, "/") {
			all[name] = w.do("GET", at+name).Body.String()
		}
	}
	return all
}

func TestTopLevelHasTheNewestVersions(t *testing.T) {
	w := newWorld(t)
	unnamed := w.raw("no name")
	w.pin("photos", w.folder("a.jpg", w.raw("new")), 1, 2, "")
	w.pin("photos", w.folder("a.jpg", w.raw("old")), 1, 1, "")
	w.pin("report.pdf", w.file(w.raw("12"), w.raw("345")), 2, 3, "")
	w.pin("", unnamed, 0, 1, "")
	w.pin("a part", w.raw("part"), 0, 1, pinset.PartOwner+"1")
	w.pin("report.pdf", w.raw("copy for a rule"), 2, 4, pinset.RuleOwner+"1")
	w.wantList("/", ".versions/", unnamed.Cid().String(), "photos/", "report.pdf")
	w.wantList("/.versions", "photos/")
	w.wantList("/.versions/photos", "2026-03-01 18.30.00 photos/")
	w.wantFile("/photos/a.jpg", "new")
	w.wantFile("/.versions/photos/2026-03-01 18.30.00 photos/a.jpg", "old")
	w.wantStatus(404, "GET", "/photos/b.jpg")
	w.wantStatus(404, "GET", "/report.pdf/below")
	top := w.properties("")
	if photos := top[2]; photos.Size != fmt.Sprint(w.pins[0].Size) || photos.Modified != day(2).Format(http.TimeFormat) {
		t.Errorf("the folder: %+v", photos)
	}
	if report := top[3]; report.Size != "5" || report.Modified != day(3).Format(http.TimeFormat) {
		t.Errorf("the file: %+v", report)
	}
}

func TestOtherDataIsACARFile(t *testing.T) {
	w := newWorld(t)
	picture := w.raw("picture")
	data := append([]byte("\xa1\x65image\xd8\x2a\x58\x25\x00"), picture.Cid().Bytes()...)
	k, _ := cid.V1Builder{Codec: cid.DagCBOR, MhType: multihash.SHA2_256}.Sum(data)
	token, err := dagblock.Decode(k, data)
	w.check(err)
	w.pin("token", w.put(token), 1, 1, "")
	album := w.folder("meta", token)
	w.pin("album", album, 2, 1, "")
	w.setPins(append(w.pins, pinset.Pin{CID: album.Cid(), Name: "one block", Item: 3, Mode: pinset.Direct}))

	name := k.String() + ".car"
	w.wantList("/", ".versions/", "album/", "one block/", "token/")
	w.wantList("/token", name)
	whole := w.do("GET", "/token/"+name).Body.String()
	if !strings.Contains(whole, string(data)) || !strings.HasSuffix(whole, "picture") {
		t.Errorf("the CAR file is %q", whole)
	}
	w.wantFile("/album/meta/"+name, whole)
	if got := w.do("GET", "/token/"+name, "Range", "bytes=10-").Body.String(); got != whole[10:] {
		t.Errorf("from byte 10, it is %q", got)
	}

	direct := w.do("GET", "/one block/"+pinset.V1(album.Cid()).String()+".car").Body.String()
	if !strings.HasSuffix(direct, string(album.RawData())) {
		t.Errorf("the CAR file of the direct pin is %q", direct)
	}

	w.lose(picture)
	w.restart()
	w.wantStatus(503, "GET", "/token/"+name)
}

func TestNamesAreDistinctAndStay(t *testing.T) {
	w := newWorld(t)
	for i, name := range []string{"a.txt", "a.txt", "A.TXT", "x/y", "x_y", "..", ".versions"} {
		w.pin(name, w.raw(fmt.Sprint(i)), pinset.ItemID(10-i), 1+i, "")
	}

	want := w.contents("/")
	if len(want) != len(w.pins) || want["a.txt"] != "0" || want["x_y"] != "4" {
		t.Fatalf("the top level has %q", want)
	}

	var second string
	for name, content := range want {
		if content == "1" {
			second = name
		}
	}

	if !strings.HasPrefix(second, "a (") || !strings.HasSuffix(second, ").txt") {
		t.Errorf("the second item is called %q", second)
	}
	w.pin("a.txt", w.raw("0"), 10, 20, "") // a new version, after which the old one expires
	w.pin(second, w.raw("thief"), 30, 1, "")
	for _, removed := range []int{0, len(want) - 1} {
		w.setPins(slices.Delete(w.pins, removed, removed+1))
		w.restart()
		for name, content := range want {
			w.wantFile("/"+name, content)
		}
		delete(want, "a.txt")
	}
	w.wantStatus(404, "GET", "/a.txt")
}

func TestEveryEntryOfAFolderCanBeRead(t *testing.T) {
	w := newWorld(t)
	names := []string{"a b#?%41&<.txt", "日本語", "line\nbreak", "\xff", "Case", "case", "twice", "twice", "twice", "a/b", "..", ".", ""}
	var pairs []any
	for i, name := range names {
		pairs = append(pairs, name, w.raw(fmt.Sprint(i)))
	}

	w.pin("odd", w.folder(append(pairs, "empty", w.raw(""))...), 1, 1, "")
	got := w.contents("/odd/")
	seen := map[string]bool{}
	for _, content := range got {
		seen[content] = true
	}

	if len(seen) != len(names)+1 {
		t.Errorf("the folder has %q", got)
	}
	for i, name := range names[:7] {
		w.wantFile("/odd/"+name, fmt.Sprint(i))
	}
}

func TestOnlyReadingIsAllowed(t *testing.T) {
	w := newWorld(t)
	w.pin("f", w.folder("page.html", w.raw("<script>")), 1, 1, "")
	for _, method := range strings.Fields("PUT POST PATCH DELETE MKCOL COPY MOVE PROPPATCH LOCK UNLOCK") {
		for _, at := range []string{"", "/f", "/f/page.html", "/new"} {
			w.wantStatus(405, method, at)
		}
	}

	w.wantStatus(403, "PROPFIND", "/", "Depth", "infinity")
	w.wantStatus(403, "PROPFIND", "/f")
	w.wantStatus(400, "PROPFIND", "/f", "Depth", "2")
	if h := w.do("OPTIONS", "/").Header(); h.Get("DAV") != "1" || h.Get("Allow") != methods {
		t.Errorf("OPTIONS: %v", h)
	}

	h := w.do("GET", "/f/page.html").Header()
	for name, want := range map[string]string{"Content-Type": "application/octet-stream", "Content-Disposition": "attachment",
		"X-Content-Type-Options": "nosniff", "Content-Security-Policy": "sandbox; default-src 'none'"} {
		if h.Get(name) != want {
			t.Errorf("%s: %q, want %q", name, h.Get(name), want)
		}
	}
}

func TestTokens(t *testing.T) {
	w := newWorld(t)
	w.pin("notes", w.raw("secret, old"), 1, 1, "")
	w.pin("notes", w.raw("secret"), 1, 2, "")
	w.pin("notes", w.raw("of alice"), 1, 3, "alice")
	w.pin("other", w.raw("of bob"), 2, 3, "bob")
	for token, want := range map[string]int{"": 401, "wrong": 401, "psa": 403, "dav": 200, "read": 200, "alice": 404} {
		w.token = token
		w.wantStatus(want, "GET", "/other")
	}

	w.token = "alice"
	w.wantList("/", ".versions/", "notes")
	w.wantList("/.versions")
	w.wantFile("/notes", "of alice")
	w.token = ""
	if w.do("OPTIONS", "/").Header().Get("WWW-Authenticate") == "" {
		t.Error("a client is not asked for a password")
	}
}

func TestMissingDataGivesAnError(t *testing.T) {
	w := newWorld(t)
	first := w.raw("first")
	last := w.raw("last")
	whole := w.folder("x", w.raw("x"))
	short := w.file(w.raw("declared as long")).(*merkledag.ProtoNode).Copy().(*merkledag.ProtoNode)
	w.check(short.SetLinks([]*ipld.Link{{Cid: w.raw("short").Cid()}}))
	w.pin("f", w.folder("begin", w.file(first, w.raw("2")), "end", w.file(w.raw("1"), last), "raw", first, "short", w.put(short)), 1, 1, "")
	w.pin("lost", whole, 2, 1, "")
	w.lose(first)
	w.lose(last)
	w.lose(whole)
	w.wantList("/", ".versions/", "f/", "lost/")
	w.wantList("/f", "begin", "end", "raw", "short")
	w.wantStatus(503, "PROPFIND", "/lost", "Depth", "1")
	w.wantStatus(503, "GET", "/lost/x")
	w.wantStatus(503, "GET", "/f/raw")
	w.wantStatus(503, "GET", "/f/begin")
	w.wantStatus(206, "GET", "/f/begin", "Range", "bytes=5-")
	w.wantStatus(aborted, "GET", "/f/end")
	w.wantStatus(500, "GET", "/f/short")
	w.put(whole)
	w.wantList("/lost", "x")
}

func TestFolderThatLacksABlockIsNotListed(t *testing.T) {
	w := newWorld(t)
	shard, err := hamt.NewShard(unixfs.NewSink(func(nd ipld.Node) error { w.put(nd); return nil }), 16)
	w.check(err)
	for i := range 100 {
		w.check(shard.Set(t.Context(), fmt.Sprint(i), w.raw(fmt.Sprint(i))))
	}

	root, err := shard.Node()
	w.check(err)
	w.pin("large", root, 1, 1, "")
	if n := len(w.list("/large")); n != 100 {
		t.Fatalf("%d entries", n)
	}

	inner := slices.IndexFunc(root.Links(), func(l *ipld.Link) bool { return len(l.Name) == 1 })
	delete(w.blocks, pinset.V1(root.Links()[inner].Cid))
	w.restart()
	w.wantStatus(503, "PROPFIND", "/large", "Depth", "1")
	statuses := map[int]int{}
	for i := range 100 {
		statuses[w.do("GET", fmt.Sprint("/large/", i)).Code]++
	}

	if statuses[200] < 80 || statuses[200]+statuses[503] != 100 {
		t.Errorf("statuses of the files: %v", statuses)
	}
}

func TestListsReadNoContentAndRememberTheItems(t *testing.T) {
	w := newWorld(t)
	content := w.raw(strings.Repeat("x", 100_000))
	w.pin("f", w.folder("raw", content, "in parts", w.file(content, content)), 1, 1, "")
	w.pin("raw", content, 2, 1, "")
	w.list("/")
	w.list("/f")
	first := w.fetched
	w.list("/")
	w.list("/f")
	if first > 1000 || w.fetched != first || w.scans != 2 { // one call of pinset.Items reads them twice
		t.Errorf("fetched %d bytes, then %d more; read all pins %d times", first, w.fetched-first, w.scans)
	}

	w.pin("new", content, 3, 1, "")
	w.wantList("/", ".versions/", "f/", "new", "raw")
}

func TestRanges(t *testing.T) {
	w := newWorld(t)
	const text = "abcdefghijkl"
	inline := w.put(merkledag.NodeWithData(boxofs.FilePBData([]byte("ghi"), 3)))
	w.pin("f", w.file(w.file(w.raw("ab"), w.raw(""), w.raw("cde")), w.raw("f"), w.file(inline, w.file(w.raw("jkl")))), 1, 1, "")
	for from := range len(text) {
		for to := from; to < len(text); to++ {
			if got := w.do("GET", "/f", "Range", fmt.Sprintf("bytes=%d-%d", from, to)).Body.String(); got != text[from:to+1] {
				t.Errorf("bytes %d to %d: %q", from, to, got)
			}
		}
	}

	w.wantStatus(416, "GET", "/f", "Range", "bytes=12-")
	w.wantStatus(200, "GET", "/f", "Range", "bytes=0-1,4-5")
	w.wantStatus(304, "GET", "/f", "If-None-Match", w.do("HEAD", "/f").Header().Get("ETag"))
}

func TestSeekingInAFilmFetchesLittle(t *testing.T) {
	w := newWorld(t)
	data := make([]byte, 1<<20)
	_, err := io.ReadFull(rand.NewChaCha8([32]byte{}), data)
	w.check(err)
	part := w.file(slices.Repeat([]ipld.Node{w.raw(string(data))}, 32)...)
	w.pin("film", w.file(slices.Repeat([]ipld.Node{part}, 32)...), 1, 1, "")
	const at = 700<<20 + 5
	rec := w.do("GET", "/film", "Range", fmt.Sprintf("bytes=%d-%d", at, at+65535))
	if !bytes.Equal(rec.Body.Bytes(), data[5:5+65536]) || w.fetched > 2<<20 {
		t.Errorf("got %d bytes, and fetched %d", rec.Body.Len(), w.fetched)
	}
}

func (*world) CheckPinset() error { return nil }
