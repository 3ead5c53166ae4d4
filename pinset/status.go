package pinset

import (
	"slices"
	"strings"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
)

// Status is the state of one CID on one peer, mostly named as in ipfs-cluster.
type Status uint8

const (
	StatusUndefined    Status = iota
	StatusPinned              // the IPFS node has confirmed the pin
	StatusPinning             // the IPFS node is fetching the data
	StatusQueued              // the data is in the peer's queue and will be fetched later
	StatusWaiting             // no provider was found for the data; the peer retries at long intervals
	StatusPinError            // fetching failed; the peer will retry
	StatusRefused             // the pin exceeds this peer's disk or traffic limits, or conflicts with a pin that the owner of the IPFS node has made
	StatusUnpinning           // the IPFS node is removing the pin
	StatusUnpinQueued         // the pin is in the peer's queue and will be removed later
	StatusUnpinError          // unpinning failed; the peer will retry
	StatusUnexpected          // the pin is missing on the IPFS node, although pinfold did not remove it
	StatusRemote              // the CID is pinned in the cluster, but not assigned to this peer
	StatusUnpinned            // the CID is not pinned in the cluster
	StatusClusterError        // the peer did not answer
)

var statusNames = []string{"undefined", "pinned", "pinning", "pin_queued", "waiting_for_provider", "pin_error", "refused",
	"unpinning", "unpin_queued", "unpin_error", "unexpectedly_unpinned", "remote", "unpinned", "cluster_error"}

// String returns the name of the status that the API uses.
func (s Status) String() string {
	if s > StatusClusterError {
		return "undefined"
	}
	return statusNames[s]
}

// ParseStatus is the inverse of Status.String.
func ParseStatus(name string) (Status, error) {
	if s := slices.Index(statusNames, name); s >= 0 {
		return Status(s), nil
	}
	return 0, Invalid("status %q: want one of %s", name, strings.Join(statusNames[1:], ", "))
}

func (s Status) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

func (s *Status) UnmarshalText(text []byte) (err error) {
	*s, err = ParseStatus(string(text))
	return err
}

// Bandwidth is the traffic of one libp2p protocol, as in ipfs-cluster.
type Bandwidth struct {
	TotalIn  uint64  `json:"total_in"` // bytes
	TotalOut uint64  `json:"total_out"`
	RateIn   float64 `json:"rate_in"` // bytes per second
	RateOut  float64 `json:"rate_out"`
}

// Progress counts the blocks and bytes of a DAG that the IPFS node has fetched.
type Progress struct {
	Blocks uint64 `json:"blocks"`
	Bytes  uint64 `json:"bytes"`
}

// Local is the state of one CID on one peer, as reported by that peer.
type Local struct {
	CID       cid.Cid   `json:"-"`
	Mode      Mode      `json:"mode"`
	Status    Status    `json:"status"`
	Since     time.Time `json:"timestamp"` // when the CID got this status
	Progress  Progress  `json:"progress,omitzero"`
	Rate      uint64    `json:"rate,omitempty"` // current download speed in bytes per second
	Size      uint64    `json:"size,omitempty"` // size in bytes, with repeated blocks counted once; 0 if not known
	Attempts  int       `json:"attempt_count"`  // number of failed attempts since the last success
	Retry     time.Time `json:"retry_at,omitzero"`
	Reason    Reason    `json:"reason,omitempty"`    // why the copy is missing or temporary
	Error     string    `json:"error"`               // details of why the peer has failed, refuses the pin, or waits
	Temporary bool      `json:"temporary,omitempty"` // whether the peer holds the CID only until the assigned members have their copies
	External  bool      `json:"external,omitempty"`  // whether the copy is a pin that pinfold does not manage, such as one of ipfs-cluster on a dedicated Kubo

	NoNetwork bool `json:"no_network,omitempty"` // whether the peer has searched in vain, but could not reach the public IPFS network
}

// HasData reports whether the peer has all blocks, even if its copy does not count yet.
func (l Local) HasData() bool { return l.Status == StatusPinned || l.Reason == ReasonSyncing }

// Holding is the state of one CID on a member, as far as the responding peer knows.
type Holding struct {
	Local
	Peer     peer.ID       `json:"-"`
	Name     string        `json:"peername"`               // display name of the member
	IPFS     peer.ID       `json:"ipfs_peer_id,omitempty"` // peer ID of the member's IPFS node
	Age      time.Duration `json:"age,omitempty"`          // time since the member sent this information, in nanoseconds; 0 if it has just answered
	Offline  bool          `json:"offline,omitempty"`      // whether the member is offline; if it is, this information is from its last report
	Silent   bool          `json:"silent,omitempty"`       // whether the member is not connected, although it may not count as offline yet
	Late     bool          `json:"late,omitempty"`         // whether the member is connected, but has not answered in time
	Assigned bool          `json:"assigned,omitempty"`     // whether this member should hold the CID according to the allocation
	Required bool          `json:"required,omitempty"`     // whether the member's copy counts towards the minimum number of copies
}

