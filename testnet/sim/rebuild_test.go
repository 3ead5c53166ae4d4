package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"reflect"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// observerKey is the number of a key that no peer uses.
const observerKey = 1 << 20

// checkRebuilt builds a new state from the snapshot and the deltas of a peer, in a random
// order. The new state must equal the peer's.
func (p *simulation) checkRebuilt(ctx context.Context, o *Peer, h history) (err error) {
	key, err := p.cluster.key(observerKey)
	if err != nil {
		return err
	}

	rebuilt, err := crdtstate.Open(ctx, crdtstate.Config{Disk: crdtstatetest.Memory(), Founding: p.cluster.Founding, Key: key, Log: p.cluster.Log})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rebuilt.Close()) }()

	if h.compacted {
		if err := copySnapshot(ctx, rebuilt, o.State); err != nil {
			return fmt.Errorf("install its snapshot: %w", err)
		}
	}

	blocks := h.shuffled(rand.New(rand.NewPCG(p.Seed, 3)))
	if len(blocks) > 0 {
		if _, err := rebuilt.Receive(ctx, h.heads, func() ([]byte, error) {
			if len(blocks) == 0 {
				return nil, io.EOF
			}
			b := blocks[0]
			blocks = blocks[1:]
			return b.raw, nil
		}); err != nil {
			return fmt.Errorf("add its deltas in another order: %w", err)
		}
	}
	return compareStates(ctx, rebuilt, o.State)
}

// copySnapshot installs the snapshot of another state.
func copySnapshot(ctx context.Context, to, from *crdtstate.State) error {
	for _, raw := range from.CompactionRecords() {
		if _, err := to.AddCompactionRecord(ctx, raw); err != nil {
			return err
		}
	}

	next, stop := iter.Pull2(func(yield func([]byte, error) bool) {
		err := from.Snapshot(ctx, nil, 0, func(raw []byte) error {
			if !yield(raw, nil) {
				return io.ErrClosedPipe
			}
			return nil
		})
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			yield(nil, err)
		}
	})
	defer stop()

	return to.InstallSnapshot(ctx, func() ([]byte, error) {
		raw, err, ok := next()
		if !ok {
			return nil, io.EOF
		}
		return raw, err
	})
}

// compareStates returns an error that says how two states differ.
func compareStates(ctx context.Context, a, b *crdtstate.State) error {
	x, y := a.Summary(), b.Summary()
	if x.Digest != y.Digest || x.Count != y.Count || x.Blocks != y.Blocks {
		return fmt.Errorf("the rebuilt state has %d pins of %d deltas, digest %x, and the peer has %d of %d, %x", x.Count, x.Blocks, x.Digest[:4], y.Count, y.Blocks, y.Digest[:4])
	}
	if !identitytest.SameAuthority(a.Authority(), b.Authority()) {
		allFields := cmp.Exporter(func(reflect.Type) bool { return true })
		return fmt.Errorf("the rebuilt state (-) has other members than the peer (+): %s", cmp.Diff(a.Authority(), b.Authority(), allFields))
	}

	for pin, err := range b.Pins(ctx, "") {
		if err != nil {
			return err
		}
		rebuilt, err := a.Pin(ctx, pin.CID, pin.Owner)
		if err != nil {
			return fmt.Errorf("read rebuilt state: %w", err)
		}
		if !reflect.DeepEqual(rebuilt, pin) {
			return fmt.Errorf("the rebuilt state has the pin %+v, and the peer has %+v", rebuilt, pin)
		}
	}
	return nil
}
