//go:build secondtier

package peers_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/pinset"
)

// wayToLeave tries to take a peer out of its cluster. It returns the answer, and its exit code or HTTP status.
type wayToLeave func(t *testing.T, p *daemontest.Peer, force bool) (said string, code int)

func leaveByCommand(t *testing.T, p *daemontest.Peer, force bool) (string, int) {
	if force {
		return typeInProcess(t, p, "leave", "--force")
	}
	return typeInProcess(t, p, "leave")
}

func leaveByPost(t *testing.T, p *daemontest.Peer, force bool) (string, int) {
	return requestToLeave(t, p, http.MethodPost, "/cluster/leave", force)
}

func leaveByDelete(t *testing.T, p *daemontest.Peer, force bool) (string, int) {
	return requestToLeave(t, p, http.MethodDelete, "/peers/"+p.ID(t).String(), force)
}

func requestToLeave(t *testing.T, p *daemontest.Peer, method, path string, force bool) (string, int) {
	if force {
		path += "?force=true"
	}
	resp := daemontest.Must(p.HTTP().Do(daemontest.Must(http.NewRequestWithContext(t.Context(), method, "http://localhost"+path, nil))))
	body := daemontest.Must(io.ReadAll(resp.Body))
	daemontest.NoError(t, resp.Body.Close())
	return string(body), resp.StatusCode
}

// leaveOnPage sends the form of the dialog, which has the codes of the questions that it has shown.
func leaveOnPage(t *testing.T, p *daemontest.Peer, yes ...string) (string, int) {
	page := browse(t, p, http.MethodPost, "/web/computer/leave", url.Values{"form": {"leave-dialog"}, "yes": yes})
	return page.Body.String(), page.Code
}

func dialogToLeave(t *testing.T, p *daemontest.Peer) string {
	_, dialog, _ := strings.Cut(browse(t, p, http.MethodGet, "/web/computer?leave", nil).Body.String(), `aria-labelledby="leave-title"`)
	return dialog
}

// hasStopped reports whether a peer stops within a minute.
func hasStopped(t *testing.T, p *daemontest.Peer) bool {
	select {
	case err := <-p.Done:
		p.Cancel = nil
		daemontest.NoError(t, err)
		return true
	case <-time.After(time.Minute):
		return false
	}
}

// pinOnBoth makes each of two members hold an item that needs two copies.
func pinOnBoth(t *testing.T, r *daemontest.Rig) {
	pin := daemontest.PinNumber(1)
	pin.Replication = pinset.Replication{Min: 2, Max: 2}
	daemontest.Must(clienttest.Pin(t.Context(), r.Peers[0], pin, "pinned:2"))
}

