package api

import (
	"cmp"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// Added is an added file, or the progress of a file if CID is nil. It corresponds to
// AddedOutput in ipfs-cluster.
type Added struct {
	Name  string  `json:"name"`
	CID   *string `json:"cid"`
	Bytes uint64  `json:"bytes,omitempty"`
	Size  uint64  `json:"size,omitempty"`

	Handover    *pinset.Handover `json:"handover,omitempty"`    // set only in the progress reports of data that is split
	Waiting     string           `json:"waiting,omitempty"`     // for what the add waits; only with report-waits=true, in a line without a CID
	Allocations []peer.ID        `json:"allocations,omitempty"` // members that are assigned to the new pin; empty for files below a pinned directory

	ExpireAt    time.Time `json:"expire_at,omitzero"`     // when the new pin expires
	Warning     string    `json:"warning,omitempty"`      // for a new version, names the files that it lacks, because other members have added them, or they were withdrawn
	OtherBlocks int       `json:"other_blocks,omitempty"` // for the item with the blocks of CAR files that no root reaches, their number; only with merge=true
}

// NewAdded returns the JSON object of an added file.
func NewAdded(a pinset.Added) Added {
	o := Added{Name: a.Path, Bytes: a.Bytes, Size: a.Size, Handover: a.Handover, Waiting: a.Waiting, ExpireAt: a.ExpireAt, Warning: a.Warning, OtherBlocks: a.OtherBlocks}
	if a.CID.Defined() {
		s := a.CID.String()
		o.CID = &s
	}
	return o
}

// Link is an entry of a directory.
type Link struct {
	Name string `json:"name"`
	CID  string `json:"cid"`
	Size uint64 `json:"size"`
	Dir  bool   `json:"dir,omitempty"`

	RawName []byte    `json:"raw_name,omitempty"` // the exact name in base64, if it is not valid UTF-8
	Target  []byte    `json:"target,omitempty"`   // where a symbolic link points, in base64
	Mode    uint32    `json:"mode,omitempty"`     // permissions, if they were stored
	ModTime time.Time `json:"mtime,omitzero"`     // time of the last change, if it was stored
	Missing bool      `json:"missing,omitempty"`  // whether no member has sent the entry's block, so that its type and size are not known
	Content []byte    `json:"content,omitzero"`   // all bytes of a small file in base64, only in a list with the parameter entry
	InPin   bool      `json:"in_pin,omitempty"`   // whether the permissions and the time come from a pin, and are no part of the CID

	// A client sets these for the entries of a folder that it makes of a list of addresses.
	Reason   string `json:"-"` // why the entry is missing
	AsCAR    bool   `json:"-"` // whether it is a CAR file whatever its codec; the name then ends in .car
	IsReport bool   `json:"-"` // whether its content changes from one download to the next
}

// HasOtherCodec reports whether the CID shows that an entry is neither a file nor a directory.
func (l Link) HasOtherCodec() bool {
	k, err := cid.Decode(l.CID)
	return err == nil && k.Type() != cid.Raw && k.Type() != cid.DagProtobuf
}

// NewLink returns the JSON object of a directory entry.
func NewLink(l pinset.Link) Link {
	out := Link{Name: l.Name, CID: l.CID.String(), Size: l.Size, Dir: l.Dir, Target: []byte(l.Target), Mode: uint32(l.Mode), Missing: l.Missing, Content: l.Content}
	if t := l.ModTime.UTC(); t.Year() >= 0 && t.Year() <= 9999 { // JSON has no other years
		out.ModTime = t
	}
	if !utf8.ValidString(l.Name) {
		out.RawName = []byte(l.Name)
	}
	return out
}

// Peer is a member. It has all fields of ID in ipfs-cluster, and some more.
type Peer struct {
	pinset.Peer
	Peers       []peer.ID `json:"cluster_peers"`          // members that this member is connected to, including the member itself
	ClusterID   string    `json:"cluster_id,omitempty"`   // ID of the cluster, set only in the response to GET /id
	ClusterName string    `json:"cluster_name,omitempty"` // name of the cluster, set only in the response to GET /id

	PeerAddresses []string `json:"cluster_peers_addresses"` // multiaddresses of the other members in cluster_peers
	Commit        string   `json:"commit"`                  // always empty; the field exists for clients of ipfs-cluster
	Protocol      string   `json:"rpc_protocol_version"`    // always empty; the field exists for clients of ipfs-cluster
	Failure       string   `json:"error"`                   // set if this peer cannot reach the member; peer_error can say why
}

// NewPeer returns the JSON object of a member that is connected to the given other members.
func NewPeer(p pinset.Peer, connected ...pinset.Peer) Peer {
	o := Peer{Peer: p, Peers: []peer.ID{p.ID}}
	if !p.Self && !p.Connected {
		o.Failure = p.Name + " is offline, or not connected to this computer"
	}
	for _, other := range connected {
		o.Peers = append(o.Peers, other.ID)
		o.PeerAddresses = append(o.PeerAddresses, other.Addresses...)
	}
	return o
}

// Graph shows which members are connected, as far as the peer knows. It corresponds to
// ConnectGraph in ipfs-cluster.
type Graph struct {
	Self       string              `json:"cluster_id"`
	Names      map[string]string   `json:"id_to_peername"`
	IPFSLinks  map[string][]string `json:"ipfs_links"` // always empty; the field exists for clients of ipfs-cluster
	Links      map[string][]string `json:"cluster_links"`
	TrustLinks map[string]bool     `json:"cluster_trust_links"`
	ToIPFS     map[string]string   `json:"cluster_to_ipfs"`
}

// Collected is a block that garbage collection removed, as in RepoGC of ipfs-cluster.
type Collected struct {
	Key   string `json:"key,omitempty"`
	Error string `json:"error,omitempty"`
}

// Join is the body of POST /cluster/join.
type Join struct {
	Invite    string            `json:"invite"`
	Settings  map[string]string `json:"settings"`           // settings of the peer to change, such as "name" and "give"; "ipfs.node" can only be "kubo"
	Again     bool              `json:"again,omitempty"`    // forget the state of the present cluster, and take the steward and the state from the maker of the invite
	Key       string            `json:"key,omitempty"`      // the text of a sheet or a saved key, to join as its member; a whole sheet needs no invite
	KeyIsAway bool              `json:"key_away,omitempty"` // whether that text is on paper, or on another disk or computer
	Replaces  bool              `json:"replaces,omitempty"` // refuse unless the key or the invite gives this computer the place of a member
	Embedded  bool              `json:"embedded,omitempty"` // take no Kubo that no setting names, even if strangers can read the cluster already
}

// Joined is the response of POST /cluster/join.
type Joined struct {
	Cluster   string  `json:"cluster"`
	Name      string  `json:"name"`
	Known     bool    `json:"known"`               // the peer already belonged to the cluster
	Added     bool    `json:"added,omitempty"`     // the computer has got a further peer for the cluster
	Restarts  bool    `json:"restarts,omitempty"`  // the peer that has answered now restarts in the cluster
	Directory string  `json:"directory,omitempty"` // data directory of the cluster's peer
	NewKey    bool    `json:"new_key,omitempty"`   // the peer was evicted, and has joined with a new key
	Replaced  peer.ID `json:"replaced,omitempty"`  // the member whose place this peer asks for

	ServesStrangers bool `json:"serves_strangers,omitempty"` // the peer's IPFS node will give the cluster's files to anybody who knows their CIDs

	NameNote   string `json:"name_note,omitempty"`   // says that another member has the same name, for people
	Readers    string `json:"readers,omitempty"`     // who can read the cluster's files, for people
	AllowsKubo bool   `json:"allows_kubo,omitempty"` // the peer was a member already, and the invite lets it change to Kubo or a link
}

// Version is the response of GET /version.
type Version struct {
	Version  string `json:"version"`
	Software string `json:"software,omitempty"`
}

// Metric is a metric of one member, as in ipfs-cluster. Times are in Unix nanoseconds.
type Metric struct {
	Name          string `json:"name"`
	Peer          string `json:"peer"`
	Value         string `json:"value"`
	Expire        int64  `json:"expire"`
	Valid         bool   `json:"valid"`
	Weight        int64  `json:"weight"`
	Partitionable bool   `json:"partitionable"`
	ReceivedAt    int64  `json:"received_at"`
}

// Alert is a current problem. It contains the fields of Alert in ipfs-cluster and some more.
type Alert struct {
	Metric
	Triggered time.Time `json:"triggered_at"`
	Severity  string    `json:"severity"`
	Title     string    `json:"title"`
	pinset.Todo
}

// Health is the response of GET /health.
type Health struct {
	OK      bool             `json:"ok"`      // whether the verdict is ok, noted or busy
	Ready   bool             `json:"ready"`   // whether this peer itself can work, and has got the pinset
	Verdict pinset.Verdict   `json:"verdict"` // danger, alone, attention, unknown, busy, noted or ok
	Entries []health.Finding `json:"entries"`
}

// Setting is one key of the daemon's configuration, without the value of a secret.
type Setting struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"` // source of the value: default, state, file, protection or environment
	Doc    string `json:"doc,omitempty"`
	Env    string `json:"env"` // name of the environment variable that can set the value
}

