package allocation_test

import (
	"fmt"
	"slices"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Each peer computes the holders of a pin by itself. All get the same result, in whichever order they
// have heard of the members.
//
// A placement needs the pin's salt, so the CID alone does not tell who holds it. The peer that makes a pin
// chooses a salt that evens out the members' data. Pass the pin as the cluster has stored it, such as the one
// from the client's PinOf.
func Example() {
	members := []allocation.Member{
		{ID: "alice", Cap: 500_000, State: allocation.Active},
		{ID: "bob", Cap: 500_000, State: allocation.Active},
		{ID: "carol", Cap: 250_000, State: allocation.Active},
	}
	policy := allocation.Policy{Replication: pinset.Replication{Min: 2, Max: 2}}
	pin := pinset.Pin{CID: cid.MustParse("QmT78zSuBmuS4z925WZfrqQ1qHaJ56DQaTfyMUF7F8ff5o")}

	for range 2 {
		holders := allocation.NewView(members, policy).Allocate(allocation.ItemOf(pin, 0)).Holders
		fmt.Println(string(holders[0]), "and", string(holders[1]))
		slices.Reverse(members)
	}

	pin.Salt = 8
	holders := allocation.NewView(members, policy).Allocate(allocation.ItemOf(pin, 0)).Holders
	fmt.Println("with another salt:", string(holders[0]), "and", string(holders[1]))
	// Output:
	// bob and alice
	// bob and alice
	// with another salt: bob and carol
}
