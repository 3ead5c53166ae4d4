//go:build secondtier

package ipfsclient_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestKuboOverUnixSocket(t *testing.T) {
	d := kubotest.Start(t, kubotest.Unix(t))
	if !strings.HasPrefix(d.API, "/unix/") {
		t.Fatalf("rpc at %s", d.API)
	}

	c := client(t, d)
	id, err := c.Identity(t.Context())
	if err != nil || id.Peer.String() != d.ID {
		t.Errorf("identity %+v, %v; want %s", id, err, d.ID)
	}

	content := ipfsclienttest.Noise(t.Name(), 1<<20)
	root := addOne(t, c, content, "by socket")
	f, err := c.Open(t.Context(), root.CID.String())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if got, err := io.ReadAll(f.(files.File)); err != nil || string(got) != string(content) {
		t.Errorf("%d bytes, %v", len(got), err)
	}
}

func addOne(t *testing.T, c *ipfsclient.Client, content []byte, pinName string) pinset.Added {
	t.Helper()
	var last pinset.Added
	dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(content)})
	for a, err := range c.Add(t.Context(), dir, pinset.AddOptions{}, pinName) {
		if err != nil {
			t.Fatal(err)
		}
		last = a
	}
	return last
}

func TestKuboAuthorizations(t *testing.T) {
	d := kubotest.Start(t, kubotest.Set("API.Authorizations", map[string]any{
		"alice": map[string]any{"AuthSecret": "bearer:open sesame", "AllowedPaths": []string{"/api/v0"}},
		"bob":   map[string]any{"AuthSecret": "basic:bob:pass:word", "AllowedPaths": []string{"/api/v0"}},
		"carol": map[string]any{"AuthSecret": "bearer:id only", "AllowedPaths": []string{"/api/v0/id", "/api/v0/repo/stat"}},
	}))

	for _, tc := range []struct {
		auth        string
		identity    error
		pins        error
		freeUnknown bool
	}{
		{"bearer:open sesame", nil, nil, false},
		{"basic:bob:pass:word", nil, nil, false},
		{"bearer:id only", nil, ipfsclient.ErrUnauthorized, true},
		{"bearer:wrong", ipfsclient.ErrUnauthorized, ipfsclient.ErrUnauthorized, false},
		{"", ipfsclient.ErrUnauthorized, ipfsclient.ErrUnauthorized, false},
	} {
		c, err := ipfsclient.New(ipfsclient.Config{API: d.API, Auth: tc.auth})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Identity(t.Context()); !errors.Is(err, tc.identity) {
			t.Errorf("%q identity: %v, want %v", tc.auth, err, tc.identity)
		}

		var last error
		for _, err := range c.Pins(t.Context()) {
			last = err
		}

		if !errors.Is(last, tc.pins) {
			t.Errorf("%q pins: %v, want %v", tc.auth, last, tc.pins)
		}
		if tc.identity == nil {
			if stat, err := c.RepoStat(t.Context()); err != nil || (stat.Free == 0) != (tc.freeUnknown && c.BlockFolder() == "") {
				t.Errorf("%q repo stat: %+v, %v", tc.auth, stat, err)
			}
		}
		c.Close()
	}
}

// Split data and followed folders get their blocks from package unixfs, and other data from Kubo.
func TestKuboImportSettingsGiveTheCIDsOfKubo(t *testing.T) {
	d := kubotest.Init(t)
	d.Run("config", "profile", "apply", "unixfs-v1-2025")
	d.Run("config", "Import.UnixFSHAMTDirectorySizeThreshold", "1KiB")
	d.Run("config", "--json", "Import.UnixFSFileMaxLinks", "2")
	d.Start()
	c := client(t, d)
	opts, err := ipfsclient.WithImportSettings(t.Context(), c, pinset.AddOptions{NodeDefaults: true})
	if err != nil {
		t.Fatal(err)
	}

	tree := func() files.Directory {
		entries := map[string]files.Node{"large": files.NewBytesFile(make([]byte, 3<<20))}
		for i := range 22 { // the size of the links is below the threshold, and that of the block above it
			entries[fmt.Sprint("file", i)] = files.NewBytesFile([]byte{byte(i)})
		}
		return files.NewMapDirectory(entries)
	}

	onKubo := func(opts pinset.AddOptions) (root cid.Cid) {
		for a, err := range c.Add(t.Context(), files.NewMapDirectory(map[string]files.Node{"tree": tree()}), opts, "") {
			if err != nil {
				t.Fatal(err)
			}
			root = a.CID
		}
		return root
	}

	want := onKubo(pinset.AddOptions{Kubo: map[string][]string{}})
	if got := onKubo(opts); got != want {
		t.Errorf("on Kubo: %s, want %s", got, want)
	}

	importer, err := unixfs.NewImporter(opts, func(pinset.Added) error { return nil })
	if err != nil {
		t.Fatal(err)
	}

	got, err := importer.Import(t.Context(), unixfs.NewSink(func(ipld.Node) error { return nil }), "tree", tree())
	if err != nil || got.CID != want {
		t.Errorf("with package unixfs: %s, %v, want %s", got.CID, err, want)
	}
}

