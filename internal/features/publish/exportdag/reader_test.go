package exportdag

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// archive has the blocks of lists and manifests, and the sizes that its members have measured.
type archive struct {
	t      *testing.T
	blocks map[cid.Cid][]byte
	sizes  map[cid.Cid]uint64
	reads  atomic.Int64
}

func newArchive(t *testing.T) *archive {
	return &archive{t: t, blocks: map[cid.Cid][]byte{}, sizes: map[cid.Cid]uint64{}}
}

func (a *archive) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func named(name any) cid.Cid { return pinset.BlockCID(blocks.NewBlock(fmt.Append(nil, name)).Cid()) }

func (a *archive) reader() *Reader {
	return NewReader(func(context.Context, cid.Cid) ipld.DAGService {
		return unixfs.NewReader(1, func(_ context.Context, k cid.Cid) ([]byte, error) {
			a.reads.Add(1)
			if data, ok := a.blocks[k]; ok {
				return data, nil
			}
			return nil, pinset.NotFound("nobody has %s", k)
		})
	})
}

// split gives a pin a manifest with the given parts.
func (a *archive) split(p pinset.Pin, listed ...parts.Listing) pinset.Pin {
	p.Split = true
	p.Scale = 1
	c := parts.NewCutter(p, func(made []parts.Part) error {
		for _, part := range made {
			a.blocks[part.CID] = part.Block
			for _, e := range part.Entries {
				a.blocks[e.CID] = e.Data
			}
		}
		return nil
	})
	c.Keep(listed)
	all, err := c.Finish()
	a.must(err)
	p.Manifest = all[len(all)-1].CID.String()
	p.Parts = uint32(len(all))
	return p
}

func (a *archive) publish(pins ...pinset.Pin) cid.Cid {
	var lines []Line
	values := []any{struct{}{}}
	for _, p := range pins {
		lines = append(lines, LineOf(p))
		values = append(values, p)
	}
	contents, err := a.reader().Measure(a.t.Context(), lines, func(k cid.Cid) (uint64, error) { return a.sizes[k], nil })
	a.must(err)

	root, err := Write(func(yield func([]byte, error) bool) {
		for _, v := range append(values, struct{}{}) {
			if !yield(json.Marshal(v)) {
				return
			}
		}
	}, About{Units: contents.Units}, "", a.put)
	a.must(err)
	return root
}

func (a *archive) put(b blocks.Block) error {
	a.blocks[b.Cid()] = b.RawData()
	return nil
}

func (a *archive) read(r *Reader, root cid.Cid) *List {
	list, err := r.Read(a.t.Context(), root)
	a.must(err)
	return list
}

func TestUnitsOfEachKind(t *testing.T) {
	a := newArchive(t)
	holey := pinset.Pin{CID: named("holey"), Owner: pinset.OwnerOfTargets("list:art"), Item: 2, PlacementKey: 2}
	hole := named("hole")
	a.sizes[hole] = 70
	list := a.read(a.reader(), a.publish(
		pinset.Pin{CID: named("old"), Item: 1, PlacementKey: 1, Size: 12},
		pinset.Pin{CID: named("new"), Item: 1, PlacementKey: 1, Size: 10},
		pinset.Pin{CID: pinset.AliasCID("bafkqaaa/a"), Address: "bafkqaaa/a", Owner: "list:art"},
		holey,
		holey.Remnant(named("remnant"), 20, 2, pinset.Kept{}),
		pinset.Pin{CID: named("coded")}.Remnant(named("before the cut"), 40, 4, pinset.Kept{}),
		a.split(pinset.Pin{CID: named("coded"), Item: 3, PlacementKey: 4, Raid: 2<<8 | 1},
			parts.Listing{CID: named(1), PlacementKey: 3, Shard: 1, Size: 30},
			parts.Listing{CID: named(2), PlacementKey: 3, Shard: 2, Size: 31},
			parts.Listing{CID: named(3), PlacementKey: 3, Shard: 3, Size: 32},
			parts.Listing{CID: hole, Unread: true}),
	))

	got := map[pinset.PlacementKey]string{}
	for i, u := range list.Units {
		if list.Entries[i][0].IsManifest {
			continue
		}
		got[u.PlacementKey] = fmt.Sprint(u.Size)
		for _, e := range list.Entries[i] {
			got[u.PlacementKey] += strings.TrimSpace(fmt.Sprintf(", %d of item %d %s", e.Size, e.Item, e.Collection))
		}
	}
	want := map[pinset.PlacementKey]string{
		1: "12, 12 of item 1, 10 of item 1",
		2: "20, 0 of item 2 list:art, 20 of item 2 list:art",
		3: "61, 30 of item 3, 31 of item 3",
		4: "40, 40 of item 3",

		allocation.PlacementKeyOf(pinset.Pin{CID: hole}): "70, 70 of item 3",
	}
	if !maps.Equal(got, want) || len(list.Units) != len(want)+1 {
		t.Errorf("%d units: %v, want a manifest and %v", len(list.Units), got, want)
	}
}

