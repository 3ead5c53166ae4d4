package quota

import (
	"context"
	"math"
	"time"

	"github.com/pinfold/pinfold/pinset"
)

const statTime = 5 * time.Second

// TinyBlock is the size in bytes that an estimate of the inodes assumes for each block.
const TinyBlock = 100

// RepoStater is an IPFS node that reports its disk space.
type RepoStater interface {
	RepoStat(ctx context.Context) (pinset.RepoStat, error)
}

// diskState contains what DiskQuota knows about the disk of the IPFS node: the space that
// the node has reported, and how much data has arrived since. The mutex of DiskQuota
// guards it.
type diskState struct {
	reserve  uint64 // bytes that must stay free on the disk
	stat     pinset.RepoStat
	at       time.Time
	received uint64 // bytes that fetches have received so far
	added    uint64 // sizes of the replicas that were completed so far, in bytes

	// The values of received and added when the node was asked for the disk space in stat.
	receivedBefore, addedBefore uint64

	known    bool // the node has reported its free space at least once
	asked    int  // number of requests for the disk space so far
	answered int  // number of the latest request that the node has answered, counted from 1
}

func (d *diskState) fresh() bool { return !d.at.IsZero() && time.Since(d.at) < statTime }

// free returns the free bytes of the disk. Without inodes, none beyond the reserve can be used.
func (d *diskState) free() uint64 {
	if d.stat.Inodes.Lack(1) {
		return min(d.stat.Free, d.reserve)
	}
	return d.stat.Free
}

// spare returns the part of the disk quota that the node gives to no new data. A figure for a higher limit can exceed the whole quota.
func (d *diskState) spare(lent uint64) uint64 {
	if d.stat.Max > lent {
		return 0
	}
	return d.stat.Spare
}

// Fresh reports whether the known disk space is recent enough to use.
func (q *DiskQuota) Fresh() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.disk.fresh()
}

// repoSize returns the size of the node's repository, minus the given number of bytes. If
// the size is unknown, the result is the largest uint64.
func (d *diskState) repoSize(without uint64) uint64 {
	if !d.stat.Exact {
		return math.MaxUint64
	}
	size := d.stat.Used - d.stat.Dirs + d.added - d.addedBefore
	return size - min(size, without)
}

// CountsWholeNode reports whether the used space is the size of the node's repository, with all its
// garbage. That is so if the replicas share so many blocks that their sizes add up to more.
func (q *DiskQuota) CountsWholeNode() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.disk.repoSize(0) < excess(q.used, q.shared)
}

// NoteStored records that the node already has all data of a replica. Call Refresh first.
func (q *DiskQuota) NoteStored(c *Reservation, bytes uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c.stored = bytes
}

// Refresh asks the node for its disk space.
func (q *DiskQuota) Refresh(ctx context.Context, from RepoStater) error {
	q.mu.Lock()
	q.disk.at = time.Now() // set the time before the request, so that concurrent callers do not send another one
	q.disk.asked++
	asked := q.disk.asked
	received := q.disk.received
	added := q.disk.added
	q.mu.Unlock()
	stat, err := from.RepoStat(ctx)
	if err != nil {
		return err
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	d := &q.disk
	if asked < d.answered { // the node has already answered a later request, so this answer is out of date
		return nil
	}

	d.stat = stat
	// Some nodes always report 0 free bytes. If a node has ever reported more, 0 means that
	// its disk is full.
	d.known = d.known || stat.Free > 0
	d.answered = asked
	d.receivedBefore = received // keep counting the bytes that arrived during the request, because the answer perhaps does not include them
	d.addedBefore = added
	return nil
}

// MayBeBelowReserve reports whether the data that has arrived since the last Refresh
// could have left too little free disk space, or too few inodes.
func (q *DiskQuota) MayBeBelowReserve() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := &q.disk
	received := d.received - d.receivedBefore
	return d.known && d.stat.Free-min(d.stat.Free, received) < d.reserve || d.stat.Inodes.Lack(1+received/TinyBlock)
}

// Expire makes the tracker ask the IPFS node for its disk space again, at most once a
// second.
func (q *DiskQuota) Expire() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if time.Since(q.disk.at) > time.Second {
		q.disk.at = time.Time{}
	}
}

// BelowReserve returns the free space and the reserve, and whether too few bytes or inodes are free.
func (q *DiskQuota) BelowReserve() (free, reserve uint64, below bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := &q.disk
	return d.stat.Free, d.reserve, d.known && d.stat.Free < max(d.reserve, 1) || d.stat.Inodes.Lack(1)
}

// overhead returns how many bytes of the disk the replicas take in addition to their sizes. The node
// knows that only for all its blocks, which include garbage and its owner's data. So the replicas get a
// share that corresponds to their size. The mutex must be held.
func (q *DiskQuota) overhead(c *Reservation) uint64 {
	data := q.disk.stat.Used - q.disk.stat.Dirs
	overhead := q.disk.stat.Overhead + q.disk.stat.Dirs
	arrived := max(c.stored, c.received, c.used) // of the replica that has the reservation
	ours := q.used - min(q.used, q.shared+c.used) + arrived
	if ours > 0 && ours >= data {
		return overhead
	}
	return uint64(float64(overhead) * float64(ours) / float64(max(data, 1)))
}

// Overhead returns how many bytes of the disk all replicas take in addition to their sizes.
func (q *DiskQuota) Overhead() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.overhead(&Reservation{})
}

// OverheadIsOld reports whether replicas were added since the node has last told its overhead.
func (q *DiskQuota) OverheadIsOld() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.disk.hasOverhead() && q.disk.added != q.disk.addedBefore
}

// hasOverhead reports whether the node may have an overhead. An empty one cannot have shown that yet.
func (d *diskState) hasOverhead() bool {
	return d.stat.Overhead > 0 || d.stat.Exact && d.stat.Used == 0
}

// maxGrowth is how many times its size a replica of tiny files takes on the disk.
const maxGrowth = 100

// OverheadMatters reports whether the overhead of a new replica can decide whether it fits. The caller
// should then call Refresh once the node has the data.
func (q *DiskQuota) OverheadMatters(size uint64) bool {
	left := q.Left()
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.disk.hasOverhead() && size > left/maxGrowth
}
