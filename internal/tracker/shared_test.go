//go:build secondtier

package tracker

import (
	"path"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

// A file is pinned alone and as a part of a folder. Its blocks are on the disk once, and
// count once towards the disk quota.
func TestSharedBlocksCountOnce(t *testing.T) {
	tiertest.Second(t, "waits for real IPFS nodes")
	t.Run("embedded node", func(t *testing.T) { testSharedBlocks(t, newRig(t), embeddedNode(t)) })
	t.Run("Kubo", func(t *testing.T) {
		r := newRig(t)
		r.cfg.KeepsUnpinned = true
		testSharedBlocks(t, r, kuboClient(t, kubotest.Start(t)))
	})
}

func testSharedBlocks(t *testing.T, r *rig, node Node) {
	const mib = 1 << 20
	r.cfg.Lent = func() uint64 { return 20 * mib }
	r.cfg.ResyncInterval = time.Second
	r.deps = func(d *Deps) { d.Node = node }
	r.start()
	defer func() { r.stop() }()

	file := func(name string, size int) files.Node { return files.NewBytesFile(ipfsclienttest.Noise(name, size)) }
	var film cid.Cid // a file in a folder
	add := func(name string, data files.Node) error {
		var root cid.Cid
		dir := files.NewMapDirectory(map[string]files.Node{name: data})
		for a, err := range node.Add(t.Context(), dir, pinset.AddOptions{CIDVersion: 1}, r.PinName(name)) {
			if err != nil {
				return err
			}
			root = a.CID
			if path.Base(a.Path) == "film" {
				film = root
			}
		}

		size, err := node.DAGSize(t.Context(), root, pinset.Recursive)
		if err != nil {
			return err
		}

		settled, err := r.Protect(t.Context(), pinset.ImportedDAG{CID: root, Name: r.PinName(name), Size: size.Bytes})
		if err == nil {
			r.sets.pin(pinAt(root, name))
			settled()
		}
		return err
	}

	for _, f := range []struct {
		name string
		data files.Node
	}{
		{"photo", file("photo", 5*mib)},
		{"folder", files.NewMapDirectory(map[string]files.Node{"photo": file("photo", 5*mib), "film": file("film", 12*mib)})},
		{"letter", file("letter", 2*mib)},
	} {
		if err := add(f.name, f.data); err != nil {
			t.Errorf("add %s: %v", f.name, err)
		}
		if s := r.Stats(); s.Used > 20*mib {
			t.Errorf("%d bytes used after adding %s, more than the quota", s.Used, f.name)
		}
	}

	r.sets.pin(pinAt(film, "film"))
	pinned := func() bool { return r.Stats().Items[pinset.StatusPinned] == 4 }
	until(t, "the film is pinned, because the node has it", pinned)
	r.kill()
	r.start()
	until(t, "all are still pinned", pinned)
	until(t, "the used space is about 19 MiB", func() bool { used := r.Stats().Used; return 19*mib <= used && used < 20*mib })
	if err := add("music", file("music", 3*mib)); pinset.KindOf(err) != pinset.KindRefused || err == nil {
		t.Errorf("add music: %v; it does not fit", err)
	}
}
