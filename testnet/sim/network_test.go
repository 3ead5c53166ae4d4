package sim

import (
	"net"
	"testing"
	"time"

	"github.com/marcopolo/simnet"
)

func TestLinkFaultsAffectOneDirection(t *testing.T) {
	w := NewNetwork(10 * time.Millisecond)
	defer w.Close()
	at := func(host int) net.Addr { return &net.UDPAddr{IP: simnet.IntToPublicIPv4(host), Port: 1} }
	takes := func(from, to int) time.Duration { return w.latencyOf(&simnet.Packet{From: at(from), To: at(to)}) }
	w.Connect(3, func(from, to int) bool { return from != 1 || to != 2 })
	if takes(1, 2) != dropped || takes(2, 1) == dropped || takes(0, 1) == dropped {
		t.Error("the cut must affect the link from 1 to 2 only")
	}

	w.Heal()
	w.SetFaults(3, func(from, to int) LinkFault {
		switch {
		case from == 0 && to == 1:
			return LinkFault{Delay: time.Second}
		case from == 0 && to == 2:
			return LinkFault{Loss: 30}
		}
		return LinkFault{}
	})
	if got := takes(0, 1); got != 1010*time.Millisecond {
		t.Errorf("the slow link takes %v", got)
	}
	if got := takes(1, 0); got != 10*time.Millisecond {
		t.Errorf("the other direction takes %v", got)
	}

	lost := 0
	for range 10_000 {
		if takes(0, 2) == dropped {
			lost++
		}
	}

	if lost < 2500 || lost > 3500 {
		t.Errorf("%d of 10000 packets lost, want about 3000", lost)
	}
	w.Heal()
	if takes(0, 1) != 10*time.Millisecond || takes(1, 2) != 10*time.Millisecond {
		t.Error("not healed")
	}
}