func TestKuboImportSettingsDoNotChangeCIDs(t *testing.T) {
	d := kubotest.Init(t)
	d.Run("config", "profile", "apply", "unixfs-v1-2025")
	d.Start()
	c := client(t, d)
	golden := ipfsclienttest.Golden()
	for _, tree := range ipfsclienttest.Trees()[:11] { // the last one is sharded, which has no parameter
		for _, v := range ipfsclienttest.Variants()[:2] {
			var last pinset.Added
			for a, err := range c.Add(t.Context(), tree.Make(), v.Options, "") {
				if err != nil {
					t.Fatal(err)
				}
				last = a
			}
			if want := golden[tree.Name+" "+v.Name]; last.CID != want {
				t.Errorf("%s %s: %s, want %s", tree.Name, v.Name, last.CID, want)
			}
		}
	}
}

func TestKuboRestart(t *testing.T) {
	d := kubotest.Start(t)
	c := client(t, d)
	root := addOne(t, c, []byte("kept over a power cut"), "kept")
	missing := ipfsclienttest.CID(1)
	done := make(chan error, 1)
	progressing := make(chan struct{})
	go func() {
		close(progressing)
		done <- c.Pin(t.Context(), missing, pinset.PinOptions{})
	}()
	<-progressing
	kubotest.Eventually(t, tiertest.Hang, "the pin has started", func() error {
		if out := d.Run("diag", "cmds"); !strings.Contains(out, "pin/add") || !strings.Contains(out, "true") {
			return errors.New(out)
		}
		return nil
	})

	d.Kill()
	if err := <-done; pinset.KindOf(err) != pinset.KindUnavailable {
		t.Errorf("pin at a node that was killed: %v", err)
	}
	if _, err := c.PinOf(t.Context(), root.CID); !errors.Is(err, ipfsclient.ErrNotRunning) {
		t.Errorf("look up a pin on a node that was killed: %v", err)
	}

	d.Start()
	c = client(t, d) // on another port
	p, err := c.PinOf(t.Context(), root.CID)
	if err != nil || p != (pinset.NodePin{CID: root.CID, Name: "kept"}) {
		t.Errorf("after the power cut: %+v, %v", p, err)
	}
}

// Kubo removes the old pin before it fetches the data for the new one. This is why
// the tracker looks for a pin before it pins.
func TestKuboRemovesAPinBeforeReplacingIt(t *testing.T) {
	here, there := kubotest.Start(t), kubotest.Start(t)
	c := client(t, here)
	var root pinset.Added
	for a, err := range client(t, there).Add(t.Context(), ipfsclienttest.Trees()[7].Make(), pinset.AddOptions{CIDVersion: 1}, "there") {
		if err != nil {
			t.Fatal(err)
		}
		root = a
	}

	kubotest.Connect(t, here, there)
	if err := c.Pin(t.Context(), root.CID, pinset.PinOptions{Name: "mine"}); err != nil {
		t.Fatal(err)
	}

	there.Kill()
	loseBlock(t, here, 5000)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- c.Pin(ctx, root.CID, pinset.PinOptions{Name: "again"}) }()
	kubotest.Eventually(t, tiertest.Hang, "the pin is removed", func() error {
		if _, err := c.PinOf(t.Context(), root.CID); pinset.KindOf(err) != pinset.KindNotFound {
			return fmt.Errorf("still pinned, or: %w", err)
		}
		return nil
	})

	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("pin of an incomplete DAG: %v", err)
	}
	if _, err := c.PinOf(t.Context(), root.CID); pinset.KindOf(err) != pinset.KindNotFound {
		t.Errorf("the old pin: %v", err)
	}
}

// loseBlock deletes the only block of the given size from a daemon's repository.
func loseBlock(t *testing.T, d *kubotest.Daemon, size int64) {
	t.Helper()
	lost := 0
	err := filepath.WalkDir(filepath.Join(d.Repo, "blocks"), func(p string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		if info, err := e.Info(); err == nil && info.Size() == size {
			lost++
			return os.Remove(p)
		}
		return nil
	})
	if err != nil || lost != 1 {
		t.Fatalf("lost %d blocks of %d bytes, %v", lost, size, err)
	}
}

func TestKuboIsDetected(t *testing.T) {
	d := kubotest.Start(t)
	t.Setenv("IPFS_PATH", d.Repo)
	cfg, err := ipfsclient.Detect(t.Context(), "")
	if err != nil || cfg.API != d.API {
		t.Errorf("%+v, %v; want %s", cfg, err, d.API)
	}
}

func TestKuboRepoStat(t *testing.T) {
	d := kubotest.Start(t, kubotest.Set("Datastore.StorageMax", "77GB"))
	stat, err := client(t, d).RepoStat(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	if stat.Max != 77e9 {
		t.Errorf("Max = %d, want 77e9", stat.Max)
	}
	if stat.Used == 0 {
		t.Error("Used = 0, want more")
	}
	if stat.Free == 0 {
		t.Error("Free = 0, want more")
	}
	if _, err := os.Stat(d.Repo); err != nil {
		t.Fatal(err)
	}
	if avail := available(t, d.Repo); avail != 0 && (stat.Free > avail+1<<30 || stat.Free+1<<30 < avail) {
		t.Errorf("free %d, the file system says %d", stat.Free, avail)
	}
}
