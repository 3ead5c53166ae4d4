//go:build secondtier && unix

package peers_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/wrapper"
)

func TestWrapperBecomesNoItem(t *testing.T) {
	asOwner(t, func(o owner) {
		item := daemontest.SimulatedCID(100)
		w := wrapper.Wrapper{Mark: "of another peer.", Item: item}.CID().String()
		o.types("! pin add "+w, "pins "+item.String())

		daemontest.NoError(o.T, os.WriteFile(o.dir+"/pins.txt", []byte(w+"\n"+item.String()+"\n"), 0o600))
		o.types("list add pins DIR/pins.txt", "no fetchable data")
		if said, _ := typeInProcess(o.T, o.peer, "pin", "ls", "-q"); strings.Contains(said, w) {
			o.Errorf("the wrapper is an item:\n%s", said)
		}
	})
}
