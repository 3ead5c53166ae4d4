package daemon

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/ipfsclient"
)

func TestKuboIsCheckedWhenItStartsLater(t *testing.T) {
	var isRunning atomic.Bool
	kubo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isRunning.Load() {
			panic(http.ErrAbortHandler)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"ID": "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA", "Version": "0.42.0", "Datastore": {"Spec": {}, "HashOnRead": true}}`)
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
			t.Errorf("%s: findings = %+v, want only %s with severity %v", when, got, code, severity)
		}
	}

	want("before the first check", codeKuboUnchecked, health.Unknown)
	checks.update(t.Context())
	want("while Kubo is away", codeKuboUnchecked, health.Unknown)
	alarm := healthtest.Raised(t, "ipfs-unchecked", checks.health())

	isRunning.Store(true)
	checks.update(t.Context())
	want("when Kubo runs", "ipfs-disk", health.Info)
	if title := checks.health()[0].Title; !strings.Contains(title, "~/.ipfs") {
		t.Errorf("title = %q, want the folder that Kubo measures", title)
	}
	alarm.Ended(checks.health())
}

func TestAlarmsEndWhenTheIPFSNodeIsSetUpWell(t *testing.T) {
	var isKubo, syncs atomic.Bool
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !isKubo.Load() {
			w.Header().Set("Server", "ipfs-cluster/ipfsproxy/1.1.4")
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"ID": "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA", "Version": "0.42.0", "Datastore": {"Spec": {"sync":%t}}}`, syncs.Load())
	}))
	defer node.Close()

	client, err := ipfsclient.New(ipfsclient.Config{API: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	checks := kuboChecks{client: client}
	check := func() []health.Finding {
		checks.update(t.Context())
		return checks.health()
	}

	alarm := healthtest.Raised(t, "ipfs-cluster", check())
	isKubo.Store(true)
	alarm.Ended(check())

	isNoted := func() bool {
		return slices.ContainsFunc(check(), func(f health.Finding) bool { return f.Code == "ipfs-sync" })
	}
	before := isNoted()
	syncs.Store(true)
	if !before || isNoted() {
		t.Error("the note ipfs-sync must last until Kubo syncs")
	}
}
