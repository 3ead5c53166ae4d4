package ipfsclient

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"sync/atomic"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"
)

func (c *Client) ExportCAR(ctx context.Context, root cid.Cid) (io.ReadCloser, error) {
	q := args("arg", root.String(), "progress", "false")
	if !c.isCluster() { // Kubo must not search for missing blocks
		q.Set("offline", "true")
	}
	r, err := c.do(ctx, request{command: "dag/export", args: q, idle: c.cfg.SlowIdleTimeout})
	if err != nil {
		return nil, onCID("export", root, err)
	}
	return export{r}, nil
}

type export struct{ *response }

func (e export) Close() error {
	e.close()
	return nil
}

type countedKey struct{}

// Counted returns a context for a call of ImportCAR whose data the caller counts towards the
// disk quota itself.
func Counted(ctx context.Context) context.Context { return context.WithValue(ctx, countedKey{}, true) }

// IsCounted reports whether a context comes from Counted.
func IsCounted(ctx context.Context) bool { return ctx.Value(countedKey{}) != nil }

type pendingKey struct{}

// pendingImports are uploads of which it is not known yet whether they will be pinned.
type pendingImports struct {
	uploads []Upload
	read    atomic.Uint64 // in bytes
}

// pendingImport is one of them. It ends together with the others.
type pendingImport struct {
	Upload
	all *pendingImports
}

func (p pendingImport) Read(b []byte) (int, error) {
	n, err := p.Upload.Read(b)
	p.all.read.Add(uint64(n))
	return n, err
}

func (pendingImport) Done(bool) {}

// PinnedLater returns a context for uploads, one after the other, whose data may get no pin. The
// caller must then call done with the number of bytes that it has pinned. If the files were much
// larger, they count towards the disk quota until the next garbage collection.
func PinnedLater(ctx context.Context) (_ context.Context, done func(pinned uint64)) {
	p := new(pendingImports)
	return context.WithValue(ctx, pendingKey{}, p), func(pinned uint64) {
		for _, u := range p.uploads {
			u.Done(pinned > 0 && p.read.Load() <= pinned+pinned/8+1024) // the file also has a header, and the CID of each block
		}
	}
}

// startPending starts an upload. If ctx comes from PinnedLater, only its function done ends it.
func (c *Client) startPending(ctx context.Context, data io.Reader) Upload {
	upload := c.startUpload(ctx, data)
	if p, ok := ctx.Value(pendingKey{}).(*pendingImports); ok {
		p.uploads = append(p.uploads, upload)
		return pendingImport{upload, p}
	}
	return upload
}

func (c *Client) ImportCAR(ctx context.Context, data io.Reader) error {
	if c.startUpload != nil && !IsCounted(ctx) {
		upload := c.startPending(ctx, data)
		defer upload.Done(true)
		data = upload
	}
	dir := files.NewMapDirectory(map[string]files.Node{"dag.car": files.NewReaderFile(data)})
	form := files.NewMultiFileReader(dir, true, false)
	return c.upload(ctx, request{command: "dag/import", args: args("pin-roots", "false")}, form.Boundary(), form, func(r *response) error {
		_, err := io.Copy(io.Discard, r)
		return err
	})
}

// EncodeCAR returns a CAR file with the given root and blocks. The caller must close it.
func EncodeCAR(root cid.Cid, dag iter.Seq2[blocks.Block, error]) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := storage.NewWritable(w, []cid.Cid{root}, car.WriteAsCarV1(true)) // writes the header
		for b, readErr := range dag {
			if err == nil {
				err = readErr
			}
			if err != nil {
				break
			}
			// The writer of go-car would keep an index of all blocks in memory.
			k, data := b.Cid().Bytes(), b.RawData()
			frame := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64+len(k)+len(data)), uint64(len(k)+len(data)))
			_, err = w.Write(append(append(frame, k...), data...))
		}
		w.CloseWithError(err)
	}()
	return r
}

// DecodeCAR calls a function for each block in a CAR file. It returns an error if a block
// does not match its CID.
func DecodeCAR(r io.Reader, store func(blocks.Block) error) error {
	in, err := car.NewBlockReader(struct{ io.Reader }{r}) // hide other methods, such as Seek, because they can fail
	if err != nil {
		return err
	}

	for {
		b, err := in.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = store(b)
		}
		if err != nil {
			return err
		}
	}
}
