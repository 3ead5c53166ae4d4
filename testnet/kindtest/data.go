package kindtest

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/boxo/ipld/merkledag"
	mdtest "github.com/ipfs/boxo/ipld/merkledag/test"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// LargeBlocks is the size of blocks, in bytes, with which a sample has just under 5 MB. Members who
// lend 8 MiB then split it.
const LargeBlocks = 190_000

// Data is a sample of a kind: a folder with folders, small files, and a file of several blocks. With
// holes, it lacks a small file, the end of the large one, and a whole folder.
type Data struct {
	Kind
	Name     string
	followed string  // the folder on the disk, which a second attempt uses again
	Root     cid.Cid // the folder; of several versions, the first

	// These fields are complete after HandIn.
	Items  []cid.Cid      // the data of each item, version and row
	Living []blocks.Block // what the members must keep
	Dead   []blocks.Block // what they must also keep if it turns up
	Files  []File
	Pins   []pinset.Pin // the pins that were seen while the data was handed in

	t         testing.TB
	dag       ipld.DAGService
	blockSize int
	random    io.Reader
	contents  map[string][]byte // of the first version, by path
	parent    string            // CID/dir, the address of a folder that contains Root as "item" and as "same"
	single    cid.Cid           // the second row of a list
	token     string
}

// File is a file that users can read under the address that they have given.
type File struct {
	Address string
	Content []byte
	Dead    bool // some of its blocks are in Data.Dead
}

// New makes the sample of a kind, with blocks of the given size in bytes. Samples of different kinds
// share no block.
func New(t testing.TB, k Kind, blockSize int) *Data {
	d := &Data{Kind: k, Name: k.String(), t: t, dag: mdtest.Mock(), blockSize: blockSize}
	d.random = rand.NewChaCha8(sha256.Sum256([]byte(d.Name)))

	// Nobody measures data with holes. It is split only if it declares more than a member lends.
	folders := map[string]int{"a": 10, "b": 10, "c": 2}
	if k.Holes && k.SplitsBySize() {
		folders["c"] = 26
	}
	d.contents = map[string][]byte{"film": d.noise(4 * blockSize)}
	for _, folder := range slices.Sorted(maps.Keys(folders)) {
		for i := range folders[folder] {
			d.contents[fmt.Sprint(folder, "/", i)] = d.noise(blockSize)
		}
	}
	d.Root = d.addVersion(d.contents)

	if k.Way.HasPath {
		d.wrap()
	}
	if k.Way.Name == "list" {
		d.addSingle()
	}
	return d
}

func (d *Data) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *Data) noise(size int) []byte {
	data := make([]byte, size)
	_, _ = d.random.Read(data) // it never fails
	return data
}

func (d *Data) chunker() string { return fmt.Sprint("size-", d.blockSize) }

// addVersion adds the blocks and files of a folder to what the members must keep.
func (d *Data) addVersion(contents map[string][]byte) cid.Cid {
	im, err := unixfs.NewImporter(pinset.AddOptions{CIDVersion: 1, Chunker: d.chunker()}, func(pinset.Added) error { return nil })
	d.must(err)
	root, err := im.Import(d.t.Context(), d.dag, d.Name, folderOf(contents))
	d.must(err)

	d.Items = append(d.Items, root.CID)
	d.sort(root.CID, "", false)
	for _, path := range slices.Sorted(maps.Keys(contents)) {
		canBeHole := path == "a/3" || path == "film" || strings.HasPrefix(path, "c/")
		isDead := d.Holes && canBeHole
		d.Files = append(d.Files, File{Address: root.CID.String() + "/" + path, Content: contents[path], Dead: isDead})
	}
	return root.CID
}

// sort puts each block of a DAG into Living or Dead.
func (d *Data) sort(k cid.Cid, path string, isDead bool) {
	nd, err := d.dag.Get(d.t.Context(), k)
	d.must(err)
	isDead = isDead || d.Holes && slices.Contains([]string{"/a/3", "/c", "/film/3"}, path)
	if isDead {
		d.Dead = append(d.Dead, nd)
	} else {
		d.Living = append(d.Living, nd)
	}

	for i, l := range nd.Links() {
		name := l.Name
		if name == "" {
			name = fmt.Sprint(i)
		}
		d.sort(l.Cid, path+"/"+name, isDead)
	}
}

