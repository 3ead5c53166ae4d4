//go:build secondtier

package peers_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/restclient/clienttest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// namingNode is a fake node that shares its IPNS records with others.
type namingNode struct {
	ipfsclient.Node
	records *sync.Map
}

func (n namingNode) NameRecord(_ context.Context, name ipns.Name) ([]byte, error) {
	if record, ok := n.records.Load(name); ok {
		return record.([]byte), nil
	}
	return nil, pinset.NotFound("no record")
}

func (n namingNode) PutNameRecord(_ context.Context, name ipns.Name, record []byte) error {
	n.records.Store(name, record)
	return nil
}

// Connect never fails, because a tunnel would stop the virtual time.
func (namingNode) Connect(context.Context, ...string) error { return nil }

// publishedArchive is a public cluster.
type publishedArchive struct {
	*daemontest.Rig
	t       *testing.T
	records *sync.Map
}

func newPublishedArchive(t *testing.T, members int, give string, dags func(cid.Cid) (pinset.Progress, bool)) publishedArchive {
	a := publishedArchive{daemontest.New(t, 0, nil), t, new(sync.Map)}
	a.World.SimulatedDAG = dags
	for range members {
		a.Add(a.prepareNaming(a.Rig, give), "")
	}
	a.SetPolicy("public", "true")
	return a
}

func (a publishedArchive) prepareNaming(r *daemontest.Rig, give string) *daemontest.Peer {
	p := r.Prepare(map[string]string{"give": give, "tracker.reserve": "0", "ipfs.gc": "true", "network.heartbeat": "30s"})
	p.Node = namingNode{p.Node, a.records}
	return p
}

func (a publishedArchive) publish() string {
	a.t.Helper()
	p, err := a.Peers[0].Get(a.t.Context(), publish.Start)
	if err != nil {
		a.t.Fatal(err)
	}
	return p.Name
}

func (a publishedArchive) volunteer(name, give string) *daemontest.Peer {
	a.t.Helper()
	r := a.Elsewhere()
	p := a.prepareNaming(r, give)
	o := p.Options()
	o.Volunteer = name
	if _, err := daemon.Init(a.t.Context(), o, "volunteer"); err != nil {
		a.t.Fatal(err)
	}
	return r.Add(p, "")
}

// awaitShare waits until a volunteer has read a list with the given number of items, or any list
// for 0, and its node has its share and nothing else. It returns the CIDs on the node.
func awaitShare(t *testing.T, p *daemontest.Peer, total int) (share volunteer.Share, held map[cid.Cid]bool) {
	t.Helper()
	kubotest.Eventually(t, 10*time.Minute, "the volunteer has its share", func() error {
		time.Sleep(5 * time.Second)
		var err error
		share, err = p.Get(t.Context(), volunteer.GetShare)
		if err != nil || share.Total == 0 {
			return fmt.Errorf("share: %+v, %v; %+v", share, err, p.Warnings(t))
		}

		held = map[cid.Cid]bool{}
		for pin, err := range p.Node.Pins(t.Context()) {
			if err != nil {
				return err
			}
			held[pin.CID] = true
		}

		if total > 0 && share.Total != total || len(held) != share.Items+1 { // one pin is the list itself
			return fmt.Errorf("%+v, and %d pins on the node; %+v", share, len(held), p.Warnings(t))
		}
		return nil
	})
	return share, held
}

func (a publishedArchive) pinItems(from, to int) {
	a.t.Helper()
	for i := from; i < to; i++ {
		if _, err := clienttest.Pin(a.t.Context(), a.Peers[0], daemontest.PinNumber(i), ""); err != nil {
			a.t.Fatal(err)
		}
	}
	time.Sleep(time.Minute) // the holder publishes the sizes
}

const itemSize = 10_000_000

func simulateItems(n int) func(cid.Cid) (pinset.Progress, bool) {
	items := map[cid.Cid]bool{}
	for i := range n {
		items[daemontest.SimulatedCID(i)] = true
	}
	return func(k cid.Cid) (pinset.Progress, bool) { return pinset.Progress{Blocks: 1, Bytes: itemSize}, items[k] }
}

