package ipfsnode

import (
	"context"
	"sync"

	"github.com/ipfs/boxo/ipld/merkledag"
	ft "github.com/ipfs/boxo/ipld/unixfs"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
)

// folderDAG remembers the blocks of directories that an add stores. An add also stores
// earlier versions of directories, which are not part of its result.
type folderDAG struct {
	ipld.DAGService

	mu    sync.Mutex
	sizes map[cid.Cid]uint64
}

func (d *folderDAG) Add(ctx context.Context, nd ipld.Node) error {
	return d.AddMany(ctx, []ipld.Node{nd})
}

func (d *folderDAG) AddMany(ctx context.Context, nds []ipld.Node) error {
	for _, nd := range nds {
		pb, ok := nd.(*merkledag.ProtoNode)
		if !ok || len(pb.Data()) > maxFolderData {
			continue
		}
		if fs, err := ft.FSNodeFromBytes(pb.Data()); err == nil && fs.IsDir() {
			d.mu.Lock()
			d.sizes[nd.Cid()] = uint64(len(nd.RawData()))
			d.mu.Unlock()
		}
	}
	return d.DAGService.AddMany(ctx, nds)
}

// maxFolderData is more than the UnixFS data of any directory, in bytes.
const maxFolderData = 1 << 10

// unused returns the total size of the directory blocks that are not part of the DAG below
// root. It reads no blocks of files. Call it once, after the add.
func (d *folderDAG) unused(ctx context.Context, root cid.Cid) (bytes uint64, err error) {
	for todo := []cid.Cid{root}; len(todo) > 0; todo = todo[1:] {
		if _, isFolder := d.sizes[todo[0]]; !isFolder {
			continue
		}
		delete(d.sizes, todo[0])
		nd, err := d.Get(ctx, todo[0])
		if err != nil {
			return 0, err
		}

		for _, l := range nd.Links() {
			if _, isFolder := d.sizes[l.Cid]; isFolder {
				todo = append(todo, l.Cid)
			}
		}
	}

	for _, size := range d.sizes {
		bytes += size
	}
	return bytes, nil
}
