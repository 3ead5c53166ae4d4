package cluster_test

import (
	"context"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func TestVersionsStayOnTheSameMembers(t *testing.T) {
	r := clustertest.New(t, 8)
	alice, bob := r.Peers[0], r.Peers[1]
	add := func(p *clustertest.Peer, file string, o pinset.AddOptions, template pinset.Pin) pinset.Pin {
		template.Name = "Photos"
		added := memberstest.Value(clustertest.AddFiles(t, p, clustertest.Dir(file), o, template))
		return memberstest.Value(p.PinOf(t.Context(), added[len(added)-1].CID, ""))
	}

	conflicts := func(p *clustertest.Peer) int {
		return len(memberstest.Value(p.NameConflicts(t.Context(), "", []cluster.NewName{{Name: "Photos", From: "home"}})))
	}
	home := pinset.AddOptions{From: "home"}
	first := add(alice, "a", home, pinset.Pin{Replication: pinset.Replication{Min: 2, Max: 2}})
	second := add(alice, "b", home, pinset.Pin{})
	if conflicts(alice) != 0 || conflicts(bob) != 1 {
		t.Errorf("conflicts: %d for the same member, %d for another", conflicts(alice), conflicts(bob))
	}

	add(bob, "c", home, pinset.Pin{})
	add(alice, "d", pinset.AddOptions{}, pinset.Pin{})
	third := add(bob, "e", pinset.AddOptions{From: "work", VersionOf: first.CID}, pinset.Pin{})
	add(alice, "a", home, pinset.Pin{})

	want := []pinset.Pin{second, third, first}
	versions := bob.VersionsWith(second.CID, nil)
	if !slices.EqualFunc(versions, want, func(v, p pinset.Pin) bool { return v.CID == p.CID }) {
		t.Fatalf("versions: %v, want %v", versions, want)
	}

	for i, v := range versions {
		if got := alice.Allocate(v); len(got) != 2 || !slices.Equal(got, alice.Allocate(first)) {
			t.Errorf("version %d is on %v, and the first was on %v", i+1, got, alice.Allocate(first))
		}
	}

	list := func() []overview.Item {
		return memberstest.Value(alice.Items(t.Context(), overview.ItemQuery{Limit: 10})).Items
	}
	if got := list(); len(got) != 5 {
		t.Errorf("without copies, the list has %d items, want every version", len(got))
	}

	for _, p := range r.Peers {
		p.Says()
	}

	// All were added within a second, so their order in the list says nothing.
	isFirst := func(it overview.Item) bool { return it.Pin.CID == first.CID && it.Versions == 3 }
	if got := list(); len(got) != 3 || !slices.ContainsFunc(got, isFirst) {
		t.Errorf("with copies, the list is %+v, want 3 items", got)
	}
}

func TestUsersCannotMakePinsOfRules(t *testing.T) {
	p := clustertest.New(t, 1).Peers[0]
	pin := pinset.Pin{CID: memberstest.CID(1), Owner: pinset.RuleOwner + "x"}
	if _, _, err := p.Pin(t.Context(), pin); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("Pin: %v", err)
	}
	if _, err := clustertest.AddFiles(t, p, clustertest.Dir("a"), pinset.AddOptions{}, pin); pinset.KindOf(err) != pinset.KindInvalid {
		t.Errorf("Add: %v", err)
	}

	pin.CID = memberstest.CID(2)
	lines := func(yield func(pinset.ImportLine, error) bool) { yield(pinset.ImportLine{Pin: pin}, nil) }
	if got, err := p.Import(t.Context(), lines, pinset.ImportOptions{}); err != nil || got.Added > 0 {
		t.Errorf("Import: %+v, %v", got, err)
	}
}

// Bob adds two versions after Alice's add has looked for earlier ones, and before it writes its pin.
func TestSlowAddBecomesTheNewestVersion(t *testing.T) {
	r := clustertest.New(t, 2)
	alice, bob := r.Peers[0], r.Peers[1]
	add := func(p *clustertest.Peer, o pinset.AddOptions, file string) pinset.Pin {
		added := memberstest.Value(clustertest.AddFiles(t, p, clustertest.Dir(file), o, pinset.Pin{Name: "notes"}))
		return memberstest.Value(p.PinOf(t.Context(), added[0].CID, ""))
	}

	home := pinset.AddOptions{From: "home"}
	first := add(alice, home, "first")
	var bobs pinset.Pin
	meanwhile := func(context.Context, ipfsclienttest.Call) error {
		work := pinset.AddOptions{From: "work", VersionOf: first.CID}
		add(bob, work, "second")
		bobs = add(bob, work, "third")
		return nil
	}
	alice.Node.Break(ipfsclienttest.Faults{After: ipfsclienttest.On(meanwhile, ipfsclienttest.OpSync)})
	slow := add(alice, home, "slow")

	if slow.ID() != first.ID() || slow.Number != bobs.Number+1 {
		t.Errorf("the slow add is number %d of item %v, want %d of %v", slow.Number, slow.ID(), bobs.Number+1, first.ID())
	}
	item := memberstest.Value(pinset.FindItem(t.Context(), alice.State, pinset.ItemKey{ID: first.ID()}))
	if len(item.Conflicts) != 1 || item.Versions[item.Conflicts[0]].CID != bobs.CID {
		t.Errorf("the conflicts are %v, want only Bob's last version", item.Conflicts)
	}
}
