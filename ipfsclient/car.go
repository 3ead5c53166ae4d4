package ipfsclient

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/internal/dag/batch"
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

// EncodeCAR returns a CAR file with the given root and blocks. The caller must close it.
func EncodeCAR(root cid.Cid, dag iter.Seq2[blocks.Block, error]) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		_, err := w.Write(carHeader(root))
		for b, readErr := range dag {
			if err == nil {
				err = readErr
			}
			if err != nil {
				break
			}
			_, err = w.Write(append(frameOf(b), b.RawData()...))
		}
		w.CloseWithError(err)
	}()
	return r
}

func carHeader(roots ...cid.Cid) []byte {
	var header bytes.Buffer
	_, _ = storage.NewWritable(&header, roots, car.WriteAsCarV1(true)) // writes only to memory
	return header.Bytes()
}

// frameOf returns what comes before the data of a block in a CAR file. The writer of go-car v2.17.0 would keep
// an index of all blocks in memory.
func frameOf(b blocks.Block) []byte {
	k := b.Cid().Bytes()
	return append(binary.AppendUvarint(nil, uint64(len(k)+len(b.RawData()))), k...)
}

// FromCAR returns the blocks of a CAR file; see DecodeCAR.
func FromCAR(r io.Reader) batch.Source {
	return func(put func(blocks.Block) error) error { return DecodeCAR(r, put) }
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
