package publish

import (
	"math"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

// After a record with the highest sequence number, the admin's name could never change again.
func TestWriterCannotChooseTheSequenceNumber(t *testing.T) {
	r := clustertest.New(t, 2)
	r.ChangePolicy(func(p *identity.Policy) { p.Public = true })
	admin, writer := r.Peers[0], r.Peers[1]
	pb := New(admin.Members, Config{Clock: admin.Monotonic, Key: r.IDs.Keys[0], Cluster: admin.Cluster, Node: admin.Node, Contact: noContact, Volunteers: noVolunteers{}})
	first := memberstest.Value(pb.publish(t.Context(), true))
	forged := pinset.Pin{CID: memberstest.CID(1), Owner: first.Owner, Name: first.Name, Item: first.Item, Number: math.MaxUint64 - 1, Notes: first.Notes}
	writer.MustPin(forged)
	writer.MustPin(pinset.Pin{CID: memberstest.CID(2)})
	if next := memberstest.Value(pb.publish(t.Context(), true)); next.Number <= first.Number || next.Number > first.Number+3600 {
		t.Errorf("sequence number %d after %d", next.Number, first.Number)
	}
}
