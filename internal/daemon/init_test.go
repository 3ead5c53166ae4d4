package daemon_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/pinset"
)

func TestAddressOfKuboSelectsKubo(t *testing.T) {
	disktest.TempHome(t)
	dir := datadir.Dir(t.TempDir())
	flags := map[string]string{"ipfs.api": "/ip4/127.0.0.1/tcp/1"}
	if _, err := daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: flags}, ""); err != nil {
		t.Fatal(err)
	}
	cfg, err := dir.LoadConfig(nil)
	if err != nil || cfg.IPFS.Node != "kubo" || cfg.IPFS.API != flags["ipfs.api"] {
		t.Errorf("node %q at %q, %v; want the Kubo at %s", cfg.IPFS.Node, cfg.IPFS.API, err, flags["ipfs.api"])
	}
}

// A Kubo that was found through IPFS_PATH is used at later starts without that variable.
func TestKuboFromEnvironmentIsSaved(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v0/version", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"Version":"0.42.0"}`))
	})
	mux.HandleFunc("POST /api/v0/id", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`{"ID":"12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"}`))
	})
	kubo := httptest.NewServer(mux)
	defer kubo.Close()

	host, port, _ := strings.Cut(kubo.Listener.Addr().String(), ":")
	api := "/ip4/" + host + "/tcp/" + port
	repo := t.TempDir()
	if err := os.WriteFile(filepath.Join(repo, "api"), []byte(api), 0o600); err != nil {
		t.Fatal(err)
	}

	disktest.TempHome(t)
	t.Setenv("IPFS_PATH", repo)
	dir := datadir.Dir(t.TempDir())
	if _, err := daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: map[string]string{"ipfs.node": "kubo"}}, ""); err != nil {
		t.Fatal(err)
	}

	cfg, err := dir.LoadConfig(nil)
	if err != nil || cfg.IPFS.Node != "kubo" || cfg.IPFS.API != api {
		t.Errorf("node %q at %q, %v; want the Kubo at %s", cfg.IPFS.Node, cfg.IPFS.API, err, api)
	}
}

func TestSaveSettingsOfTerminal(t *testing.T) {
	disktest.TempHome(t)
	config.UseEnvironment()
	t.Setenv("PINFOLD_GIVE", "2GB")
	t.Setenv("PINFOLD_NETWORK_BOOTSTRAP", "") // differs from the default
	dir := datadir.Dir(t.TempDir())
	if err := daemon.SaveSettings(t.Context(), daemon.Options{Dir: dir, Flags: map[string]string{"name": "attic", "ipfs.node": "embedded"}}); err != nil {
		t.Fatal(err)
	}

	os.Unsetenv("PINFOLD_GIVE")
	os.Unsetenv("PINFOLD_NETWORK_BOOTSTRAP")
	cfg, err := dir.LoadConfig(nil)
	switch {
	case err != nil:
		t.Error(err)
	case cfg.Name != "attic":
		t.Errorf("cfg.Name = %q, want %q", cfg.Name, "attic")
	case cfg.Give.Bytes != 2e9:
		t.Errorf("cfg.Give.Bytes = %v, want 2e9", cfg.Give.Bytes)
	case len(cfg.Network.Bootstrap) > 0:
		t.Errorf("cfg.Network.Bootstrap = %+v, want none", cfg.Network.Bootstrap)
	}
}

// Settings on the command line of the first start also apply to later starts.
func TestSettingsOfFirstStartAreSaved(t *testing.T) {
	disktest.TempHome(t)
	dir := datadir.Dir(t.TempDir())
	flags := map[string]string{"ipfs.node": "kubo", "ipfs.api": "/ip4/127.0.0.1/tcp/1", "ipfs.auth": "bearer:x", "network.listen": "/ip4/127.0.0.1/tcp/0", "gateway.listen": "", "api.listen": "", "proxy.listen": ""}
	d, err := daemon.New(t.Context(), daemon.Options{Dir: dir, Flags: flags})
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = d.Run(ctx)
	cfg, err := dir.LoadConfig(nil)
	switch {
	case err != nil:
		t.Error(err)
	case cfg.IPFS.Node != "kubo":
		t.Errorf("cfg.IPFS.Node = %q, want %q", cfg.IPFS.Node, "kubo")
	case cfg.IPFS.API != flags["ipfs.api"]:
		t.Errorf("cfg.IPFS.API = %q, want %q", cfg.IPFS.API, flags["ipfs.api"])
	case cfg.IPFS.Auth != flags["ipfs.auth"]:
		t.Errorf("cfg.IPFS.Auth = %q, want %q", cfg.IPFS.Auth, flags["ipfs.auth"])
	case cfg.API.Listen != "":
		t.Errorf("cfg.API.Listen = %q, want none", cfg.API.Listen)
	}
}

// Starting the peer with --give each time keeps the comments in the file.
func TestUnchangedFlagKeepsConfigFile(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	mine := "version = 1\nname = \"attic\"\ngive = \"1GB\" # until the new disk is here\n\n[ipfs]\nnode = \"embedded\"\n"
	if err := os.WriteFile(dir.Config(), []byte(mine), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		give string
		same bool
	}{{"1GB", true}, {"2GB", false}} {
		_, _ = daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: map[string]string{"give": tc.give}}, "") // the second call saves it for the existing peer
		got, err := os.ReadFile(dir.Config())
		if err != nil || (string(got) == mine) != tc.same {
			t.Errorf("--give %s: %v, the file is\n%s", tc.give, err, got)
		}
	}

	cfg, err := dir.LoadConfig(nil)
	if err != nil || cfg.Give.Bytes != 2e9 {
		t.Errorf("give is %d, %v; want 2 GB", cfg.Give.Bytes, err)
	}
}

