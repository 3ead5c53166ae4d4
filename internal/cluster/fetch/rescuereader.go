package fetch

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// A read of RescueReaders gives up when no block at all has come for this long.
const (
	briefSilence   = 2 * time.Second
	patientSilence = 20 * time.Second
	gatewaySilence = time.Minute // replaces patientSilence while a gateway has not answered
)

// RescueReaders returns two readers for the DAG of a pin that can have holes. They have the same
// sources as a fetch: the members, the IPFS node and the pin's gateway. For a block that does not
// come, they return KindNotFound, the first one after seconds. They work until ctx ends. fetched is as
// for CountingReader.
func (ft *Fetcher) RescueReaders(ctx context.Context, p pinset.Pin, fetched func(bytes int) error) (brief, patient ipld.NodeGetter) {
	r := &rescueReading{reading: ft.newReading(ctx, p.CID), pin: p}
	r.onFetch = fetched

	reader := func(patient bool) ipld.NodeGetter {
		return unixfs.NewReader(parallelReads, func(ctx context.Context, k cid.Cid) ([]byte, error) { return r.find(ctx, k, patient) })
	}
	return reader(false), reader(true)
}

type rescueReading struct {
	*reading
	pin       pinset.Pin
	lastBlock atomic.Int64 // when the latest block came from outside the cluster, in Unix nanoseconds
	hasHoles  atomic.Bool
}

func (r *rescueReading) find(ctx context.Context, k cid.Cid, patient bool) ([]byte, error) {
	if !r.linked {
		if data, err := r.ft.local.Get(ctx, cid.Undef, k); err == nil {
			return data, nil
		}
	}
	if data, err := r.ft.blocks.remote(ctx, cid.Undef, k); err == nil {
		return data, nil
	}
	if data, ok := r.ft.recovery.FromParity(ctx, forMember(k), r.scope()); ok {
		return data, nil
	}
	return r.findOutside(ctx, k, patient)
}

// findOutside asks the IPFS node and the gateway at the same time.
func (r *rescueReading) findOutside(ctx context.Context, k cid.Cid, patient bool) ([]byte, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	network := r.network()
	if r.hasHoles.Load() { // in boxo v0.43.0, a Bitswap session drops a peer that lacks several blocks in a row
		network = r.ft.node.Reader(ctx)
	}
	fromNode := make(chan fetched, 1)
	fromGateway := make(chan fetched, 1)
	asking.Go(func() { fromNode <- r.askNode(ctx, network, k) })
	asking.Go(func() {
		data, err := r.ft.outside.GatewayBlock(ctx, r.pin, k, patient)
		fromGateway <- fetched{data, err}
	})

	began := time.Now()
	awaitsGateway := true
	for {
		silence := min(time.Since(began), time.Since(time.Unix(0, r.lastBlock.Load())))
		left := silenceFor(patient, awaitsGateway) - silence
		if left <= 0 {
			r.hasHoles.Store(true)
			return nil, r.ft.errMissing(k)
		}

		var f fetched
		select {
		case f = <-fromNode:
			if f.err != nil && pinset.KindOf(f.err) != pinset.KindNotFound {
				return nil, f.err // the node does not work, which must not make the block count as a hole
			}
		case f = <-fromGateway:
			awaitsGateway = false
		case <-time.After(left):
			continue
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if f.err == nil {
			r.lastBlock.Store(time.Now().UnixNano())
			return f.data, nil
		}
	}
}

func silenceFor(patient, awaitsGateway bool) time.Duration {
	switch {
	case !patient:
		return briefSilence
	case awaitsGateway:
		return gatewaySilence
	}
	return patientSilence
}
