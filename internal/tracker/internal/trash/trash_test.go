package trash

import (
	"testing"

	"github.com/pinfold/pinfold/internal/tracker/internal/partstest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestAddersAreAmongTheOptionsThatSelectHolders(t *testing.T) {
	p := pinset.Pin{CID: ipfsclienttest.CID(1)}
	if optionsHash([]pinset.Pin{p}) == optionsHash([]pinset.Pin{p.AddedBy(pinset.AddersOf(partstest.Other))}) {
		t.Error("the hash is the same")
	}
}
