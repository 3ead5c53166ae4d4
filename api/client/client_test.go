package client_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/pinset"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func connect(t *testing.T) *client.Client {
	c := client.New(os.Getenv("PINFOLD_API"), "")
	t.Cleanup(func() { c.Close() })
	return c
}

// connectWith returns a client that has only the rights of a new token, and a function that revokes it.
func connectWith(t *testing.T, token api.Token) (_ *client.Client, revoke func()) {
	admin := restclient.New(os.Getenv("PINFOLD_API"), "")
	t.Cleanup(admin.Close)
	made := must(admin.AddToken(t.Context(), token, ""))
	page := must(admin.LoginLinks(t.Context()))[0]

	c := client.New(regexp.MustCompile(`http://[^/]+`).FindString(page), made.Text)
	t.Cleanup(func() { c.Close() })
	return c, func() {
		if err := admin.RevokeToken(t.Context(), made.ID); err != nil {
			t.Fatal(err)
		}
	}
}

func lastError[T any](seq iter.Seq2[T, error]) (last error) {
	for _, last = range seq {
	}
	return last
}

func errorOf[T any](_ T, err error) error { return err }

func TestEachErrorHasOneKind(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	reader, _ := connectWith(t, api.Token{Scopes: []string{"read"}})
	owner, _ := connectWith(t, api.Token{Scopes: []string{"read"}, Owner: "ann"})
	stopped := client.New(filepath.Join(t.TempDir(), "api.sock"), "")
	unpinned := cid.MustParse("bafkqaalb")
	folder := must(c.AddFS(ctx, fstest.MapFS{"a": {}}, client.Options{}))
	broken := errors.New("the tape has torn")

	kinds := []error{client.ErrNotFound, client.ErrUnavailable, client.ErrNotAllowed, client.ErrNoSpace, client.ErrConflict, client.ErrInvalid}
	for name, tc := range map[string]struct{ err, kind, also error }{
		"look up what is not pinned":   {errorOf(c.Lookup(ctx, unpinned)), client.ErrNotFound, fs.ErrNotExist},
		"status of what is not pinned": {errorOf(c.Status(ctx, unpinned)), client.ErrNotFound, fs.ErrNotExist},
		"wait for what is not pinned":  {c.Wait(ctx, unpinned), client.ErrNotFound, fs.ErrNotExist},
		"unpin what is not pinned":     {c.Unpin(ctx, client.Pin{CID: unpinned}), client.ErrNotFound, fs.ErrNotExist},
		"open a name that is missing":  {errorOf(c.FS(ctx, folder).Open("b")), client.ErrNotFound, fs.ErrNotExist},
		"open a name below a file":     {errorOf(c.FS(ctx, folder).Open("a/b")), client.ErrNotFound, fs.ErrNotExist},
		"ask a peer that is off":       {errorOf(stopped.Lookup(ctx, folder)), client.ErrUnavailable, nil},
		"read at a peer that is off":   {errorOf(stopped.FS(ctx, folder).Open("a")), client.ErrUnavailable, nil},
		"pin without the scope":        {reader.Pin(ctx, folder, client.Options{}), client.ErrNotAllowed, fs.ErrPermission},
		"watch with an owner's token":  {lastError(owner.Watch(ctx)), client.ErrNotAllowed, nil},
		"add more than is lent":        {errorOf(c.Add(ctx, bytes.NewReader(noise(30<<20)), client.Options{})), client.ErrNoSpace, nil},
		"add from a broken reader":     {errorOf(c.Add(ctx, iotest.ErrReader(broken), client.Options{})), client.ErrInvalid, broken},
		"add a socket":                 {errorOf(c.AddFS(ctx, fstest.MapFS{"s": {Mode: fs.ModeSocket}}, client.Options{})), client.ErrInvalid, nil},
		"pin no CID":                   {c.Pin(ctx, cid.Undef, client.Options{}), client.ErrInvalid, fs.ErrInvalid},
		"open a folder as a file":      {errorOf(c.Open(ctx, folder)), client.ErrInvalid, nil},
		"a maximum below the minimum":  {c.SetPolicy(ctx, client.Policy{MinCopies: 3, MaxCopies: 2}), client.ErrInvalid, nil},
		"a maximum alone":              {c.SetPolicy(ctx, client.Policy{MaxCopies: 5}), client.ErrInvalid, nil},
		"a minimum beside all members": {c.SetPolicy(ctx, client.Policy{MinCopies: 2, MaxCopies: client.Everywhere}), client.ErrInvalid, nil},
		"a conflict":                   {restclient.Public(pinset.Errorf(pinset.KindConflict, "no")), client.ErrConflict, nil},
		"a mass removal": {restclient.Public(api.NewProblem(pinset.Errorf(pinset.KindRefused, "no").WithCause(pinset.ErrMassRemoval), 0).Err()),
			client.ErrNotAllowed, nil},
	} {
		for _, kind := range kinds {
			if got := errors.Is(tc.err, kind); got != (kind == tc.kind) {
				t.Errorf("%s: errors.Is(%v, %q) = %t", name, tc.err, kind, got)
			}
		}
		if tc.also != nil && !errors.Is(tc.err, tc.also) {
			t.Errorf("%s: %v is not %q", name, tc.err, tc.also)
		}
		if tc.kind != client.ErrNotFound && errors.Is(tc.err, fs.ErrNotExist) {
			t.Errorf("%s: %v says that something does not exist", name, tc.err)
		}
	}
}

