package dagwalk

import (
	"sync"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/pinset"
)

// Meter counts the blocks of one fetch, and asks the disk quota for them. It calls the functions
// Reserve, Announced, Received and Progress of the fetch's options, one at a time. Its errors are
// of KindRefused. It is safe for concurrent use.
type Meter struct {
	root cid.Cid
	opts pinset.PinOptions

	mu       sync.Mutex
	done     pinset.Progress
	received uint64 // bytes
	reserved uint64 // bytes of the blocks that are on their way
}

// NewMeter returns a meter for a fetch that has already counted the given blocks.
func NewMeter(root cid.Cid, opts pinset.PinOptions, done pinset.Progress) *Meter {
	return &Meter{root: root, opts: opts, done: done}
}

// Reserve asks for the space of a block before it is stored. Pass the same bytes to Count.
func (m *Meter) Reserve(bytes uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.opts.Reserve != nil && !m.opts.Reserve(m.done.Bytes+m.reserved+bytes) {
		return m.NoSpace()
	}
	m.reserved += bytes
	return nil
}

// Release gives back the space of a block that has not come.
func (m *Meter) Release(reserved uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reserved -= reserved
}

// Announce asks for the declared size of the whole DAG, if the block is its root.
func (m *Meter) Announce(k cid.Cid, size uint64, links []pinset.Link) error {
	if !k.Equals(m.root) || m.opts.Announced == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.opts.Announced(DeclaredSize(size, links)) {
		return m.NoSpace()
	}
	return nil
}

// Receive counts bytes that have come over the network.
func (m *Meter) Receive(bytes uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.received += bytes
	if m.opts.Received != nil {
		m.opts.Received(m.received)
	}
}

// Count counts a block that is on the node, in place of the bytes that were reserved for it.
func (m *Meter) Count(size, reserved uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reserved -= reserved
	m.done.Blocks++
	m.done.Bytes += size
	if m.opts.Progress != nil {
		m.opts.Progress(m.done)
	}
}

// CountFetched is for a block that the node has stored before its size was known. The block counts
// even if it is larger than its reservation, and the rest does not fit.
func (m *Meter) CountFetched(size, reserved uint64) (err error) {
	m.Receive(size)
	if size > reserved {
		if err = m.Reserve(size - reserved); err == nil {
			reserved = size
		}
	}
	m.Count(size, reserved)
	return err
}

// Done returns the blocks that were counted so far.
func (m *Meter) Done() pinset.Progress {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.done
}

// Received returns the bytes that have come over the network so far.
func (m *Meter) Received() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.received
}

// NoSpace returns the error for a fetch that does not fit.
func (m *Meter) NoSpace() error {
	return pinset.NoSpace("fetch %s: not enough space left in the disk quota", m.root)
}
