//go:build secondtier

package peers_test

import (
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestFollowedNodeHasAWayBack(t *testing.T) {
	t.Parallel()
	r, own, _ := followRig(t)
	alice := r.Peers[0]
	types := func(wantCode int, want string, args ...string) {
		t.Helper()
		if said, code := typeInProcess(t, alice, args...); code != wantCode || !strings.Contains(said, want) {
			t.Fatalf("%v: exit code %d, want %d and %q in: %s", args, code, wantCode, want, said)
		}
	}

	old := kubotest.Start(t)
	kubotest.Connect(t, old, own)
	named, left, shared := kuboAdd(t, old, "first", "--pin-name", "thesis"), kuboAdd(t, old, "second"), kuboAdd(t, old, "third", "--pin-name", "old name")
	direct := kuboAdd(t, old, "fourth", "--pin=false")
	old.Run("pin", "add", "--recursive=false", direct)
	kuboAdd(t, old, "only under Files", "--pin=false", "--to-files=/photo")

	types(0, "--files", "follow", "add", "node:"+old.API, "--name", "desktop")
	types(0, `"desktop-files"`, "follow", "add", "node:"+old.API, "--files")
	types(0, "only under Files", "cat", "desktop-files/photo")
	awaitSource(t, alice, "desktop", "the pins have arrived", func(follow.Source) bool {
		said, _ := typeInProcess(t, alice, "status")
		return strings.Contains(said, "are safe")
	})
	old.Run("pin", "rm", left)
	syncSource(t, alice, "desktop")
	old.Kill()
	types(0, "", "follow", "rm", "desktop")

	next := kubotest.Start(t) // it has no connection to a member
	kuboAdd(t, next, "third", "--pin-name", "new name")
	types(4, "lacks 2 pins", "follow", "add", "node:"+next.API, "--name", "desktop")
	types(0, "", "follow", "add", "node:"+next.API, "--name", "desktop", "--repin")

	pins := next.Run("pin", "ls", "--names")
	for _, want := range []string{named + " recursive thesis", shared + " recursive new name", direct + " direct"} {
		if !strings.Contains(pins, want) || strings.Contains(pins, left) {
			t.Errorf("want %q, and not %s, among the pins:\n%s", want, left, pins)
		}
	}
	if s := syncSource(t, alice, "desktop"); s.State != follow.StateFollowed || s.Kept.Pins != 1 {
		t.Errorf("the source is %s, and keeps %+v beyond the node", s.State, s.Kept)
	}
}