// noise returns bytes in which no block repeats.
func noise(size int) []byte {
	data := make([]byte, size)
	for i := range data {
		data[i] = byte(i>>16 ^ i>>8*(i>>18) ^ i)
	}
	return data
}

func TestItemIsAFileSystem(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	want := fstest.MapFS{
		"empty": {}, ".hidden": {Data: []byte("x")}, "a b/100% #1?.txt": {Data: []byte("odd name")}, "a b/ ü ": {Data: []byte("spaces")},
		"nothing inside": {Mode: fs.ModeDir}, "link": {Mode: fs.ModeSymlink, Data: []byte("a b/../.hidden")},
	}
	fsys := c.FS(ctx, must(c.AddFS(ctx, want, client.Options{})))
	if err := fstest.TestFS(fsys, "empty", ".hidden", "a b/100% #1?.txt", "a b/ ü ", "nothing inside", "link"); err != nil {
		t.Error(err)
	}
	if got := must(fs.ReadLink(fsys, "link")); got != "a b/../.hidden" {
		t.Errorf("the link leads to %q", got)
	}

	for name, listed := range map[string]string{"letter.txt": "letter.txt", "": "{cid}", "old/letter.txt": "{cid}", "..": "{cid}"} {
		id := must(c.Add(ctx, strings.NewReader("Dear "+name), client.Options{Name: name}))
		if err := fstest.TestFS(c.FS(ctx, id), strings.Replace(listed, "{cid}", id.String(), 1)); err != nil {
			t.Errorf("a file named %q: %v", name, err)
		}
	}
}

func TestFSFollowsLinksButNeverOutOfTheItem(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	files := fstest.MapFS{"top": {Data: []byte("top")}, "a/b/file": {Data: []byte("deep")}, "a/top": {Data: []byte("middle")}}
	for name, target := range map[string]string{
		"link": "a/b/file", "chain": "./link", "folder": "a/b/", "a/b/up": "../top", "through": "folder/../top", "root": ".",
		"absolute": "/top", "out": "../top", "a/back": "../../a/top", "broken": "nothing", "loop": "loop", "slash": "top/",
	} {
		files[name] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte(target)}
	}
	fsys := c.FS(ctx, must(c.AddFS(ctx, files, client.Options{})))

	for name, want := range map[string]string{
		"link": "deep", "chain": "deep", "folder/file": "deep", "folder/up": "middle", "through": "middle", "root/root/top": "top",
	} {
		if got, err := fs.ReadFile(fsys, name); err != nil || string(got) != want {
			t.Errorf("%s contains %q (%v), want %q", name, got, err, want)
		}
	}
	for name, want := range map[string]error{
		"absolute": fs.ErrNotExist, "out": fs.ErrNotExist, "a/back": fs.ErrNotExist, "root/out": fs.ErrNotExist,
		"broken": fs.ErrNotExist, "slash": fs.ErrNotExist, "link/below": fs.ErrNotExist, "loop": client.ErrInvalid,
	} {
		if _, err := fs.ReadFile(fsys, name); !errors.Is(err, want) {
			t.Errorf("%s: error = %v, want %v", name, err, want)
		}
	}

	if got := must(fs.Stat(fsys, "folder")); got.Name() != "folder" || !got.IsDir() {
		t.Errorf("Stat = %s, want a folder with the name of the link", fs.FormatFileInfo(got))
	}
	if got := must(fs.ReadDir(fsys, "folder")); len(got) != 2 {
		t.Errorf("the linked folder has the entries %v", got)
	}
	if got := must(fs.Lstat(fsys, "folder/up")); got.Mode().Type() != fs.ModeSymlink {
		t.Errorf("Lstat = %s, want a link", fs.FormatFileInfo(got))
	}
	if got := must(fs.ReadLink(fsys, "root/out")); got != "../top" {
		t.Errorf("ReadLink = %q", got)
	}
}

