package daemon

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/ipfsclient"
)

func TestKuboIsCheckedWhenItStartsLater(t *testing.T) {
	var isRunning atomic.Bool
	kubo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isRunning.Load() {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"ID": "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA", "Version": "0.42.0", "Datastore": {"Spec": {}}}`)
	}))
	defer kubo.Close()

	client, err := ipfsclient.New(ipfsclient.Config{API: kubo.URL})
	if err != nil {
		t.Fatal(err)
	}
	checks := kuboChecks{client: client}
	want := func(when, code string, severity health.Severity) {
		t.Helper()
		if got := checks.health(); len(got) != 1 || got[0].Code != code || got[0].Severity != severity {
			t.Errorf("%s: %+v", when, got)
		}
	}

	want("before the first check", codeKuboUnchecked, health.Unknown)
	checks.update(t.Context())
	want("while Kubo is away", codeKuboUnchecked, health.Unknown)

	isRunning.Store(true)
	checks.update(t.Context())
	want("when Kubo runs", "ipfs-hash-on-read", health.Info)
}
