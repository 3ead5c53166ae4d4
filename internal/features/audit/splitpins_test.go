package audit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/pinset"
)

func TestAuditNamesTheSplitPinOfLostParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		parent, parts := r.PinSplit(pinset.Pin{CID: memberstest.CID(1), Name: "films", Replication: pinset.Replication{Min: 3, Max: 3}}, 5)
		for _, p := range r.Peers {
			p.Says()
		}

		time.Sleep(time.Hour)
		r.Peers[1].Says(parts[:2]...)
		a := memberstest.Value(r.auditors[0].Audit(t.Context(), 24*time.Hour, 0))
		switch {
		case a.Pins != 1:
			t.Errorf("Pins = %v, want 1", a.Pins)
		case len(a.Lost) != 1:
			t.Errorf("Lost = %+v, want one", a.Lost)
		case a.Lost[0].CID != parent.CID.String():
			t.Errorf("Lost[0].CID = %v, want %v", a.Lost[0].CID, parent.CID.String())
		case a.Lost[0].Parts != 2:
			t.Errorf("Lost[0].Parts = %v, want 2", a.Lost[0].Parts)
		case a.Lost[0].Peer != r.IDs.ID(1):
			t.Errorf("Lost[0].Peer = %v, want %v", a.Lost[0].Peer, r.IDs.ID(1))
		}

		hold(r.Peers[2], repair.Condition{}, parts...)
		got := check(t, memberstest.Value(r.auditors[0].Receipt(t.Context(), parent.CID)))
		switch {
		case !got.Valid:
			t.Errorf("the receipt is not valid: %q", got.Faults)
		case len(got.Claims.Holders) != 1:
			t.Errorf("Claims.Holders = %+v, want one", got.Claims.Holders)
		case got.Claims.Needed != 3:
			t.Errorf("Claims.Needed = %v, want 3", got.Claims.Needed)
		case got.Claims.Pins[0].Name != "films":
			t.Errorf("Claims.Pins[0].Name = %q, want %q", got.Claims.Pins[0].Name, "films")
		}
	})
}
