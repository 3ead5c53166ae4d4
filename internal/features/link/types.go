package link

import (
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// ClusterLink allows a peer of another cluster to use this cluster as its IPFS node.
type ClusterLink struct {
	Name     string    `json:"name"` // owner of the pins that the other cluster makes
	Peer     peer.ID   `json:"peer"`
	Scope    string    `json:"scope"`              // "read", or "pin" if the other cluster may also add and pin data
	Quota    uint64    `json:"quota,omitempty"`    // maximum size of the pins in bytes; 0 means no limit
	Used     uint64    `json:"used"`               // size of the pins in bytes
	Pins     uint64    `json:"pins"`               // number of pins
	LastSeen time.Time `json:"last_seen,omitzero"` // time of the last request over this link to the responding peer
}

// ClusterLinks lists the links between this cluster and others. Over a link, a peer of
// one cluster uses the other cluster in place of an IPFS node of its own.
type ClusterLinks struct {
	Links []ClusterLink `json:"links"`          // peers of other clusters that may use this one as their IPFS node
	Uses  *UsedCluster  `json:"uses,omitempty"` // other cluster that the responding peer uses in place of an IPFS node of its own
}

// UsedCluster describes another cluster that a peer uses in place of an IPFS node of its
// own.
type UsedCluster struct {
	Cluster   string        `json:"cluster"` // ID of the cluster
	Name      string        `json:"name"`
	Member    string        `json:"member,omitempty"`     // name of the member of the other cluster to which this peer is connected
	RoundTrip time.Duration `json:"round_trip,omitempty"` // round trip time to this member, in nanoseconds
	Used      uint64        `json:"used"`                 // size of this peer's pins in the other cluster, in bytes
	Free      uint64        `json:"free"`                 // space that this peer can still use in the other cluster, in bytes
	Error     string        `json:"error,omitempty"`      // reason why the other cluster cannot be used at the moment
}

// LinkRequest asks for a link, with which a peer of another cluster can use this cluster
// as its IPFS node.
type LinkRequest struct {
	Name  string `json:"name"`            // owner of the pins that the other cluster makes
	Scope string `json:"scope"`           // "read", or "pin" if the other cluster may also add and pin data
	Quota uint64 `json:"quota,omitempty"` // maximum size of the pins in bytes; 0 means no limit
}
