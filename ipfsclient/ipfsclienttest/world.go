package ipfsclienttest

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// World is a network of fake nodes that can connect to each other.
type World struct {
	// SimulatedDAG returns the size of the simulated DAG with the given CID, or false if
	// there is no such DAG. Every node can fetch simulated DAGs. The function must be safe
	// for concurrent use. Tests set it before they create the first node, or leave it nil.
	SimulatedDAG func(cid.Cid) (pinset.Progress, bool)

	// If Open is true, all nodes are always connected to each other.
	Open bool

	mu      sync.Mutex
	nodes   map[peer.ID]*Fake
	links   map[[2]peer.ID]bool
	apart   []*Fake       // nodes that Divide has cut off
	changed chan struct{} // closed and replaced whenever a node gets new blocks or new connections
}

// Everything is a function that tests can use as World.SimulatedDAG. It makes every CID
// the root of a simulated DAG with one block of 1 KiB.
func Everything(cid.Cid) (pinset.Progress, bool) {
	return pinset.Progress{Blocks: 1, Bytes: 1024}, true
}

// CID returns a different CID for each number. The CIDs have version 1 and codec raw, and
// no node has their data.
func CID(n uint64) cid.Cid {
	h := sha256.Sum256(Data(n))
	mh, err := multihash.Encode(h[:], multihash.SHA2_256)
	if err != nil {
		panic(err) // cannot happen, because the hash function is always available
	}
	return cid.NewCidV1(cid.Raw, mh)
}

// Node creates a node with the default configuration.
func (w *World) Node() *Fake { return w.NodeWith(Config{}) }

// NodeWith creates a node with the given configuration. If World.Open is false, the node
// has no connections yet.
func (w *World) NodeWith(cfg Config) *Fake {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.nodes == nil {
		w.nodes = map[peer.ID]*Fake{}
		w.links = map[[2]peer.ID]bool{}
		w.changed = make(chan struct{})
	}

	n := len(w.nodes) + 1
	if cfg.ID == "" {
		cfg.ID = testID(n)
	}

	cfg.number = n
	f := newFake(w, cfg, fmt.Sprintf("/ip4/10.%d.%d.%d/tcp/4001", n>>16, n>>8&255, n&255))
	w.nodes[cfg.ID] = f
	return f
}

func testID(n int) peer.ID {
	id, err := peer.IDFromPrivateKey(testKey(n))
	if err != nil {
		panic(err)
	}
	return id
}

func testKey(n int) crypto.PrivKey {
	seed := sha256.Sum256(fmt.Appendf(nil, "pinfold test node %d", n))
	key, err := crypto.UnmarshalEd25519PrivateKey(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		panic(err) // cannot happen, because the key has the right length
	}
	return key
}

func link(a, b peer.ID) [2]peer.ID { return [2]peer.ID{min(a, b), max(a, b)} }

func (w *World) connect(a *Fake, to peer.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	other := w.nodes[to]
	if other == nil || other.stopped() {
		return false
	}
	w.links[link(a.id, to)] = true
	w.wakeFetches()
	return true
}

// Divide keeps the given nodes from exchanging blocks with all others, and ends an earlier partition.
func (w *World) Divide(nodes ...*Fake) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.apart = nodes
	w.wakeFetches()
}

// wakeFetches makes all waiting fetches search for their block again. w.mu must be held.
func (w *World) wakeFetches() {
	close(w.changed)
	w.changed = make(chan struct{})
}

// find searches for a block on all nodes that are connected to the given node. If no node
// has the block, the channel closes when it is time to search again.
func (w *World) find(n *Fake, c cid.Cid) (blocks.Block, <-chan struct{}) {
	w.mu.Lock()
	changed := w.changed
	var reach []*Fake
	for id, other := range w.nodes {
		isOnSameSide := slices.Contains(w.apart, n) == slices.Contains(w.apart, other)
		isLinked := w.Open || w.links[link(n.id, id)]
		if other != n && isOnSameSide && isLinked {
			reach = append(reach, other)
		}
	}

	w.mu.Unlock()
	for _, other := range reach {
		if other.stopped() {
			continue
		}
		if b, err := other.local(c); err == nil {
			return b, nil
		}
	}
	return nil, changed
}

func (w *World) simulatedDAG(c cid.Cid) (pinset.Progress, bool) {
	if w.SimulatedDAG == nil {
		return pinset.Progress{}, false
	}
	return w.SimulatedDAG(c)
}

func (w *World) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wakeFetches()
}

// Data returns the block whose CID is CID(n).
func Data(n uint64) []byte { return binary.BigEndian.AppendUint64([]byte("pinfold test"), n) }
