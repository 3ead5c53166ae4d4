//go:build secondtier && unix

package peers_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestEvictedMemberJoinsAgainAsItWas(t *testing.T) {
	joinStopped := func(t *testing.T, r *daemontest.Rig, bob friend) {
		options := bob.Options()
		if joined, err := daemon.Join(t.Context(), options, r.Invite()); !joined.Known && !errors.Is(err, identity.ErrEvicted) {
			t.Errorf("without a person, the result is %+v, %v", joined, err)
		}
		options.RenewsKey = true
		daemontest.Must(daemon.Join(t.Context(), options, r.Invite()))
	}
	ended := func(bob friend) {
		bob.T.Log("the peer has ended:", <-bob.Done)
		bob.Cancel = nil
	}

	t.Parallel()
	for name, join := range map[string]func(*testing.T, *daemontest.Rig, friend){
		"while it runs": func(t *testing.T, r *daemontest.Rig, bob friend) {
			daemontest.Must(bob.Call(t.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: r.Invite()})))
			ended(bob)
		},
		"while it is stopped": func(t *testing.T, r *daemontest.Rig, bob friend) {
			r.End(bob.Peer)
			joinStopped(t, r, bob)
		},
		"after leaving": func(t *testing.T, r *daemontest.Rig, bob friend) {
			bob.types("leave --force")
			ended(bob)
			joinStopped(t, r, bob)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFriends(t, func(t *testing.T, r *daemontest.Rig, ann, bob, _ friend) {
				bob.write("Papers/will", "to Ann")
				bob.printSheet()
				bob.types("add -r --private ~/Papers")
				browse(t, bob.Peer, http.MethodPost, "/web/computer/settings", url.Values{"give": {"400MB"}})
				ann.write("Photos/sea", "blue")
				ann.write("Photos/tax", "secret")
				ann.types("add -r ~/Photos")
				ann.types("withdraw --yes Photos/tax")
				old := bob.ID(t)
				ann.types("peers evict --yes --force p2")
				time.Sleep(5 * time.Minute)

				join(t, r, bob)
				r.Run(bob.Peer)
				time.Sleep(10 * time.Minute)
				if all := bob.Dir.LocalClusters(); len(all) != 1 || bob.ID(t) == old {
					t.Fatalf("the computer has %d clusters, and its key is new: %t", len(all), bob.ID(t) != old)
				}

				ann.types("peers", "400 MB")
				if said := bob.types("status Photos"); strings.Contains(said, "owner of the IPFS node") {
					t.Errorf("the old copy is not the peer's own: %s", said)
				}
				bob.types("unlisted pin")
				bob.types("! cat Photos/tax", "does not exist")
				bob.types("cat Papers/will", "to Ann")
				bob.types("! add -r ~/Papers", "--private=false")
				bob.write("Papers/will", "to Cleo")
				bob.types("add -r --private --new-version ~/Papers")
				oneKey := healthtest.Await(t, "one-key", healthOf(t, ann.Client))
				bob.printSheet()
				oneKey.AwaitEnd(healthOf(t, ann.Client))

				bob.types("key save ~/saved")
				r.End(bob.Peer)
				next := friend{t, r.Prepare(map[string]string{"name": "p2"}), bob.home}
				next.types("key restore ~/saved")
				daemontest.Must(daemon.Join(t.Context(), next.Options(), r.Invite()))
				r.Run(next.Peer)
				time.Sleep(10 * time.Minute)
				next.types("cat Papers/will --version 1", "to Ann")
				next.write("Copy/will", "to Cleo")
				next.types("! add -r ~/Copy", `the private item "Papers"`)
			})
		})
	}
}

func TestSecondPersonWithANameIsNoNewComputer(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, ann, _, _ friend) {
		other := r.Prepare(map[string]string{"name": "p2"})
		joined := daemontest.Must(daemon.Join(t.Context(), other.Options(), r.Invite()))
		r.Run(other)
		time.Sleep(10 * time.Minute)

		called := fmt.Sprintf("p2 (%s)", membership.EndOf(other.ID(t)))
		if !strings.Contains(joined.NameNote, called) {
			t.Errorf("the second one is told %q", joined.NameNote)
		}
		if said := ann.types("peers", called) + ann.types("health"); strings.Contains(said, "old computer") || strings.Contains(said, "(new computer)") || strings.Contains(said, "(new-computer") {
			t.Errorf("the others see: %s", said)
		}

		r.End(other)
		time.Sleep(10 * time.Minute)
		third := r.Prepare(map[string]string{"name": "p2"})
		daemontest.Must(daemon.Join(t.Context(), third.Options(), r.Invite()))
		r.Run(third)
		time.Sleep(10 * time.Minute)
		if said, _ := ann.run("health"); strings.Contains(said, "p2 has a new computer") || !strings.Contains(said, "another person") {
			t.Errorf("with a third one, health says: %s", said)
		}
	})
}
