package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Find returns the member with the given name, Ref, peer id or end of a peer id. The error has
// KindNotFound, or KindInvalid if several members match.
func Find(a *identity.Authority, text string) (identity.Record, error) {
	if id, err := peer.Decode(text); err == nil {
		if r, ok := a.Member(id); ok {
			return r, nil
		}
		return identity.Record{}, notMember(id)
	}

	var found []identity.Record
	var names []string
	for _, r := range a.Members() {
		endsID := len(text) >= refLength && strings.HasSuffix(r.Peer.String(), text)
		if r.Name == text || Ref(a, r.Peer) == text || endsID {
			found = append(found, r)
		}
		names = append(names, r.Name)
	}

	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		slices.Sort(names)
		return identity.Record{}, pinset.NotFound("no member has the name or id %q", text).WithHint("%s", pinset.DoPeers).Suggest(text, names)
	}

	return identity.Record{}, pinset.Invalid("%d members have the name %q", len(found), text).
		WithHint("type %q or %q instead", Ref(a, found[0].Peer), Ref(a, found[1].Peer))
}

func notMember(id peer.ID) *pinset.Error {
	return pinset.NotFound("%s is not a member", id).WithHint("%s", pinset.DoPeers)
}

// Name returns a member's name. If the peer is not a member, it returns the peer's id.
func Name(a *identity.Authority, id peer.ID) string {
	if m, ok := a.Member(id); ok {
		return m.Name
	}
	return id.String()
}

// Names returns the names of up to ten members, separated by commas.
func Names(a *identity.Authority, ids []peer.ID) string {
	var out []string
	for _, id := range ids {
		if a.IsMember(id) {
			out = append(out, Ref(a, id))
		}
	}
	slices.Sort(out)
	if len(out) > 10 {
		return strings.Join(out[:10], ", ") + fmt.Sprintf(" and %d more", len(out)-10)
	}
	return strings.Join(out, ", ")
}

// CheckWriter returns an error that explains why this peer may not write pins, or nil.
func CheckWriter(a *identity.Authority, self peer.ID) error {
	switch {
	case a.CanWrite(self):
		return nil
	case !a.IsMember(self) && a.EverMember(self):
		return RemovedError(a, self)
	case !a.IsMember(self):
		return pinset.Errorf(pinset.KindUnavailable, "this computer is not a member yet: it is still syncing for the first time").WithHint("%s", pinset.DoStatus)
	}
	return pinset.Errorf(pinset.KindForbidden, "this computer has the role %s and may not change items", a.Role(self)).
		WithHint("ask an admin of the cluster for the role writer")
}

// RemovedError explains to the user of a removed peer how to get back into a cluster.
func RemovedError(a *identity.Authority, self peer.ID) error {
	e := pinset.Errorf(pinset.KindForbidden, "this computer was removed from the cluster")
	if a.MayReturn(self) {
		return e.WithHint("it was offline for too long. It becomes a member again when it can connect to another member. To see the connections: %s", pinset.DoPeers)
	}
	if a.EverMember(self) && !a.IsEntitled(self) && !a.IsEvicted(self) {
		return DroppedError()
	}
	return e.WithHint("a new computer may have replaced it. To save the files that it has, stop pinfold, and run this with its data directory: %s\nTo return with a new invite: %s\nTo leave, or if you did not expect this, see %s",
		pinset.DoGet.With("--all", "--disk", "DIR", "-o", "rescued"), pinset.DoJoin.With(), RemovedGuide)
}

// RemovedGuide is where the user of an evicted peer reads what to do.
var RemovedGuide = pinset.Document("guide/computer-has-died.md#this-computer-was-removed")

// DroppedError explains to a guest who has lost its entitlement how to get back into the cluster.
func DroppedError() error {
	return pinset.Errorf(pinset.KindForbidden, "this computer was a guest, and the member who let it in has lost the right to do so").
		WithHint("an admin can bring it back with %q. Or ask a member for a new invite, and run: %s", pinset.DoPeersConfirm.With("NAME"), pinset.DoJoin.With("NEW-INVITE"))
}

// CheckAdmin returns an error unless this peer is an admin and target is a member.
func CheckAdmin(a *identity.Authority, self, target peer.ID) error {
	switch {
	case !a.IsMember(target):
		return notMember(target)
	case !a.IsMember(self) || a.Role(self) != identity.RoleAdmin:
		return pinset.Errorf(pinset.KindForbidden, "this computer has the role %s; only an admin can do this", a.Role(self)).
			WithHint("ask an admin of the cluster. To see who is an admin: %s. If all admins are gone: %s", pinset.DoPeers, pinset.DoSteward)
	}
	return nil
}