func TestFileWhoseNameIsNotUTF8CanBeRead(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	id := must(c.AddFS(ctx, latin1{fstest.MapFS{"cafe": {Data: []byte("menu")}}}, client.Options{}))

	entries := must(fs.ReadDir(c.FS(ctx, id), "."))
	if len(entries) != 1 || entries[0].Name() != "caf\xe9" {
		t.Fatalf("entries = %q", entries)
	}
	if got := must(fs.ReadFile(c.FS(ctx, id), "caf\xe9")); string(got) != "menu" {
		t.Errorf("content = %q", got)
	}
}

// latin1 gives the one file of a file system the name café, in ISO 8859-1.
type latin1 struct{ files fstest.MapFS }

func (l latin1) Open(name string) (fs.File, error) {
	return l.files.Open(strings.Replace(name, "\xe9", "e", 1))
}

func (l latin1) ReadDir(name string) ([]fs.DirEntry, error) {
	return []fs.DirEntry{latin1Entry{must(l.files.ReadDir(name))[0]}}, nil
}

type latin1Entry struct{ fs.DirEntry }

func (latin1Entry) Name() string { return "caf\xe9" }

func TestAddPinsNothingIfItsReaderBreaks(t *testing.T) {
	c := connect(t)
	half := io.MultiReader(bytes.NewReader(noise(600_000)), iotest.ErrReader(io.ErrUnexpectedEOF))
	if id, err := c.Add(t.Context(), half, client.Options{Name: "half"}); id.Defined() || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("Add = %s, %v; want the reader's error", id, err)
	}
	for p := range c.List(t.Context(), client.Filter{Name: "half"}) {
		t.Errorf("%v is pinned", p)
	}
}

