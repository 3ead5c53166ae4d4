package cluster_test

import (
	"slices"
	"testing"

	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// Two identical folders have one CID. If they shared a pin, removing one would remove both.
func TestAddingNeverChangesAnotherItem(t *testing.T) {
	home := pinset.AddOptions{From: "home"}
	for _, tc := range []struct {
		name   string
		member int
		opts   pinset.AddOptions
		as     string
		items  int
	}{
		{"the same again", 0, home, "Photos", 1},
		{"the same upload again", 0, pinset.AddOptions{From: "home", NoVersion: true}, "Photos", 1},
		{"the same upload from another place", 0, pinset.AddOptions{From: "web page", NoVersion: true}, "Photos", 2},
		{"another name", 0, home, "Copy", 2},
		{"another member", 1, home, "Photos", 2},
		{"a client of ipfs-cluster", 1, pinset.AddOptions{}, "Copy", 2},
		{"a client of Kubo", 1, pinset.AddOptions{RenameExisting: true}, "Copy", 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := clustertest.New(t, 6)
			alice := r.Peers[0]
			two := pinset.Replication{Min: 2, Max: 2}
			k := memberstest.Value(clustertest.AddFiles(t, alice, clustertest.Dir("a"), home, pinset.Pin{Name: "Photos", Replication: two}))[0].CID
			first := memberstest.Value(alice.PinOf(t.Context(), k, ""))
			for range 2 {
				memberstest.Value(clustertest.AddFiles(t, r.Peers[tc.member], clustertest.Dir("a"), tc.opts, pinset.Pin{Name: tc.as, Replication: two}))
			}

			items := memberstest.Value(alice.Items(t.Context(), overview.ItemQuery{Limit: 10})).Items
			isFirst := func(it overview.Item) bool {
				return it.Pin.Name == "Photos" && it.Pin.AddedFrom() == first.AddedFrom()
			}
			if len(items) != tc.items || !slices.ContainsFunc(items, isFirst) {
				t.Fatalf("the items are %+v, want %d with the first one", items, tc.items)
			}

			for _, it := range items {
				if got := alice.Allocate(it.Pin); !slices.Equal(got, alice.Allocate(first)) {
					t.Errorf("%q is on %v, and the first item on %v", it.Pin.Name, got, alice.Allocate(first))
				}
				if versions := alice.VersionsWith(k, &it.Pin.Owner); len(versions) != 1 {
					t.Errorf("%q has the versions %v", it.Pin.Name, versions)
				}
			}

			if p := memberstest.Value(alice.ClientPin(t.Context(), k, "")); tc.opts.From == "" && p.Name != tc.as {
				t.Errorf("the client's pin has the name %q", p.Name)
			}
		})
	}
}

func TestUploadsWithOneNameStayApart(t *testing.T) {
	alice := clustertest.New(t, 2).Peers[0]
	for _, photo := range []string{"a", "b"} {
		added := memberstest.Value(clustertest.AddFiles(t, alice, clustertest.Dir(photo), pinset.AddOptions{From: "web page", NoVersion: true}, pinset.Pin{Name: "IMG_0001.jpg"}))
		if versions := alice.VersionsWith(added[0].CID, nil); len(versions) != 1 {
			t.Errorf("photo %s has the versions %v", photo, versions)
		}
	}
}

func TestImportKeepsASecondNameApart(t *testing.T) {
	alice := clustertest.New(t, 2).Peers[0]
	first, _, err := alice.Pin(t.Context(), pinset.Pin{CID: memberstest.CID(1), Name: "Photos"})
	memberstest.Must(t, 0, err)
	renamed := first
	renamed.Name = "Old name"
	for i, tc := range []struct {
		line  pinset.Pin
		added uint64
	}{{renamed, 0}, {pinset.Pin{CID: first.CID, Name: "Copy"}, 1}, {pinset.Pin{CID: first.CID, Name: "Copy"}, 0}} {
		lines := func(yield func(pinset.ImportLine, error) bool) { yield(pinset.ImportLine{Pin: tc.line}, nil) }
		if got := memberstest.Value(alice.Import(t.Context(), lines, pinset.ImportOptions{})); got.Added != tc.added {
			t.Errorf("import %d: %+v, want %d added", i, got, tc.added)
		}
	}

	if p := memberstest.Value(alice.PinOf(t.Context(), first.CID, "")); p.Name != "Photos" {
		t.Errorf("the first item has the name %q", p.Name)
	}
}

func TestOverviewCountsItems(t *testing.T) {
	alice := clustertest.New(t, 1).Peers[0]
	last := alice.MustPin(pinset.Pin{CID: memberstest.CID(0), Name: "Photos"})
	alice.MustPin(memberstest.Value(alice.NextVersion(t.Context(), last, memberstest.CID(1))))
	twin, err := alice.NewItem(t.Context(), pinset.Pin{CID: last.CID, Name: "Copy"})
	memberstest.Must(t, 0, err)
	alice.MustPin(twin)

	page := memberstest.Value(alice.Items(t.Context(), overview.ItemQuery{}))
	if o := memberstest.Value(alice.Overview(t.Context())); o.Items != page.All {
		t.Errorf("the overview counts %d items, and the list %d", o.Items, page.All)
	}
}

func TestRequestsDoNotChangeNotes(t *testing.T) {
	alice := clustertest.New(t, 1).Peers[0]
	noted := pinset.Pin{CID: memberstest.CID(1), Notes: &pinset.Notes{From: "here", Locked: "files are missing"}}
	memberstest.Value(alice.Repin(t.Context(), []pinset.Pin{noted}))

	alice.MustPin(pinset.Pin{CID: noted.CID, Metadata: map[string]string{"from": "there", "held": ""}})
	got := memberstest.Value(alice.PinOf(t.Context(), noted.CID, ""))
	if !got.Noted().Equal(noted.Noted()) {
		t.Errorf("after a request, the notes are %+v", got.Notes)
	}

	next := memberstest.Value(alice.NextVersion(t.Context(), got, memberstest.CID(2)))
	if !next.Noted().Equal(pinset.Notes{From: "here"}) {
		t.Errorf("the next version has the notes %+v", next.Notes)
	}
}
