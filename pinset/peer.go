package pinset

import (
	"cmp"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Peer describes a member, as the responding peer sees it.
type Peer struct {
	ID         peer.ID   `json:"id"`
	Name       string    `json:"peername"`
	Ref        string    `json:"ref,omitempty"` // set if another member has the name, such as "alice (new computer)"; commands take it
	Self       bool      `json:"self,omitempty"`
	Connected  bool      `json:"connected"`
	Addresses  []string  `json:"addresses"`
	IPFS       NodeID    `json:"ipfs"`
	Version    string    `json:"version"`
	State      string    `json:"state,omitempty"`      // joining, active, draining or left; a draining member hands over its copies to other members
	Role       string    `json:"role,omitempty"`       // admin, writer, keeper or observer, which determines what the member may do
	InvitedBy  peer.ID   `json:"invited_by,omitempty"` // member who has let this one in; missing for the founder
	Tags       []string  `json:"tags,omitempty"`
	Region     string    `json:"region,omitempty"`
	Household  string    `json:"household,omitempty"`  // in lower case; a member without one is a household of its own
	Mirrored   bool      `json:"mirrored,omitempty"`   // whether the peer that answers mirrors this member
	Lent       uint64    `json:"lent"`                 // disk space that the member lends to the cluster, in bytes
	InPerDay   uint64    `json:"in_per_day,omitempty"` // maximum number of bytes that the member fetches per day, 0 for no limit
	Traffic    string    `json:"traffic,omitempty"`    // how much of its traffic limits the member has used, as text; "" if there are no limits
	Used       uint64    `json:"used"`                 // disk space that the member reports as used, in bytes
	Held       uint64    `json:"held,omitempty"`       // number of items that the member has, according to its latest report
	LastSeen   time.Time `json:"last_seen,omitzero"`
	Pins       uint64    `json:"pins"`                       // number of pins in the member's pinset
	Agrees     bool      `json:"agrees"`                     // whether the member has the same pinset as the responding peer
	Digest     string    `json:"digest,omitempty"`           // digest of the member's pinset in hex, as in its last message; missing if none has arrived since the start
	Queued     uint64    `json:"queued"`                     // number of pins that the member has yet to fetch
	Share      uint32    `json:"share,omitempty"`            // this member's part of all lent disk space, in hundredths of a percent
	Behind     uint64    `json:"behind,omitempty"`           // number of changes that the member lacked when it last reported
	SharesIPFS []peer.ID `json:"shares_ipfs_with,omitempty"` // other members that use the same IPFS node; all their copies together count as one
	Error      string    `json:"peer_error,omitempty"`
	Sync       string    `json:"sync,omitempty"` // progress of the member's first synchronisation with the cluster, or ""

	Steward bool `json:"steward,omitempty"` // whether the member is the admin who appoints and removes the other admins
	Guest   bool `json:"guest,omitempty"`   // whether no admin has confirmed the member yet

	DiskAway    bool   `json:"disk_away,omitempty"`    // whether the member reports that its IPFS node or its disk does not work
	CannotWrite Reason `json:"cannot_write,omitempty"` // why the member can store nothing new, such as disk_full; its copies still count

	UpdateTo string `json:"update_to,omitempty"` // newest released version of pinfold among the members, if this member has an older one

	ServesStrangers bool `json:"serves_strangers,omitempty"` // whether the member's IPFS node gives data to strangers although the cluster is not public

	Connection Connection    `json:"connection,omitempty"` // how the responding peer is connected to the member
	Relay      peer.ID       `json:"relay,omitempty"`      // relay through which the connection goes, or ""
	RoundTrip  time.Duration `json:"round_trip,omitempty"` // round-trip time in nanoseconds, 0 if not known

	Exchange *Exchange `json:"exchange,omitempty"` // traffic of the member's IPFS node, known only for the responding peer
	Readers  string    `json:"readers,omitempty"`  // who can fetch the files of the cluster, in words; set only for the responding peer

	MembersOnly bool `json:"members_only,omitempty"` // whether no stranger can fetch those files; set only for the responding peer
}

// Title returns what people call the member.
func (p Peer) Title() string { return cmp.Or(p.Ref, p.Name) }

// SyncText says how the member's pinset compares with that of the responding peer, such as "in sync" or
// "3 changes behind". Of a member that does not answer, only the past is known.
func (p *Peer) SyncText(isOffline bool) string {
	switch {
	case p.Agrees && (isOffline || p.Error != ""):
		return "in sync when last seen"
	case p.Agrees:
		return "in sync"
	case p.Behind == 1:
		return "1 change behind"
	case p.Behind > 1:
		return fmt.Sprintf("%d changes behind", p.Behind)
	case p.Digest == "":
		return "unknown"
	}
	return "not in sync"
}

// ShortDigest returns the beginning of a digest, which is enough for people to compare.
func ShortDigest(digest string) string { return digest[:min(len(digest), 8)] }

// MirrorAll is the value of Mirror.Of for a mirror of all pins in the cluster.
const MirrorAll = "*"

// Mirror is a member that holds extra copies of all pins of another member.
type Mirror struct {
	Peer   peer.ID `json:"peer"` // member that holds the extra copies
	Name   string  `json:"name"`
	Self   bool    `json:"self,omitempty"`
	Of     string  `json:"of"`             // peer ID of the mirrored member, or MirrorAll
	OfName string  `json:"of_name"`        // name of the mirrored member, "" for MirrorAll
	Idle   string  `json:"idle,omitempty"` // reason why the mirror has no effect at the moment, or ""

	Pins       uint64    `json:"pins"`                 // number of mirrored pins
	Bytes      uint64    `json:"bytes"`                // upper bound for the size of the mirrored pins in bytes, without pins of unknown size
	Unsized    uint64    `json:"unsized,omitempty"`    // number of pins of unknown size
	Behind     uint64    `json:"behind"`               // number of pins that the mirror does not hold yet, according to its latest report
	Missing    uint64    `json:"missing_bytes"`        // upper bound for the bytes that the mirror has yet to fetch, without pins of unknown size
	Changed    time.Time `json:"changed,omitzero"`     // time of creation of the newest mirrored pin
	LastReport time.Time `json:"last_report,omitzero"` // time of the mirror's latest report, zero if there is none
}
