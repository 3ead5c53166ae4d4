//go:build secondtier

package peers_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/cli"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/pinset"
)

// inScene runs a test in a cluster in which alice and bob have one item, and have seen each other's copy.
func inScene(t *testing.T, test func(*reasonScene)) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		s := newReasonScene(t, reasonCase{})
		time.Sleep(time.Minute)
		test(s)
	})
}

func TestListOfPinsShowsHoldersAndMeasuredSizes(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		id := s.item.CID.String()
		s.expect(s.alice, "NAME SIZE COPIES WANTED MODE ASSIGNED TO STATE CID", "pin", "ls", "--wide")
		for _, args := range [][]string{{"pin", "ls"}, {"pin", "ls", id}} {
			s.expect(s.alice, "100 MB "+id, args...)
			s.expect(s.alice, "100 MB 2 recursive p1,p2 safe "+id, append(args, "--wide")...)
			s.expect(s.alice, s.bob.ID(s.t).String(), append(args, "--json")...)
		}
	})
}

func TestItemsWithOneCopyAreCountedAndListed(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		s.run(s.alice, "pin", "add", "--name", "lonely", "--replication", "1", daemontest.SimulatedCID(9).String())
		time.Sleep(time.Minute)

		s.expect(s.alice, "1 of 2 items has only one copy.", "status")
		s.expect(s.alice, "status --filter one-copy", "status")
		if got := s.run(s.alice, "status", "--filter", "one-copy"); !strings.Contains(got, "lonely") || !strings.HasSuffix(got, "1 item") {
			s.t.Errorf("the list is %q, want only the item with one copy", got)
		}
	})
}

func TestAllOfflineHoldersAreNamed(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		third := s.Join(map[string]string{"give": "0"})
		s.Join(map[string]string{"give": "0"}) // so that the third is not cut off
		time.Sleep(time.Minute)
		s.End(s.alice)
		s.End(s.bob)
		time.Sleep(3 * time.Minute)

		s.expect(third, "1 item: each of p1 and p2 is offline", "status")
	})
}

func TestDrainingStewardIsNotToldToLeave(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		s.Join(nil)
		s.run(s.alice, "drain")
		time.Sleep(5 * time.Minute)

		s.expect(s.alice, "cannot leave yet: p1 is the steward", "status")
	})
}

// The checks of a temporary copy become rare while it waits, so the last one is no source for its reason.
func TestTemporaryCopyKnowsThatTheOthersHaveConfirmed(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		s := newReasonScene(t, reasonCase{
			before: func(s *reasonScene) {
				s.run(s.Join(nil), "queue", "pause")
				s.item.Include = []peer.ID{s.bob.ID(s.t)}
			},
			after: (*reasonScene).moveToThird,
		})
		time.Sleep(20 * time.Minute)
		s.expect(s.alice, pinset.ReasonAwaitsCopies.Words(), "status", s.item.CID.String())

		s.run(s.Peers[2], "queue", "resume")
		time.Sleep(20 * time.Second)
		s.expect(s.alice, pinset.ReasonGrace.Words(), "status", s.item.CID.String())
	})
}

func TestMergesShowWhatWonAndWhatStays(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		v0 := cid.NewCidV0(daemontest.Must(multihash.Sum([]byte("any"), multihash.SHA2_256, -1))).String()
		s.run(s.alice, "pin", "add", "--name", "film", v0)
		time.Sleep(time.Minute)

		s.End(s.bob)
		s.run(s.alice, "pin", "add", "--replication", "1", v0)
		s.alice.AddNamed(s.t, "of alice", "the same data")
		s.End(s.alice)
		s.Run(s.bob)
		time.Sleep(5 * time.Minute)
		s.run(s.bob, "pin", "add", "--replication", "2", v0)
		s.bob.AddNamed(s.t, "of bob", "the same data")
		s.Run(s.alice)
		time.Sleep(5 * time.Minute)

		got := s.run(s.alice, "status", "--merges")
		for _, want := range []string{"film " + v0, `"1" from p1`, `"2" from p2`, "both stay", "of alice", "of bob"} {
			if !strings.Contains(got, want) {
				s.t.Errorf("no %q in: %s", want, got)
			}
		}
	})
}

func TestStatusIsRedrawnUntilItIsInterrupted(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		ctx, interrupt := context.WithCancel(cli.WithClient(s.t.Context(), s.alice.Client))
		var out strings.Builder
		var watching sync.WaitGroup
		watching.Go(func() {
			streams := cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out}
			if code := cli.Run(ctx, []string{"pinfold", "--api", "peer", "status", "--watch"}, streams); code != 0 {
				s.t.Errorf("exit code = %d, want 0", code)
			}
		})

		time.Sleep(time.Minute)
		s.run(s.alice, "pin", "add", daemontest.SimulatedCID(9).String())
		time.Sleep(time.Minute)
		interrupt()
		watching.Wait()

		// The states of the members change, too. How many of these changes a redraw meets depends on the moment.
		const last = "Both items are safe"
		text := strings.NewReplacer("Your item is", "\fYour item is", "Both items are", "\fBoth items are").Replace(out.String())
		screens := strings.Split(text+"\n", "\f")[1:]
		switch {
		case len(screens) < 2 || !strings.HasPrefix(screens[0], "Your item is safe") || !strings.HasPrefix(screens[len(screens)-1], last):
			s.t.Errorf("want one item at first, and %q at last:\n%s", last, out.String())
		case len(slices.Compact(slices.Clone(screens))) < len(screens):
			s.t.Errorf("the status was shown again without a change:\n%s", out.String())
		}
	})
}

// The overview leaves out an older version that has its copies, even if it lacks files.
func TestWideListCallsNoIncompleteVersionSafe(t *testing.T) {
	inScene(t, func(s *reasonScene) {
		first := pinset.Pin{CID: daemontest.SimulatedCID(8), Name: "scans", Item: 7}.WithOmitted(1)
		second := pinset.Pin{CID: daemontest.SimulatedCID(9), Name: "scans", Item: 7, Number: 2}
		for _, p := range []pinset.Pin{first, second} {
			daemontest.Must(s.alice.Daemon.State().Commit(s.t.Context(), pinset.Op{Key: p.Key(), Value: daemontest.Must(p.Encode())}))
		}
		time.Sleep(time.Minute)

		for _, selector := range []string{"--all-versions", first.CID.String()} {
			s.expect(s.alice, "partly found "+first.CID.String(), "pin", "ls", "--wide", selector)
		}
		s.expect(s.alice, "safe "+second.CID.String(), "pin", "ls", "--wide")
	})
}
