//go:build secondtier

package peers_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// TestExportAndImport imports an export into a new cluster. Both then have the same
// digest. A second import changes nothing, and an interrupted one can be repeated.
func TestExportAndImport(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		const pins = 1200 // more than two deltas
		r := daemontest.New(t, 1, nil)
		old := r.Peers[0]
		var group errgroup.Group
		group.SetLimit(64) // concurrent pins share a sync of the disk
		for i := range pins {
			p := daemontest.PinNumber(i)
			if i%7 == 0 {
				p.Owner = "zoë"
				p.Mode = pinset.Direct
				p.Tags = []string{"eu"}
				p.Metadata = map[string]string{"k": "\"v\" <č>"}
				p.Replication = pinset.Replication{Min: 2, Max: 5}
				p.ExpireAt = time.Now().Add(1000 * time.Hour)
			}
			group.Go(func() error {
				_, err := clienttest.Pin(t.Context(), old, p, "")
				return err
			})
		}

		if err := group.Wait(); err != nil {
			t.Fatal(err)
		}
		lines, digest := old.ExportState(t)
		fresh := daemontest.New(t, 1, nil).Peers[0]
		want := pinset.Import{DryRun: true, Lines: pins, Added: pins, BadLines: []pinset.BadLine{}, Source: "pinfold", Signed: true, At: time.Now().UTC().Truncate(time.Second)}
		if diff := cmp.Diff(want, fresh.ImportState(t, lines, pinset.ImportOptions{DryRun: true})); diff != "" {
			t.Errorf("dry (-want +got)\n%s", diff)
		}
		if a, err := fresh.Get(t.Context(), members.GetAgreement); err != nil || a.Count != 0 {
			t.Fatalf("a dry run pinned %d, %v", a.Count, err)
		}

		part := lines[:len(lines)/2] // ends in the middle of a line
		half := fresh.ImportState(t, part, pinset.ImportOptions{})
		if half.Bad != 1 && half.Bad != 2 {
			t.Errorf("half of it: Bad = %d, want 1 or 2", half.Bad)
		}
		if half.Signed {
			t.Error("half of it: Signed = true, want false")
		}
		if half.Added == 0 {
			t.Error("half of it: Added = 0, want more")
		}

		got := fresh.ImportState(t, lines, pinset.ImportOptions{})
		if got.Added+got.Same != pins || got.Same == 0 || got.Added == 0 {
			t.Errorf("the rest: Added = %d, Same = %d; want some of each, and %d together", got.Added, got.Same, pins)
		}
		if got.Bad != 0 {
			t.Errorf("the rest: Bad = %d, want 0", got.Bad)
		}
		if !got.Signed {
			t.Error("the rest: Signed = false, want true")
		}
		if got.Member {
			t.Error("the rest: Member = true, want false")
		}

		want.DryRun = false
		want.Added = 0
		want.Same = pins
		if diff := cmp.Diff(want, fresh.ImportState(t, lines, pinset.ImportOptions{})); diff != "" {
			t.Errorf("again (-want +got)\n%s", diff)
		}

		again, other := fresh.ExportState(t)
		if other != digest {
			t.Errorf("digest %s there, %s here", other, digest)
		}
		if a, b := strings.Split(string(lines), "\n"), strings.Split(string(again), "\n"); !slices.Equal(a[1:len(a)-2], b[1:len(b)-2]) {
			t.Error("the lines of the pins differ")
		}

		// Existing pins that differ stay, unless the import replaces them.
		p := daemontest.PinNumber(1)
		p.Name = "changed there"
		if _, err := clienttest.Pin(t.Context(), fresh, p, ""); err != nil {
			t.Fatal(err)
		}
		if got := fresh.ImportState(t, lines, pinset.ImportOptions{}); got.Kept != 1 || got.Same != pins-1 || got.Changed != 0 {
			t.Errorf("over a change: %+v", got)
		}
		if got := fresh.ImportState(t, lines, pinset.ImportOptions{Replace: true}); got.Kept != 0 || got.Changed != 1 {
			t.Errorf("over a change, replacing: %+v", got)
		}
		if _, other = fresh.ExportState(t); other != digest {
			t.Error("after replacing, the digests differ")
		}
	})
}

// TestImportFromIPFSCluster imports the JSON lines of ipfs-cluster-service 1.1.6.
func TestImportFromIPFSCluster(t *testing.T) {
	t.Parallel()
	raw, err := os.ReadFile(filepath.Join("testdata", "ipfs-cluster-1.1.6.json"))
	if err != nil {
		t.Fatal(err)
	}

	p := daemontest.NewOverTCP(t, 1, nil).Peers[0]
	got := p.ImportState(t, raw, pinset.ImportOptions{})
	want := pinset.Import{Lines: 6, Added: 4, Expired: 1, Dropped: 1, Bad: 1, Source: "ipfs-cluster"}
	if got.Move == nil || got.Move.KeepsCopies() || got.Move.Moving != 4 {
		t.Errorf("Move = %+v, want 4 new copies, because no member was an old peer", got.Move)
	}
	bad := got.BadLines
	got.BadLines = nil
	got.Move = nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("import (-want +got):\n%s", diff)
	}
	if len(bad) != 1 || bad[0].Line != 5 || !strings.Contains(bad[0].Error, "clusterdag-pin") {
		t.Errorf("BadLines = %+v, want only line 5, because it is a clusterdag-pin", bad)
	}

	var have []string
	for q, err := range p.Pins(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		have = append(have, fmt.Sprint(q.Name, " ", q.Mode, " ", q.Replication, " ", q.Metadata, " ", len(q.Include), " ", q.Origins, " ", q.Created.Format(time.RFC3339)))
	}

	slices.Sort(have)
	wanted := []string{
		" direct 1..2 map[] 0 [] 2025-06-01T10:00:03Z",
		"everywhere recursive all map[] 0 [/ip4/203.0.113.7/tcp/4001/p2p/12D3KooWMsqgMrqqNqZ2jfB3vAiRnUWSw1DqH9iDK5qKrJERddhX] 2025-06-01T10:00:02Z",
		"holiday recursive 0 map[album:2024 by:ann] 0 [] 2025-06-01T10:00:00Z",
		"till the end recursive 2..3 map[] 0 [] 2025-06-01T10:00:01Z",
	}
	if diff := cmp.Diff(wanted, have); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	want = pinset.Import{Lines: 6, Same: 4, Expired: 1, Bad: 1, Source: "ipfs-cluster"}
	got = p.ImportState(t, raw, pinset.ImportOptions{})
	got.BadLines = nil
	got.Move = nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("again (-want +got)\n%s", diff)
	}
}