// Token describes an API token. Only the response to its creation contains its text.
type Token = identity.Token

// NewToken is a request to create a token. Secret can set the token's text, as
// bearer:TEXT or basic:USER:TEXT.
type NewToken struct {
	Token
	Secret string `json:"secret,omitempty"`
}

// MadeToken is the response to NewToken. Text is the new token, or "" if the client has
// chosen it.
type MadeToken struct {
	Token
	Text string `json:"token,omitempty"`
}

// SettingsChanged is the response to a change of settings.
type SettingsChanged struct {
	Warnings []string `json:"warnings"` // warnings about valid settings that are probably a mistake
}

// Status is the status of a CID. The fields up to PeerMap are those of GlobalPinInfo in
// ipfs-cluster. If several owners have pinned the CID, the name, origins, created and
// metadata are those of the first owner in alphabetical order.
type Status struct {
	CID      string             `json:"cid"`
	Name     string             `json:"name"`
	Origins  []string           `json:"origins"`
	Created  time.Time          `json:"created"`
	Metadata map[string]string  `json:"metadata"`
	PeerMap  map[string]Holding `json:"peer_map"`               // maps the peer ID of each member to the state of the CID there, as ipfs-cluster would give it
	Details  map[string]Holding `json:"peer_details,omitempty"` // the state in pinfold's own words, for the members that peer_map changes or leaves out
	Min      int                `json:"replication_factor_min"` // minimum number of copies; with fewer copies, the CID counts as short
	Max      int                `json:"replication_factor_max"`
	pinset.Summary
}