func TestSixVolunteersWithAFifthEachHaveAllOfAnArchive(t *testing.T) {
	tiertest.Second(t, "runs many peers with many pins")
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(1000))
		a.pinItems(0, 1000)
		name := a.publish()
		together := map[cid.Cid]bool{}
		for range 6 {
			v := a.volunteer(name, "2GB")
			share, held := awaitShare(t, v, 1000)
			if share.Bytes > 2e9 {
				t.Errorf("a volunteer keeps %d bytes", share.Bytes)
			}
			maps.Copy(together, held)
			a.End(v)
		}

		for i := range 1000 {
			if !together[daemontest.SimulatedCID(i)] {
				t.Fatalf("no volunteer has item %d", i)
			}
		}
	})
}

func TestNewItemsFillFreeSpaceAndDisplaceNothing(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(40))
		a.pinItems(0, 15)
		v := a.volunteer(a.publish(), "205MB")
		if share, _ := awaitShare(t, v, 15); share.Items != 15 || share.CheckedIn.IsZero() {
			t.Fatalf("share: %+v", share)
		}

		if o := daemontest.Must(v.Get(t.Context(), overview.Get)); !o.Volunteer {
			t.Error("commands and page would advise more copies")
		}

		a.pinItems(15, 40)
		a.publish()
		time.Sleep(10 * time.Minute)
		share, held := awaitShare(t, v, 40)
		for i := range 15 {
			if share.Items != 20 || !held[daemontest.SimulatedCID(i)] {
				t.Fatalf("share: %+v, want 20 items with number %d", share, i)
			}
		}
	})
}

func TestItemThatVolunteerRemovesStaysOut(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(4))
		a.pinItems(0, 3)
		v := a.volunteer(a.publish(), "205MB")
		awaitShare(t, v, 3)
		daemontest.Must(v.Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(0), Owner: volunteer.Owner(v.ID(t))}))

		a.pinItems(3, 4)
		a.publish()
		time.Sleep(25 * time.Minute)
		share := daemontest.Must(v.Get(t.Context(), volunteer.GetShare))
		if share.Total != 4 || share.Items != 3 {
			t.Errorf("share: %+v, want 3 of 4 items", share)
		}
	})
}

func TestVolunteersTakePartsOfSplitPins(t *testing.T) {
	tiertest.Second(t, "several whole peers run through a long scenario")
	for _, raid := range []pinset.Raid{0, 2<<8 | 1} {
		daemontest.Simulated(t, func(t *testing.T) {
			a := newPublishedArchive(t, 3, "8MB", nil)
			data := daemontest.Noise(1, 3_000_000)
			source := a.World.Node()
			var root cid.Cid
			dir := files.NewMapDirectory(map[string]files.Node{"f": files.NewBytesFile(data)})
			for added, err := range source.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1, Chunker: "size-50000"}, "source") {
				if err != nil {
					t.Fatal(err)
				}
				root = added.CID
			}

			if _, err := clienttest.Pin(t.Context(), a.Peers[0], pinset.Pin{CID: root, Split: true, Raid: raid}, ""); err != nil {
				t.Fatal(err)
			}
			kubotest.Eventually(t, daemontest.Timeout, "the parts have their copies", func() error {
				s, err := a.Peers[0].Status(t.Context(), root, false)
				if err == nil && (s.Split == nil || s.Split.Copies < 2) {
					err = fmt.Errorf("split = %+v, want at least 2 copies", s.Split)
				}
				return err
			})

			source.Stop()
			time.Sleep(time.Minute) // the holders publish the sizes
			name := a.publish()
			if share, _ := awaitShare(t, a.volunteer(name, "1500KB"), 0); share.Items == share.Total || share.Bytes < 500_000 {
				t.Errorf("raid %s: the small volunteer has %+v", raid, share)
			}

			large := a.volunteer(name, "8MB")
			if share, _ := awaitShare(t, large, 0); share.Bytes > 3_200_000 {
				t.Errorf("raid %s: the large volunteer has parity: %+v", raid, share)
			}
			if size, err := large.Node.DAGSize(t.Context(), root, pinset.Recursive); err != nil || size.Bytes < 3_000_000 {
				t.Errorf("raid %s: all parts together are not the file: %+v, %v", raid, size, err)
			}
		})
	}
}

