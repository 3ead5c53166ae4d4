package dav

import (
	"context"
	"fmt"
	"io"

	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/carfile"
	"github.com/pinfold/pinfold/pinset"
)

// Data that is neither a file nor a folder is shown as a folder with one CAR file. A file needs a size,
// and that of a CAR file is known only after all blocks have been read. With the folder around it, only
// the client that opens it waits for that.

// openOther returns the folder for an entry of kindOther.
func (t *tree) openOther(ctx context.Context, e entry) (*folder, error) {
	isWhole := e.mode == pinset.Recursive // the cache is for whole DAGs
	if f, ok := t.recall(e.cid); ok && isWhole {
		return f, nil
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	content := carfile.Open(ctx, t.reader(ctx, e.root), e.cid, e.mode)
	defer content.Close()
	size, err := io.Copy(io.Discard, content)
	if err != nil {
		return nil, fmt.Errorf("list %q: %w", e.name, err)
	}

	f := newFolder([]entry{{name: pinset.V1(e.cid).String() + ".car", cid: e.cid, kind: kindCAR, mode: e.mode, size: uint64(size)}})
	if isWhole {
		t.remember(e.cid, f)
	}
	return f, nil
}

// carFile reads an entry of kindCAR. It allows only the seeks of http.ServeContent, which come before
// the first read.
type carFile struct {
	content io.ReadCloser
	size    int64
	skip    int64 // bytes before the offset that have not been read
	err     error // why a read has failed
}

func openCAR(ctx context.Context, dag ipld.NodeGetter, e entry) *carFile {
	return &carFile{content: carfile.Open(ctx, dag, e.cid, e.mode), size: e.Size()}
}

func (f *carFile) Seek(offset int64, whence int) (int64, error) {
	if whence == io.SeekEnd {
		offset += f.size
	}
	f.skip = offset
	return offset, nil
}

func (f *carFile) Read(p []byte) (n int, err error) {
	_, err = io.CopyN(io.Discard, f.content, f.skip)
	f.skip = 0
	if err == nil {
		n, err = f.content.Read(p)
	}
	if err != io.EOF {
		f.err = err
	}
	return n, err
}

func (f *carFile) Close() error { return f.content.Close() }
func (f *carFile) Err() error   { return f.err }
