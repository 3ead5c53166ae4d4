package follow

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestFirstPassThatIsCutOff(t *testing.T) {
	for how, want := range map[string]int{"killed": 1, "stopped": 1, "cancelled by the user": 0} {
		m := newMember(t, clustertest.New(t, 1).Peers[0])
		running, stop := context.WithCancel(t.Context())
		defer stop()
		m.stopping = running.Done()

		// A kill leaves the files as they are in the middle of the pass.
		restarted := m.cfg
		m.cfg.PlanSplit = func(pinset.Pin, uint64, bool) (bool, error) {
			switch how {
			case "killed":
				restarted.Dir = t.TempDir()
				memberstest.Must(t, 0, os.CopyFS(restarted.Dir, os.DirFS(m.cfg.Dir)))
			case "stopped":
				stop()
			}
			return false, context.Canceled
		}
		if _, err := m.AddSource(m.ctx, SourceRequest{Source: newFolder(t, "photo")}); err == nil {
			t.Fatalf("%s: the pass has succeeded", how)
		}

		m.Follower = memberstest.Value(New(m.peer.Members, restarted))
		if defs := memberstest.Value(m.reload(m.ctx)); len(defs) != want {
			t.Fatalf("%s: after a restart, the sources are %v", how, defs)
		}
		if want == 1 && m.sync("Photos").Pins != 1 {
			t.Errorf("%s: the source does not go on", how)
		}
	}
}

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
