package rescue

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ipfs/boxo/datastore/dshelp"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	flatfs "github.com/ipfs/go-ds-flatfs"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/remnant"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func blockFile(dir string, c cid.Cid) string {
	key := dshelp.MultihashToDsKey(c.Hash()).BaseNamespace()
	return filepath.Join(dir, flatfs.NextToLast(2).Func()(key), key+".data")
}

func put(t *testing.T, dir string, c cid.Cid, data []byte) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(blockFile(dir, c)), 0o700))
	check(t, os.WriteFile(blockFile(dir, c), data, 0o400))
}

var names = []string{"a", "b", "c", "d"}

func content(name string) []byte {
	data := make([]byte, 300_000)
	_, _ = rand.NewChaCha8([32]byte{name[0]}).Read(data)
	return data
}

// importFolder passes the blocks of a folder with a file for each name to add.
func importFolder(t *testing.T, add func(ipld.Node) error) cid.Cid {
	t.Helper()
	entries := map[string]files.Node{}
	for _, name := range names {
		entries[name] = files.NewBytesFile(content(name))
	}
	im, err := unixfs.NewImporter(pinset.AddOptions{}, func(pinset.Added) error { return nil })
	check(t, err)
	root, err := im.Import(t.Context(), unixfs.NewSink(add), "photos", files.NewMapDirectory(entries))
	check(t, err)
	return root.CID
}

func scan(t *testing.T, dirs ...string) *Disks {
	t.Helper()
	d, err := Open(dirs)
	check(t, err)
	check(t, d.Scan(t.Context(), func(int) {}))
	return d
}

// readable counts the files of the folder that the disks yield.
func readable(t *testing.T, d *Disks, root cid.Cid) (n int) {
	t.Helper()
	for _, name := range names {
		var got []byte
		f, err := unixfs.Open(t.Context(), d.DAG(), root.String()+"/"+name)
		if err == nil {
			got, err = io.ReadAll(files.ToFile(f))
		}
		switch {
		case errors.Is(err, pinset.ErrMissing):
		case err != nil || !bytes.Equal(got, content(name)):
			t.Errorf("%s: wrong data, %v", name, err)
		default:
			n++
		}
	}
	return n
}

func wantItem(t *testing.T, d *Disks, root cid.Cid, name string) {
	t.Helper()
	if items := d.Items(); len(items) != 1 || items[0].CID != root || items[0].Name != name {
		t.Errorf("items %v, want only %s with the name %q", items, root, name)
	}
}

func TestRootsAreFoundWithAndWithoutAList(t *testing.T) {
	dir := t.TempDir()
	root := importFolder(t, func(nd ipld.Node) error { put(t, dir, nd.Cid(), nd.RawData()); return nil })
	wantItem(t, scan(t, dir), root, "")
	check(t, os.WriteFile(filepath.Join(dir, blockdir.ListFile), []byte("damaged\n"), 0o600))
	check(t, blockdir.AppendLine(dir, blockdir.Line{CID: root, Name: "pinfold:0123456789abcdef my photos"}))
	wantItem(t, scan(t, dir), root, "my photos")

	check(t, os.Remove(blockFile(dir, root)))
	if items := scan(t, dir).Items(); len(items) != 1+len(names) {
		t.Errorf("without the folder's block: items %v, want the folder and each file", items)
	}
}

func TestRemnantGivesItsItem(t *testing.T) {
	dir := t.TempDir()
	root := importFolder(t, func(nd ipld.Node) error { put(t, dir, nd.Cid(), nd.RawData()); return nil })
	w, err := remnant.Wrap(nil, []cid.Cid{root})
	check(t, err)
	put(t, dir, w.Root, w.Blocks[0].RawData())
	check(t, os.WriteFile(filepath.Join(dir, blockdir.ListFile), nil, 0o600))
	check(t, blockdir.AppendLine(dir, blockdir.Line{CID: w.Root, Name: "pinfold:0123456789abcdef my photos"}))

	wantItem(t, scan(t, dir), root, "my photos")
}

func TestDamagedBlockComesFromAnotherDisk(t *testing.T) {
	bad, good := t.TempDir(), t.TempDir()
	root := importFolder(t, func(nd ipld.Node) error {
		put(t, bad, nd.Cid(), nd.RawData()[1:])
		put(t, good, nd.Cid(), nd.RawData())
		return nil
	})
	if n := readable(t, scan(t, bad, good), root); n != len(names) {
		t.Errorf("read %d files", n)
	}
	if n := readable(t, scan(t, bad), root); n != 0 {
		t.Errorf("read %d files from damaged blocks", n)
	}
}

