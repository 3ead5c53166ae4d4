package copies

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	historyPrefix = "/reports/"
	forkPrefix    = "/contradictions/"

	maxKept  = 100 // maximum number of stored status reports of each member
	maxForks = 4
)

// HashOf returns the hash of a signed status report. Each report contains the hash of the
// previous one.
func HashOf(raw []byte) [32]byte { return sha256.Sum256(raw) }

// history stores earlier status reports of each member, for audits.
type history struct {
	data ds.Datastore

	mu    sync.Mutex
	seqs  map[peer.ID][]uint64 // sorted sequence numbers of the stored reports
	forks map[peer.ID][]uint64 // sequence numbers with two different reports
}

func openHistory(ctx context.Context, data ds.Datastore) (*history, error) {
	seqs, err := storedSeqs(ctx, data, historyPrefix)
	forks, err2 := storedSeqs(ctx, data, forkPrefix)
	if err = errors.Join(err, err2); err != nil {
		return nil, fmt.Errorf("read earlier status reports: %w", err)
	}
	return &history{data: data, seqs: seqs, forks: forks}, nil
}

func storedSeqs(ctx context.Context, data ds.Datastore, prefix string) (map[peer.ID][]uint64, error) {
	rows, err := data.Query(ctx, query.Query{Prefix: prefix, KeysOnly: true})
	if err != nil {
		return nil, err
	}

	all, err := rows.Rest()
	out := map[peer.ID][]uint64{}
	for _, row := range all {
		key := ds.RawKey(row.Key)
		id, idErr := peer.Decode(key.Parent().BaseNamespace())
		seq, seqErr := strconv.ParseUint(key.BaseNamespace(), 16, 64)
		if idErr == nil && seqErr == nil {
			out[id] = append(out[id], seq)
		}
	}

	for _, seqs := range out {
		slices.Sort(seqs)
	}
	return out, err
}

func historyKey(prefix string, id peer.ID, seq uint64) ds.Key {
	return ds.RawKey(fmt.Sprintf("%s%s/%016x", prefix, id, seq))
}

// add stores a verified report. It keeps two reports with the same number, as a proof
// that their author contradicted itself.
func (h *history) add(ctx context.Context, id peer.ID, seq uint64, raw []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	seqs, forks := h.seqs[id], h.forks[id]
	at, exists := slices.BinarySearch(seqs, seq)
	if exists {
		old, err := h.data.Get(ctx, historyKey(historyPrefix, id, seq))
		if err != nil || bytes.Equal(old, raw) || slices.Contains(forks, seq) || len(forks) >= maxForks {
			return err
		}
		h.forks[id] = append(forks, seq)
		return h.data.Put(ctx, historyKey(forkPrefix, id, seq), raw)
	}
	if err := h.data.Put(ctx, historyKey(historyPrefix, id, seq), raw); err != nil {
		return err
	}

	h.seqs[id] = slices.Insert(seqs, at, seq)
	if len(h.seqs[id]) <= maxKept {
		return nil
	}

	var kept []uint64 // of the older half, keep the first report and then every second one
	for i, seq := range h.seqs[id] {
		if i%2 == 0 || i > maxKept/2 {
			kept = append(kept, seq)
		} else if err := h.data.Delete(ctx, historyKey(historyPrefix, id, seq)); err != nil {
			return err
		}
	}

	h.seqs[id] = kept
	return nil
}

// Earlier returns the stored status reports of a member, oldest first. Of the exceptions that do
// not fit into a report, only the newest set is known.
func (s *Store) Earlier(ctx context.Context, id peer.ID) ([]Signed, error) {
	s.mu.RLock()
	newest := s.logs[id].newest
	s.mu.RUnlock()

	s.history.mu.Lock()
	defer s.history.mu.Unlock()
	var out []Signed
	for _, seq := range s.history.seqs[id] {
		raw, err := s.data.Get(ctx, historyKey(historyPrefix, id, seq))
		if err != nil && !errors.Is(err, ds.ErrNotFound) {
			return nil, fmt.Errorf("read earlier status report: %w", err)
		}
		if r, err := OpenStatusReport(s.cluster, raw); err == nil {
			out = append(out, Signed{withExceptions(r, newest), raw})
		}
	}
	return out, nil
}

// Forks returns the sequence numbers that a member used for two different status reports.
func (s *Store) Forks(id peer.ID) []uint64 {
	s.history.mu.Lock()
	defer s.history.mu.Unlock()
	return slices.Clone(s.history.forks[id])
}
