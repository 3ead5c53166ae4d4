package gossip

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
)

// fakeEpochs implements Epochs with one snapshot.
type fakeEpochs struct {
	mu     sync.Mutex
	number uint64
	pieces [][]byte // of the snapshot, the root first
	adopt  error    // error of InstallSnapshot
	tried  int
}

var errUnread = errors.New("cannot be taken yet")

func (e *fakeEpochs) Epoch() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.number
}
func (e *fakeEpochs) CompactionRecords() [][]byte { return nil }
func (e *fakeEpochs) CompactionDigest() []byte    { return nil }
func (e *fakeEpochs) AddCompactionRecord(context.Context, []byte) (bool, error) {
	return false, nil
}
func (e *fakeEpochs) NeedsSnapshot(n uint64) bool     { return n > e.Epoch() }
func (e *fakeEpochs) SnapshotProgress() ([]byte, int) { return nil, 0 }

func (e *fakeEpochs) InstallSnapshot(_ context.Context, next func() ([]byte, error)) error {
	raw, err := next()
	if err != nil {
		return err
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.tried++
	if e.adopt != nil {
		return e.adopt
	}

	for err == nil {
		e.pieces = append(e.pieces, raw)
		raw, err = next()
	}

	if !errors.Is(err, io.EOF) {
		return err
	}
	e.number++
	return nil
}

func (e *fakeEpochs) Snapshot(_ context.Context, _ []byte, _ int, yield func([]byte) error) error {
	e.mu.Lock()
	pieces := e.pieces
	e.mu.Unlock()
	for _, p := range pieces {
		if err := yield(p); err != nil {
			return err
		}
	}
	return nil
}

func (e *fakeEpochs) at(also func(*Config, *Deps)) func(*Config, *Deps) {
	return func(c *Config, d *Deps) {
		if also != nil {
			also(c, d)
		}
		d.Epochs = e
	}
}

// If a snapshot cannot be installed yet, the status reports of the exchange are kept.
func TestSnapshotThatCannotBeInstalledYet(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		ahead := &fakeEpochs{number: 1, pieces: [][]byte{[]byte("root"), []byte("piece")}}
		a := c.start(c.keys[0], ahead.at(nil))
		a.records.by[a.ID()] = statusReportOf(a.ID(), 7, 100)
		here := &fakeEpochs{adopt: errUnread}
		b := c.start(c.keys[1], here.at(bootstrap(a)))
		awaitConnected(t, a, b)
		eventually(t, "the statement has arrived", func() bool { return b.records.Seqs()[a.ID()] == 7 })
		eventually(t, "the snapshot has arrived", func() bool {
			here.mu.Lock()
			defer here.mu.Unlock()
			return here.tried > 0
		})

		here.mu.Lock()
		here.adopt = nil
		here.mu.Unlock()
		eventually(t, "the snapshot is installed", func() bool {
			_ = b.exchange(t.Context(), a.ID(), false)
			return here.Epoch() == 1
		})
	})
}

// crowdedEpochs has more compaction records than fit into one message.
type crowdedEpochs struct{ *fakeEpochs }

func (crowdedEpochs) CompactionDigest() []byte { return []byte{1} }
func (crowdedEpochs) CompactionRecords() [][]byte {
	return slices.Repeat([][]byte{make([]byte, 16<<10)}, 600)
}

func TestTooManyCompactionRecords(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		a := c.start(c.keys[0], func(_ *Config, d *Deps) { d.Epochs = crowdedEpochs{&fakeEpochs{}} })
		b := c.start(c.keys[1], bootstrap(a))
		awaitConnected(t, a, b)
		if err := b.exchange(t.Context(), a.ID(), false); err != nil {
			t.Error(err)
		}
	})
}
