package pinset

import (
	"maps"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Move says what an import does with the copies that the peers of an ipfs-cluster have.
type Move struct {
	OldPeers []OldPeer   `json:"old_peers"`
	Staying  uint64      `json:"staying"` // number of assigned copies that their members have already
	Moving   uint64      `json:"moving"`  // number of those that they have to fetch
	Members  []MoveShare `json:"members"`
	Notes    []string    `json:"notes,omitempty"` // for people: answers that were ignored, and moves that no salt can prevent
}

// OldPeer is a peer of ipfs-cluster.
type OldPeer struct {
	ID     peer.ID `json:"id"`
	Copies uint64  `json:"copies"`           // number of pins that were allocated to it, without those that were everywhere
	Member peer.ID `json:"member,omitempty"` // the member that uses its Kubo now
	Name   string  `json:"name,omitempty"`   // name of that member
	IsGone bool    `json:"gone,omitempty"`   // whether the request says that it has no member
}

// MoveShare is what one member gets of an import.
type MoveShare struct {
	ID      peer.ID `json:"id"`
	Name    string  `json:"name"`
	Holds   uint64  `json:"holds"`   // number of copies
	Fetches uint64  `json:"fetches"` // number of those that it does not have yet
}

// KeepsCopies reports whether a member has the Kubo of an old peer to which pins were allocated.
func (m *Move) KeepsCopies() bool {
	return slices.ContainsFunc(m.OldPeers, func(p OldPeer) bool { return p.Copies > 0 && p.Member != "" })
}

// Check returns an error if only some old peers have a member. A salt can never be changed, so an import
// would then move the copies of the others for good.
func (m *Move) Check() error {
	var unknown []peer.ID
	for _, p := range m.OldPeers {
		if p.Copies > 0 && p.Member == "" && !p.IsGone {
			unknown = append(unknown, p.ID)
		}
	}
	if len(unknown) == 0 || !m.KeepsCopies() {
		return nil
	}
	return UnknownOldPeers(unknown)
}

// UnknownOldPeers returns the error of KindConflict about old peers without a member.
func UnknownOldPeers(ids []peer.ID) error {
	var lines string
	for _, id := range ids {
		lines += "\n  " + id.String()
	}
	return Errorf(KindConflict, "it is not known which members these peers of ipfs-cluster were, so their copies would move:%s", lines).
		WithHint("start pinfold on those computers, or name their members with --old-peer ID=MEMBER. For a peer that is gone: --old-peer ID=%s", NoMember)
}

// Pairs returns the member of each old peer.
func (m *Move) Pairs() OldPeers {
	pairs := OldPeers{}
	for _, p := range m.OldPeers {
		pairs[p.ID] = p.Member
	}
	return pairs
}

// OldPeers maps peers of ipfs-cluster to the members that use their Kubos now, or to "" if they are gone.
type OldPeers map[peer.ID]peer.ID

// NoMember stands for the member of an old peer that is gone.
const NoMember = "none"

// ParseOldPeers reads pairs of the form ID=MEMBER, where member returns the peer ID for MEMBER. Its own errors
// have KindInvalid.
func ParseOldPeers(pairs []string, member func(string) (peer.ID, error)) (OldPeers, error) {
	out := OldPeers{}
	for _, pair := range pairs {
		text, name, _ := strings.Cut(pair, "=")
		old, err := peer.Decode(text)
		if err != nil || name == "" {
			return nil, Invalid("old peer %q: want its peer ID, then =, and then a member or %s", pair, NoMember)
		}

		var id peer.ID
		if name != NoMember {
			if id, err = member(name); err != nil {
				return nil, err
			}
		}
		if earlier, isRepeated := out[old]; isRepeated && earlier != id {
			return nil, Invalid("old peer %s is given two members", old)
		}
		out[old] = id
	}
	return out, nil
}

// String returns the pairs for ParseOldPeers, separated by commas.
func (o OldPeers) String() string {
	var pairs []string
	for _, old := range slices.Sorted(maps.Keys(o)) {
		member := NoMember
		if o[old] != "" {
			member = o[old].String()
		}
		pairs = append(pairs, old.String()+"="+member)
	}
	return strings.Join(pairs, ",")
}
