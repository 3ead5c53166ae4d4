package pinset

import (
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Invite is an invitation to a cluster. Its text is secret.
type Invite struct {
	Text      string   `json:"invite"`
	Short     string   `json:"short,omitempty"` // an invite with the addresses of only one member, for QR codes
	Addresses []string `json:"addresses"`
	LocalOnly string   `json:"local_only,omitempty"` // why only computers in the local network can join, or "" if others can join, too

	// The following fields are empty in the invite of a link.
	ID       string    `json:"id,omitempty"`        // short name of the invite, which is not secret
	Role     string    `json:"role,omitempty"`      // role of those who join
	Uses     uint64    `json:"uses,omitempty"`      // how many peers can join, or 0 for any number
	Expires  time.Time `json:"expires,omitzero"`    // zero if the invite does not expire
	OnlyHere bool      `json:"only_here,omitempty"` // true if no other writer knows the invite yet, so that this peer must keep running
}

// TreeCluster describes a cluster in a tree. The children of a cluster are other clusters
// in which its members store data. In a list, the children follow directly after their
// parent.
type TreeCluster struct {
	Depth     int           `json:"depth"`   // 0 for the cluster of the responding peer, 1 for its children, and so on
	Cluster   string        `json:"cluster"` // ID of the cluster
	Name      string        `json:"name"`
	Usable    uint64        `json:"usable"`               // number of bytes of data that fit into the cluster if each pin has the default number of copies
	Members   int           `json:"members"`              // number of members
	Online    int           `json:"online"`               // number of members that are online
	Short     int           `json:"short"`                // number of CIDs that have too few copies
	Risk      string        `json:"risk,omitempty"`       // why its items are not safe, or may not be; missing if they only wait for their copies
	RoundTrip time.Duration `json:"round_trip,omitempty"` // round trip time to this cluster, in nanoseconds
	Error     string        `json:"error,omitempty"`      // reason why the cluster cannot be used at the moment; if it is set, the numbers are 0
}

// Agreement shows whether the members have the same pins.
type Agreement struct {
	Members int             `json:"members"`        // number of members
	Online  int             `json:"online"`         // number of members that reported recently, including the responding peer
	Agree   int             `json:"agree"`          // number of online members with the same pinset as the responding peer
	Behind  []peer.ID       `json:"behind"`         // online members whose pinset differs from that of the responding peer
	Offline []peer.ID       `json:"offline"`        // members that did not report recently
	Count   uint64          `json:"count"`          // number of pins in the pinset of the responding peer
	Digest  string          `json:"digest"`         // digest of the responding peer's pinset, in hex
	Groups  []AgreeingGroup `json:"groups"`         // groups of members with equal pinsets; the group of the responding peer comes first
	Sync    string          `json:"sync,omitempty"` // text that shows the progress of a running synchronisation, or ""
}

// AgreeingGroup is a group of online members with the same pinset, or a single offline
// member.
type AgreeingGroup struct {
	Members []peer.ID `json:"members"`
	Online  bool      `json:"online"`           // whether the members are online; if they are offline, the fields below are from their last reports
	Since   time.Time `json:"since,omitzero"`   // when the members went offline, or when their pinset began to differ from the responding peer's; zero for the responding peer's own group
	Count   uint64    `json:"count"`            // number of pins in the members' pinset
	Digest  string    `json:"digest,omitempty"` // digest of the members' pinset in hex, "" for offline members
	Behind  uint64    `json:"behind"`           // number of changes that the responding peer has, but the members of this group do not have
	Unknown uint64    `json:"unknown"`          // number of heads (latest deltas) that the members of this group have, but the responding peer does not have
}

// Rule is one setting in the cluster's policy, with its documentation.
type Rule struct {
	Key   string `json:"key"`
	Value string `json:"value"`
	Doc   string `json:"doc"`
}