// Whoever runs the archive must not make the volunteers' computers contact a host.
func TestVolunteerIgnoresGateways(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(1))
		p := daemontest.PinNumber(0)
		p.Gateway = "https://gateway.example"
		if stored := daemontest.Must(clienttest.Pin(t.Context(), a.Peers[0], p, "")); stored.Gateway == "" {
			t.Fatal("the archive's pin names no gateway")
		}
		time.Sleep(time.Minute) // the holder publishes the size

		v := a.volunteer(a.publish(), "205MB")
		if share, _ := awaitShare(t, v, 1); share.Items != 1 {
			t.Fatalf("share: %+v, want the item", share)
		}
		for p, err := range v.Pins(t.Context()) {
			if err != nil || p.Gateway != "" {
				t.Errorf("the volunteer's pin names the gateway %q: %v", p.Gateway, err)
			}
		}
	})
}

// archiveAt returns the only source of a volunteer.
func archiveAt(t *testing.T, v *daemontest.Peer) follow.Source {
	return daemontest.Must(v.Get(t.Context(), follow.List))[0]
}

func syncArchive(t *testing.T, v *daemontest.Peer, force bool) follow.Source {
	return daemontest.Must(v.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: archiveAt(t, v).Name, Force: force}))
}

func TestVolunteerGetsANewItemFourDaysAfterTheStewardHasDied(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 2, "1TB", simulateItems(2))
		steward, admin := a.Peers[0], a.Peers[1]
		daemontest.NoError(t, steward.Do(t.Context(), rights.SetRole, rights.RoleChange{ID: admin.ID(t), Role: "admin"}))
		a.pinItems(0, 1)
		name := a.publish()
		daemontest.Must(admin.Get(t.Context(), publish.Start))
		v := a.volunteer(name, "205MB")
		awaitShare(t, v, 1)

		for _, p := range []*daemontest.Peer{steward, admin, v} { // days pass quickly without peers
			a.End(p)
		}
		time.Sleep(4 * 24 * time.Hour)
		a.records.Clear() // the DHT has forgotten both names

		a.Peers = a.Peers[1:]
		a.Start(admin)
		a.pinItems(1, 2)
		a.publish()
		a.Elsewhere().Start(v)
		kubotest.Eventually(t, 10*time.Minute, "the volunteer has the new item", func() error {
			time.Sleep(10 * time.Second)
			s, err := v.Status(t.Context(), daemontest.SimulatedCID(1), true)
			if err == nil && s.Copies == 0 {
				err = fmt.Errorf("the volunteer has no copy: %+v", archiveAt(t, v))
			}
			return err
		})
		if _, isAnnounced := a.records.Load(daemontest.Must(ipns.NameFromString(name))); !isAnnounced {
			t.Error("newcomers cannot find the steward's name")
		}
	})
}

func TestVolunteerKeepsItsShareWhenTheArchiveReplacesItAndDies(t *testing.T) {
	tiertest.Second(t, "a long virtual time passes")
	daemontest.Simulated(t, func(t *testing.T) {
		var isDead atomic.Bool
		a := newPublishedArchive(t, 1, "1TB", func(k cid.Cid) (pinset.Progress, bool) {
			return pinset.Progress{Blocks: 1, Bytes: itemSize}, !isDead.Load()
		})
		a.pinItems(0, 2)
		v := a.volunteer(a.publish(), "1GB")
		_, share := awaitShare(t, v, 2)

		a.End(v)
		a.pinItems(2, 4) // two a day are too few for the anomaly check
		for i := range 2 {
			daemontest.Must(a.Peers[0].Unpin(t.Context(), pinset.Removal{CID: daemontest.SimulatedCID(i), Force: true}))
		}
		a.publish()
		isDead.Store(true)
		for range 3 {
			a.Run(v)
			time.Sleep(5 * time.Minute)
			a.End(v)
			a.End(a.Peers[0])
			time.Sleep(8 * 24 * time.Hour)
			a.Run(a.Peers[0])
		}

		a.Run(v)
		time.Sleep(5 * time.Minute)
		for i := range 2 {
			k := daemontest.SimulatedCID(i)
			if s, err := v.Status(t.Context(), k, true); err != nil || s.Copies == 0 || len(s.Pins) == 0 {
				t.Errorf("the volunteer has given up item %d (it had it: %v): %v", i, share[k], err)
			}
		}
		if kept := archiveAt(t, v).Kept; kept == nil || kept.Pins != 2 || !v.WarnsOf(t, "source-waiting") {
			t.Errorf("it keeps %+v, and warns of %+v", kept, v.Warnings(t))
		}
	})
}