func TestUnreadManifestCostsOnlyItsOwnUnits(t *testing.T) {
	a := newArchive(t)
	split := a.split(pinset.Pin{CID: named("split")}, parts.Listing{CID: named(1), PlacementKey: 1, Size: 1})
	whole := pinset.Pin{CID: named("whole"), PlacementKey: 2, Size: 1}
	complete := a.publish(split, whole)
	r := a.reader()

	all := maps.Clone(a.blocks)
	delete(a.blocks, cid.MustParse(split.Manifest))
	if list := a.read(r, complete); len(list.Unread) != 1 || list.Entries[0] != nil || len(list.Entries[1]) != 1 {
		t.Errorf("the reader lacks the manifest: %+v", list.Contents)
	}

	lacking := a.publish(split, whole)
	maps.Copy(a.blocks, all)
	if list := a.read(r, lacking); len(list.Unread) != 1 || len(list.Units) != 1 {
		t.Errorf("the publisher lacks the manifest: %+v", list.Contents)
	}
	if list := a.read(r, complete); len(list.Unread) != 0 || len(list.Entries[0]) != 1 {
		t.Errorf("both have the manifest: %+v", list.Contents)
	}
}

func TestReaderFetchesOnlyWhatHasChanged(t *testing.T) {
	a := newArchive(t)
	var pins []pinset.Pin
	var listed []parts.Listing
	for i := range 1500 {
		pins = append(pins, pinset.Pin{CID: named(i), PlacementKey: 1})
		listed = append(listed, parts.Listing{CID: named(i), PlacementKey: 2, Size: 1})
	}
	pins = append(pins, a.split(pinset.Pin{CID: named("old"), Item: 1}, listed[1:]...))
	r := a.reader()
	a.read(r, a.publish(pins...))

	next := a.publish(append(pins, a.split(pinset.Pin{CID: named("new"), Item: 1}, listed...))...)
	a.reads.Store(0)
	list := a.read(r, next)

	// The root, and then an index and a page of the pins, of the units, and of the manifest.
	if n := a.reads.Load(); n != 7 {
		t.Errorf("%d blocks were read", n)
	}
	if !reflect.DeepEqual(list, a.read(a.reader(), next)) || len(list.Entries[1]) != len(listed) {
		t.Error("a new reader gets another list, or versions do not share their parts")
	}
}

func TestUnsortedTableIsRefused(t *testing.T) {
	a := newArchive(t)
	w := writer{put: a.put}
	root := Root{Units: w.storeUnits([]Unit{{PlacementKey: 256}, {PlacementKey: 256}})}
	if units, err := Units(func(k cid.Cid) ([]byte, error) { return a.blocks[k], nil }, root); err == nil {
		t.Errorf("Units = %v, want an error", units)
	}
}

// A published list of 663 kB would otherwise take 3.9 GB of memory at a volunteer.
func TestManyPinsOfOneManifestCostLittle(t *testing.T) {
	const n = 200
	a := newArchive(t)
	var listed []parts.Listing
	for i := range n {
		listed = append(listed, parts.Listing{CID: named(i), PlacementKey: pinset.PlacementKey(i + 1), Size: 1})
	}

	split := a.split(pinset.Pin{CID: named("split"), ExpireAt: time.Unix(2e9, 0)}, listed...)
	pins := slices.Repeat([]pinset.Pin{split}, n)
	for i := range pins {
		pins[i].Item = pinset.ItemID(i + 1)
	}
	pins[n-1].ExpireAt = time.Time{}

	list := a.read(a.reader(), a.publish(pins...))
	if len(list.Units) < n {
		t.Fatalf("the list has %d units", len(list.Units))
	}
	for _, entries := range list.Entries {
		if len(entries) != maxSharers || !entries[0].ExpireAt.IsZero() {
			t.Fatalf("a part has %d entries, and the first ends at %s", len(entries), entries[0].ExpireAt)
		}
	}
}