func TestAllWaysToLeaveRefuseAlike(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name   string
		scene  func(t *testing.T, r *daemontest.Rig) (leaver *daemontest.Peer) // begins with two members
		want   string
		exit   int
		status int

		forceBy   wayToLeave
		isForever bool // whether force does not help
	}{{
		name: "the only holder",
		scene: func(t *testing.T, r *daemontest.Rig) *daemontest.Peer {
			r.PinAt(r.Peers[1], 1, r.Peers[1].ID(t))
			return r.Peers[1]
		},
		want: "members still need 1 copy", exit: 5, status: http.StatusConflict, forceBy: leaveByPost,
	}, {
		name: "a copy could still move",
		scene: func(t *testing.T, r *daemontest.Rig) *daemontest.Peer {
			pinOnBoth(t, r)
			third := r.Join(nil)
			daemontest.NoError(t, third.Pause(t.Context(), time.Hour))

			pin := daemontest.PinNumber(2)
			pin.Replication = pinset.Replication{Min: 2, Max: 2}
			pin.Include = append(pin.Include, r.Peers[0].ID(t), r.Peers[1].ID(t))
			daemontest.Must(clienttest.Pin(t.Context(), r.Peers[0], pin, "pinned:2"))
			return r.Peers[1]
		},
		want: "members still need", exit: 5, status: http.StatusConflict, forceBy: leaveByDelete,
	}, {
		name: "nobody is online",
		scene: func(_ *testing.T, r *daemontest.Rig) *daemontest.Peer {
			r.End(r.Peers[0])
			return r.Peers[1]
		},
		want: "other member is online", exit: 7, status: http.StatusServiceUnavailable, forceBy: leaveByCommand,
	}, {
		name: "the new computer is offline",
		scene: func(t *testing.T, r *daemontest.Rig) *daemontest.Peer {
			old := r.Peers[1]
			r.PinAt(old, 1, old.ID(t)) // otherwise the old computer would be evicted at once
			time.Sleep(time.Minute)

			next := r.Join(map[string]string{"name": "p2"})
			daemontest.Must(r.Peers[0].Call(t.Context(), rights.Replace, rights.Replacement{ID: old.ID(t), By: next.ID(t), Step: rights.StepDrain}))
			r.End(next)
			r.PinAt(r.Peers[0], 1, r.Peers[0].ID(t))
			return old
		},
		want: "new computer is offline", exit: 7, status: http.StatusServiceUnavailable, forceBy: leaveByCommand,
	}, {
		name: "an evicted member has unshared pins",
		scene: func(t *testing.T, r *daemontest.Rig) *daemontest.Peer {
			admin, evicted := r.Peers[0], r.Peers[1]
			admin.Daemon.Network().Cut(evicted.ID(t))
			daemontest.NoError(t, admin.RemovePeer(t.Context(), evicted.ID(t)))
			daemontest.Must(clienttest.Pin(t.Context(), evicted, daemontest.PinNumber(1), ""))
			admin.Daemon.Network().Heal()
			return evicted
		},
		want: "may exist only here", exit: 5, status: http.StatusConflict, forceBy: leaveByDelete,
	}, {
		name: "the steward, before it has drained",
		scene: func(t *testing.T, r *daemontest.Rig) *daemontest.Peer {
			r.PinAt(r.Peers[0], 1, r.Peers[0].ID(t))
			return r.Peers[0]
		},
		want: "is the steward", exit: 4, status: http.StatusConflict, forceBy: leaveByPost, isForever: true,
	}} {
		t.Run(row.name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 2, nil)
				time.Sleep(time.Minute)
				p := row.scene(t, r)
				time.Sleep(10 * time.Minute)

				if plan := daemontest.Must(p.PreviewLeave(t.Context())); !strings.Contains(plan.Refusal, row.want) {
					t.Errorf("the refusal in the plan is %q, want %q", plan.Refusal, row.want)
				}
				if dialog := dialogToLeave(t, p); !strings.Contains(dialog, row.want) || strings.Contains(dialog, "Leave now") {
					t.Errorf("the dialog is %q, want %q, and no button that leaves", dialog, row.want)
				}

				onPage := func(t *testing.T, p *daemontest.Peer, _ bool) (string, int) { return leaveOnPage(t, p) }
				for _, way := range []struct {
					name  string
					leave wayToLeave
					code  int
				}{
					{"the command", leaveByCommand, row.exit},
					{"the page", onPage, http.StatusUnprocessableEntity},
					{"POST /cluster/leave", leaveByPost, row.status},
					{"DELETE /peers/SELF", leaveByDelete, row.status},
				} {
					said, code := way.leave(t, p, false)
					if hasStopped(t, p) {
						t.Fatalf("%s lets the peer leave", way.name)
					}
					if code != way.code || !strings.Contains(said, row.want) {
						t.Errorf("%s answers %d, want %d and %q:\n%s", way.name, code, way.code, row.want, said)
					}
				}

				said, _ := row.forceBy(t, p, true)
				if hasLeft := hasStopped(t, p); hasLeft == row.isForever {
					t.Errorf("with force, the peer has left: %v\n%s", hasLeft, said)
				}
			})
		})
	}
}

