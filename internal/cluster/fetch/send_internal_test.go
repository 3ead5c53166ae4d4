package fetch

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

func TestBusySenderNamesWhoGotTheBlock(t *testing.T) {
	all := []peer.ID{"bob", "carol"}
	for _, row := range []struct {
		name       string
		firstReach []peer.ID // of bob, who asks first
		pause      time.Duration
		asker      peer.ID
		reach      []peer.ID
		want       peer.ID
	}{
		{name: "busy", firstReach: all, asker: "carol", reach: all, want: "bob"},
		{name: "the data is still in the buffers", firstReach: all, pause: busyTime / 2, asker: "carol", reach: all, want: "bob"},
		{name: "idle", firstReach: all, pause: busyTime, asker: "carol", reach: all},
		{name: "the asker takes no names", firstReach: all, asker: "carol"},
		{name: "the asker does not reach bob", firstReach: all, asker: "carol", reach: []peer.ID{"dave"}},
		{name: "bob passes nothing on", asker: "carol", reach: all},
		{name: "bob asks again", firstReach: all, asker: "bob", reach: all},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newHandouts()
			k := ipfsclienttest.CID(1)
			_, end := h.claim(k, "bob", row.firstReach)
			end()
			time.Sleep(row.pause)

			if got, _ := h.claim(k, row.asker, row.reach); got != row.want {
				t.Errorf("%s: named %q, want %q", row.name, string(got), string(row.want))
			}
		})
	}
}

func TestArrivalsKeepTheirLimit(t *testing.T) {
	a := newArrivals()
	data := bytes.Repeat([]byte{1}, 1<<20)
	for i := range uint64(100) {
		a.add(ipfsclienttest.CID(i/2), data)
	}

	_, hasFirst := a.get(ipfsclienttest.CID(0))
	_, hasLast := a.get(ipfsclienttest.CID(49))
	if a.bytes != maxArrived || hasFirst || !hasLast {
		t.Errorf("%d bytes, first block %t, last block %t", a.bytes, hasFirst, hasLast)
	}
}