func TestAddEndsWithItsContextAndLeavesItsReaderOpen(t *testing.T) {
	c := connect(t)
	silent, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := c.Add(ctx, silent, client.Options{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error = %v, want the end of the context", err)
	}

	f := must(os.Open("doc.go"))
	must(c.Add(t.Context(), f, client.Options{}))
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

func TestPolicyReadsAsItWasSet(t *testing.T) {
	c := connect(t)
	before := must(c.Policy(t.Context()))
	for _, want := range []client.Policy{
		{MinCopies: client.PerRegion, MaxCopies: client.PerRegion, Trash: time.Hour},
		{MinCopies: client.Everywhere, MaxCopies: client.Everywhere, Trash: 90 * time.Second},
		before,
	} {
		must(0, errors.Join(c.SetPolicy(t.Context(), want), c.SetPolicy(t.Context(), client.Policy{})))
		if got := must(c.Policy(t.Context())); got != want {
			t.Errorf("policy = %+v, want %+v", got, want)
		}
	}
}

// addAsCommand adds a file as `pinfold add` does, which makes versions, and keeps items with equal content apart.
func addAsCommand(t *testing.T, name, content string) {
	whole := restclient.New(os.Getenv("PINFOLD_API"), "")
	defer whole.Close()
	file := files.NewMapDirectory(map[string]files.Node{name: files.NewBytesFile([]byte(content))})
	must(0, lastError(whole.Add(t.Context(), file, url.Values{"from": {name}})))
}

func listed(t *testing.T, c *client.Client, name string) (pins []client.Pin) {
	for p, err := range c.List(t.Context(), client.Filter{Name: name}) {
		pins = append(pins, must(p, err))
	}
	return pins
}

func TestUnpinRemovesTheListedPinAndNotItsTwin(t *testing.T) {
	c := connect(t)
	addAsCommand(t, "twin a", "the same bytes")
	addAsCommand(t, "twin b", "the same bytes")

	must(0, c.Unpin(t.Context(), listed(t, c, "twin b")[0]))
	if left := listed(t, c, "twin *"); len(left) != 1 || left[0].Name != "twin a" {
		t.Errorf("left are %+v, want twin a", left)
	}
}

func TestVersionsShareTheirItem(t *testing.T) {
	c := connect(t)
	addAsCommand(t, "thesis", "first draft")
	first := listed(t, c, "thesis")[0]
	addAsCommand(t, "thesis", "second draft")

	for _, p := range listed(t, c, "thesis") {
		if p.Item != first.Item || p.CID != first.CID && p.Version <= first.Version {
			t.Errorf("%+v is no later version of %+v", p, first)
		}
	}
}

// untilSynced starts a watch, and reads its list.
func untilSynced(t *testing.T, c *client.Client) (next func() (client.Change, error)) {
	pull, stop := iter.Pull2(c.Watch(t.Context()))
	t.Cleanup(stop)
	next = func() (client.Change, error) {
		change, err, _ := pull()
		return change, err
	}

	for !must(next()).Synced {
	}
	return next
}

func TestWatchNamesACIDAsItWasPinned(t *testing.T) {
	c := connect(t)
	next := untilSynced(t, c)
	id := must(c.Add(t.Context(), strings.NewReader("watched"), client.Options{Name: "watched"}))
	v1 := cid.NewCidV1(id.Type(), id.Hash())
	await := func(want cid.Cid, pins int) {
		t.Helper()
		for {
			if change := must(next()); change.CID == want && len(change.Pins) == pins {
				return
			}
		}
	}

	await(id, 1)
	must(0, c.Pin(t.Context(), v1, client.Options{}))
	await(id, 0)
	await(v1, 1)
	must(0, c.Unpin(t.Context(), client.Pin{CID: id}))
	await(v1, 0)
}

func TestWatchEndsWhenItsTokenIsRevoked(t *testing.T) {
	c, revoke := connectWith(t, api.Token{Scopes: []string{"read"}})
	next := untilSynced(t, c)
	revoke()
	secret := must(connect(t).Add(t.Context(), strings.NewReader("after the revocation"), client.Options{}))

	for {
		change, err := next()
		if change.CID == secret || err != nil && !errors.Is(err, client.ErrNotAllowed) {
			t.Fatalf("after the revocation: %+v, %v", change, err)
		}
		if err != nil {
			return
		}
	}
}

func TestWatchOfAStoppedPeerSaysWhyItWasSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		err := lastError(client.New(filepath.Join(t.TempDir(), "api.sock"), "").Watch(ctx))
		if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("error = %v, want the deadline, and that the peer is not available", err)
		}
	})
}

func TestZeroClientWorks(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a real peer can run at the default address
	var c client.Client
	if _, err := c.Members(ctx); !errors.Is(err, context.Canceled) || c.Close() != nil {
		t.Errorf("error = %v, want the end of the context", err)
	}
}

func TestClientLinksNoTransportAndNoDatabase(t *testing.T) {
	heavy := regexp.MustCompile(`(?m)^.*(go-libp2p/p2p|quic|pion|yamux|badger|pebble|bbolt|datastore|prometheus).*$`)
	if found := heavy.FindAll(must(exec.CommandContext(t.Context(), "go", "list", "-deps", ".").Output()), -1); found != nil {
		t.Errorf("the client imports %s", found)
	}
}

func TestAddFSLeavesOutSecretsAndNamesThem(t *testing.T) {
	ctx := t.Context()
	c := connect(t)
	project := fstest.MapFS{".git/HEAD": {Data: []byte("main")}, "app/.env": {Data: []byte("password")}}

	id, err := c.AddFS(ctx, project, client.Options{})
	if !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "app/.env") {
		t.Errorf("AddFS = %v, want an error that names the secret", err)
	}
	must(fs.Stat(c.FS(ctx, id), ".git/HEAD"))
	if _, err := fs.Stat(c.FS(ctx, id), "app/.env"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("looking for the secret: %v", err)
	}

	must(fs.Stat(c.FS(ctx, must(c.AddFS(ctx, project, client.Options{Secrets: true}))), "app/.env"))
}
