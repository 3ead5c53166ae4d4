package tracker

import (
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var testCID = ipfsclienttest.CID

func TestAssignedItemIsPinnedAndLaterUnpinned(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newRig(t).start()
		defer r.stop()
		c := testCID(1)
		r.sets.pin(pinAt(c, "holiday"))
		settle(time.Second)
		r.wantStatus(c, pinset.StatusPinned)
		r.wantPinned(c, "recursive pinfold:"+testMark+" holiday")
		if s := r.Stats(); s.Used != 1024 || s.Assigned != 1 {
			t.Errorf("stats %+v, want 1024 bytes used by 1 item", s)
		}
		switch rep := r.Report(); {
		case !rep.Ready:
			t.Error("rep.Ready = false, want true")
		case rep.Items != 1:
			t.Errorf("rep.Items = %v, want 1", rep.Items)
		case len(rep.Missing) != 0:
			t.Errorf("rep.Missing = %+v, want none", rep.Missing)
		case rep.Vector["author"].Seq != 1:
			t.Errorf("rep.Vector[author].Seq = %v, want 1", rep.Vector["author"].Seq)
		}

		r.sets.unpin(c, "")
		r.AwaitUnpins(t.Context())
		r.wantPinned(c, "")
		settle(time.Second)
		r.wantStatus(c, pinset.StatusUnpinned)
		if s := r.Stats(); s.Used != 0 || s.Assigned != 0 || len(s.Items) != 0 {
			t.Errorf("stats %+v, want nothing left", s)
		}
	})
}
