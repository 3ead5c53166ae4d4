package follow

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/pinset"
)

func TestAddingAgainChangesOnlyWhatIsNamed(t *testing.T) {
	first := SourceRequest{
		Name: "papers", Hold: 3600, Every: Never, Renews: 4, Schedule: Schedule{Daily: Unlimited, Monthly: 3},
		Options: map[string]string{"replication": "3", "tags": "home"},
		Folder:  FolderOptions{Ignore: []string{"taxes", "*.tmp"}, Dereference: new(true), NoMode: new(true), Chunker: "size-1024"},
	}

	for _, row := range []struct {
		name    string
		request SourceRequest
		want    []Change
	}{
		{"nothing", SourceRequest{}, nil},
		{"a switch", SourceRequest{Folder: FolderOptions{Hidden: new(true)}}, []Change{{"", "--hidden"}}},
		{"a switch off", SourceRequest{Folder: FolderOptions{Dereference: new(false)}}, []Change{{"--dereference-symlinks", ""}}},
		{"a switch of the format off", SourceRequest{Folder: FolderOptions{NoMode: new(false)}}, []Change{{"--preserve-mode=false", ""}}},
		{"a further pattern", SourceRequest{Folder: FolderOptions{Ignore: []string{"bank"}}},
			[]Change{{`--ignore taxes --ignore "*.tmp"`, `--ignore taxes --ignore "*.tmp" --ignore bank`}}},
		{"a pattern less", SourceRequest{Unignore: []string{"*.tmp"}}, []Change{{`--ignore taxes --ignore "*.tmp"`, "--ignore taxes"}}},
		{"one period", SourceRequest{Schedule: Schedule{Monthly: 6}}, []Change{{"--keep-monthly 3", "--keep-monthly 6"}}},
		{"a period less", SourceRequest{Schedule: Schedule{Monthly: None}}, []Change{{"--keep-monthly 3", ""}}},
		{"the last versions", SourceRequest{Keep: 9}, []Change{{"--keep-last 1", "--keep-last 9"}}},
		{"an option of the pins less", SourceRequest{Options: map[string]string{"tags": ""}}, []Change{{"--tags home", ""}}},
		{"one bound", SourceRequest{Options: map[string]string{"replication-max": "5"}},
			[]Change{{"--replication 3", ""}, {"", "--replication-max 5"}, {"", "--replication-min 3"}}},
	} {
		t.Run(row.name, func(t *testing.T) {
			m := newMember(t, clustertest.New(t, 1).Peers[0])
			first.Source = newFolder(t, "letter")
			memberstest.Must(t, 0, os.WriteFile(filepath.Join(first.Source, "taxes"), []byte("my income"), 0o600))
			memberstest.Value(m.AddSource(m.ctx, first))
			before := m.source("papers", m.local.get("papers").definition(m.cfg.Self)).fullOptions()

			row.request.Source = first.Source // and no name
			got := memberstest.Value(m.AddSource(m.ctx, row.request))
			if got.Name != "papers" || !slices.Equal(got.Changes, row.want) {
				t.Errorf("%q has the changes %q, want %q", got.Name, got.Changes, row.want)
			}

			stored := memberstest.Value(openLocal(m.cfg.Dir)).get("papers")
			after := source{def: stored.definition(m.cfg.Self), at: stored}.fullOptions()
			if changes := before.ChangesTo(after); !slices.Equal(changes, row.want) {
				t.Errorf("the stored changes are %q, want %q", changes, row.want)
			}
			if _, err := m.cfg.Pins.Stat(m.ctx, "/ipfs/"+got.Versions[0].CID.String()+"/taxes"); pinset.KindOf(err) != pinset.KindNotFound {
				t.Errorf("looking for the ignored file: %v", err)
			}
		})
	}
}

func TestOneKeepOptionLeavesTheDefaultsOfOtherPeriods(t *testing.T) {
	m := newMember(t, clustertest.New(t, 1).Peers[0])
	dir := newFolder(t, "letter")
	m.add(dir)

	got := memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Schedule: Schedule{Daily: 30}}))
	if want := "the last 3 versions, one a day for 30 days, one a month for 12 months, one for every year"; got.Keeps != want {
		t.Errorf("it keeps %s, want %s", got.Keeps, want)
	}
}

