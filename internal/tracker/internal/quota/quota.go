package quota

import (
	"fmt"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/system/inode"
	"github.com/pinfold/pinfold/pinset"
)

// DiskQuota counts and reserves disk space on an IPFS node. It is safe for concurrent
// use.
type DiskQuota struct {
	lent func() uint64 // returns the number of bytes that pinfold may use

	mu       sync.Mutex
	used     uint64 // sum of the sizes of all replicas in bytes
	running  uint64 // total size of the replicas with a reservation, in bytes; a part of their data can still be missing on the disk
	reserved uint64 // number of bytes that running fetches may still add
	declared uint64 // sum of the sizes that the DAGs of running fetches declare, in bytes
	growth   uint64 // by how many bytes replicas with a reservation have grown since the reservation was made
	shared   uint64 // bytes that used counts twice, because versions have them in common
	disk     diskState

	moving map[*Reservation]bool // fetches with a declared size that have not stood still since their last new data
}

// NewDiskQuota returns a disk quota. The function limit returns the quota in bytes. The
// reserve is the number of bytes that must stay free on the disk.
func NewDiskQuota(limit func() uint64, reserve uint64) *DiskQuota {
	return &DiskQuota{lent: limit, disk: diskState{reserve: reserve}, moving: map[*Reservation]bool{}}
}

// Used returns how many bytes are in use. The bytes that running fetches have added or
// reserved are only in the second result.
func (q *DiskQuota) Used() (complete, reserved uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	used := q.usedByOthers(&Reservation{}, 0)
	if int64(q.growth) < 0 { // negative if a replica turned out to be smaller than recorded
		return used, q.reserved
	}
	return used - q.growth, q.reserved + q.growth
}

// usedByOthers returns how many bytes all other replicas use. The mutex must be held.
func (q *DiskQuota) usedByOthers(c *Reservation, size uint64) uint64 {
	running := q.running - c.used
	complete := q.used - min(q.used, running+size+q.shared+c.overlap)
	return running + min(complete, q.disk.repoSize(c.stored)) + q.overhead(c)
}

// UpdateUsed records that the disk space used by a replica has changed.
func (q *DiskQuota) UpdateUsed(c *Reservation, was, now uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.updateUsed(c, was, now)
}

// UpdateShared is like UpdateUsed. It also sets how many bytes the sum of all replicas counts twice.
func (q *DiskQuota) UpdateShared(c *Reservation, was, now, shared uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c != nil && shared > q.shared {
		c.overlap = 0 // shared now includes it
	}
	q.shared = shared
	q.updateUsed(c, was, now)
}

// NoteOverlap records how many bytes a replica has in common with another one that counts in full.
func (q *DiskQuota) NoteOverlap(c *Reservation, bytes uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c.overlap = bytes
}

func (q *DiskQuota) updateUsed(c *Reservation, was, now uint64) {
	q.used += now - was
	if c == nil || !c.active {
		q.disk.added += now - min(now, was)
		return
	}

	q.running += now - was
	c.used += now - was
	c.added += now - was
	q.growth += now - was
	if now > was {
		less := min(c.reserved, now-was)
		c.reserved -= less
		q.reserved -= less
	}
}

// Reservation is disk space set aside for one fetch. The zero value reserves nothing.
type Reservation struct {
	active    bool
	used      uint64 // number of bytes that the replica already uses
	added     uint64 // how many bytes the replica has added since the reservation was made
	reserved  uint64 // how many bytes the replica may still add
	received  uint64
	before    uint64 // number of bytes that the replica used when the fetch began
	declared  uint64 // see Declare
	granted   uint64 // highest total size that Extend has allowed
	suspended uint64 // total size that was reserved before Suspend, or 0
	overlap   uint64 // see NoteOverlap
	stored    uint64 // size of the replica if the node already had all of its data, otherwise 0
}

