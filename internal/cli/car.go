package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"os"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
	"github.com/ipld/go-car/v2/storage"

	"github.com/pinfold/pinfold/internal/features/publish/exportdag"
	"github.com/pinfold/pinfold/pinset"
)

// writeCAR writes an export of the pinset to a CAR file, and returns the CID of the root
// block. docs/protocol.md describes the blocks.
func writeCAR(ctx context.Context, f *os.File, lines iter.Seq2[[]byte, error], about exportdag.About) (root cid.Cid, err error) {
	placeholder, err := exportdag.Format.Sum(nil)
	if err != nil {
		return root, err
	}

	out, err := storage.NewWritable(f, []cid.Cid{placeholder}, car.WriteAsCarV1(true))
	if err != nil {
		return root, err
	}

	root, err = exportdag.Write(lines, about, "", func(b blocks.Block) error { return out.Put(ctx, b.Cid().KeyString(), b.RawData()) })
	if err := errors.Join(err, out.Finalize()); err != nil {
		return root, err
	}
	return root, car.ReplaceRootsInFile(f.Name(), []cid.Cid{root}) // the root was not known when the header was written
}

func isCAR(f io.ReaderAt) bool {
	begin := make([]byte, 16)
	n, _ := f.ReadAt(begin, 0) // ignore the error: a file that is too short is not a CAR file
	return n == len(begin) && (bytes.Contains(begin, []byte("eroots")) || bytes.Contains(begin, []byte("gversion")))
}

func readCAR(ctx context.Context, f *os.File, out io.Writer) error {
	r, err := storage.OpenReadable(f)
	if err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "read %s", f.Name())
	}
	if len(r.Roots()) != 1 {
		return pinset.Invalid("%s is not an export that this pinfold can read", f.Name())
	}

	get := func(c cid.Cid) ([]byte, error) {
		data, err := r.Get(ctx, c.KeyString())
		if sum, _ := c.Prefix().Sum(data); err == nil && !sum.Equals(c) {
			err = pinset.ErrDamaged
		}
		return data, pinset.Wrap(pinset.KindInvalid, err, "read block %s in %s", c, f.Name())
	}

	lines := json.NewEncoder(out)
	_, err = forEach(exportdag.Read(get, r.Roots()[0]), func(line json.RawMessage) error { return lines.Encode(line) })
	return err
}
