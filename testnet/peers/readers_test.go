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
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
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
			if got := daemontest.Must(identity.ParseInvite(r.Invite())); got.MembersOnly != membersOnly || got.StrangersRead == membersOnly {
				t.Errorf("with the readers %q, the invite has MembersOnly = %t, StrangersRead = %t", want, got.MembersOnly, got.StrangersRead)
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

// Each way to get a cluster meets each history of the computer, and each answer.
func TestKuboIsUsedOnlyIfChosen(t *testing.T) {
	tiertest.Second(t, "over a hundred peers get a cluster")
	detectableKubo(t)

	type way func(*testing.T, daemon.Options) (api.Joined, error)
	join := func(membersOnly, strangersRead bool) way {
		return func(t *testing.T, o daemon.Options) (api.Joined, error) {
			invite := daemontest.Must(identity.ParseInvite(daemontest.NewOverTCP(t, 1, nil).Invite()))
			invite.MembersOnly, invite.StrangersRead = membersOnly, strangersRead
			invite.NoKubo = false
			return daemon.Join(t.Context(), o, invite.String())
		}
	}
	const open = "join a cluster that strangers can read"
	ways := map[string]way{
		open:                                  join(false, true),
		"join a cluster for members":          join(true, false),
		"join by an invite that says nothing": join(false, false),
		"create": func(t *testing.T, o daemon.Options) (api.Joined, error) {
			return daemon.NewCluster(t.Context(), o, "second")
		},
		"volunteer": func(t *testing.T, o daemon.Options) (api.Joined, error) {
			o.Volunteer = "/ipns/archive.example.org"
			return daemon.NewCluster(t.Context(), o, "second")
		},
	}

	kubo := map[string]string{"ipfs.node": "kubo"}
	histories := map[string]func(*testing.T, daemon.Options){
		"new computer": func(*testing.T, daemon.Options) {},
		"Kubo from an older version": func(t *testing.T, o daemon.Options) {
			daemontest.Must(daemon.Init(t.Context(), o, ""))
			if err := o.Dir.Choose(kubo); err != nil {
				t.Fatal(err)
			}
		},
		"Kubo chosen for another cluster": func(t *testing.T, o daemon.Options) {
			o.Flags = kubo
			daemontest.Must(join(true, false)(t, o))
		},
	}

	for wayName, get := range ways {
		for historyName, before := range histories {
			for _, choice := range []string{"no terminal", "Enter", "yes", "flag"} {
				t.Run(wayName+"/"+historyName+"/"+choice, func(t *testing.T) {
					o := daemontest.NewOverTCP(t, 0, nil).Prepare(map[string]string{"name": "dave", "give": "10MB"}).Options()
					o.Node = nil
					before(t, o)

					var log strings.Builder
					o.Log = slog.New(slog.NewTextHandler(&log, nil))
					questions := 0
					if choice != "no terminal" {
						o.Ask = func(question string) bool {
							if question == daemon.KuboQuestion {
								questions++
							}
							return choice == "yes"
						}
					}
					if choice == "flag" {
						o.Flags = kubo
					}
					dir := datadir.Dir(daemontest.Must(get(t, o)).Directory)

					want, wantQuestions := "embedded", 0
					if choice == "yes" || choice == "flag" || wayName == open {
						want = "kubo"
					}
					if (choice == "yes" || choice == "Enter") && wayName != open {
						wantQuestions = 1
					}
					if questions != wantQuestions {
						t.Errorf("%d questions, want %d", questions, wantQuestions)
					}
					if isTold := strings.Contains(log.String(), "--kubo"); isTold != (choice == "no terminal" && want == "embedded") {
						t.Errorf("the log is %q, with the node %s", &log, want)
					}

					t.Setenv("PINFOLD_IPFS_NODE", "auto") // must not undo the choice
					if err := daemon.SaveSettings(t.Context(), daemon.Options{Dir: dir}); err != nil {
						t.Fatal(err)
					}
					if got := daemontest.Must(dir.LoadConfig(nil)).IPFS.Node; got != want {
						t.Errorf("at the next start, the node is %s, want %s", got, want)
					}
				})
			}
		}
	}
}

// `service install` asks on a terminal, and the service creates the cluster without one.
func TestYesToKuboLastsUntilTheClusterExists(t *testing.T) {
	detectableKubo(t)
	dir := datadir.Dir(disktest.ShortDir(t))
	if err := daemon.SaveSettings(t.Context(), daemon.Options{Dir: dir, Ask: func(string) bool { return true }}); err != nil {
		t.Fatal(err)
	}
	daemontest.Must(daemon.Init(t.Context(), daemon.Options{Dir: dir}, ""))
	if got := daemontest.Must(dir.LoadConfig(nil)).IPFS.Node; got != "kubo" {
		t.Errorf("the node is %s, want kubo", got)
	}
}

func TestEmbeddedNodeFollowsTheKuboOfThisComputer(t *testing.T) {
	detectableKubo(t)
	r := daemontest.NewOverTCP(t, 0, nil)
	r.World = nil
	p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "give": "10MB"})
	daemontest.Must(p.Call(t.Context(), follow.Add, api.BodyOf(follow.SourceRequest{Source: "node"})))
	if self := daemontest.Must(p.Self(t.Context())); self.Pins != 1 {
		t.Errorf("the cluster has %d pins, want that of the Kubo", self.Pins)
	}
}
