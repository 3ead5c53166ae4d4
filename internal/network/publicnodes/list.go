// Package publicnodes remembers nodes of the public IPFS network, so that a peer finds this
// network again when its bootstrap nodes are gone.
//
// Beside the configured nodes, a List has proven nodes, which this peer has dialed itself, and
// hints, which others have named. A proven node loses its place only by missing dials. So
// strangers can take free places, but cannot push out a node that works.
package publicnodes

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync"

	dht "github.com/libp2p/go-libp2p-kad-dht"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/network/publicaddr"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

const (
	maxProven = 64
	maxNew    = 16 // proven nodes that one search may add
	maxMissed = 3  // dials that a proven node may miss in a row while other nodes answer

	// MaxHints is the number of hints that a List keeps from each Source.
	MaxHints = 8
)

// Source says who has named a hint. No source can push out the hints of another one.
type Source string

// The sources of hints.
const (
	FromInvite Source = "invite"
	FromMember Source = "member" // the proven nodes of another member
	FromRelays Source = "relays" // the relays in the addresses of members
	FromKubo   Source = "kubo"
)

var sources = []Source{FromInvite, FromMember, FromRelays, FromKubo}

// List contains the nodes through which a peer enters the public network. It is safe for
// concurrent use. A nil List stands for a peer that stays out of this network: it takes no hints,
// names no nodes, and must not be used to connect.
type List struct {
	path       string
	configured []peer.AddrInfo
	log        *slog.Logger

	mu       sync.Mutex
	memory   memory
	saved    []byte // content of the file
	answered bool   // whether a node has answered in the latest call of Connect
}

// memory is the content of the file. Each address ends with the ID of its node.
type memory struct {
	Origin []string                  `json:"origin"` // see originOf
	Latest peer.ID                   `json:"latest,omitempty"`
	Proven []provenNode              `json:"proven,omitempty"` // the oldest comes first
	Hints  map[Source][]ma.Multiaddr `json:"hints,omitempty"`  // the latest comes first
}

type provenNode struct {
	Addr   ma.Multiaddr `json:"addr"`
	Missed int          `json:"missed,omitempty"`
}

// New returns a List that is not saved, or nil if no node is configured.
func New(configured ...peer.AddrInfo) *List { return Open("", configured, nil) }

// maxFileSize is far above the size of a full list, in bytes.
const maxFileSize = 256 << 10

// Open returns the List that is saved in a file, or nil if no node is configured. It ignores a
// file that is missing or damaged, or that belongs to other configured nodes.
func Open(path string, configured []peer.AddrInfo, log *slog.Logger) *List {
	if len(configured) == 0 {
		return nil
	}
	l := &List{path: path, configured: configured, log: log}
	l.memory = memory{Origin: originOf(configured), Hints: map[Source][]ma.Multiaddr{}}

	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxFileSize {
		return l
	}

	var old memory
	raw, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(raw, &old) != nil {
		return l
	}
	if !slices.ContainsFunc(old.Origin, func(o string) bool { return slices.Contains(l.memory.Origin, o) }) {
		return l // the user has replaced all nodes, perhaps with those of a private network
	}

	l.saved = raw
	l.memory.Latest = old.Latest
	for _, n := range old.Proven {
		l.prove(n)
	}
	for _, from := range sources {
		l.hint(from, old.Hints[from])
	}
	return l
}

// originOf names the configured nodes. All default nodes have the same name, so that a release
// can replace them.
func originOf(configured []peer.AddrInfo) (names []string) {
	for _, p := range configured {
		name := p.ID.String()
		if slices.ContainsFunc(dht.DefaultBootstrapPeers, func(a ma.Multiaddr) bool { return idOf(a) == p.ID }) {
			name = "default"
		}
		names = append(names, name)
	}
	return slices.Compact(names)
}

// save writes the file if its content has changed. l.mu must be held.
func (l *List) save() {
	raw, err := json.Marshal(l.memory)
	if l.path == "" || bytes.Equal(raw, l.saved) {
		return
	}
	if err == nil {
		err = disk.WriteFile(l.path, raw)
	}
	if err != nil { // the List still works, and the next change tries again
		l.log.Debug("cannot save the known nodes of the public IPFS network", "err", err)
		return
	}
	l.saved = raw
}