func TestVolunteerMovesToARebuiltArchiveAndStops(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "1TB", simulateItems(30))
		a.pinItems(0, 30)
		v := a.volunteer(a.publish(), "1GB")
		awaitShare(t, v, 30)
		a.End(a.Peers[0])

		rebuilt := publishedArchive{a.Elsewhere(), t, a.records}
		rebuilt.Add(rebuilt.prepareNaming(rebuilt.Rig, "1TB"), "")
		rebuilt.SetPolicy("public", "true")
		rebuilt.pinItems(0, 10)
		daemontest.NoError(t, v.Do(t.Context(), volunteer.Change, api.BodyOf(volunteer.Settings{Address: rebuilt.publish()})))
		source := syncArchive(t, v, false)
		share := daemontest.Must(v.Get(t.Context(), volunteer.GetShare))
		if share.Items != 10 || share.Locked != 20 || !v.WarnsOf(t, "source-held") {
			t.Errorf("share: %+v, want 10 items, 20 held ones and a warning", share)
		}
		if s := syncArchive(t, v, true); s.State != follow.StateFollowed {
			t.Errorf("after the loss was accepted: %+v", s)
		}

		daemontest.NoError(t, v.Do(t.Context(), follow.Remove, follow.RemoveQuery{Name: source.Name, Unpin: true, Force: true}))
		time.Sleep(2 * time.Minute)
		for p := range v.Pins(t.Context()) {
			t.Fatalf("%q has stayed", p.Name)
		}

		if s := v.Follow(t, follow.SourceRequest{Source: "list:" + share.Address}); !strings.HasPrefix(s.Keeps, "10 of the 10 items") {
			t.Errorf("after a new beginning: %+v", s)
		}
	})
}

func TestItemThatNeverReachesAVolunteerIsNotLost(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		var isGone atomic.Bool
		items := simulateItems(1)
		a := newPublishedArchive(t, 1, "1TB", func(k cid.Cid) (pinset.Progress, bool) {
			size, exists := items(k)
			return size, exists && !isGone.Load()
		})
		a.pinItems(0, 1)
		name := a.publish()
		isGone.Store(true)

		v := a.volunteer(name, "205MB")
		time.Sleep(15 * time.Minute)
		if warnings := v.Warnings(t); len(warnings) > 0 || daemontest.Finding(t, v, "not-found") == nil {
			t.Errorf("want only a note that the item was not found; warnings: %+v", warnings)
		}
	})
}

func TestFullVolunteerKeepsItsPartsOfAFolderThatChangesHourly(t *testing.T) {
	tiertest.Second(t, "whole peers run through hours with many blocks")
	daemontest.Simulated(t, func(t *testing.T) {
		a := newPublishedArchive(t, 1, "40MB", nil)
		a.SetPolicy("replication", "1")
		member := a.Peers[0]
		dir := t.TempDir()
		write := func(i int, data []byte) {
			daemontest.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), data, 0o600))
		}
		for i, data := range slices.Collect(slices.Chunk(daemontest.Noise(1, 30_000_000), 100_000)) {
			write(2*i, data)
			write(2*i+1, data[:500])
		}
		member.Follow(t, follow.SourceRequest{
			Source: dir, Name: "mirror", Keep: 1, Hold: 1, Every: follow.Never, Options: map[string]string{"split": "true"},
			Folder: follow.FolderOptions{NoMtime: new(true), NoMode: new(true)},
		})
		change := func(hour int) {
			write(hour*74%600+1, daemontest.Noise(byte(hour+2), 500))
		}

		time.Sleep(time.Minute)
		v := a.volunteer(a.publish(), "25MB")
		share, _ := awaitShare(t, v, 0)
		if share.Items == share.Total {
			t.Fatalf("share: %+v, want a full volunteer", share)
		}
		before := largePartsAt(t, v)
		blocks := blocksOf(t, v, before)

		for hour := range 3 {
			change(hour)
			daemontest.Must(member.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: "mirror"}))
			time.Sleep(time.Hour)
		}

		// The volunteer sees only the result of the next 72 changes, and days pass quickly without peers.
		a.End(v)
		for hour := range 72 {
			change(3 + hour)
		}
		a.End(member)
		time.Sleep(72 * time.Hour)
		a.Elsewhere().Start(member)
		for range 4 { // the old versions expire
			daemontest.Must(member.Call(t.Context(), follow.Sync, follow.SyncQuery{Name: "mirror", Force: true}))
			time.Sleep(5 * time.Minute)
		}
		a.publish()

		a.Elsewhere().Start(v)
		time.Sleep(45 * time.Minute)

		after := largePartsAt(t, v)
		replaced := 0
		for place, k := range before {
			if !after[place].Defined() {
				t.Errorf("the volunteer has given up the unit %v", place)
			} else if after[place] != k {
				replaced++
			}
		}

		var fetched uint64
		for k, size := range blocksOf(t, v, after) {
			fetched += size - blocks[k]
		}
		t.Logf("%d of %d parts were replaced, with %d new bytes", replaced, len(before), fetched)
		if replaced <= len(before)/4 || fetched > share.Bytes/20 {
			t.Error("want many new parts with few new bytes")
		}
		if now := daemontest.Must(v.Get(t.Context(), volunteer.GetShare)); now.Total > share.Total*3/2 || now.Locked > 0 {
			t.Errorf("share: %+v, want only the newest version, and nothing held", now)
		}
		if warnings := v.Warnings(t); len(warnings) > 0 {
			t.Errorf("warnings: %+v", warnings)
		}
	})
}

