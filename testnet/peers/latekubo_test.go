//go:build secondtier

package peers_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// kuboWith80MB describes itself like a Kubo with that much free space, and can do nothing else.
var kuboWith80MB = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
	fmt.Fprint(w, `{"ID": "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA", "Version": "0.42.0",`,
		`"diskinfo": {"free_space": 80000000, "total_space": 80000000}}`)
})

// kuboOptions returns the options of a computer with Kubo, whose user does not say how much to lend.
func kuboOptions(t *testing.T, address string) daemon.Options {
	o := computerOptions(t, "ann")
	o.Flags["ipfs.node"] = "kubo"
	o.Flags["ipfs.api"] = address
	delete(o.Flags, "give")
	return o
}

func awaitGive(t *testing.T, o daemon.Options, want uint64) {
	t.Helper()
	kubotest.Eventually(t, tiertest.Hang, "give is saved", func() error {
		if cfg, err := o.Dir.LoadConfig(nil); err != nil || cfg.Give.Bytes != want {
			return fmt.Errorf("it is %d, %v; want %d", cfg.Give.Bytes, err, want)
		}
		return nil
	})
}

func TestPeerLendsHalfOfKubosDisk(t *testing.T) {
	t.Parallel()
	kubo := httptest.NewServer(kuboWith80MB)
	defer kubo.Close()
	o := kuboOptions(t, kubo.URL)
	startAndStop := func(when string) {
		d := daemontest.Must(daemon.New(t.Context(), o))
		if got := d.StartInfo(t.Context()).Give; got != 40e6 {
			t.Errorf("%s, the peer lends %d bytes", when, got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := d.Run(ctx); err != nil && !errors.Is(err, context.Canceled) {
			t.Errorf("%s, the peer has ended with: %v", when, err)
		}
	}
	startAndStop("at first")

	kubo.Close()
	daemontest.Must(o.Dir.SaveChange(api.ConfigChange{Unset: []string{"give"}}))
	startAndStop("without the setting and without Kubo")
}

func TestGiveIsChosenWhenKuboStarts(t *testing.T) {
	tiertest.Second(t, "the peer looks for Kubo only every few seconds")
	t.Parallel()
	started := make(chan struct{})
	kubo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-started:
			kuboWith80MB(w, r)
		default:
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(kubo.Close)

	o := kuboOptions(t, kubo.URL)
	if got := runComputer(t, o, "archive")["archive"].Give; got != 0 {
		t.Fatalf("the peer lends %d bytes of a disk that it does not know", got)
	}
	findings := healthOf(t, restclient.New(o.Dir.Socket(), ""))
	alarm := healthtest.Await(t, "give-unknown", findings)
	close(started)
	awaitGive(t, o, 40e6)
	alarm.AwaitEnd(findings)
}

func TestKuboIsFoundWhenItStartsAtAnotherAddress(t *testing.T) {
	tiertest.Second(t, "the peer looks for Kubo only every few seconds")
	repo := disktest.TempHome(t)
	t.Setenv("IPFS_PATH", repo)
	if found, _ := ipfsclient.Detect(t.Context(), ""); found.API != "" {
		t.Skip("something is listening on Kubo's default port")
	}
	kubo := httptest.NewServer(kuboWith80MB)
	t.Cleanup(kubo.Close)

	o := kuboOptions(t, "")
	runComputer(t, o, "archive")
	if err := os.WriteFile(filepath.Join(repo, "api"), []byte(kubo.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	awaitGive(t, o, 40e6)
}
