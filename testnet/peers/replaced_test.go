//go:build secondtier

package peers_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// A computer whose disk has died joins again under its old name. It then takes the place of
// the old member, if the user agrees.
func TestJoinOffersToReplaceOfflineNamesake(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	for _, agrees := range []bool{true, false} {
		daemontest.Simulated(t, func(t *testing.T) {
			r := daemontest.New(t, 2, nil)
			boss, old := r.Peers[0], r.Peers[1]
			join := func() (joined api.Joined, question string, p *daemontest.Peer) {
				p = r.Prepare(map[string]string{"name": "p2"})
				inv, err := boss.Call(t.Context(), rights.Invite, rights.DefaultInvite())
				if err != nil {
					t.Fatal(err)
				}
				o := p.Options()
				o.Ask = func(text string) bool { question = text; return agrees }
				if joined, err = daemon.Join(t.Context(), o, inv.Text); err != nil {
					t.Fatal(err)
				}
				return joined, question, p
			}
			if joined, question, _ := join(); question != "" || joined.Replaced != "" {
				t.Errorf("the namesake is online, but the user was asked: %s", question)
			}

			oldID := old.ID(t)
			r.End(old)
			time.Sleep(time.Hour)
			joined, question, p := join()
			if !strings.Contains(question, "a member called p2, which is offline since 2000-01-01 00:0") {
				t.Errorf("question: %s", question)
			}
			if agrees != (joined.Replaced == oldID) {
				t.Errorf("it replaces %q, although the answer was %t", joined.Replaced, agrees)
			}

			r.Start(p)
			alarm := healthtest.Await(t, "new-computer", healthOf(t, boss.Client))
			if advice := daemontest.Finding(t, boss, "new-computer").Advice; !strings.HasSuffix(advice, "pinfold peers replace p2") {
				t.Errorf("advice: %s", advice)
			}

			daemontest.NoError(t, sayYes(t, boss, oldID, p))
			alarm.AwaitEnd(healthOf(t, boss.Client))
		})
	}
}

func sayYes(t *testing.T, at *daemontest.Peer, old peer.ID, next *daemontest.Peer) error {
	_, err := at.Call(t.Context(), rights.Replace, rights.Replacement{ID: old, By: next.ID(t)})
	return err
}

// relatives is a cluster with one member for each standing. Alice is the one whose computer dies.
type relatives struct {
	*daemontest.Rig
	t *testing.T

	steward, admin, writer, alice *daemontest.Peer
	old                           peer.ID           // Alice's first computer
	settings                      map[string]string // of the next new computer
}

// amongRelatives runs a test in which Alice has a role, or is the "steward".
func amongRelatives(t *testing.T, role string, test func(*relatives)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, nil)
		h := &relatives{Rig: r, t: t, steward: r.Peers[0], admin: r.Peers[1], writer: r.Peers[2], alice: r.Peers[3]}
		h.giveRole(h.admin.ID(t), "admin")
		if role == "steward" {
			h.alice = h.steward
		} else {
			h.giveRole(h.alice.ID(t), role)
		}
		h.old = h.alice.ID(t)
		test(h)
	})
}

func (h *relatives) giveRole(id peer.ID, role string) {
	daemontest.NoError(h.t, h.steward.Do(h.t.Context(), rights.SetRole, rights.RoleChange{ID: id, Role: role}))
	time.Sleep(time.Minute)
}

func (h *relatives) switchOff(p *daemontest.Peer) {
	h.End(p)
	time.Sleep(5 * time.Minute)
}

func (h *relatives) inviteAt(maker *daemontest.Peer) string {
	return daemontest.Must(maker.Call(h.t.Context(), rights.InviteReplacement, rights.ReplacementInvite{ID: h.old})).Text
}

// paste starts a new computer with an invite, and gives all peers the time to act.
func (h *relatives) paste(invite string) *daemontest.Peer {
	p := h.Prepare(h.settings)
	daemontest.Must(daemon.Join(h.t.Context(), p.Options(), invite))
	h.Start(p)
	time.Sleep(2 * time.Minute)
	return p
}

