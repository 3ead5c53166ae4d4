package cluster

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/internal/ask"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxCopies   = 2              // maximum number of DAGs to copy at the same time, so that other requests to a member need not wait
	maxCopyTime = 24 * time.Hour // timeout for copying one DAG
	copyPiece   = 512 << 10      // size of the pieces in which a member sends a DAG, in bytes
)

// copyOverlap is how much of an interrupted copy is sent again, in bytes, because the IPFS
// node may not have stored the latest blocks. Kubo stores up to 100 MiB at once.
var copyOverlap uint64 = 128 << 20

// copyFromHolders copies a DAG to this peer's IPFS node, if the members' IPFS nodes
// cannot transfer it themselves.
func (c *Cluster) copyFromHolders(ctx context.Context, k cid.Cid, holders []peer.ID, received func()) {
	own, err := c.nodeOf(ctx, c.self)
	if err != nil {
		return
	}
	if pins, err := c.state.PinsOf(ctx, k); err == nil && len(pins) > 0 {
		k = pins[0].CID // use the CID version of the pin, because the IPFS node waits for exactly this CID
	}
	for ctx.Err() == nil {
		for _, id := range c.sources(ctx, k, holders) {
			if !slices.Contains(c.network.Connected(), id) {
				continue
			}
			if node, _ := c.nodeOf(ctx, id); !isService(own) && !isService(node) { // if nodeOf failed, the next round tries again
				continue
			}
			err := c.copyFrom(ctx, id, k, received)
			if err == nil {
				return
			}
			c.cfg.Log.Debug("cannot copy data from a member", "cid", k, "peer", id, "err", err)
		}
		if sleep(ctx, retryInterval) != nil {
			return
		}
	}
}

func (c *Cluster) copyFrom(ctx context.Context, id peer.ID, k cid.Cid, received func()) error {
	select {
	case c.copying <- struct{}{}:
		defer func() { <-c.copying }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, maxCopyTime)
	defer cancel()
	offset := uint64(0)
	if v, ok := c.interrupted.LoadAndDelete(k); ok {
		offset = v.(uint64)
	}
	car, pieces := io.Pipe()
	bytes := uint64(0)
	var reading sync.WaitGroup
	reading.Go(func() {
		for f, err := range c.ask(ctx, id, ask.Request{What: ask.Export, CID: k, Offset: offset}) {
			if err == nil {
				received()
				_, err = pieces.Write(f.Block)
				bytes += uint64(len(f.Block))
			}
			if err != nil {
				_ = pieces.CloseWithError(err) // CloseWithError always returns nil
				return
			}
		}
		_ = pieces.Close() // Close always returns nil
	})
	err := c.node.ImportCAR(ctx, car)
	_ = car.Close() // Close always returns nil; if ImportCAR failed, Close also ends the request to the member
	cancel()
	reading.Wait()
	if offset += bytes - min(bytes, copyOverlap); err != nil && offset > 0 {
		c.interrupted.Store(k, offset)
	}
	return err
}

func (c *Cluster) export(ctx context.Context, r ask.Request, send func(ask.Frame) error) error {
	k := r.CID
	if pins, err := c.state.PinsOf(ctx, k); err != nil || len(pins) == 0 {
		return pinset.NotFound("%s is not pinned", k)
	}
	if _, err := c.node.LocalBlock(ctx, k); err != nil {
		return err
	}
	file, err := c.node.ExportCAR(ctx, k)
	if err != nil {
		return err
	}
	defer file.Close()
	car, err := skipBlocks(file, r.Offset, func() error { return send(ask.Frame{}) })
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(carSender(send), copyPiece)
	if _, err := io.Copy(out, car); err != nil {
		return err
	}
	return out.Flush()
}

// carSender sends each written piece of a CAR file to the member that has requested the
// file.
type carSender func(ask.Frame) error

func (send carSender) Write(b []byte) (int, error) { return len(b), send(ask.Frame{Block: b}) }

// skipBlocks returns a CAR file with the same header, but without the blocks before the
// given position. It calls progress after every 16 MiB, so that the request does not time
// out.
func skipBlocks(file io.Reader, offset uint64, progress func() error) (io.Reader, error) {
	in, header := bufio.NewReader(file), new(bytes.Buffer)
	at, err := copySection(header, in)
	for err == nil && at < offset {
		var size uint64
		if size, err = copySection(io.Discard, in); err == nil && at>>24 < (at+size)>>24 {
			err = progress()
		}
		at += size
	}
	if err != nil && err != io.EOF {
		return nil, err
	}
	return io.MultiReader(header, in), nil
}

// copySection copies the header or the next block of a CAR file.
func copySection(out io.Writer, in *bufio.Reader) (size uint64, err error) {
	n, err := binary.ReadUvarint(in)
	if err != nil {
		return 0, err
	}
	length := binary.AppendUvarint(nil, n)
	_, err = io.CopyN(out, io.MultiReader(bytes.NewReader(length), in), int64(n)+int64(len(length)))
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n + uint64(len(length)), err
}
