package ipfsclient

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"

	"github.com/ipfs/boxo/files"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/pinset"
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

// pendingUpload is an upload that ends together with others.
type pendingUpload struct {
	Upload
	all *pinset.PendingUploads
}

func (p pendingUpload) Read(b []byte) (int, error) {
	n, err := p.Upload.Read(b)
	p.all.Count(uint64(n))
	return n, err
}

func (pendingUpload) Done(bool) {}

// startPending starts an upload. Unless pending is nil, only pending.Done ends it.
func (c *Client) startPending(ctx context.Context, data io.Reader, pending *pinset.PendingUploads) Upload {
	upload := c.startUpload(ctx, data)
	if pending == nil {
		return upload
	}
	pending.Add(upload.Done)
	if c.gcGate.enter(ctx, importing) == nil { // otherwise ctx has ended, and so the request fails
		pending.Add(func(bool) { c.gcGate.leave() })
	}
	return pendingUpload{upload, pending}
}

func (c *Client) ImportCAR(ctx context.Context, data io.Reader, opts pinset.CAROptions) error {
	if c.startUpload != nil && !opts.NotUpload {
		upload := c.startPending(ctx, data, opts.Pending)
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
			k := b.Cid().Bytes()
			data := b.RawData()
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
