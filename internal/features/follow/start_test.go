package follow

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestPassDoesNotEndAConflict(t *testing.T) {
	r := clustertest.New(t, 2)
	m := newMember(t, r.Peers[0])
	dir := newFolder(t, "photo")
	change := func(name string) {
		memberstest.Must(t, 0, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
		m.sync("Photos")
	}
	memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Keep: 1}))
	first := memberstest.Value(m.source("Photos", Definition{}).pins(m.ctx))
	change("b")

	// The other member has made a version from the first one, too.
	other := memberstest.Value(clustertest.AddFiles(t, m.peer, clustertest.Dir("his"), pinset.AddOptions{}, pinset.Pin{}))[0].CID
	his := pinset.Pin{CID: other, Name: "Photos", Owner: first[0].Owner}.After(first, r.IDs.ID(1), first[0].Created)
	memberstest.Value(m.peer.Repin(m.ctx, []pinset.Pin{his}))

	for _, name := range []string{"c", "d"} {
		change(name)
		item := memberstest.Value(pinset.FindItem(m.ctx, m.peer.State, his.ItemKey()))
		if len(item.Conflicts) != 1 {
			t.Fatalf("after %s, the conflicts are %v", name, item.Conflicts)
		}
		if v := item.Versions[item.Conflicts[0]]; v.CID != other || !endOf(v).IsZero() {
			t.Errorf("after %s, the version in conflict is %+v", name, v)
		}
	}
}