// Init on an existing peer saves the flags, and refuses to create a second cluster.
func TestInitOfExistingPeer(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	first, err := daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: map[string]string{"ipfs.node": "embedded", "give": "1GB", "name": "attic"}}, "")
	if err != nil || first.Known {
		t.Fatalf("first Init = %+v, %v; want Known to be false", first, err)
	}

	was, err := os.ReadFile(dir.Config())
	if err != nil {
		t.Fatal(err)
	}

	for name, refused := range map[string]func() (api.Joined, error){
		"without flags": func() (api.Joined, error) { return daemon.Init(t.Context(), daemon.Options{Dir: dir}, "") },
		"with a cluster's name": func() (api.Joined, error) {
			return daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: map[string]string{"name": "cellar"}}, "another")
		},
	} {
		if _, err := refused(); pinset.KindOf(err) != pinset.KindConflict {
			t.Errorf("%s: %v, want a conflict", name, err)
		}
		if is, err := os.ReadFile(dir.Config()); err != nil || string(is) != string(was) {
			t.Errorf("%s: refused, and the file is\n%s", name, is)
		}
	}

	ports := map[string]string{"ipfs.listen": "/ip4/0.0.0.0/tcp/4021,/ip4/0.0.0.0/udp/4021/quic-v1", "gateway.listen": "", "api.listen": "127.0.0.1:9104"}
	again, err := daemon.Init(t.Context(), daemon.Options{Dir: dir, Flags: ports}, "")
	if err != nil || !again.Known || again.Cluster != first.Cluster {
		t.Errorf("%+v, %v; want the cluster %s, known", again, err, first.Cluster)
	}

	cfg, err := dir.LoadConfig(nil)
	switch {
	case err != nil:
		t.Error(err)
	case len(cfg.IPFS.Listen) != 2:
		t.Errorf("cfg.IPFS.Listen = %+v, want two", cfg.IPFS.Listen)
	case cfg.API.Listen != "127.0.0.1:9104":
		t.Errorf("cfg.API.Listen = %q, want %q", cfg.API.Listen, "127.0.0.1:9104")
	case cfg.Name != "attic":
		t.Errorf("cfg.Name = %q, want %q", cfg.Name, "attic")
	}
}

// openToAll does what chmod -R a+rwX does.
func openToAll(dir string) error {
	return filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if info.IsDir() {
			return os.Chmod(path, info.Mode()|0o077)
		}
		return os.Chmod(path, info.Mode()|0o066)
	})
}

// The errors about a data directory in a bad state say what to do.
func TestBadDataDirectory(t *testing.T) {
	flags := map[string]string{"ipfs.node": "embedded", "ipfs.listen": "/ip4/127.0.0.1/tcp/0", "network.listen": "/ip4/127.0.0.1/tcp/0", "gateway.listen": "", "api.listen": "", "proxy.listen": ""}
	for name, tc := range map[string]struct {
		spoil func(dir string) error
		hint  string
	}{
		"other users can write to it": {func(dir string) error { return os.Chmod(dir, 0o777) }, "chmod -R go-rwx "},
		"chmod -R a+rwX":              {openToAll, "chmod -R go-rwx "},
		"the node's key is cut":       {func(dir string) error { return os.Truncate(filepath.Join(dir, "ipfs", "key"), 20) }, filepath.FromSlash("/ipfs/key away")},
		"the list of tokens is empty": {func(dir string) error { return os.Truncate(filepath.Join(dir, "tokens"), 0) }, filepath.FromSlash("/tokens away")},
	} {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(tc.hint, "chmod") && !disktest.HasPermissions {
				t.Skip("needs Unix permissions")
			}

			o := daemon.Options{Dir: datadir.Dir(filepath.Join(disktest.ShortDir(t), "p")), Flags: flags}
			start := func() error {
				d, err := daemon.New(t.Context(), o)
				if err == nil {
					ctx, cancel := context.WithCancel(t.Context())
					cancel()
					_ = d.Run(ctx)
				}
				return err
			}
			if err := start(); err != nil {
				t.Fatal(err)
			}
			if err := tc.spoil(string(o.Dir)); err != nil {
				t.Fatal(err)
			}
			if err := start(); !strings.Contains(pinset.HintOf(err), tc.hint) {
				t.Errorf("%v, hint %q, want %q", err, pinset.HintOf(err), tc.hint)
			}
		})
	}
}

// A cluster of one would look as if the user had joined.
func TestStartAfterFailedJoinCreatesNoCluster(t *testing.T) {
	disktest.TempHome(t)
	o := daemon.Options{Dir: datadir.Dir(t.TempDir()), Flags: map[string]string{
		"ipfs.node": "kubo", "ipfs.api": "/ip4/127.0.0.1/tcp/1", "network.listen": "/ip4/127.0.0.1/tcp/0", "gateway.listen": "", "api.listen": "", "proxy.listen": "",
	}}
	if _, err := daemon.Join(t.Context(), o, "half an invite"); err == nil {
		t.Fatal("joined with a wrong invite")
	}
	if _, err := daemon.New(t.Context(), o); pinset.KindOf(err) != pinset.KindConflict || !strings.Contains(pinset.HintOf(err), "join") {
		t.Fatalf("start: %v; %s", err, pinset.HintOf(err))
	}
	if _, err := daemon.Init(t.Context(), o, "mine"); err != nil {
		t.Fatal(err)
	}

	d, err := daemon.New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = d.Run(ctx)
}