// largePartsAt returns the newest part in each unit of a volunteer, without manifests and index parts.
func largePartsAt(t *testing.T, v *daemontest.Peer) map[pinset.PlacementKey]cid.Cid {
	parts := map[pinset.PlacementKey]cid.Cid{}
	newest := map[pinset.PlacementKey]uint64{}
	for p, err := range v.Pins(t.Context()) {
		daemontest.NoError(t, err)
		isListed := p.ExpireAt.IsZero() && p.Noted().Ends == 0
		if isListed && p.Size >= 100_000 && p.Number >= newest[p.PlacementKey] {
			parts[p.PlacementKey] = p.CID
			newest[p.PlacementKey] = p.Number
		}
	}
	return parts
}

// blocksOf returns the sizes of the blocks of some parts, which must be on a peer's node.
func blocksOf(t *testing.T, p *daemontest.Peer, parts map[pinset.PlacementKey]cid.Cid) map[cid.Cid]uint64 {
	sizes := map[cid.Cid]uint64{}
	for _, root := range parts {
		daemontest.NoError(t, dagwalk.InOrder(t.Context(), dagwalk.Set{}.Visit, root, func(k cid.Cid) ([]pinset.Link, error) {
			links, size, err := p.Node.LocalLinks(t.Context(), k)
			sizes[k] = size
			return links, err
		}))
	}
	return sizes
}

func TestFirstHoursOfAVolunteer(t *testing.T) {
	daemontest.Simulated(t, func(t *testing.T) {
		ctx := t.Context()
		a := newPublishedArchive(t, 1, "1TB", simulateItems(10))
		a.pinItems(0, 10)
		v := a.volunteer(a.publish(), "55MB")
		first, _ := awaitShare(t, v, 10)

		daemontest.Must(v.Call(ctx, api.ChangeConfig, api.BodyOf(api.ConfigChange{Set: map[string]string{"give": "85MB"}})))
		time.Sleep(2 * time.Minute)
		if share, _ := awaitShare(t, v, 10); share.Items != 8 || !share.CheckedIn.After(first.CheckedIn) {
			t.Errorf("with more space: %+v, want 8 items and a new check-in", share)
		}

		typo := volunteer.Settings{Address: first.Address, Only: []string{"*", "list:atr"}}
		if err := v.Do(ctx, volunteer.Change, api.BodyOf(typo)); err == nil || !strings.Contains(err.Error(), "matches list:atr") {
			t.Errorf("a typing error gives %v", err)
		}

		time.Sleep(90 * time.Minute)
		if p := publish.Reported(daemontest.Must(a.Peers[0].Get(ctx, publish.List))); p == nil || p.Volunteers.Once != 8*itemSize {
			t.Errorf("the archive shows %+v, want 8 items", p)
		}
	})
}
