//go:build secondtier

package peers_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/pinset"
)

// seededFolder maps the names of files to the seeds of their contents.
type seededFolder map[string]byte

func seededContent(seed byte) []byte { return daemontest.Noise(seed, 20_000+int(seed%4)*150_000) }

func (f seededFolder) directory() files.Directory {
	entries := map[string]files.Node{}
	for name, seed := range f {
		entries[name] = files.NewBytesFile(seededContent(seed))
	}
	return files.NewMapDirectory(entries)
}

// addSeeded adds a folder as the next version of an item. The first holder adds it.
func addSeeded(t *testing.T, name string, f seededFolder, holders ...*daemontest.Peer) (root cid.Cid) {
	t.Helper()
	var ids []peer.ID
	for _, p := range holders {
		ids = append(ids, p.ID(t))
	}
	template := pinset.Pin{Name: name, Include: ids, Replication: pinset.Replication{Min: len(ids), Max: len(ids)}}
	dir := files.NewMapDirectory(map[string]files.Node{name: f.directory()})
	for a, err := range holders[0].Daemon.Cluster().Add(t.Context(), dir, pinset.AddOptions{From: name}, template) {
		daemontest.NoError(t, err)
		root = a.CID
	}
	for _, p := range holders {
		awaitCopy(t, p, root)
	}
	return root
}

// seedsOnDisk returns the seeds below limit of which any file below dir has the last bytes.
func seedsOnDisk(t *testing.T, dir string, limit byte) (found []byte) {
	t.Helper()
	var all []byte
	daemontest.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			data, _ := os.ReadFile(path) // the databases replace their files
			all = append(all, data...)
		}
		return nil
	}))
	for seed := range limit {
		if content := seededContent(seed); bytes.Contains(all, content[len(content)-32:]) {
			found = append(found, seed)
		}
	}
	return found
}

// Two items share files with each other and between their versions. The versions go in a random order.
func TestEmptyingTheTrashFreesWhatItSaid(t *testing.T) {
	t.Parallel()
	const seeds = 16
	for life := range uint64(3) {
		t.Run(fmt.Sprint(life), func(t *testing.T) {
			random := rand.New(rand.NewPCG(life, 0))
			r := daemontest.NewOverTCP(t, 0, nil)
			r.World = nil
			p := r.Join(map[string]string{"ipfs.node": "embedded", "ipfs.listen": daemontest.AnyPort, "tracker.reserve": "0"})
			ctx := t.Context()

			living := map[cid.Cid]seededFolder{}
			var order []cid.Cid
			for _, item := range []string{"a", "b"} {
				f := seededFolder{}
				for version := range 4 {
					f = maps.Clone(f)
					delete(f, fmt.Sprint(random.IntN(5)))
					f[fmt.Sprint(random.IntN(5))] = byte(random.IntN(seeds))
					f[fmt.Sprint(item, version)] = byte(random.IntN(seeds))
					root := addSeeded(t, item, f, p)
					living[root] = f
					order = append(order, root)
				}
			}
			for _, err := range p.Daemon.Cluster().Add(ctx, seededFolder{"garbage": seeds}.directory(), pinset.AddOptions{NoPin: true}, pinset.Pin{}) {
				daemontest.NoError(t, err)
			}

			random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, root := range order {
				versions := daemontest.Must(p.Call(ctx, items.ListVersions, items.VersionQuery{CID: root, Compare: time.Minute}))
				alone := versions[slices.IndexFunc(versions, func(v items.Version) bool { return v.Pin.CID == root })].Alone
				daemontest.Must(p.Unpin(ctx, pinset.Removal{CID: root, Force: true}))
				delete(living, root)

				said := daemontest.Must(p.Get(ctx, history.GetTrashSize))
				did := daemontest.Must(p.Call(ctx, history.EmptyTrash, history.EmptyQuery{All: true})).Members[0]
				if !said.Exact || did.Erasure != pinset.Erased || did.Freed.Bytes != said.Bytes {
					t.Errorf("the trash's size was %+v, but emptying it did %+v", said, did)
				}
				if alone == nil || *alone < did.Freed.Bytes {
					t.Errorf("the version's own size is unknown, or below the %d bytes that it has freed", did.Freed.Bytes)
				}

				want := []byte{seeds} // other garbage stays
				for _, f := range living {
					want = slices.AppendSeq(want, maps.Values(f))
				}
				slices.Sort(want)
				want = slices.Compact(want)
				if got := seedsOnDisk(t, string(p.Dir), seeds+1); !slices.Equal(got, want) {
					t.Fatalf("the disk has the contents %v, want %v", got, want)
				}
			}
		})
	}
}

