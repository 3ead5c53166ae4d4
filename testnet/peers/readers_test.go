package peers_test

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestReadersAreThoseOfTheWholeCluster(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, map[string]string{"ipfs.node": "embedded"})
		await := func(want string, membersOnly bool) {
			t.Helper()
			kubotest.Eventually(t, daemontest.Timeout, "the readers are "+want, func() error {
				self, err := r.Peers[1].Self(t.Context())
				if err == nil && !strings.Contains(self.Readers, want) {
					err = fmt.Errorf("readers = %q", self.Readers)
				}
				return err
			})
			if got := r.Peers[1].Daemon.StartInfo(t.Context()).Readers; !strings.Contains(got, want) {
				t.Errorf("the line readers is %q, want %q", got, want)
			}
			if got := daemontest.Must(identity.ParseInvite(r.Invite())).MembersOnly; got != membersOnly {
				t.Errorf("with the readers %q, the invite has MembersOnly = %t", want, got)
			}
		}

		await("members of the cluster", true)
		r.SetPolicy("public", "true")
		await("everyone", false)
		r.SetPolicy("public", "false")
		await("members of the cluster", true)
		r.Join(map[string]string{"ipfs.node": "kubo"})
		await("strangers who know a CID, through the IPFS node of p3", false)
	})
}

// detectableKubo makes pinfold find a Kubo on this computer. It has one pin.
func detectableKubo(t *testing.T) {
	kubo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/pin/ls") {
			fmt.Fprintln(w, `{"Cid":"QmT78zSuBmuS4z925WZfrqQ1qHaJ56DQaTfyMUF7F8ff5o","Type":"recursive","Name":"mine"}`)
			return
		}
		fmt.Fprintln(w, `{"Version":"0.43.0","ID":"12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"}`)
	}))
	t.Cleanup(kubo.Close)

	repo := t.TempDir()
	address := fmt.Append(nil, "/ip4/127.0.0.1/tcp/", kubo.Listener.Addr().(*net.TCPAddr).Port)
	if err := os.WriteFile(filepath.Join(repo, "api"), address, 0o600); err != nil {
		t.Fatal(err)
	}
	disktest.TempHome(t)
	t.Setenv("IPFS_PATH", repo)
}

func TestJoinTakesNoKuboUnasked(t *testing.T) {
	detectableKubo(t)
	r := daemontest.NewOverTCP(t, 1, map[string]string{"ipfs.node": "embedded"})
	earlierAuto := func(o *daemon.Options) { daemontest.Must(daemon.Init(t.Context(), *o, "")) }
	otherCluster := func(o *daemon.Options) {
		daemontest.Must(daemon.Join(t.Context(), *o, withoutAdvice(t, daemontest.NewOverTCP(t, 1, nil).Invite())))
	}
	named := func(o *daemon.Options) {
		daemontest.Must(o.Dir.SaveChange(api.ConfigChange{Set: map[string]string{"ipfs.node": "kubo"}}))
	}
	flag := func(o *daemon.Options) { o.Flags = map[string]string{"ipfs.node": "kubo"} }

	for _, tc := range []struct {
		name    string
		before  func(*daemon.Options)
		answer  string // "" if there is no terminal
		isOld   bool   // whether the invite lacks the advice
		want    string
		wantAsk bool
		wantLog string
	}{
		{name: "no terminal", want: "embedded", wantLog: "config set ipfs.node kubo"},
		{name: "no", answer: "no", want: "embedded", wantAsk: true},
		{name: "yes", answer: "yes", want: "kubo", wantAsk: true},
		{name: "an invite without the advice", answer: "no", isOld: true, want: "kubo"},
		{name: "earlier auto, no terminal", before: earlierAuto, want: "kubo", wantLog: "will give them to strangers"},
		{name: "earlier auto, no", before: earlierAuto, answer: "no", want: "embedded", wantAsk: true},
		{name: "earlier auto, yes", before: earlierAuto, answer: "yes", want: "kubo", wantAsk: true},
		{name: "another cluster, no", before: otherCluster, answer: "no", want: "embedded", wantAsk: true},
		{name: "named in the file", before: named, answer: "no", want: "kubo"},
		{name: "named by a flag", before: flag, answer: "no", want: "kubo"},
	} {
		o := r.Prepare(map[string]string{"name": "dave", "give": "10MB"}).Options()
		o.Node = nil
		if tc.before != nil {
			tc.before(&o)
		}

		var log strings.Builder
		o.Log = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		wasAsked := false
		if tc.answer != "" {
			o.Ask = func(string) bool { return true } // Enter must not mean Kubo
			o.Agrees = func(question string) bool {
				wasAsked = wasAsked || question == daemon.KuboQuestion
				return question == daemon.KuboQuestion && tc.answer == "yes"
			}
		}

		invite := daemontest.Must(identity.ParseInvite(r.Invite()))
		invite.MembersOnly = !tc.isOld // an earlier row may have joined with Kubo
		joined := daemontest.Must(daemon.Join(t.Context(), o, invite.String()))

		t.Setenv("PINFOLD_IPFS_NODE", "auto") // must not undo the choice at the start
		cfg := daemontest.Must(datadir.Dir(joined.Directory).LoadConfig(nil))
		if cfg.IPFS.Node != tc.want || wasAsked != tc.wantAsk {
			t.Errorf("%s: node = %s, asked = %t; want %s, %t", tc.name, cfg.IPFS.Node, wasAsked, tc.want, tc.wantAsk)
		}
		if !strings.Contains(log.String(), tc.wantLog) {
			t.Errorf("%s: the log is %q, want %q in it", tc.name, &log, tc.wantLog)
		}
	}
}

func withoutAdvice(t *testing.T, text string) string {
	t.Helper()
	invite := daemontest.Must(identity.ParseInvite(text))
	invite.MembersOnly = false
	return invite.String()
}

func TestEmbeddedNodeFollowsTheKuboOfThisComputer(t *testing.T) {
	detectableKubo(t)
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "10MB"})
	daemontest.Must(restclient.Call(t.Context(), p, follow.Add, api.BodyOf(follow.SourceRequest{Source: "node"})))
	if self := daemontest.Must(p.Self(t.Context())); self.Pins != 1 {
		t.Errorf("the cluster has %d pins, want that of the Kubo", self.Pins)
	}
}
