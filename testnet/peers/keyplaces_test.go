//go:build secondtier && unix

package peers_test

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

func TestFurtherKeyWithoutASheetCountsOnce(t *testing.T) {
	withFriends(t, func(t *testing.T, r *daemontest.Rig, bob, ann, cleo friend) {
		ann.writeAll("Papers", "will")
		ann.types("add -r ~/Papers --readers p3 --wait")
		bob.types("peers evict --yes --force " + cleo.ID(t).String())
		r.End(cleo.Peer)

		bob.types("peers evict --yes --force " + ann.ID(t).String())
		daemontest.Must(ann.Call(t.Context(), api.JoinCluster, api.BodyOf(api.Join{Invite: r.Invite()})))
		if err := <-ann.Done; !errors.Is(err, daemon.ErrRestart) {
			t.Fatalf("the peer has ended with %v, want a restart with its new key", err)
		}
		r.Run(ann.Peer)
		time.Sleep(10 * time.Minute)
		bob.types("status Papers", "one key")

		ann.printSheet()
		bob.types("status Papers", "(safe)")
	})
}

func TestNewComputerTakesAMistypedSheetAndWaitsForItsOwn(t *testing.T) {
	withPapers(t, func(t *testing.T, r *daemontest.Rig, ann, bob friend) {
		bob.printSheet()
		ann = ann.getsNewComputer(r, bob, "p2")
		ann.types("! key add "+filepath.Join(bob.home, "sheet"), "opens none")

		sheet := ann.lineOfSheet()
		ann.write("typed", sheet[:len(sheet)-20]+"?"+sheet[len(sheet)-19:])
		ann.types("key add ~/typed", `now opens "Papers"`, "one wrong character")

		ann.writeAll("Papers", "letter")
		ann.types("! add -r ~/Papers --private --new-version --wait", "key exists only", "key print")
		ann.printSheet()
		ann.types("add -r ~/Papers --private --wait")
	})
}