func TestAnotherComputerNeedsThePatterns(t *testing.T) {
	for name, request := range map[string]SourceRequest{
		"given":  {Folder: FolderOptions{Ignore: []string{"taxes", "bank"}}},
		"waived": {UnignoreAll: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDeadLaptop(t)
			memberstest.Value(d.old.AddSource(d.ctx, SourceRequest{Source: d.oldDir, Folder: FolderOptions{Ignore: []string{"taxes", "bank"}}}))
			d.expectRefusal("had 2 patterns")
			if _, err := d.AddSource(d.ctx, SourceRequest{Source: d.path, Folder: FolderOptions{Ignore: []string{"taxes"}}}); err == nil {
				t.Fatal("one of two patterns was enough")
			}

			request.Source = d.path
			if got := memberstest.Value(d.AddSource(d.ctx, request)); int(got.Ignored) != len(request.Folder.Ignore) {
				t.Errorf("the source has %d patterns", got.Ignored)
			}
			d.expectFile("a", "a long photo")
		})
	}
}

func TestStoredSourceGetsTheCountOfItsPatterns(t *testing.T) {
	r := clustertest.New(t, 2)
	r.GiveRole(1, identity.RoleWriter)
	admin, m := newMember(t, r.Peers[0]), newMember(t, r.Peers[1])
	dir := newFolder(t, "letter")
	memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{Ignore: []string{"taxes"}}}))
	withoutCount := memberstest.Value(Records.Set("Photos", Definition{Source: KindFolder, Peer: m.cfg.Self}))
	memberstest.Value(m.cfg.State.Commit(m.ctx, withoutCount))

	memberstest.Value(m.reload(m.ctx))
	memberstest.Must(t, 0, admin.RemoveSource(m.ctx, RemoveQuery{Name: "Photos"}))
	if _, err := admin.AddSource(m.ctx, SourceRequest{Source: dir, Name: "Photos"}); err == nil || !strings.Contains(err.Error(), "had 1 pattern") {
		t.Errorf("taking the source over: %v", err)
	}
}

func TestPatternsOutlastTheirSource(t *testing.T) {
	remove := func(m member, unpin bool) {
		memberstest.Must(m.t, 0, m.RemoveSource(m.ctx, RemoveQuery{Name: "Photos", Unpin: unpin}))
	}
	for name, again := range map[string]func(m member, dir string) SourceRequest{
		"another name": func(_ member, dir string) SourceRequest { return SourceRequest{Source: dir, Name: "papers"} },
		"a symbolic link": func(m member, dir string) SourceRequest {
			if os.Symlink(dir, dir+" link") != nil {
				m.t.Skip("this system forbids symbolic links")
			}
			return SourceRequest{Source: dir + " link"}
		},
		"removed with its versions": func(m member, dir string) SourceRequest {
			remove(m, true)
			return SourceRequest{Source: dir}
		},
		"removed and moved": func(m member, dir string) SourceRequest {
			remove(m, false)
			moved := filepath.Join(m.t.TempDir(), "Photos")
			memberstest.Must(m.t, 0, os.Rename(dir, moved))
			return SourceRequest{Source: moved}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMember(t, clustertest.New(t, 1).Peers[0])
			dir := newFolder(t, "letter")
			memberstest.Value(m.AddSource(m.ctx, SourceRequest{Source: dir, Folder: FolderOptions{Ignore: []string{"taxes"}}}))

			request := again(m, dir)
			m.Follower = memberstest.Value(New(m.peer.Members, m.cfg))
			got := memberstest.Value(m.AddSource(m.ctx, request))
			if patterns := m.local.get(got.Name).Ignore; !slices.Equal(patterns, []string{"taxes"}) {
				t.Errorf("%q has the patterns %q", got.Name, patterns)
			}
		})
	}
}

func TestRemovingTheSourceOfAnEarlierComputerWaivesNoPattern(t *testing.T) {
	d := newDeadLaptop(t)
	memberstest.Value(d.old.AddSource(d.ctx, SourceRequest{Source: d.oldDir, Folder: FolderOptions{Ignore: []string{"taxes"}}}))
	memberstest.Must(t, 0, d.RemoveSource(d.ctx, RemoveQuery{Name: "Photos"}))
	d.write(d.path, "taxes", "my income")
	d.expectRefusal("had 1 pattern")
}
