//go:build secondtier

package commands

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The script secretends has the eviction that closes a secret, and therefore needs --yes.
func TestEvictAsksOnlyOnATerminal(t *testing.T) {
	tiertest.Second(t, "starts three peers")
	t.Parallel()
	alice := testnettest.StartPeer(t, "alice", "")
	isMember := func(name string) bool {
		out := alice.Output("--json", "peers")
		return strings.Contains(out, `"peername":"`+name+`"`)
	}
	for _, name := range []string{"bob", "carol"} {
		testnettest.StartPeer(t, name, alice.Invite())
		testnettest.Poll(t, tiertest.Hang, name+" is a member", func() error {
			if !isMember(name) {
				return errors.New("not yet")
			}
			return nil
		})
	}

	for _, text := range []string{"", "no", "yes"} {
		program, user := openTerminal(t)
		go answer(user, text)
		code := cli.Run(t.Context(), []string{"pinfold", "--dir", alice.Dir, "peers", "evict", "bob"}, cli.Streams{In: program, Out: io.Discard, Err: program})
		program.Close()
		if stays := isMember("bob"); stays != (text != "yes") {
			t.Fatalf("after the answer %q, bob is a member: %v; exit code %d", text, stays, code)
		}
	}

	if code, _, errs := alice.Run("peers", "evict", "carol"); code != 0 || isMember("carol") {
		t.Errorf("without a terminal, carol is not evicted: exit code %d, %s", code, errs)
	}
}

func TestLeaveAsksOnlyOnATerminal(t *testing.T) {
	tiertest.Second(t, "starts two peers")
	t.Parallel()
	alice := testnettest.StartPeer(t, "alice", "")
	bob := testnettest.StartPeer(t, "bob", alice.Invite())
	awaitStatus := func(want string) {
		testnettest.Poll(t, tiertest.Hang, want, func() error {
			if _, out, _ := bob.Run("status"); !strings.Contains(testnettest.Unwrap(out), want) {
				return errors.New(out)
			}
			return nil
		})
	}
	awaitStatus("2 members, 2 online")
	bob.Expect(testnettest.Command{Args: "add --replication 2 --wait pinned:2 " + small(t, "on both")}, testnettest.Command{Args: "drain"})
	awaitStatus("the others have all data")

	for _, step := range []struct {
		answer string
		code   int
	}{{"", 4}, {"no", 4}, {"yes", 0}} {
		program, user := openTerminal(t)
		go answer(user, step.answer)
		code := cli.Run(t.Context(), []string{"pinfold", "--dir", bob.Dir, "leave"}, cli.Streams{In: program, Out: io.Discard, Err: program})
		check(t, program.Close())
		if code != step.code {
			t.Fatalf("after the answer %q, the exit code is %d, want %d", step.answer, code, step.code)
		}
	}
}