// expect checks what a member believes about the new computer, and whether it has evicted the old one.
func (h *relatives) expect(at, next *daemontest.Peer, want string) {
	h.t.Helper()
	a := at.Daemon.State().Authority()
	id := next.ID(h.t)
	got := a.Role(id).String()
	if a.IsGuest(id) {
		got = "guest"
	} else if a.Steward() == id {
		got = "steward"
	}
	if a.IsEvicted(h.old) {
		got += ", old evicted"
	}
	if got != want {
		h.t.Errorf("%s sees %q, want %q", at.Daemon.Members().NameOf(at.ID(h.t)), got, want)
	}
}

func TestOnlyWhoMayEvictSaysYesToANewComputer(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"keeper", "writer", "admin"} {
		for i, makersRole := range []string{"steward", "admin", "writer"} {
			t.Run(makersRole+" invites "+role, func(t *testing.T) {
				amongRelatives(t, role, func(h *relatives) {
					maker := h.Peers[i]
					h.switchOff(h.alice)
					_, refusal := maker.Daemon.Rights().Roles.Change(h.t.Context(), rights.Change{Action: rights.Evict, Member: h.old, DryRun: true})
					next := h.paste(h.inviteAt(maker))

					if refusal != nil {
						for _, p := range []*daemontest.Peer{maker, next} {
							if err := sayYes(h.t, p, h.old, next); pinset.KindOf(err) != pinset.KindForbidden {
								h.t.Errorf("a yes without the right to evict: %v", err)
							}
						}
						h.expect(h.steward, next, "guest")
						if next.Daemon.State().Authority().CanWrite(next.ID(h.t)) == (role == "keeper") {
							h.t.Error("the invite has not given the role of the old computer")
						}
						daemontest.NoError(h.t, sayYes(h.t, h.steward, h.old, next))
						time.Sleep(time.Minute)
					}
					h.expect(h.writer, next, role+", old evicted")
				})
			})
		}
	}
}

func TestEverybodySaysYesToTheStewardsNewComputer(t *testing.T) {
	amongRelatives(t, "steward", func(h *relatives) {
		h.switchOff(h.alice)
		h.settings = map[string]string{"name": "p1"} // the old computer will know nothing else about it
		next := h.paste(h.inviteAt(h.writer))
		h.expect(h.writer, next, "steward, old evicted")
		h.expect(h.admin, next, "guest")

		alarm := healthtest.Await(h.t, "new-computer", healthOf(h.t, h.admin.Client))
		if h.admin.WarnsOf(h.t, "steward-claim") {
			h.t.Error("one cause has two advices")
		}
		daemontest.NoError(h.t, sayYes(h.t, h.admin, h.old, next))
		alarm.AwaitEnd(healthOf(h.t, h.admin.Client))
		h.expect(h.admin, next, "steward, old evicted")

		h.switchOff(h.Peers[3]) // it would tell the old computer about the new one
		h.Run(h.alice)
		time.Sleep(2 * time.Minute)
		if !h.alice.WarnsOf(h.t, "not-a-member") || h.alice.WarnsOf(h.t, "steward-claim") {
			h.t.Errorf("the old computer wakes, and says: %+v", h.alice.Warnings(h.t))
		}
	})
}

func TestRunningStewardHandsOverToItsNewComputer(t *testing.T) {
	amongRelatives(t, "steward", func(h *relatives) {
		next := h.paste(h.inviteAt(h.alice))
		h.expect(h.writer, next, "steward, old evicted") // it has nothing to hand over, so its drain ends at once
	})
}

func TestInviteForANewComputerEndsWithWhatItsMakerKnew(t *testing.T) {
	t.Parallel()
	for name, happen := range map[string]func(*relatives){
		"the old computer returns": func(h *relatives) { h.Run(h.alice) },
		"it is demoted":            func(h *relatives) { h.giveRole(h.old, "keeper") },
		"it is evicted":            func(h *relatives) { daemontest.NoError(h.t, h.steward.RemovePeer(h.t.Context(), h.old)) },
		"it is replaced":           func(h *relatives) { h.paste(h.inviteAt(h.steward)) },
	} {
		t.Run(name, func(t *testing.T) {
			amongRelatives(t, "writer", func(h *relatives) {
				h.switchOff(h.alice)
				invite := h.inviteAt(h.admin)
				h.switchOff(h.admin)
				happen(h)
				h.Run(h.admin)
				time.Sleep(2 * time.Minute)

				if _, err := daemon.Join(h.t.Context(), h.Prepare(nil).Options(), invite); !errors.Is(err, identity.ErrInviteClosed) {
					h.t.Errorf("joining returns %v, want that the invite is closed", err)
				}
			})
		})
	}
}