// replicaLimit returns the total size that a replica can reach without exceeding the disk
// quota, in bytes. The mutex must be held.
func (q *DiskQuota) replicaLimit(c *Reservation, lent uint64) uint64 {
	limit := excess(lent, q.usedByOthers(c, c.used)+q.reserved-c.reserved)
	return max(excess(limit, q.disk.spare(lent)), min(limit, max(c.used, c.stored))) // what the node has needs no spare space
}

// resize changes a reservation so that its replica can grow to the given total size. It does
// not check whether this exceeds the quota. The mutex must be held.
func (q *DiskQuota) resize(c *Reservation, bytes uint64) {
	more := bytes - min(bytes, c.used)
	q.reserved += more - c.reserved
	c.reserved = more
}

// Left returns how many bytes of the quota are neither used nor reserved.
func (q *DiskQuota) Left() uint64 {
	lent := q.lent()
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.replicaLimit(&Reservation{}, lent)
}

// Space returns the disk limits, and how much disk space all other replicas use.
func (q *DiskQuota) Space(c *Reservation, size uint64) Space {
	lent := q.lent()
	q.mu.Lock()
	defer q.mu.Unlock()
	s := Space{
		Lent: lent, Used: q.usedByOthers(c, size) + q.reserved - c.reserved,
		Free: q.disk.free(), Inodes: q.disk.stat.Inodes, Known: q.disk.known, Reserve: q.disk.reserve, Cluster: q.disk.stat.Cluster, Overhead: q.overhead(c),
	}
	if size == 0 && c.stored == 0 {
		s.Spare = q.disk.spare(lent)
	}
	return s
}

// Reserve reserves disk space for a replica's total size, which is 0 if unknown. It returns
// how many bytes remain free, and false if the replica does not fit.
func (q *DiskQuota) Reserve(c *Reservation, used, total uint64) (left uint64, ok bool) {
	return q.ReserveAhead(c, used, total, 0)
}

// ReserveAhead is like Reserve, but counts on some bytes that other replicas are about to free.
func (q *DiskQuota) ReserveAhead(c *Reservation, used, total, freed uint64) (left uint64, ok bool) {
	lent := q.lent() + freed
	q.mu.Lock()
	defer q.mu.Unlock()
	q.running += used - c.used
	c.used = used
	c.active = true
	c.before = used
	q.setDeclared(c, 0)
	left = q.replicaLimit(c, lent)
	if max(total, 1) > left {
		return left, false
	}
	q.resize(c, total)
	return left - min(left, max(total, used)), true
}

// Size returns how many bytes a replica uses or has reserved.
func (q *DiskQuota) Size(c *Reservation) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return c.used + c.reserved
}

// Anybody can declare any size, and the data may be gone. So a declared size reserves at most
// aheadFactor times the new bytes of a fetch, plus aheadBytes.
const (
	aheadFactor = 16
	aheadBytes  = 8 << 20
)

// Declare records the total size that a replica's DAG declares, and returns false if that does not
// fit. Received then reserves the space as the data arrives.
//
// The size must also fit beside those that other fetches have declared, unless these stand still.
// Otherwise all would begin, and the blocks of those that fail would take the place of one that fits.
func (q *DiskQuota) Declare(c *Reservation, bytes uint64) bool {
	lent := q.lent()
	q.mu.Lock()
	defer q.mu.Unlock()
	limit := q.replicaLimit(c, lent)
	if bytes > max(excess(limit, q.awaited(c)), c.used+c.reserved) {
		return false
	}

	q.setDeclared(c, bytes)
	return q.reserveDeclared(c, limit)
}

func (q *DiskQuota) setDeclared(c *Reservation, bytes uint64) {
	q.declared += bytes - c.declared
	c.declared = bytes
	if bytes > 0 {
		q.moving[c] = true
	} else {
		delete(q.moving, c)
	}
}

// StandStill records that a fetch gets no new data. Until it does, other fetches may declare the
// space that it has not reserved.
func (q *DiskQuota) StandStill(c *Reservation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.moving, c)
}

