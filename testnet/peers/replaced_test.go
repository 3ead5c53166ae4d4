//go:build secondtier

package peers_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/api/client"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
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
				inv, err := client.Call(t.Context(), boss, members.Invite, members.DefaultInvite())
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

			oldID := old.ID(t).String()
			r.End(old)
			time.Sleep(time.Hour)
			joined, question, p := join()
			if !strings.Contains(question, "a member called p2, which is offline since 2000-01-01 00:0") {
				t.Errorf("question: %s", question)
			}
			if agrees != (joined.Replaced != "") || !strings.HasSuffix(oldID, joined.Replaced) {
				t.Errorf("it replaces %q, want the end of %s", joined.Replaced, oldID)
			}

			r.Start(p)
			kubotest.Eventually(t, daemontest.Timeout, "health offers what is left to do", func() error {
				_, found, err := boss.Health(t.Context())
				i := slices.IndexFunc(found, func(f health.Finding) bool { return f.Code == "same-name" })
				if err != nil || i < 0 {
					return errors.Join(err, errors.New("no finding about the namesakes"))
				}
				if advice := found[i].Advice; strings.Contains(advice, "pinfold peers replace") == agrees || !strings.Contains(advice, "pinfold peers evict "+oldID[len(oldID)-6:]) {
					t.Errorf("advice: %s", advice)
				}
				return nil
			})
		})
	}
}