func TestInviteNeverGivesUpAnOnlyCopy(t *testing.T) {
	amongRelatives(t, "writer", func(h *relatives) {
		h.PinAt(h.alice, 1, h.old)
		time.Sleep(time.Minute)
		h.End(h.alice)
		time.Sleep(2 * time.Minute)

		next := h.paste(h.inviteAt(h.admin))
		h.expect(h.admin, next, "guest")
		if err := sayYes(h.t, h.admin, h.old, next); pinset.KindOf(err) != pinset.KindRefused {
			h.t.Errorf("a yes without force: %v", err)
		}
		if !h.admin.WarnsOf(h.t, "new-computer") {
			h.t.Error("the maker of the invite is not asked")
		}
	})
}

func TestDecisionThatCrossesAReplacementWarnsItsAuthor(t *testing.T) {
	t.Parallel()
	for name, decide := range map[string]func(*relatives){
		"demotion": func(h *relatives) { h.giveRole(h.old, "observer") },
		"eviction": func(h *relatives) { daemontest.NoError(h.t, h.steward.RemovePeer(h.t.Context(), h.old)) },
	} {
		t.Run(name, func(t *testing.T) {
			amongRelatives(t, "writer", func(h *relatives) {
				for _, p := range []*daemontest.Peer{h.alice, h.writer, h.admin} {
					h.switchOff(p)
				}
				decide(h)
				h.switchOff(h.steward)
				h.Run(h.admin)
				next := h.paste(h.inviteAt(h.admin))

				h.Run(h.steward)
				alarm := healthtest.Await(h.t, "decision-missed", healthOf(h.t, h.steward.Client))
				h.giveRole(next.ID(h.t), "observer")
				alarm.AwaitEnd(healthOf(h.t, h.steward.Client))
			})
		})
	}
}

func TestInviteKeepsNothingThatItsMakerWasNotShown(t *testing.T) {
	amongRelatives(t, "writer", func(h *relatives) {
		hers := daemontest.Must(h.alice.Call(h.t.Context(), rights.Invite, rights.DefaultInvite()))
		h.switchOff(h.alice)
		invite := h.inviteAt(h.admin)
		stranger := h.paste(hers.Text)

		next := h.paste(invite)
		h.expect(h.admin, stranger, "guest")
		daemontest.NoError(h.t, sayYes(h.t, h.admin, h.old, next))
		h.expect(h.admin, stranger, "writer, old evicted")
	})
}

func TestEachNewComputerInheritsFromTheLastOne(t *testing.T) {
	amongRelatives(t, "writer", func(h *relatives) {
		ctx := h.t.Context()
		letter := h.alice.AddNamed(h.t, "letter", "Dear all")
		daemontest.Must(h.alice.Call(ctx, gateway.AddShare, api.BodyOf(gateway.ShareRequest{Path: letter.String()})))
		daemontest.NoError(h.t, h.alice.Daemon.Members().AddMirror(ctx, "p1"))

		first := h.old
		for _, household := range []string{"attic", "cellar"} {
			daemontest.Must(h.alice.Set(ctx, map[string]string{"household": household}))
			time.Sleep(5 * time.Minute)
			h.switchOff(h.alice)
			h.alice = h.paste(h.inviteAt(h.admin))
			h.expect(h.writer, h.alice, "writer, old evicted")
			h.old = h.alice.ID(h.t)

			record, _ := h.writer.Daemon.State().Authority().Member(h.old)
			if record.Household != household || len(record.Mirrors) != 1 {
				h.t.Errorf("household %q and mirrors %v, want %q and one", record.Household, record.Mirrors, household)
			}
			if record.Replaces != first {
				h.t.Error("the record does not name the first computer, so its mirrors lose it")
			}
			if links := daemontest.Must(h.writer.Get(ctx, gateway.ListShares)).Shares; len(links) != 1 {
				h.t.Errorf("%d share links, want 1", len(links))
			}
		}
	})
}