// Awaited returns how many bytes the other fetches that get data have declared, but not reserved yet.
func (q *DiskQuota) Awaited(c *Reservation) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.awaited(c)
}

func (q *DiskQuota) awaited(c *Reservation) (bytes uint64) {
	for other := range q.moving {
		if other != c {
			bytes += excess(other.declared, other.used+other.reserved)
		}
	}
	return bytes
}

// reserveDeclared reserves as much of the declared size as the new data justifies. It returns false
// if that exceeds the replica's limit. The mutex must be held.
func (q *DiskQuota) reserveDeclared(c *Reservation, limit uint64) bool {
	total := min(c.declared, c.before+aheadFactor*excess(c.received, c.before)+aheadBytes)
	if total <= c.used+c.reserved {
		return true
	}
	if total > limit {
		return false
	}
	q.resize(c, total)
	return true
}

// Declared returns the sum of the declared sizes of all running fetches. Only a part of it is reserved.
func (q *DiskQuota) Declared() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.declared
}

// Suspend gives back the reserved space, except what Extend has granted. The next call of Extend
// reserves it again, or fails.
func (q *DiskQuota) Suspend(c *Reservation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c.suspended = max(c.suspended, c.used+c.reserved)
	q.resize(c, min(c.granted, c.used+c.reserved))
}

// Extend lets a replica grow to the given total size. It returns false if there is not
// enough space.
func (q *DiskQuota) Extend(c *Reservation, bytes uint64) bool {
	lent := q.lent()
	q.mu.Lock()
	defer q.mu.Unlock()
	if total := max(bytes, c.suspended); total > c.used+c.reserved {
		if total > q.replicaLimit(c, lent) {
			return false
		}
		q.resize(c, total)
	}
	c.granted = max(c.granted, bytes)
	c.suspended = 0
	return true
}

// Received records how many bytes a fetch has stored so far. It returns how many bytes of
// the quota remain, and whether the replica, or the part of its declared size that is due, exceeds the quota.
func (q *DiskQuota) Received(c *Reservation, bytes uint64) (left uint64, over bool) {
	lent := q.lent()
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.declared > 0 && bytes > max(c.received, c.before) {
		q.moving[c] = true
	}
	if bytes > c.received {
		q.disk.received += bytes - c.received
		c.received = bytes
	}
	if bytes > c.used+c.reserved {
		q.resize(c, bytes)
	}
	left = q.replicaLimit(c, lent)
	fits := bytes <= left && q.reserveDeclared(c, left)
	return left - min(left, max(bytes, c.used)), !fits
}

// Release ends a reservation. Other fetches can then use the space that this one did not
// need.
func (q *DiskQuota) Release(c *Reservation) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.resize(c, 0)
	q.setDeclared(c, 0)
	q.growth -= c.added
	q.running -= c.used
	q.disk.added += c.used - min(c.used, c.stored)
	if c.active && c.stored > 0 {
		// If the node has fetched the data again after a garbage collection, the last known size
		// of the repository is too low.
		q.disk.at = time.Time{}
	}
	*c = Reservation{}
}

// Space contains the disk limits and usage that decide whether a replica fits, in bytes.
type Space struct {
	Lent     uint64
	Used     uint64 // bytes used by all other replicas, including reservations
	Free     uint64 // free bytes on the disk, valid if Known is set
	Reserve  uint64 // bytes that must stay free on the disk
	Trash    uint64 // the part of Used that the data of removed pins uses, except fresh trash
	Overhead uint64 // the part of Used that files take in addition to their sizes
	Spare    uint64 // the part of Lent that the node gives to no new data
	Wanted   uint64 // bytes that the replica must leave for more important data
	Inodes   inode.Inodes
	Known    bool
	Cluster  string // name of the cluster that provides the space, or "" if a disk does
}

// Usable returns the most bytes that new data can bring Used to.
func (s Space) Usable() uint64 { return excess(s.Lent, s.Spare) }

// Left returns how many bytes of the disk quota new data can take.
func (s Space) Left() uint64 { return excess(s.Usable(), s.Used) }

