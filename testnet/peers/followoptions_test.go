//go:build secondtier && unix

package peers_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
)

// A folder that does not change gets no next version, so options that waited for one would never apply.
func TestChangedOptionsOfASourceApplyToItsVersions(t *testing.T) {
	for name, options := range map[string]string{"whole": "", "in parts": " --split", "private": " --private"} {
		t.Run(name, func(t *testing.T) {
			withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, bob, _ friend) {
				wantOptions := func(want string) {
					t.Helper()
					versions := versionsNamed(t, ann.Peer, "Photos")
					wantSame(t, "number of versions", len(versions), 2)
					for _, v := range versions {
						isOnBob := slices.Contains(v.Include, bob.ID(t))
						wantSame(t, "options", fmt.Sprintf("%s copies, on bob %t, %s, %v", v.Replication, isOnBob, v.Priority, v.Metadata), want)
						wantSame(t, "the follower is a holder", slices.Contains(v.Include, ann.ID(t)), !v.Split)
					}
				}
				ann.printSheet()
				ann.write("Photos/sea", "blue")
				ann.types("follow add ~/Photos --replication 1 --meta place=Kiel" + options)
				ann.write("Photos/hill", "green")
				ann.types("follow sync Photos")

				ann.types("follow add ~/Photos --replication 3", "changed")
				wantOptions("3 copies, on bob false, normal, map[place:Kiel]")
				if said := bob.types("status Photos"); !strings.Contains(said, "Photos: 3 copies") && !strings.Contains(said, "100 % has 3") {
					t.Errorf("the copies were not made: %s", said)
				}

				ann.types("follow add ~/Photos --on p2 --priority high --meta year=2026", "changed")
				wantOptions("3 copies, on bob true, high, map[place:Kiel year:2026]")

				ann.types("follow add ~/Photos --on= --priority= --meta place= --replication-min 2", "changed")
				wantOptions("2..3 copies, on bob false, normal, map[year:2026]")
			})
		})
	}
}

func TestCopiesApplyToTheVersionsThatHaveNoCode(t *testing.T) {
	withFriends(t, func(t *testing.T, _ *daemontest.Rig, ann, _, _ friend) {
		wantLayouts := func(want ...string) {
			t.Helper()
			var got []string
			for _, v := range versionsNamed(t, ann.Peer, "Photos") {
				layout := v.Replication.String()
				if v.Raid != 0 {
					layout = v.Raid.String()
				}
				got = append(got, layout)
			}
			wantSame(t, "layouts of the versions", got, want)
		}
		ann.write("Photos/sea", "blue")
		ann.types("follow add ~/Photos --replication 1")
		ann.write("Photos/hill", "green")
		ann.types("follow add ~/Photos --raid 2+1")

		ann.types("follow add ~/Photos --replication 2")
		wantLayouts("2", "2+1")
	})
}
