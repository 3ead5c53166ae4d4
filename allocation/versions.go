package allocation

import (
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// NextVersion returns a pin of another CID with the options and the holders of an old pin. It comes
// after all versions of the old pin's item; see pinset.Pin.After.
func NextVersion(old pinset.Pin, to cid.Cid, versions []pinset.Pin, by peer.ID, now time.Time) pinset.Pin {
	if len(versions) == 0 { // the old pin has just been removed
		versions = []pinset.Pin{old}
	}
	p := old.ForCID(to).After(versions, by, now)
	p.PlacementKey = PlacementKeyOf(old)
	return p
}