func TestSharedDataCountsOnceWithoutACopyWhileAFriendIsOff(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 0, nil)
		r.World.SimulatedDAG = nil
		holder, friend, asker := r.Join(nil), r.Join(nil), r.Join(nil)
		ctx := t.Context()
		expectAbout := func(what string, got uint64, seeds ...byte) {
			t.Helper()
			var want uint64
			for _, seed := range seeds {
				want += uint64(len(seededContent(seed)))
			}
			if got < want || got > want+2000 {
				t.Errorf("%s = %d bytes, want %d and the blocks with links", what, got, want)
			}
		}

		first := addSeeded(t, "Archive", seededFolder{"common": 3, "old": 1}, holder, friend)
		daemontest.NoError(t, friend.Do(ctx, members.AddMirror, members.Mirrored{Of: "p1"}))
		setMirror(t, asker, "the mirror is complete", func(m pinset.Mirror) bool { return m.Pins == 1 && m.Behind == 0 })
		friendID := friend.ID(t)
		r.End(friend)

		template := pinset.Pin{Name: "Archive", Include: []peer.ID{holder.ID(t), friendID}, Replication: pinset.Replication{Min: 2, Max: 2}}
		for _, f := range []seededFolder{{"common": 3, "new": 2, "brief": 4}, {"moved": 3, "new": 2, "last": 5}} {
			for _, err := range holder.Daemon.Cluster().Add(ctx, files.NewMapDirectory(map[string]files.Node{"Archive": f.directory()}), pinset.AddOptions{From: "Archive"}, template) {
				daemontest.NoError(t, err)
			}
		}
		for _, v := range awaitVersions(t, asker, first, 3) {
			if l, _ := asker.Daemon.Tracker().Local(ctx, v.Pin.CID); l.Status == pinset.StatusPinned {
				t.Fatal("the member that asks has a copy")
			}
		}

		versions := daemontest.Must(asker.Call(ctx, items.ListVersions, items.VersionQuery{CID: first, Compare: time.Minute}))
		for i, seed := range []byte{1, 4, 5} {
			if versions[i].Alone == nil {
				t.Fatalf("the size of version %d alone is unknown", i+1)
			}
			expectAbout(fmt.Sprintf("version %d alone", i+1), *versions[i].Alone, seed)
		}

		m := daemontest.Must(asker.Get(ctx, cluster.ListMirrors))[0]
		expectAbout("the mirror's size", m.Bytes, 1, 2, 3, 4, 5)
		expectAbout("what the mirror lacks", m.Missing, 2, 4, 5)

		r.End(holder)
		time.Sleep(5 * time.Minute)
		for _, v := range daemontest.Must(asker.Call(ctx, items.ListVersions, items.VersionQuery{CID: first, Compare: time.Minute})) {
			l, _ := asker.Daemon.Tracker().Local(ctx, v.Pin.CID) // by now, it stands in for the holders of some versions
			if hasCopy := l.Status == pinset.StatusPinned; hasCopy != (v.Alone != nil) {
				t.Errorf("a version says %q; a copy is online: %t", v.Cost(), hasCopy)
			}
		}
	})
}