// Over reports whether a replica of the given size exceeds the disk quota.
func (s Space) Over(size uint64) bool { return s.Used > s.Lent || size > s.Left() }

// Lacking returns how many bytes must be freed so that a replica of the given size fits into the
// disk quota, and leaves the reserve of the disk.
func (s Space) Lacking(size uint64) uint64 {
	lacking := excess(s.Used, s.Lent)
	if size > 0 {
		lacking = excess(s.Used+size, s.Usable())
	}
	if s.Known {
		lacking = max(lacking, excess(s.Reserve+size, s.Free))
	}
	return lacking
}

// Room returns the size of the largest replica that fits into the disk quota, and leaves the reserve.
func (s Space) Room() uint64 {
	room := s.Left()
	if s.Known {
		room = min(room, excess(s.Free, s.Reserve))
	}
	return room
}

// Without returns the space as it is once some of the used bytes are deleted.
func (s Space) Without(bytes uint64) Space {
	s.Used = excess(s.Used, bytes)
	s.Free += bytes
	return s
}

// excess returns by how much a is larger than b, or 0.
func excess(a, b uint64) uint64 { return a - min(a, b) }

// Reason explains why a replica of the given size does not fit. The size is 0 if it is
// unknown.
func (s Space) Reason(need uint64) string {
	if need == 0 {
		return fmt.Sprintf("%s of the %s lent by this computer are used", pinset.FormatSize(s.Used), pinset.FormatSize(s.Lent)) + s.aboutOverhead() + s.aboutTrash()
	}
	return fmt.Sprintf("the data needs %s, but %s of the %s lent by this computer are used",
		pinset.FormatSize(need), pinset.FormatSize(s.Used), pinset.FormatSize(s.Lent)) + s.aboutOverhead() + s.aboutTrash()
}

func (s Space) aboutOverhead() string {
	if s.Spare > 0 {
		return fmt.Sprintf(", and pinfold needs %s as working space", pinset.FormatSize(s.Spare))
	}
	if s.Overhead <= s.Lent/10 {
		return ""
	}
	return "; even a small file takes a whole block of the disk"
}

func (s Space) aboutTrash() string {
	if s.Trash == 0 {
		return ""
	}
	return fmt.Sprintf("; %s are in the trash, which an admin can empty: pinfold trash empty", pinset.FormatSize(s.Trash))
}

// Refusal returns why a replica of the given size cannot be fetched, or NoReason. The size is 0
// if it is unknown.
func (s Space) Refusal(need uint64) (why pinset.Reason, details string) {
	switch {
	case s.Over(max(need, 1)):
		return pinset.ReasonLentSpace, s.Reason(need)
	case s.Wanted > 0 && s.Over(need+s.Wanted):
		return pinset.ReasonExtraCopy, "this copy is an extra one, and this computer needs its remaining space for items with too few copies"
	case s.Inodes.Lack(1):
		return s.WhyDiskIsLow(), s.Inodes.Shortage()
	case s.Known && (s.Free < s.Reserve || need > s.Free-s.Reserve):
		if s.Cluster != "" {
			return s.WhyDiskIsLow(), fmt.Sprintf("cluster %s has only %s free", s.Cluster, pinset.FormatSize(s.Free))
		}
		if s.Free == 0 {
			return s.WhyDiskIsLow(), "the disk is full"
		}
		return s.WhyDiskIsLow(), fmt.Sprintf("the disk has %s free, and %s must stay free",
			pinset.FormatSize(s.Free), pinset.FormatSize(s.Reserve))
	}
	return pinset.NoReason, ""
}

// WhyDiskIsLow returns the reason for a replica that the disk cannot take, however much is lent.
func (s Space) WhyDiskIsLow() pinset.Reason {
	switch {
	case s.Inodes.Lack(1):
		return pinset.ReasonInodes
	case s.Cluster != "":
		return pinset.ReasonLowerCluster
	}
	return pinset.ReasonDiskFull
}
