package ipfsclient

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
)

const (
	folderTime     = time.Second // how long a result of BlockFolder is used; asking costs as much as reading a small block
	maxFolderReads = 64          // each read of a disk that hangs blocks a thread, so further reads go to Kubo
)

// folderReader reads Kubo's blocks from its folder, which is several times faster than a request for
// each block. It never writes there. The zero value is ready to use, and safe for concurrent use.
type folderReader struct {
	running atomic.Int32

	mu       sync.Mutex
	folder   blockdir.Folder
	isFlatfs bool
	until    time.Time
}

// read returns a block, or nil unless the folder that find names has it intact. It returns when ctx
// ends, also if the disk hangs.
func (r *folderReader) read(ctx context.Context, find func() string, k cid.Cid) []byte {
	if ctx.Err() != nil || r.running.Load() >= maxFolderReads {
		return nil
	}

	result := make(chan []byte, 1)
	r.running.Add(1)
	go func() {
		defer r.running.Add(-1)
		var data []byte
		if folder, ok := r.open(find); ok {
			data, _ = folder.Read(k.Hash())
		}
		result <- data
	}()

	select {
	case data := <-result:
		return data
	case <-ctx.Done():
		return nil
	}
}

func (r *folderReader) open(find func() string) (blockdir.Folder, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.until) {
		r.folder, r.isFlatfs = blockdir.Open(find())
		r.until = time.Now().Add(folderTime)
	}
	return r.folder, r.isFlatfs
}