// codedDisks returns three disks with the shards of a folder under the code 2+1.
func codedDisks(t *testing.T) (disks []string, root cid.Cid, shards map[uint8][]parts.Entry) {
	t.Helper()
	shards = map[uint8][]parts.Entry{}
	disks = []string{t.TempDir(), t.TempDir(), t.TempDir()}
	cutter := parts.NewCutter(pinset.Pin{Scale: 8, Raid: 2<<8 | 1}, func(made []parts.Part) error {
		for _, p := range made {
			shards[p.Shard] = append(shards[p.Shard], p.Entries...)
			for i, dir := range disks {
				if p.Index || int(p.Shard) == i+1 {
					for _, e := range append(slices.Clone(p.Entries), parts.Entry{CID: p.CID, Data: p.Block}) {
						_ = os.Remove(blockFile(dir, e.CID))
						put(t, dir, e.CID, e.Data)
					}
				}
			}
		}
		return nil
	})

	root = importFolder(t, cutter.Add)
	_, err := cutter.Finish()
	check(t, err)
	return disks, root, shards
}

// If a bad block made its whole shard useless, one beside a lost disk would cost a third of the item.
func TestBadBlockBesideAMissingDiskCostsOnlyItsColumn(t *testing.T) {
	disks, root, shards := codedDisks(t)
	check(t, os.Remove(blockFile(disks[1], shards[2][0].CID)))
	put(t, disks[1], shards[2][0].CID, []byte("damaged"))
	if n := readable(t, scan(t, disks[1:]...), root); n != len(names)-2 {
		t.Errorf("read %d files, want all but the first of each data shard", n)
	}
}

func TestParityReplacesAMissingDisk(t *testing.T) {
	disks, root, _ := codedDisks(t)
	for lost := range disks {
		d := scan(t, slices.Delete(slices.Clone(disks), lost, lost+1)...)
		wantItem(t, d, root, "")
		if n := readable(t, d, root); n != len(names) {
			t.Errorf("without disk %d: read %d files", lost, n)
		}
	}

	check(t, blockdir.WriteSplitPins(disks[2], []pinset.Pin{{CID: root, Name: "photos", Split: true}}))
	d := scan(t, disks[2])
	wantItem(t, d, root, "photos")
	if n := readable(t, d, root); n != 0 {
		t.Errorf("read %d files from parity alone", n)
	}
}

// `get --all --disk` must not save a placeholder as if it were the lost file.
func TestPathGivesOnlyTheFilesThatExist(t *testing.T) {
	dir := t.TempDir()
	store := func(nd ipld.Node) { put(t, dir, nd.Cid(), nd.RawData()) }
	kept := merkledag.NewRawNode([]byte("kept"))
	folder := ft.EmptyDirNode()
	check(t, folder.AddNodeLink("kept", kept))
	check(t, folder.AddNodeLink("lost", merkledag.NewRawNode([]byte("lost"))))
	store(kept)
	store(folder)

	pins := map[cid.Cid]string{kept.Cid(): "kept"}
	wrap := func(name string, single ...cid.Cid) {
		w, err := remnant.Wrap(nil, single)
		check(t, err)
		store(w.Blocks[0])
		pins[w.Root] = name
	}
	writeList := func() {
		check(t, os.WriteFile(filepath.Join(dir, blockdir.ListFile), nil, 0o600))
		for k, name := range pins {
			check(t, blockdir.AppendLine(dir, blockdir.Line{CID: k, Name: "pinfold:0123456789abcdef " + name}))
		}
	}

	pins[pinset.BlockCID(folder.Cid())] = pinset.FolderName
	writeList()
	wantItem(t, scan(t, dir), kept.Cid(), "kept")

	wrap("folder", folder.Cid(), kept.Cid())
	writeList()
	if items := scan(t, dir).Items(); len(items) != 2 || items[1].Name != "folder" {
		t.Errorf("with a remnant of the folder: items %v", items)
	}
}

func TestParityGivesTheFilesOfALostFolder(t *testing.T) {
	disks, _, shards := codedDisks(t)
	leaf := shards[1][0].CID
	for _, e := range shards[0] {
		if _, isPart := parts.LinksOf(e.Data); !isPart {
			check(t, errors.Join(os.RemoveAll(blockFile(disks[1], e.CID)), os.RemoveAll(blockFile(disks[2], e.CID))))
		}
	}

	items := scan(t, disks[1:]...).Items()
	if !slices.ContainsFunc(items, func(p pinset.Pin) bool { return parts.Raw(p.CID) == leaf }) {
		t.Errorf("the %d items lack a block of the missing disk", len(items))
	}
}
