package ipfsclient

import (
	"context"
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

const fetchWorkers = 8

// fetch makes Kubo fetch a DAG block by block, without pinning it. This allows
// opts.Reserve to check the disk quota before each block.
func (c *Client) fetch(ctx context.Context, root cid.Cid, opts pinset.PinOptions) (done pinset.Progress, err error) {
	if received := opts.Received; received != nil { // Kubo does not say which blocks it already had
		opts.Received = func(bytes uint64) { received(bytes - min(bytes, opts.FetchedEarlier)) }
	}
	meter := dagwalk.NewMeter(root, opts, pinset.Progress{})
	err = dagwalk.Walk(ctx, root, fetchWorkers, dagwalk.Set{}.Visit, func(ctx context.Context, l pinset.Link) ([]pinset.Link, error) {
		most := l.Size // the size of the whole DAG below the link, or 0 if not known
		if most == 0 || most > pinset.MaxBlock {
			most = pinset.MaxBlock
		}
		if err := meter.Reserve(most); err != nil {
			return nil, err
		}

		data, err := c.block(ctx, l.CID, false)
		if err != nil {
			return nil, err
		}

		size := uint64(len(data))
		links, err := dagwalk.Links(l.CID, data)
		if err == nil {
			err = meter.Announce(l.CID, size, links)
		}
		if err == nil {
			err = meter.CountFetched(size, most)
		}
		if err != nil || opts.Mode == pinset.Direct {
			return nil, err
		}
		return links, nil
	})
	return meter.Done(), err
}

// fetchRoot fetches the root block. It returns an error if opts.Announced reports that
// the DAG is too large.
func (c *Client) fetchRoot(ctx context.Context, k cid.Cid, opts pinset.PinOptions) error {
	data, err := c.block(ctx, k, false)
	if err != nil || !mustAnnounce(k, opts) {
		return err
	}
	links, err := dagwalk.Links(k, data)
	if err != nil {
		return err
	}
	return dagwalk.NewMeter(k, opts, pinset.Progress{}).Announce(k, uint64(len(data)), links)
}

// mustAnnounce reports whether the caller needs the size that the root block declares.
func mustAnnounce(k cid.Cid, opts pinset.PinOptions) bool {
	return opts.Announced != nil && k.Type() != cid.Raw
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