// Holding is the state of a CID on a member. It corresponds to PinInfoShort in ipfs-cluster.
type Holding struct {
	pinset.Holding
	Priority bool `json:"priority_pin"` // always false; the field exists for clients of ipfs-cluster
}

// NewStatus converts the status of a CID to its JSON object.
func NewStatus(s pinset.Summary) Status { return newStatus(s, Translate(&s)) }

func byPeer(holdings []pinset.Holding) map[string]Holding {
	out := map[string]Holding{}
	for _, h := range holdings {
		out[h.Peer.String()] = Holding{Holding: h}
	}
	return out
}

func newStatus(s pinset.Summary, m PeerMap) Status {
	o := Status{CID: s.CID.String(), PeerMap: byPeer(m.Entries), Details: byPeer(m.Details), Min: s.Want.Min, Max: s.Want.Max, Summary: s}
	if len(s.Pins) > 0 {
		o.Name = s.Pins[0].Name
		o.Origins = s.Pins[0].Origins
		o.Created = s.Pins[0].Created
		o.Metadata = s.Pins[0].Metadata
	}
	return o
}

// Value converts the JSON object back to the status of a CID. It puts the assigned
// members first, sorted by rank, and then the other members, sorted by peer ID.
func (o Status) Value() (s pinset.Summary, err error) {
	s = o.Summary
	if s.CID, err = cid.Decode(o.CID); err != nil {
		return s, pinset.Wrap(pinset.KindInternal, err, "decode a status in the response")
	}

	s.Want = pinset.Replication{Min: o.Min, Max: o.Max}
	own := map[string]Holding{}
	maps.Copy(own, o.PeerMap)
	maps.Copy(own, o.Details)
	for id, h := range own {
		h.CID = s.CID
		if h.Peer, err = peer.Decode(id); err != nil {
			return s, pinset.Wrap(pinset.KindInternal, err, "decode a status in the response")
		}
		s.Holdings = append(s.Holdings, h.Holding)
	}

	rank := func(h pinset.Holding) int {
		if i := slices.Index(s.Allocation, h.Peer); i >= 0 {
			return i
		}
		return len(s.Allocation)
	}

	slices.SortFunc(s.Holdings, func(a, b pinset.Holding) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Peer, b.Peer))
	})
	return s, nil
}