// TestLeaveAsksOnlyOnATerminal in testnet/commands covers a person who types the command.
func TestTooFewMembersAreAQuestionThatScriptsPass(t *testing.T) {
	t.Parallel()
	const question = "few members would remain"
	onPage := func(t *testing.T, p *daemontest.Peer, _ bool) (string, int) {
		if said, _ := leaveOnPage(t, p); !strings.Contains(said, question) || hasStopped(t, p) {
			t.Fatalf("the page does not refuse a form without the answer:\n%s", said)
		}
		if dialog := dialogToLeave(t, p); !strings.Contains(dialog, question) || !strings.Contains(dialog, `name="yes" value="too-few-members"`) {
			t.Fatalf("the dialog does not ask:\n%s", dialog)
		}
		return leaveOnPage(t, p, "too-few-members")
	}

	for name, leave := range map[string]wayToLeave{"command": leaveByCommand, "page": onPage, "POST": leaveByPost, "DELETE": leaveByDelete} {
		t.Run(name, func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				r := daemontest.New(t, 2, nil)
				pinOnBoth(t, r)
				time.Sleep(time.Minute)

				said, _ := leave(t, r.Peers[1], false)
				if !hasStopped(t, r.Peers[1]) {
					t.Errorf("the peer has not left:\n%s", said)
				}
			})
		})
	}
}

func TestLeaveAsksNothingIfEnoughMembersRemain(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 3, nil)
		pin := daemontest.PinNumber(1)
		pin.Replication = pinset.Replication{Min: 2, Max: 3}
		daemontest.Must(clienttest.Pin(t.Context(), r.Peers[0], pin, "pinned:3"))
		time.Sleep(time.Minute)

		said, _ := leaveOnPage(t, r.Peers[1])
		if !hasStopped(t, r.Peers[1]) {
			t.Errorf("the peer has not left:\n%s", said)
		}
	})
}

// Even an admin's token is not the person at this computer.
func TestOnlyTheSocketDeletesTheTrashByLeaving(t *testing.T) {
	t.Parallel()
	for _, withToken := range []bool{false, true} {
		r := daemontest.NewOverTCP(t, 2, map[string]string{"api.listen": "127.0.0.1:0"})
		p := r.Peers[1]
		pinOnBoth(t, r)
		mustType(t, p, "pin", "rm", daemontest.SimulatedCID(1).String())

		client := p.Client
		if withToken {
			base, _, _ := strings.Cut(daemontest.Must(p.LoginLinks(t.Context()))[0], "/web/")
			client = restclient.New(base, daemontest.Must(p.AddToken(t.Context(), api.Token{Scopes: []string{"admin"}}, "")).Text)
			defer client.Close()
		}
		daemontest.Must(client.Call(t.Context(), api.LeaveCluster, api.LeaveQuery{}))
		if !hasStopped(t, p) {
			t.Fatal("the peer has not left")
		}
		if _, err := p.Node.PinOf(t.Context(), daemontest.SimulatedCID(1)); (err == nil) != withToken {
			t.Errorf("with a token: %v, the pin in the trash: %v", withToken, err)
		}
	}
}

func TestEvictionWithSinceRestoresWithinItsRequest(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 2, nil)
		admin, thief := r.Peers[0], r.Peers[1]
		for i := range 2 { // only the second removal is recent enough
			r.PinAt(admin, i, admin.ID(t))
			time.Sleep(10 * time.Minute)
			mustType(t, thief, "pin", "rm", daemontest.SimulatedCID(i).String())
		}
		time.Sleep(time.Minute)

		change := rights.Change{Action: rights.Evict, Member: thief.ID(t), Since: 5 * time.Minute, DryRun: true}
		daemontest.Must(admin.Call(t.Context(), rights.ChangeRights, api.BodyOf(change)))
		if _, _, err := admin.PinOf(t.Context(), daemontest.SimulatedCID(1), ""); err == nil {
			t.Fatal("the dry run has restored the pin")
		}

		change.DryRun = false
		out := daemontest.Must(admin.Call(t.Context(), rights.ChangeRights, api.BodyOf(change)))
		if out.Restored != 1 || len(out.Warnings) > 0 {
			t.Errorf("%d pins are back, with the warnings %q; want 1, and none", out.Restored, out.Warnings)
		}
		for i, want := range []bool{false, true} {
			if _, _, err := admin.PinOf(t.Context(), daemontest.SimulatedCID(i), ""); (err == nil) != want {
				t.Errorf("pin %d: %v, want it to be back: %v", i, err, want)
			}
		}
	})
}
