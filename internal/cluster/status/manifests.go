package status

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

const (
	manifestTimeout = 20 * time.Second
	manifestRetry   = 3 * time.Second // minimum time before a manifest that could not be read is tried again
)

// partList is the content of a manifest. Versions have most parts in common, so they share the CIDs.
type partList []unique.Handle[cid.Cid]

// manifests remembers which parts belong to the split pins that share an owner of parts.
type manifests struct {
	block func(ctx context.Context, root, k cid.Cid) ([]byte, error)

	late atomic.Uint64 // see Reporter.LateManifests

	mu    sync.Mutex
	known map[string]manifest // by pinset.Pin.Manifest
}

type manifest struct {
	listed partList
	unread map[cid.Cid]uint64 // the parts with parts.Listing.Unread, and their declared sizes; 0 for a hole
	retry  time.Time          // if listed is nil
}

// get returns the parts of a split pin. The result is nil if the pin is unfinished or has no
// PartSet, or if no member sends its manifest.
func (m *manifests) get(ctx context.Context, parent pinset.Pin) partList {
	if parent.Manifest == "" || parent.PartSet == "" {
		return nil
	}
	m.mu.Lock()
	known := m.known[parent.Manifest]
	m.mu.Unlock()
	if known.listed != nil || time.Now().Before(known.retry) {
		return known.listed
	}

	began := time.Now()
	listed, err := m.read(ctx, parent)
	if err != nil && ctx.Err() != nil {
		return nil
	}

	known.unread = map[cid.Cid]uint64{}
	for _, l := range listed {
		known.listed = append(known.listed, unique.Make(pinset.V1(l.CID)))
		if l.Unread {
			known.unread[pinset.V1(l.CID)] = l.Size
		}
	}
	known.retry = time.Now().Add(manifestRetry + 10*time.Since(began))
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.known[parent.Manifest].listed == nil {
		if _, hasFailed := m.known[parent.Manifest]; hasFailed && known.listed != nil {
			m.late.Add(1)
		}
		m.known[parent.Manifest] = known
	}
	return m.known[parent.Manifest].listed
}

// getAll returns the results of get by pinset.Pin.Manifest.
func (m *manifests) getAll(ctx context.Context, parents []pinset.Pin) map[string]partList {
	all := map[string]partList{}
	for _, p := range parents {
		all[p.Manifest] = m.get(ctx, p)
	}
	return all
}

// LateManifests returns how many manifests were read after a failed attempt. Each can change the copies of a split pin.
func (rp *Reporter) LateManifests() uint64 { return rp.manifests.late.Load() }

// unreadOf returns the field unread of a pin's manifest, or nil if get finds none. The caller must
// not change it.
func (m *manifests) unreadOf(ctx context.Context, parent pinset.Pin) map[cid.Cid]uint64 {
	m.get(ctx, parent)
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.known[parent.Manifest].unread
}

func (m *manifests) read(ctx context.Context, parent pinset.Pin) ([]parts.Listing, error) {
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	dag := unixfs.NewReader(1, func(ctx context.Context, k cid.Cid) ([]byte, error) { return m.block(ctx, cid.Undef, k) })
	return parts.ReadManifest(ctx, dag, parent)
}

// keepOnly forgets the manifests of other pins.
func (m *manifests) keepOnly(parents []pinset.Pin) {
	used := map[string]bool{}
	for _, p := range parents {
		used[p.Manifest] = true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.known, func(root string, _ manifest) bool { return !used[root] })
}