// MirroredMembers returns the members listed in the mirror settings of a member record.
func MirroredMembers(settings []string) []peer.ID {
	var out []peer.ID
	for _, s := range settings {
		if id, err := peer.Decode(s); err == nil {
			out = append(out, id)
		}
	}
	return out
}

// WhyMirrorIdle returns why a member cannot hold extra copies of another member's pins,
// or "".
func WhyMirrorIdle(a *identity.Authority, r identity.Record, setting string) string {
	_, err := peer.Decode(setting)
	switch {
	case a.Role(r.Peer) == identity.RoleObserver:
		return "an observer stores nothing"
	case r.State == identity.Draining:
		return "this member is draining"
	case r.Lent>>20 == 0:
		return "this member lends no disk space"
	case setting == pinset.MirrorAll:
		return ""
	case err != nil:
		return "set by a newer version: update pinfold"
	}
	return ""
}

// Mirrored returns the member that has replaced a mirrored peer, or else that peer's last record.
func Mirrored(a *identity.Authority, id peer.ID) identity.Record {
	for _, m := range a.Members() {
		if m.Replaces == id {
			return m
		}
	}

	m, _ := a.LastRecord(id)
	m.Peer = id
	return m
}

// FindMirror finds the mirror setting for the member that a user names.
func FindMirror(a *identity.Authority, settings []string, text string) (string, error) {
	if slices.Contains(settings, text) {
		return text, nil
	}

	named, _ := Find(a, text) // the member may be gone
	for _, id := range MirroredMembers(settings) {
		if m := Mirrored(a, id); id == named.Peer || m.Peer == named.Peer || m.Name == text {
			return id.String(), nil
		}
	}

	if len(settings) == 0 {
		return "", pinset.NotFound("mirror %q: this computer mirrors no member", text).WithHint("%s", pinset.DoMirrorAdd.With("NAME"))
	}
	return "", pinset.NotFound("mirror %q: this computer does not mirror this member", text).WithHint("%s", pinset.DoMirrorLs)
}

// Offered returns how many bytes a member lends for new pins.
func Offered(a *identity.Authority, r identity.Record) uint64 {
	if r.State != identity.Active || a.Role(r.Peer) == identity.RoleObserver {
		return 0
	}
	return r.Lent
}

// SharedNodes lists the IPFS nodes that several members use together. Members with the
// same node have only one copy of a pin together.
type SharedNodes struct {
	Groups    []SharedNode
	CountedAs map[peer.ID]peer.ID // maps each member that gets no pins to the member that gets them instead
}

// SharedNode is a group of members that use the same IPFS node, and so share a single
// copy of each pin. Normally, only the first member gets pins.
type SharedNode struct {
	Members  []peer.ID
	Unproven bool // no member has proved with the node's key that it owns the node, so all members get pins
}

// Others returns the members that share an IPFS node with the given member.
func (s SharedNodes) Others(id peer.ID) []peer.ID {
	for _, g := range s.Groups {
		if slices.Contains(g.Members, id) {
			return slices.DeleteFunc(slices.Clone(g.Members), func(o peer.ID) bool { return o == id })
		}
	}
	return nil
}

// FindSharedNodes finds the members whose records name the same IPFS node.
func FindSharedNodes(a *identity.Authority) SharedNodes {
	nodes := map[peer.ID][]identity.Record{}
	for _, r := range a.Members() {
		if r.IPFSPeer != "" {
			nodes[r.IPFSPeer] = append(nodes[r.IPFSPeer], r)
		}
	}

	out := SharedNodes{CountedAs: map[peer.ID]peer.ID{}}
	for _, group := range nodes {
		if len(group) < 2 {
			continue
		}
		proven := map[peer.ID]int{}
		for _, r := range group {
			if r.HasValidIPFSProof(a.Founding().ID()) {
				proven[r.Peer] = 1
			}
		}

		slices.SortFunc(group, func(x, y identity.Record) int {
			return cmp.Or(cmp.Compare(proven[y.Peer], proven[x.Peer]), cmp.Compare(Offered(a, y), Offered(a, x)), cmp.Compare(x.Peer, y.Peer))
		})
		g := SharedNode{Unproven: len(proven) == 0}
		for i, r := range group {
			g.Members = append(g.Members, r.Peer)
			if i > 0 && !g.Unproven {
				out.CountedAs[r.Peer] = group[0].Peer
			}
		}
		out.Groups = append(out.Groups, g)
	}

	slices.SortFunc(out.Groups, func(x, y SharedNode) int { return cmp.Compare(x.Members[0], y.Members[0]) })
	return out
}