// wrap puts the folder two levels below another one. Users then read through both.
func (d *Data) wrap() {
	item, err := d.dag.Get(d.t.Context(), d.Root)
	d.must(err)
	dir := d.addParent(item, "item", "same")
	d.parent = d.addParent(dir, "dir").Cid().String() + "/dir"

	for i, f := range d.Files {
		d.Files[i].Address = strings.Replace(f.Address, d.Root.String(), d.parent+"/item", 1)
	}
}

// addParent adds a folder to what the members must keep. It contains the child under each of the
// names, and a further entry that nobody has.
func (d *Data) addParent(child ipld.Node, names ...string) ipld.Node {
	parent := ft.EmptyDirNode()
	d.must(parent.SetCidBuilder(merkledag.V1CidPrefix()))
	d.must(parent.AddNodeLink("other", merkledag.NewRawNode(d.noise(100))))
	for _, name := range names {
		d.must(parent.AddNodeLink(name, child))
	}

	d.Living = append(d.Living, parent)
	return parent
}

// addSingle adds a file that is in no folder, so that only its own pin keeps it.
func (d *Data) addSingle() {
	file := merkledag.NewRawNode(d.noise(100))
	d.single = file.Cid()
	d.Items = append(d.Items, d.single)
	d.Living = append(d.Living, file)
	d.Files = append(d.Files, File{Address: d.single.String(), Content: file.RawData()})
}

// WrongAddress returns an address whose last name is not in its folder. The way must have a path.
func (d *Data) WrongAddress() string { return d.parent + "/mistyped" }

// folderOf returns the input of an import.
func folderOf(contents map[string][]byte) files.Directory {
	entries := map[string]files.Node{}
	below := map[string]map[string][]byte{}
	for path, data := range contents {
		first, rest, isDeep := strings.Cut(path, "/")
		switch {
		case !isDeep:
			entries[path] = files.NewBytesFile(data)
		case below[first] == nil:
			below[first] = map[string][]byte{rest: data}
		default:
			below[first][rest] = data
		}
	}

	for name, contents := range below {
		entries[name] = folderOf(contents)
	}
	return files.NewMapDirectory(entries)
}

// CAR returns a CAR file with some blocks. The first one is its root.
func CAR(all []blocks.Block) io.ReadCloser {
	return ipfsclient.EncodeCAR(all[0].Cid(), func(yield func(blocks.Block, error) bool) {
		for _, b := range all {
			if !yield(b, nil) {
				return
			}
		}
	})
}

// Reader is the method Read of restclient.Client.
type Reader func(ctx context.Context, path string) (body io.ReadCloser, size int64, err error)

// Check returns an error unless the file can be read under its address.
func (f File) Check(ctx context.Context, read Reader) error {
	body, _, err := read(ctx, f.Address)
	if err != nil {
		return fmt.Errorf("read %s: %w", f.Address, err)
	}
	defer body.Close()

	data, err := io.ReadAll(body)
	if err != nil || !slices.Equal(data, f.Content) {
		return fmt.Errorf("read %s: got %d of %d bytes: %v", f.Address, len(data), len(f.Content), err)
	}
	return nil
}

// Filler returns the blocks of a folder with at least the given size in bytes, the root first.
func Filler(size uint64) []blocks.Block {
	root := ft.EmptyDirNode()
	_ = root.SetCidBuilder(merkledag.V1CidPrefix()) // the prefix is valid
	all := []blocks.Block{root}
	for i := range size/LargeBlocks + 1 {
		data := make([]byte, LargeBlocks)
		copy(data, fmt.Sprint("filler ", i))
		file := merkledag.NewRawNode(data)
		_ = root.AddNodeLink(fmt.Sprint(i), file) // the link is valid
		all = append(all, file)
	}
	return all
}

// LivingBytes returns the total size of the blocks in Living.
func (d *Data) LivingBytes() (n uint64) {
	for _, b := range d.Living {
		n += uint64(len(b.RawData()))
	}
	return n
}