// Answers reports whether the member is known to run.
func (h Holding) Answers() bool {
	return !h.Offline && !h.Silent && !h.Late && h.Status != StatusClusterError
}

// Summary is the state of one CID in the whole cluster.
type Summary struct {
	CID        cid.Cid      `json:"-"`
	Pins       []Pin        `json:"pins"`        // pins of the CID, one for each owner
	Allocation []peer.ID    `json:"allocations"` // members that should hold the CID, sorted by rank
	Holdings   []Holding    `json:"-"`           // state of the CID on the assigned members, and on all other members that were asked
	Want       Replication  `json:"-"`
	Copies     int          `json:"copies"`                 // number of members that hold the CID
	Short      int          `json:"short"`                  // number of missing copies
	Reason     string       `json:"short_reason,omitempty"` // why the assigned members cannot hold enough copies, or ""
	Shortage   Reason       `json:"reason,omitempty"`       // why too few members may hold the CID
	Split      *SplitStatus `json:"split,omitempty"`        // copies of the parts, if a pin of the CID is split
	Had        bool         `json:"had,omitempty"`          // only set if there is no copy: whether a member has ever had all the data
	Since      time.Time    `json:"short_since,omitzero"`   // when the number of copies fell below the minimum; zero if it is high enough or the time is not known

	StandIns []peer.ID `json:"stand_ins,omitempty"` // members that are to keep a temporary copy for holders that do not answer or refuse

	Behind []peer.ID `json:"-"` // only while counting: members whose next report can change the copies without naming the CID

	Remnant *Remnant `json:"remnant,omitempty"` // what the members keep of the data, if nobody has all of it

	Path *PathStatus `json:"path,omitempty"` // how far the path is resolved, if the CID stands for an address with a path

	// The judge's answer. The API has it for each pinned CID, unless only one peer was asked.
	State   State     `json:"state"`
	Until   time.Time `json:"until,omitzero"`    // when the last pin of the CID will go; zero if one stays
	Omitted int       `json:"omitted,omitempty"` // number of entries that this version of a followed folder lacks
}

// PathStatus says where an address with a path leads. All fields are empty while the members search for its folders.
type PathStatus struct {
	Target string `json:"target,omitempty"` // CID at the end of the path
	Size   uint64 `json:"size,omitempty"`   // of the target in bytes, 0 if not known
	Wrong  string `json:"wrong,omitempty"`  // why the path leads nowhere, such as: "5.png" does not exist

	// Pins has the status of the target and then of the folders, or only of the folder for which the path waits.
	Pins []Summary `json:"-"`
}

// Remnant describes what the members keep of data that nobody has completely. If there are several
// remnants, it describes the largest one that has a copy. For a split pin, it describes all parts
// together, and has no CID and no count of files.
type Remnant struct {
	Kept
	CID    string `json:"cid"`           // CID of the remnant, which links to all that is kept
	Size   uint64 `json:"size"`          // in bytes
	Copies int    `json:"copies"`        // number of members that hold the remnant
	Online int    `json:"copies_online"` // like Copies, but only on the members who are online
	Short  int    `json:"short"`         // number of missing copies
}

// Amount returns a text such as "298 of 300 files", or "29.8 MB kept" if the files are not counted.
func (r *Remnant) Amount() string {
	if r.Total == 0 {
		return FormatSize(r.Size) + " kept"
	}
	return r.Kept.String()
}

// Existing returns the status of a CID as if the data that the members have found were all of it.
func (s *Summary) Existing() Summary {
	out := *s
	if s.Remnant != nil {
		out.Copies, out.Short = s.Remnant.Copies, s.Remnant.Short
	}
	return out
}

// ChangeID identifies a change of the replicated state.
type ChangeID struct {
	Author peer.ID
	Seq    uint64  // sequence number among the author's changes, without gaps
	Head   cid.Cid // CID of the delta (a block of the replicated history) that contains the change
}

