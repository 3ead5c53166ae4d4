package ipfsclient

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime/multipart"
	"slices"
	"strconv"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/pinset"
)

// ImportOptions say how long imported blocks stay, and how they count towards the disk quota. By
// default, they are garbage until the caller pins them, and count as an upload while they arrive.
type ImportOptions struct {
	NotUpload bool                   // the caller accounts for the data itself
	Pending   *pinset.PendingUploads // if set, the upload ends only with Pending.Done, and its blocks stay until then
	Job       *batch.Job             // if set, the blocks arrive in its batches, which outlast a restart
	AllowBig  bool                   // let Kubo store blocks that are too large for Bitswap
}

// UseBatches lets imports outlast the garbage collections that Kubo begins by itself. Call it before
// any other method.
func (c *Client) UseBatches(r *batch.Registry) { c.batches = r }

// takesBatches reports whether imports can use batches. Another cluster would make an item of each.
func (c *Client) takesBatches(ctx context.Context) bool {
	return c.batches != nil && c.kuboRelease(ctx) != ""
}

// ImportBlocks implements Adder.
func (c *Client) ImportBlocks(ctx context.Context, source batch.Source, opts ImportOptions) error {
	defer c.disk.note(cid.Undef)
	im := c.newImport(ctx, opts)
	job := opts.Job
	if job != nil {
		defer im.upload.Done(true) // from then on, the job accounts for the blocks
	} else {
		defer im.endWith(opts.Pending)
	}
	if opts.Pending == nil && job == nil || !c.takesBatches(ctx) {
		return batch.Feed(source, func(s *batch.Stream) error { return im.send(ctx, s.All, nil) })
	}

	if job == nil {
		job = c.batches.Job(rand.Text())
		opts.Pending.Add(func(bool) { job.End(ctx) })
	}
	return batch.Feed(source, func(s *batch.Stream) error { return im.sendBatches(ctx, s, job) })
}

// blockImport is one upload, which can take many requests to dag/import.
type blockImport struct {
	client   *Client
	allowBig bool

	upload Upload       // reads from block
	block  bytes.Reader // the data that is being sent
	sent   uint64       // bytes in all blocks so far
	sealed uint64       // result of Upload.Used at the end of the last batch
}

func (c *Client) newImport(ctx context.Context, opts ImportOptions) *blockImport {
	im := &blockImport{client: c, allowBig: opts.AllowBig || opts.NotUpload} // what one member has accepted must reach all
	im.upload = uncounted{&im.block}
	if c.startUpload != nil && !opts.NotUpload {
		im.upload = c.startUpload(ctx, &im.block)
	}
	return im
}

// uncounted is an Upload that passes the disk quota.
type uncounted struct{ io.Reader }

func (uncounted) Used() uint64 { return 0 }
func (uncounted) Done(bool)    {}

// endWith ends the upload together with others, or at once if pending is nil.
func (im *blockImport) endWith(pending *pinset.PendingUploads) {
	if _, isFree := im.upload.(uncounted); isFree || pending == nil {
		im.upload.Done(true)
		return
	}
	pending.Count(im.sent)
	pending.Add(im.upload.Done)
}

func (im *blockImport) sendBatches(ctx context.Context, s *batch.Stream, job *batch.Job) error {
	return s.InBatches(job, func(b *batch.Batch) error {
		defer im.client.disk.note(cid.Undef) // a checkpoint syncs while the import goes on
		return im.send(ctx, b.Blocks, b)
	})
}

// sendShared stores the blocks of a small add that has arrived whole. Those that come while Kubo is busy
// with one share the next request.
func (im *blockImport) sendShared(ctx context.Context, small []blocks.Block) error {
	if err := im.writeBlocks(bufio.NewWriter(io.Discard), make([]byte, 4<<10), slices.Values(small)); err != nil { // each has its own disk quota
		return fmt.Errorf("read the files to add: %w", err)
	}

	isOwn := false
	send := func(all [][]blocks.Block) error {
		isOwn = len(all) == 1
		return im.client.newImport(ctx, ImportOptions{NotUpload: true}).send(ctx, slices.Values(slices.Concat(all...)), nil)
	}
	err := im.client.smallAdds.Do(ctx, small, int(im.sent), send)
	if err != nil && !isOwn && ctx.Err() == nil { // the fault can be that of another add
		return send([][]blocks.Block{small})
	}
	return err
}

// send stores blocks in one request, and pins them if b is their batch. Kubo collects no garbage during
// a request that pins.
func (im *blockImport) send(ctx context.Context, all iter.Seq[blocks.Block], b *batch.Batch) error {
	q := args("pin-roots", strconv.FormatBool(b != nil), "allow-big-block", strconv.FormatBool(im.allowBig))
	boundary := rand.Text()
	write := func(w io.Writer, buffer []byte) error { return im.writeForm(w, buffer, boundary, all, b) }

	return im.client.upload(ctx, request{command: "dag/import", args: q}, boundary, write, func(r *response) error {
		if b != nil {
			if err := im.client.readPinResult(r); err != nil {
				return err
			}
		}
		_, err := io.Copy(io.Discard, r)
		return err
	})
}

// writeForm writes the blocks as a CAR file. The root of a batch is known only afterwards, so a second
// file names it.
func (im *blockImport) writeForm(w io.Writer, buffer []byte, boundary string, all iter.Seq[blocks.Block], b *batch.Batch) error {
	out := bufio.NewWriterSize(w, 32<<10) // keeps the first error for all later calls
	form := multipart.NewWriter(out)
	_ = form.SetBoundary(boundary)
	beginFile := func(name string, roots ...cid.Cid) {
		_, _ = form.CreateFormFile("file", name)
		_, _ = out.Write(carHeader(roots...))
	}

	if b == nil {
		beginFile("blocks.car", pinset.PlaceholderCID("")) // another cluster may need a root
	} else {
		beginFile("blocks.car")
	}
	err := im.writeBlocks(out, buffer, all)

	if b != nil { // also after an error, so that the job counts what has arrived
		used := max(im.upload.Used(), im.sealed)
		list, root := b.Seal(used - im.sealed)
		im.sealed = used
		if err == nil {
			beginFile("root.car", root)
			_, _ = out.Write(append(frameOf(list), list.RawData()...))
		}
	}
	if err != nil {
		return err
	}
	_ = form.Close()
	return out.Flush()
}

func (im *blockImport) writeBlocks(out *bufio.Writer, buffer []byte, all iter.Seq[blocks.Block]) error {
	for block := range all {
		_, _ = out.Write(frameOf(block)) // the next write returns the error
		im.block.Reset(block.RawData())
		im.sent += uint64(len(block.RawData()))
		if _, err := io.CopyBuffer(struct{ io.Writer }{out}, im.upload, buffer); err != nil {
			return err
		}
	}
	return nil
}

// readPinResult returns the error of the pin in dag/import, which comes with the status 200.
func (c *Client) readPinResult(r *response) error {
	var m struct{ Root struct{ PinErrorMsg string } }
	switch err := r.next(&m); {
	case errors.Is(err, io.EOF):
		return c.unusable(ErrTruncated, "dag/import: empty response")
	case err != nil:
		return err
	case m.Root.PinErrorMsg != "":
		return pinset.Errorf(pinset.KindUnavailable, "pin the new blocks: %s", m.Root.PinErrorMsg)
	}
	return nil
}
