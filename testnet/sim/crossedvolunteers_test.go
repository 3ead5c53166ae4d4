//go:build secondtier

package sim_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ipfs/boxo/ipns"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/pinset"
)

func (n watchedNode) NameRecord(_ context.Context, name ipns.Name) ([]byte, error) {
	if record, ok := n.c.w.names.Load(name); ok {
		return record.([]byte), nil
	}
	return nil, pinset.NotFound("no record")
}

func (n watchedNode) PutNameRecord(_ context.Context, name ipns.Name, record []byte) error {
	if known, exists := n.c.w.names.Load(name); !exists || sequenceOf(known.([]byte)) <= sequenceOf(record) {
		n.c.w.names.Store(name, record)
	}
	return nil
}

func sequenceOf(data []byte) (seq uint64) {
	if record, err := ipns.UnmarshalRecord(data); err == nil {
		seq, _ = record.Sequence()
	}
	return seq
}

// findVolunteer publishes the list, and waits until a stranger with enough space keeps all data.
func (x *crossing) findVolunteer() (volunteer *computer, name string) {
	x.setPolicy("public", "true")
	time.Sleep(time.Minute) // until the steward knows all sizes, which the next hour's list would have
	published, err := x.steward().api.Get(x.t.Context(), publish.Start)
	x.must(err)

	volunteer = x.prepare(64 * mb)
	o := volunteer.options(newPipeListener())
	o.Volunteer = published.Name
	_, err = daemon.Init(x.t.Context(), o, "volunteer")
	x.must(err)
	volunteer.start()

	x.await(settleTime, func() string {
		if n := countFunc(x.wanted, readDisk(volunteer).has); n < len(x.wanted) {
			return fmt.Sprintf("volunteer: it keeps %d of %d blocks", n, len(x.wanted))
		}
		return ""
	})
	time.Sleep(time.Minute) // for the list and the manifests
	x.collect(volunteer.node)
	x.expectNoMembersAt(volunteer)
	return volunteer, published.Name
}

// expectNoMembersAt checks that a stranger has got no signed records, and no ID but the steward's.
func (x *crossing) expectNoMembersAt(stranger *computer) {
	private := []string{"evidence", "policy"}
	for _, c := range x.living[1:] {
		private = append(private, string(c.id), c.id.String())
	}
	for _, data := range readDisk(stranger).blocks {
		for _, text := range private {
			if bytes.Contains(data, []byte(text)) {
				x.t.Errorf("volunteer: it can read %q in %.300q", text, data)
			}
		}
	}
}

// emptyNode deletes all that the node of a stopped peer has.
func (x *crossing) emptyNode(c *computer) {
	c.node.Start()
	for _, k := range readDisk(c).pins {
		c.node.Forget(k)
	}
	x.collect(c.node)
}

// refillFromVolunteer empties the nodes of all members at once.
func (x *crossing) refillFromVolunteer() {
	volunteer, _ := x.findVolunteer()

	// The volunteer keeps only the current list, so the members would rightly report earlier ones as lost.
	for p, err := range x.steward().api.Pins(x.t.Context()) {
		x.must(err)
		if p.Type().Purpose == pinset.PurposeState && !slices.ContainsFunc(readDisk(volunteer).pins, p.CID.Equals) {
			x.unpin(x.steward(), []pinset.Pin{p})
		}
	}

	for _, c := range x.living {
		c.shutDown()
	}
	for _, c := range x.living {
		x.emptyNode(c)
	}
	for _, c := range x.living {
		c.start()
	}

	x.expectKept()
	volunteer.shutDown()
}

// rebuildFromVolunteer ends all members, just after they have published a list that the volunteer does
// not get. A new cluster then imports the published name.
func (x *crossing) rebuildFromVolunteer() {
	volunteer, name := x.findVolunteer()
	volunteer.shutDown()
	x.pinBallast(x.steward(), mb/2)
	_, err := x.steward().api.Get(x.t.Context(), publish.Start)
	x.must(err)
	for _, c := range x.living {
		c.shutDown()
	}
	volunteer.start()

	x.found()
	list := new(bytes.Buffer)
	for line, err := range x.steward().api.Stream(x.t.Context(), publish.Read, publish.Source{Path: name}) {
		x.must(err)
		fmt.Fprintf(list, "%s\n", line)
	}
	x.importPins(list)

	x.expectKept()
	volunteer.shutDown()
}