// Queue lists what one peer is fetching and unpinning, and what it will do next.
type Queue struct {
	Running []QueueItem `json:"running"` // items that the peer is fetching or unpinning now, in the order in which they started
	Ready   []QueueItem `json:"ready"`   // items that wait for a free slot, roughly in the order in which they will start; a long list is cut off
	Later   []QueueItem `json:"later"`   // items whose last attempt failed and that wait for a retry, the next one first; a long list is cut off
	Lanes   []Lane      `json:"lanes"`   // number of waiting items in each lane, the most urgent lane first
	Waiting int         `json:"waiting"` // number of items that wait for a free slot, including those that were cut off from the list "ready"
	Delayed int         `json:"delayed"` // number of items that wait for a retry, including those that were cut off from the list "later"

	// PausedUntil is the time at which the user's pause ends. It is zero if fetching is not
	// paused, and in the year 9999 if the pause has no end.
	PausedUntil time.Time `json:"paused_until,omitzero"`
}

// Lane is the part of the queue for items of the same urgency.
type Lane struct {
	Name  string `json:"name"`
	Count int    `json:"count"`
}

// QueueItem is a CID that the peer still has to fetch or unpin.
type QueueItem struct {
	CID       string        `json:"cid"`
	Owner     string        `json:"owner"` // owner of the pin
	Priority  string        `json:"priority"`
	Lane      string        `json:"lane"`
	Status    string        `json:"status"`
	Since     time.Time     `json:"since,omitzero"`
	Blocks    uint64        `json:"blocks"` // number of blocks of the DAG that the IPFS node has, including those from earlier attempts
	Bytes     uint64        `json:"bytes"`
	Size      uint64        `json:"size"`           // size of the whole DAG in bytes, 0 if not known
	Rate      uint64        `json:"rate"`           // current download speed in bytes per second
	Left      time.Duration `json:"left,omitempty"` // estimated remaining time in nanoseconds, 0 if not known
	Attempts  int           `json:"attempts"`       // number of failed attempts since the last success
	Retry     time.Time     `json:"retry_at,omitzero"`
	Reason    Reason        `json:"reason,omitempty"` // why the copy is missing or temporary
	Error     string        `json:"error,omitempty"`
	Temporary bool          `json:"temporary,omitempty"` // whether the copy is kept only until enough other members have one
}

// TimeLeft estimates how long a fetch still takes. It returns 0 if nothing is left to
// fetch, or if the size of the DAG or the download rate is unknown.
func TimeLeft(size, bytes, rate uint64) time.Duration {
	if rate == 0 || size <= bytes {
		return 0
	}
	return time.Duration(float64(size-bytes) / float64(rate) * float64(time.Second)).Round(time.Second)
}

// Amount is a number of copies and their total size. Copies of unknown size count as 0
// bytes.
type Amount struct {
	Copies uint64 `json:"copies"`
	Bytes  uint64 `json:"bytes"`
}

// RankedMember shows whether one member should hold a pin, and why.
type RankedMember struct {
	Rank  int     `json:"rank,omitempty"` // place of the member in the ranking for the pin, counted from 1; 0 for members without a rank
	Peer  peer.ID `json:"peer"`
	Name  string  `json:"name"`
	Role  string  `json:"role"`           // named (chosen by the user), required (for the minimum number of copies), extra, spare (holds no copy, but can replace a holder), mirror, parts (of a split pin) or none
	Lent  uint64  `json:"lent"`           // disk space that the member lends, in bytes
	Share float64 `json:"share"`          // fraction of all pins that the member gets, from 0 to 1
	Site  string  `json:"site,omitempty"` // region or region/household that gets at most one copy of the pin; "" if there is no such limit
	Rule  string  `json:"rule"`
}

// DataSize returns the size of the data in bytes, or as much of it as a member has fetched.
func (s Summary) DataSize() (size uint64) {
	for _, p := range s.Pins {
		size = max(size, p.Size)
	}
	if s.Remnant != nil { // it has taken over the bytes of the fetches
		size = max(size, s.Remnant.Size)
	}
	if a := s.Split; a != nil { // a member has only a share, and parity is not part of the data
		if size > 0 && a.Complete {
			return size
		}
		return max(size, a.Bytes/uint64(max(1, a.Raid.Shards()))*uint64(max(1, a.Raid.Data())))
	}

	for _, h := range s.Holdings {
		size = max(size, h.Size, h.Progress.Bytes)
	}
	return size
}

// Totals is the size and the safety of all items of a cluster.
type Totals struct {
	Items int
	Safe  int    // items that have their minimum of copies
	Lost  int    // items without a copy online, except those that no member has ever had
	Bytes uint64 // without the items of unknown size
}
