package crdtstate_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Two members add pins while they cannot reach each other. Once they have exchanged their deltas, they
// have the same pinset. Deliver stands for the network.
func Example() {
	ctx := context.Background()
	alicesKey := orExit(identity.NewKey())
	bobsKey := orExit(identity.NewKey())
	founding := orExit(identity.FoundCluster(alicesKey, "friends", identity.RendezvousKey{1}, identity.DefaultPolicy(), time.Now()))

	alice := orExit(crdtstate.Open(ctx, crdtstate.Config{Disk: crdtstatetest.Memory(), Founding: founding, Key: alicesKey}))
	defer alice.Close()
	bob := orExit(crdtstate.Open(ctx, crdtstate.Config{Disk: crdtstatetest.Memory(), Founding: founding, Key: bobsKey}))
	defer bob.Close()

	// Alice admits Bob, and each signs a member record.
	record := func(name string, key identity.Key) pinset.Op {
		r := identity.Record{Peer: key.ID(), Name: name, State: identity.Active, Seq: 1, Level: identity.OwnLevel}
		return pinset.Op{Key: identity.MemberKey(key.ID()), Value: orExit(r.Seal(key, founding.ID()))}
	}
	admission := identity.Confirmation(bobsKey.ID(), identity.RoleWriter)
	orExit(alice.Commit(ctx, record("alice", alicesKey), pinset.Op{Key: admission.Key, Value: admission.Value}))
	orExit(crdtstatetest.Deliver(ctx, bob, alice))
	orExit(bob.Commit(ctx, record("bob", bobsKey)))

	// The network is cut.
	photos := pinset.Pin{CID: cid.MustParse("bafkqaalb"), Name: "photos"}
	letters := pinset.Pin{CID: cid.MustParse("bafkqaalc"), Name: "letters"}
	orExit(alice.Commit(ctx, pinset.Op{Key: photos.Key(), Value: orExit(photos.Encode())}))
	orExit(bob.Commit(ctx, pinset.Op{Key: letters.Key(), Value: orExit(letters.Encode())}))
	fmt.Println("apart, they agree:", alice.Summary().Digest == bob.Summary().Digest)

	// It heals.
	orExit(crdtstatetest.Deliver(ctx, alice, bob))
	orExit(crdtstatetest.Deliver(ctx, bob, alice))
	fmt.Println("healed, they agree:", alice.Summary().Digest == bob.Summary().Digest)
	for pin, err := range bob.Pins(ctx, "") {
		fmt.Println(orExit(pin, err).Name)
	}

	// Output:
	// apart, they agree: false
	// healed, they agree: true
	// photos
	// letters
}

// The founder of a cluster stores a pin in a new directory, and finds it there after a restart.
func ExampleOpen() {
	ctx := context.Background()
	dir := orExit(os.MkdirTemp("", "state"))
	defer os.RemoveAll(dir)

	// A real program saves the key and the founding record, because each Open needs the same ones.
	key := orExit(identity.NewKey())
	founding := orExit(identity.FoundCluster(key, "friends", identity.RendezvousKey{1}, identity.DefaultPolicy(), time.Now()))
	cfg := crdtstate.Config{Dir: dir, Founding: founding, Key: key}
	state := orExit(crdtstate.Open(ctx, cfg))

	// Even the founder begins with its member record.
	record := identity.Record{Peer: key.ID(), Name: "alice", State: identity.Active, Seq: 1, Level: identity.OwnLevel}
	orExit(state.Commit(ctx, pinset.Op{Key: identity.MemberKey(key.ID()), Value: orExit(record.Seal(key, founding.ID()))}))

	// Below this feature level, the cluster would never compact its history.
	level := identity.LevelChange(identity.ConvergeLevel)
	orExit(state.Commit(ctx, pinset.Op{Key: level.Key, Value: level.Value}))

	photos := pinset.Pin{CID: cid.MustParse("bafkqaalb"), Name: "photos"}
	orExit(state.Commit(ctx, pinset.Op{Key: photos.Key(), Value: orExit(photos.Encode())}))
	if err := state.Close(); err != nil {
		log.Fatal(err)
	}

	state = orExit(crdtstate.Open(ctx, cfg))
	defer state.Close()
	for pin, err := range state.Pins(ctx, "") {
		fmt.Println(orExit(pin, err).Name)
	}

	// Output: photos
}

func orExit[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
