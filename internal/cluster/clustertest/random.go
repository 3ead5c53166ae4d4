package clustertest

import (
	"fmt"
	"math/rand"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/copies"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// RandomEvents changes the pins, reports and members that the first peer of a rig sees. It needs virtual time.
type RandomEvents struct {
	Rig  *Rig
	Rand *rand.Rand

	written []pinset.Pin
}

// Next causes one event, and returns its name.
func (e *RandomEvents) Next() string {
	r := e.Rig
	rnd := e.Rand
	me, member := r.Peers[0], r.Peers[rnd.Intn(len(r.Peers))]
	if len(e.written) == 0 || rnd.Intn(4) == 0 {
		e.write(e.newPins()...)
		return "new pins"
	}

	pin := e.written[rnd.Intn(len(e.written))]
	switch rnd.Intn(14) {
	case 0:
		e.commit(pinset.Op{Key: pin.Key()})
		return "a removal"
	case 1:
		e.write(pin)
		return "a pin is written again"
	case 2:
		if pin.Size == 0 && !pin.IsAlias() {
			e.commit(me.State.SizeOp(pin.CID, 1000))
		}
		return "a size"
	case 3:
		for _, k := range e.some() {
			me.Reports.SetDisputed(member.ID(), copies.ItemHash(k), rnd.Intn(3) > 0)
		}
		return "disputes"
	case 4:
		member.SaysDiskAway(e.oneIn(1)...)
		return "a lost disk"
	case 5:
		me.Net.Hears(max(member.Index, 1), &pinset.PeerState{LastSeen: time.Now().Add(-58 * time.Minute)})
		return "a member goes"
	case 6:
		me.Net.Hears(max(member.Index, 1), nil)
		return "a member returns"
	case 7:
		time.Sleep(3 * time.Minute)
		return "time"
	case 8, 9:
		notFound := e.some()
		for _, p := range r.Peers {
			p.Holds(notFound...)
			p.Tracker.Holding.NotFound = notFound
			memberstest.Must(r.T, 0, p.Publish(r.T.Context()))
		}
		return "all report"
	case 10:
		member.Says()
		return "a member has all"
	}

	refused := e.some()
	member.Holds(append(e.some(), refused...)...)
	report := &member.Tracker.Holding
	report.Refused = refused
	report.Temporary = e.some()
	report.RefusedTemporary = e.some()
	report.Surplus = e.some()
	switch rnd.Intn(8) {
	case 0:
		report.Vector = nil
	case 1:
		report.View[0]++
	}
	memberstest.Must(r.T, 0, member.Publish(r.T.Context()))
	return "a report with exceptions"
}

func (e *RandomEvents) newPins() []pinset.Pin {
	n := e.Rand.Intn(8)
	want := 1 + e.Rand.Intn(3)
	p := pinset.Pin{CID: memberstest.CID(n), Replication: pinset.Replication{Min: want, Max: want}}
	switch e.Rand.Intn(7) {
	case 0:
		p.Owner = pinset.ListOwner + "art"
	case 1:
		p.Item = 1
		p.Number = uint64(n)
	case 2:
		return []pinset.Pin{p, p.Remnant(memberstest.CID(100+n), 500, 1, pinset.Kept{Have: 1, Total: 2})}[e.Rand.Intn(2):]
	case 3:
		return e.newAlias(n)
	case 4, 5:
		return e.newVersion(n)
	}
	return []pinset.Pin{p}
}

func (e *RandomEvents) newAlias(n int) []pinset.Pin {
	root := cid.NewCidV1(cid.DagProtobuf, memberstest.CID(200).Hash())
	target := memberstest.CID(201 + n)
	address := fmt.Sprint(root, "/", n)
	alias := pinset.Pin{CID: pinset.AliasCID(address), Address: address}
	if e.Rand.Intn(3) == 0 {
		return []pinset.Pin{alias}
	}

	resolution := pinset.Resolution{Folders: []string{root.String()}, Target: target.String()}
	e.commit(pinset.Op{Key: pinset.Resolutions.Key(pinset.CIDText(alias.CID)), Value: memberstest.Value(cbor.Marshal(resolution))})
	return []pinset.Pin{
		alias,
		{CID: target, Owner: pinset.OwnerOfTargets(""), Address: address},
		{CID: pinset.BlockCID(root), Owner: pinset.OwnerOfFolders("", root)},
	}
}

// newVersion returns a version of one of two split items, with its parts. One of them has an erasure code.
func (e *RandomEvents) newVersion(n int) []pinset.Pin {
	parent := pinset.Pin{CID: memberstest.CID(300 + n), PartSet: "copies", Item: 2, Number: uint64(n)}
	var listed []parts.Listing
	for i := n / 2; i < n/2+3; i++ {
		listed = append(listed, parts.Listing{CID: memberstest.CID(400 + i), Size: 1000, PlacementKey: pinset.PlacementKey(i + 1), Unread: i == 5})
	}
	if n%2 == 0 {
		parent.PartSet = "code"
		parent.Item = 3
		parent.Raid = 2<<8 | 1
		listed = nil
		for i := n / 4 * 3; i < n/4*3+6; i++ {
			listed = append(listed, parts.Listing{CID: memberstest.CID(500 + i), Size: 1000, PlacementKey: pinset.PlacementKey(i/3 + 1), Shard: uint8(i%3 + 1)})
		}
	}

	parent, manifest := e.Rig.Peers[0].NewVersion(parent, listed)
	pins := []pinset.Pin{parent, manifest}
	for _, l := range listed {
		pins = append(pins, l.Pin(parent))
	}
	return pins
}

func (e *RandomEvents) write(pins ...pinset.Pin) {
	for _, p := range pins {
		e.commit(memberstest.PinOpOf(p))
		if !slices.ContainsFunc(e.written, func(o pinset.Pin) bool { return o.Key() == p.Key() }) {
			e.written = append(e.written, p)
		}
	}
}

func (e *RandomEvents) commit(op pinset.Op) {
	memberstest.Value(e.Rig.Shared.Write(e.Rig.IDs.ID(0), op))
}

func (e *RandomEvents) some() []cid.Cid { return e.oneIn(10) }

// oneIn returns about one in n of the CIDs that members can hold.
func (e *RandomEvents) oneIn(n int) (cids []cid.Cid) {
	for _, p := range e.written {
		if p.Type().HasHolders() && e.Rand.Intn(n) == 0 {
			cids = append(cids, p.CID)
		}
	}
	return cids
}
