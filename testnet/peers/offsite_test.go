//go:build secondtier

package peers_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/testnet/kindtest"
)

// A full member makes room for what it adds, but must not give up the only copies outside another household.
func TestAddTakesNoLastCopyOutsideAHousehold(t *testing.T) {
	tiertest.Second(t, "three peers run for some virtual minutes")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		nas := r.Join(map[string]string{"household": "alice"})
		r.Join(map[string]string{"household": "alice"})
		bob := r.Join(map[string]string{"household": "bob", "give": "8MB", "ipfs.gc": "true"})

		var photos []cid.Cid
		for i := range 12 {
			photos = append(photos, nas.AddNamed(t, fmt.Sprint("photo", i), string(daemontest.Noise(byte(i), 500_000))))
		}
		time.Sleep(time.Minute)

		for i := range 6 {
			dir := files.NewMapDirectory(map[string]files.Node{"film": files.NewBytesFile(daemontest.Noise(byte(100+i), 900_000))})
			_ = kindtest.Errors(bob.Add(t.Context(), dir, nil)) // the later ones are refused
			for _, k := range photos {
				if !bob.Node.(*ipfsclienttest.Fake).Holds(k) {
					t.Fatalf("add %d has cost a photo its last copy outside the house", i)
				}
			}
		}
	})
}
