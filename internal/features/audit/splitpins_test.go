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
		if a.Pins != 1 || len(a.Lost) != 1 || a.Lost[0].CID != parent.CID.String() || a.Lost[0].Parts != 2 || a.Lost[0].Peer != r.IDs.ID(1) {
			t.Errorf("%d pins, lost: %+v", a.Pins, a.Lost)
		}

		hold(r.Peers[2], repair.Condition{}, parts...)
		got := check(t, memberstest.Value(r.auditors[0].Receipt(t.Context(), parent.CID)))
		if !got.Valid || len(got.Claims.Holders) != 1 || got.Claims.Needed != 3 || got.Claims.Pins[0].Name != "films" {
			t.Errorf("receipt: %+v", got)
		}
	})
}
