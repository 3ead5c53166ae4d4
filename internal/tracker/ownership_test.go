package tracker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// ownership is one row of the test matrix. It lists steps by the node's owner and the
// cluster, and the expected pins on the node after each step. The owner's pins are called
// mine, and the cluster's pins are called ours. The steps are owner+, owner-, cluster+
// and cluster-, where + pins and - unpins.
type ownership struct {
	name   string
	mode   string // mode of the owner's pin
	wants  string // mode of the cluster's pin
	ownV0  bool   // the owner uses CID version 0, and the cluster version 1
	steps  string
	states []string // pin of the owner's CID, and of the cluster's CID if it differs
}

func ownerships() []ownership {
	return []ownership{
		{"before", "recursive", "recursive", false, "owner+ cluster+ cluster- owner-", []string{"mine", "mine", "mine", ""}},
		{"before, and gone while we need it", "recursive", "recursive", false, "owner+ cluster+ owner- cluster-", []string{"mine", "mine", "ours", ""}},
		{"during", "recursive", "recursive", false, "cluster+ owner+ cluster- owner-", []string{"ours", "mine", "mine", ""}},
		{"during, and gone while we need it", "recursive", "recursive", false, "cluster+ owner+ owner- cluster-", []string{"ours", "mine", "ours", ""}},
		{"after", "recursive", "recursive", false, "cluster+ cluster- owner+ owner-", []string{"ours", "", "mine", ""}},
		{"direct, before", "direct", "recursive", false, "owner+ cluster+ cluster- owner-", []string{"mine", "mine", "mine", ""}},
		{"direct, and makes way", "direct", "recursive", false, "owner+ cluster+ owner- cluster-", []string{"mine", "mine", "ours", ""}},
		{"direct is enough for direct", "direct", "direct", false, "owner+ cluster+ owner- cluster-", []string{"mine", "mine", "ours", ""}},
		{"recursive is more than direct", "recursive", "direct", false, "owner+ cluster+ owner- cluster-", []string{"mine", "mine", "ours", ""}},
		{"recursive over our direct", "recursive", "direct", false, "cluster+ owner+ cluster- owner-", []string{"ours", "mine", "mine", ""}},
		{"spelled otherwise, before", "recursive", "recursive", true, "owner+ cluster+ cluster- owner-", []string{"mine ", "mine ours", "mine ", " "}},
		{"spelled otherwise, during", "recursive", "recursive", true, "cluster+ owner+ owner- cluster-", []string{" ours", "mine ours", " ours", " "}},
		{"spelled otherwise, direct", "direct", "recursive", true, "owner+ cluster+ cluster- owner-", []string{"mine ", "mine ours", "mine ", " "}},
	}
}

// stage is a node on which the rows are tested.
type stage interface {
	owner(step string, c cid.Cid, mode pinset.Mode)
	cluster(p pinset.Pin, on bool)
	// show waits until the node has the expected pin of each CID: "", or "mine" or "ours"
	// with a mode.
	show(what string, want map[cid.Cid]string)
}

func (o ownership) play(t *testing.T, s stage, c cid.Cid) {
	theirs := c
	if o.ownV0 {
		theirs = cid.NewCidV0(c.Hash())
	}

	own, _ := pinset.ParseMode(o.mode)
	p := pinAt(c, "ours", self)
	p.Mode, _ = pinset.ParseMode(o.wants)
	steps := strings.Fields(o.steps)
	for i, step := range steps {
		switch step {
		case "owner+", "owner-":
			s.owner(step, theirs, own)
		case "cluster+", "cluster-":
			s.cluster(p, step == "cluster+")
		}

		want := map[cid.Cid]string{}
		at, ours, two := strings.Cut(o.states[i], " ")
		want[theirs] = at
		if two {
			want[c] = ours
		}

		for k, who := range want {
			switch who {
			case "mine":
				want[k] = own.String() + " mine"
			case "ours":
				want[k] = p.Mode.String() + " " + ledger.PinPrefix(testMark).PinName("ours")
			}
		}
		s.show(fmt.Sprintf("%s: after %v", o.name, steps[:i+1]), want)
	}
}

func TestOwnershipMatrix(t *testing.T) {
	for _, o := range ownerships() {
		t.Run(o.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				r := newOwnedRig(t).start()
				defer r.stop()
				o.play(t, fakeStage{r}, cid.NewCidV1(cid.DagProtobuf, testCID(1).Hash()))
			})
		})
	}
}

type fakeStage struct{ *rig }

func (s fakeStage) owner(step string, c cid.Cid, mode pinset.Mode) {
	if step == "owner+" {
		s.ownerPins(c, mode, "mine")
	} else {
		s.node.Forget(c)
	}
}

func (s fakeStage) cluster(p pinset.Pin, on bool) {
	if on {
		s.sets.pin(p)
	} else {
		s.sets.unpin(p.CID, p.Owner)
	}
}

func (s fakeStage) show(what string, want map[cid.Cid]string) {
	s.t.Helper()
	settle(3 * time.Hour) // long enough for sweeps and for retries of refused items
	for c, w := range want {
		if got := s.pinned(c); got != w {
			s.t.Errorf("%s: %s is pinned as %q, want %q", what, c, got, w)
		}
	}
}
