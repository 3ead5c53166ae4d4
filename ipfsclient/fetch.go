package ipfsclient

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const fetchWorkers = 8

// fetch makes Kubo fetch a DAG block by block, without pinning it. This allows
// opts.Reserve to check the disk quota before each block.
func (c *Client) fetch(ctx context.Context, root cid.Cid, opts pinset.PinOptions) (done pinset.Progress, err error) {
	var mu sync.Mutex
	var expected uint64 // maximum total size of the blocks that have arrived or are being fetched, in bytes
	reserve := func(more uint64) error {
		mu.Lock()
		defer mu.Unlock()
		if expected += more; opts.Reserve != nil && !opts.Reserve(expected) {
			return errOverQuota(root)
		}
		return nil
	}
	err = dagwalk.Walk(ctx, root, fetchWorkers, cid.NewSet().Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		most := l.Size // the size of the whole DAG below the link, or 0 if not known
		if most == 0 || most > pinset.MaxBlock {
			most = pinset.MaxBlock
		}
		if err := reserve(most); err != nil {
			return nil, err
		}
		data, err := c.block(ctx, l.CID, false)
		if err != nil {
			return nil, err
		}
		size := uint64(len(data))
		if size > most { // the link contains a wrong size
			if err := reserve(size - most); err != nil {
				return nil, err
			}
		}
		links, err := dagwalk.Links(l.CID, data)
		if err != nil {
			return nil, err
		}
		if l.CID.Equals(root) && opts.Announced != nil && !opts.Announced(dagwalk.DeclaredSize(size, links)) {
			return nil, errOverQuota(root)
		}
		mu.Lock()
		defer mu.Unlock()
		expected -= most - min(most, size)
		done.Blocks++
		done.Bytes += size
		if opts.Received != nil {
			opts.Received(done.Bytes - min(done.Bytes, opts.FetchedEarlier))
		}
		if opts.Progress != nil {
			opts.Progress(done)
		}
		if opts.Mode == pinset.Direct {
			return nil, nil
		}
		return links, nil
	})
	return done, err
}

func errOverQuota(root cid.Cid) error {
	return pinset.Errorf(pinset.KindRefused, "pin %s: not enough space left in the disk quota", root)
}

// fetchRoot fetches the root block. It returns an error if opts.Announced reports that
// the DAG is too large.
func (c *Client) fetchRoot(ctx context.Context, k cid.Cid, opts pinset.PinOptions) error {
	data, err := c.block(ctx, k, false)
	if err != nil || opts.Announced == nil || k.Type() == cid.Raw {
		return err
	}
	links, err := dagwalk.Links(k, data)
	if err == nil && !opts.Announced(dagwalk.DeclaredSize(uint64(len(data)), links)) {
		err = errOverQuota(k)
	}
	return err
}

// If a node has maxDirect direct pins or more, directPins does not list them.
const maxDirect = 50

// directPins finds the direct pin of a CID in the node's list of direct pins. Lookups
// that wait at the same time share one request for the list.
type directPins struct {
	list func(context.Context) map[cid.Cid]pinset.NodePin // returns nil if there are too many direct pins, or after an error

	busy chan struct{} // held during a request
	mu   sync.Mutex
	next *directList // result of the next request; nil if no lookup waits for it
}

type directList struct {
	done chan struct{} // closed when pins contains the result
	pins map[cid.Cid]pinset.NodePin
}

// lookup returns the direct pin of a CID, or a zero pin if there is none. If ok is false,
// lookup could not find out whether the CID is pinned.
func (d *directPins) lookup(ctx context.Context, k cid.Cid) (pin pinset.NodePin, ok bool) {
	d.mu.Lock()
	l := d.next
	isFirst := l == nil
	if isFirst {
		l = &directList{done: make(chan struct{})}
		d.next = l
	}
	d.mu.Unlock()
	if isFirst {
		d.request(ctx, l)
	}
	select {
	case <-l.done:
		return l.pins[k], l.pins != nil
	case <-ctx.Done():
		return pin, false
	}
}

// request asks the node for all direct pins, and stores them in l. Only one request runs
// at a time.
func (d *directPins) request(ctx context.Context, l *directList) {
	defer close(l.done)
	select {
	case d.busy <- struct{}{}:
		defer func() { <-d.busy }()
	case <-ctx.Done():
	}
	d.mu.Lock()
	d.next = nil
	d.mu.Unlock()
	l.pins = d.list(ctx)
}

func (c *Client) listDirect(ctx context.Context) map[cid.Cid]pinset.NodePin {
	pins := map[cid.Cid]pinset.NodePin{}
	err := c.listPins(ctx, args("type", pinset.Direct.String()), func(pin pinset.NodePin) bool {
		pins[pin.CID] = pin
		return len(pins) < maxDirect
	})
	if err != nil || len(pins) == maxDirect {
		return nil
	}
	return pins
}
