package fetch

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

	"github.com/pinfold/pinfold/cluster/ask"
	"github.com/pinfold/pinfold/cluster/members"
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/pinset"
)

const (
	maxCopies   = 2              // maximum number of DAGs to copy at the same time, so that other requests to a member need not wait
	maxCopyTime = 24 * time.Hour // timeout for copying one DAG
	copyPiece   = 512 << 10      // size of the pieces in which a member sends a DAG, in bytes
)

// exportRequest returns the DAG of a pinned CID as a CAR file, in pieces.
const exportRequest ask.Kind[exportArgs, []byte] = "export"

type exportArgs struct {
	ask.Item
	Offset uint64 `cbor:"o,omitempty"` // the answer leaves out the blocks before this position in the CAR file
}

// copyOverlap is how much of an interrupted copy is sent again, in bytes, because the IPFS
// node may not have stored the latest blocks. Kubo stores up to 100 MiB at once.
var copyOverlap uint64 = 128 << 20

// copyFromHolders copies a DAG to this peer's IPFS node, if the members' IPFS nodes
// cannot transfer it themselves.
func (ft *Fetcher) copyFromHolders(ctx context.Context, k cid.Cid, holders []peer.ID, received func()) {
	own, err := ft.nodeOf(ctx, ft.self)
	if err != nil {
		return
	}
	if pins, err := ft.state.PinsOf(ctx, k); err == nil && len(pins) > 0 {
		k = pins[0].CID // use the CID version of the pin, because the IPFS node waits for exactly this CID
	}
	for ctx.Err() == nil {
		for _, id := range ft.sources(ctx, k, holders) {
			if !slices.Contains(ft.network.Connected(), id) {
				continue
			}
			if node, _ := ft.nodeOf(ctx, id); !isService(own) && !isService(node) { // if nodeOf failed, the next round tries again
				continue
			}
			err := ft.copyFrom(ctx, id, k, received)
			if err == nil {
				return
			}
			ft.log.Debug("cannot copy data from a member", "cid", k, "peer", id, "err", err)
		}
		if wait.Sleep(ctx, retryInterval) != nil {
			return
		}
	}
}

func (ft *Fetcher) copyFrom(ctx context.Context, id peer.ID, k cid.Cid, received func()) error {
	select {
	case ft.copying <- struct{}{}:
		defer func() { <-ft.copying }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, maxCopyTime)
	defer cancel()
	offset := uint64(0)
	if v, ok := ft.interrupted.LoadAndDelete(k); ok {
		offset = v.(uint64)
	}
	car, pieces := io.Pipe()
	bytes := uint64(0)
	var reading sync.WaitGroup
	reading.Go(func() {
		for piece, err := range members.AskStream(ctx, ft.members, id, exportRequest, exportArgs{ask.Item{CID: k}, offset}) {
			if err == nil {
				received()
				_, err = pieces.Write(piece)
				bytes += uint64(len(piece))
			}
			if err != nil {
				_ = pieces.CloseWithError(err) // CloseWithError always returns nil
				return
			}
		}
		_ = pieces.Close() // Close always returns nil
	})
	err := ft.node.ImportCAR(ctx, car)
	_ = car.Close() // Close always returns nil; if ImportCAR failed, Close also ends the request to the member
	cancel()
	reading.Wait()
	if offset += bytes - min(bytes, copyOverlap); err != nil && offset > 0 {
		ft.interrupted.Store(k, offset)
	}
	return err
}

func (ft *Fetcher) export(ctx context.Context, _ peer.ID, r exportArgs, reply ask.Reply[[]byte]) error {
	k := r.CID
	if pins, err := ft.state.PinsOf(ctx, k); err != nil || len(pins) == 0 {
		return pinset.NotFound("%s is not pinned", k)
	}
	if _, err := ft.node.LocalBlock(ctx, k); err != nil {
		return err
	}
	file, err := ft.node.ExportCAR(ctx, k)
	if err != nil {
		return err
	}
	defer file.Close()
	car, err := skipBlocks(file, r.Offset, func() error { return reply.Send(nil) })
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(carSender(reply.Send), copyPiece)
	if _, err := io.Copy(out, car); err != nil {
		return err
	}
	return out.Flush()
}

// carSender sends each written piece of a CAR file to the member that has requested the
// file.
type carSender func([]byte) error

func (send carSender) Write(b []byte) (int, error) { return len(b), send(b) }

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