// Prove gives free places to nodes that have answered in one search. The caller must have dialed
// each of them at the given address, which ends with the node's ID.
func (l *List) Prove(addrs []ma.Multiaddr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := len(l.memory.Proven) + maxNew
	for _, a := range addrs {
		if len(l.memory.Proven) < limit {
			l.prove(provenNode{Addr: a})
		}
	}
	l.save()
}

// prove adds a node, unless it or another node of its subnet has a place. A known node that has
// moved gets its new address. l.mu must be held.
func (l *List) prove(n provenNode) {
	subnet, ok := subnetOf(n.Addr)
	if !ok || l.isConfigured(idOf(n.Addr)) {
		return
	}

	proven := l.memory.Proven
	known := slices.IndexFunc(proven, func(o provenNode) bool { return idOf(o.Addr) == idOf(n.Addr) })
	neighbor := slices.IndexFunc(proven, func(o provenNode) bool {
		other, _ := subnetOf(o.Addr)
		return other == subnet
	})
	switch {
	case neighbor >= 0 && neighbor != known:
	case known >= 0:
		proven[known] = n
	case len(proven) < maxProven:
		l.memory.Proven = append(proven, n)
	}
}

// Hint remembers nodes that somebody has named. It takes only public addresses that end with the
// ID of a node. They push out older hints from the same source, but never a proven node.
func (l *List) Hint(from Source, addrs []ma.Multiaddr) {
	if l == nil || len(addrs) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hint(from, addrs)
	l.save()
}

// hint must be called with l.mu held.
func (l *List) hint(from Source, addrs []ma.Multiaddr) {
	var hints []ma.Multiaddr
	for _, a := range slices.Concat(addrs, l.memory.Hints[from]) {
		if _, ok := subnetOf(a); ok && len(hints) < MaxHints && !slices.ContainsFunc(hints, a.Equal) {
			hints = append(hints, a)
		}
	}
	if len(hints) > 0 {
		l.memory.Hints[from] = hints
	}
}

// NeedsHints reports whether no node has answered in the latest call of Connect, or there has been
// no such call.
func (l *List) NeedsHints() bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.answered
}

// Proven returns the addresses of up to count random proven nodes, other than the given ones. It
// prefers nodes that have missed no dial.
func (l *List) Proven(count int, except ...peer.ID) (addrs []ma.Multiaddr) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	nodes := shuffled(l.memory.Proven)
	slices.SortStableFunc(nodes, func(a, b provenNode) int { return a.Missed - b.Missed })

	for _, n := range nodes {
		if len(addrs) < count && !slices.Contains(except, idOf(n.Addr)) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

func (l *List) isConfigured(id peer.ID) bool {
	return slices.ContainsFunc(l.configured, func(p peer.AddrInfo) bool { return p.ID == id })
}

func idOf(a ma.Multiaddr) peer.ID {
	_, id := peer.SplitAddr(a)
	return id
}

// subnetOf returns the /16 (IPv6: /32) of a node's address. The result ok is false unless the
// address consists of a public IP address, a port for TCP or QUIC, and an ID. So nobody can make
// this peer dial into its own home.
func subnetOf(a ma.Multiaddr) (subnet netip.Prefix, ok bool) {
	at, id := peer.SplitAddr(a)
	isTCP := len(at) == 2 && at[1].Code() == ma.P_TCP
	isQUIC := len(at) == 3 && at[1].Code() == ma.P_UDP && at[2].Code() == ma.P_QUIC_V1
	if id == "" || !isTCP && !isQUIC || !publicaddr.Is(at) {
		return subnet, false
	}

	ip, err := netip.ParseAddr(at[0].Value())
	switch code := at[0].Code(); {
	case err == nil && code == ma.P_IP4:
		return netip.PrefixFrom(ip, 16).Masked(), true
	case err == nil && code == ma.P_IP6:
		return netip.PrefixFrom(ip, 32).Masked(), true
	}
	return subnet, false
}

func shuffled[T any](list []T) []T {
	out := slices.Clone(list)
	rand.Shuffle(len(out), func(i, j int) { out[i], out[j] = out[j], out[i] })
	return out
}
