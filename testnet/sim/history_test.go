package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"

	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// block is a delta, decoded independently of crdtstate as docs/protocol.md describes it.
type block struct {
	cid     cid.Cid
	author  peer.ID
	seq     uint64
	parents []cid.Cid
	delta   *pb.Delta
	raw     []byte
}

const (
	envelopeField = 100    // protobuf field of a delta
	envelopeTail  = 8 + 64 // bytes of the sequence number and the signature
)

var errEnvelope = errors.New("the delta has no envelope")

func readBlock(raw []byte) (b block, err error) {
	sum, err := multihash.Sum(raw, multihash.SHA2_256, -1)
	if err != nil {
		return b, err
	}

	b = block{cid: cid.NewCidV1(cid.DagProtobuf, sum), delta: &pb.Delta{}, raw: raw}
	node, err := merkledag.DecodeProtobuf(raw)
	if err != nil {
		return b, fmt.Errorf("decode delta %s: %w", b.cid, err)
	}

	for _, l := range node.Links() {
		b.parents = append(b.parents, l.Cid)
	}
	if err := proto.Unmarshal(node.Data(), b.delta); err != nil {
		return b, fmt.Errorf("decode delta %s: %w", b.cid, err)
	}

	unknown := b.delta.ProtoReflect().GetUnknown()
	num, _, n := protowire.ConsumeTag(unknown)
	if n < 0 || num != envelopeField {
		return b, errEnvelope
	}

	env, n := protowire.ConsumeBytes(unknown[n:])
	if n < 0 || len(env) < 2 || len(env) != 2+int(env[1])+envelopeTail {
		return b, errEnvelope
	}

	b.author = peer.ID(env[2 : 2+env[1]])
	b.seq = binary.BigEndian.Uint64(env[2+env[1]:])
	return b, nil
}

// history is the deltas of a peer since its last snapshot, in the order of its log.
type history struct {
	blocks    []block
	heads     []cid.Cid
	compacted bool // there are earlier deltas, which the snapshot replaced
}

// readHistory reads all deltas of a peer.
func readHistory(ctx context.Context, s *crdtstate.State) (history, error) {
	h := history{heads: s.Summary().Heads, compacted: s.Epoch() > 0}
	err := s.Send(ctx, h.heads, nil, func(raw []byte) error {
		b, err := readBlock(raw)
		h.blocks = append(h.blocks, b)
		return err
	})
	if err != nil {
		return h, fmt.Errorf("read all deltas: %w", err)
	}
	return h, nil
}

// authored identifies a delta by its author and sequence number.
type authored struct {
	by  peer.ID
	seq uint64
}

// deltaNumbers maps each author and sequence number to a delta.
type deltaNumbers map[authored]cid.Cid

// add adds a delta. It returns an error if another delta has the same author and number.
func (l deltaNumbers) add(b block) error {
	at := authored{b.author, b.seq}
	if other, ok := l[at]; ok && other != b.cid {
		return fmt.Errorf("deltas %s and %s both have number %d of author %s", other, b.cid, b.seq, shortID(b.author))
	}
	l[at] = b.cid
	return nil
}

// announcedDeltas records the deltas that peers have announced. After a crash, a peer must
// not use their numbers again. It is safe for concurrent use.
type announcedDeltas struct {
	mu      sync.Mutex
	numbers deltaNumbers
	err     error // the first number that was used twice
}

func (a *announcedDeltas) add(raw []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	b, err := readBlock(raw)
	if a.numbers == nil {
		a.numbers = make(deltaNumbers)
	}
	if err == nil {
		err = a.numbers.add(b)
	}
	if a.err == nil {
		a.err = err
	}
}

func (a *announcedDeltas) all() (deltaNumbers, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.numbers), a.err
}

// checkOrder checks the graph of deltas. Each delta must come after its parents, must have
// the next number after its author's previous delta below it, and must only write known
// keys. All deltas without children must be heads.
func (h history) checkOrder() error {
	type below = map[peer.ID]uint64 // highest number of each author below a delta
	seen := make(map[cid.Cid]below)
	last := make(below)
	tips := make(map[cid.Cid]bool)
	for _, b := range h.blocks {
		mine := make(below)
		for _, p := range b.parents {
			under, ok := seen[p]
			if !ok && !h.compacted {
				return fmt.Errorf("delta %s comes before its parent %s", b.cid, p)
			}
			for who, seq := range under {
				mine[who] = max(mine[who], seq)
			}
			delete(tips, p)
		}

		if gap := b.seq - mine[b.author]; b.seq <= last[b.author] || (gap != 1 && !h.compacted) {
			return fmt.Errorf("delta %s has number %d of %s, but the last one below it has %d, and the last one in the log %d", b.cid, b.seq, shortID(b.author), mine[b.author], last[b.author])
		}
		if err := checkKeys(b.delta); err != nil {
			return fmt.Errorf("delta %s: %w", b.cid, err)
		}

		mine[b.author] = b.seq
		last[b.author] = b.seq
		seen[b.cid] = mine
		tips[b.cid] = true
	}

	for _, head := range h.heads {
		if !tips[head] && !h.compacted {
			return fmt.Errorf("head %s has a child", head)
		}
		delete(tips, head)
	}

	if len(tips) > 0 {
		return fmt.Errorf("%d deltas without children are not heads", len(tips))
	}
	return nil
}

// checkKeys checks that a delta only writes pins and member records.
func checkKeys(d *pb.Delta) error {
	for _, list := range [][]*pb.Element{d.Elements, d.Tombstones} {
		for _, e := range list {
			if _, _, err := pinset.ParseKey(e.Key); err != nil && !identity.IsControl(e.Key) {
				return fmt.Errorf("unknown key %q", e.Key)
			}
		}
	}
	return nil
}

// checkHeads checks that there are at most as many heads as writers, and that members wrote
// them. A snapshot has no author.
func (h history) checkHeads(a *identity.Authority, writers int) error {
	if len(h.heads) > writers {
		return fmt.Errorf("%d heads of %d writers", len(h.heads), writers)
	}
	heads := make(map[cid.Cid]bool)
	for _, c := range h.heads {
		heads[c] = true
	}

	for _, b := range h.blocks {
		if heads[b.cid] && !a.IsMember(b.author) {
			return fmt.Errorf("head %s is by %s, which is not a member", b.cid, shortID(b.author))
		}
	}
	return nil
}

// shuffled returns the deltas in a random order, each after its parents.
func (h history) shuffled(random *rand.Rand) []block {
	parents := make([]int, len(h.blocks))
	children := make(map[cid.Cid][]int)
	at := make(map[cid.Cid]bool, len(h.blocks))
	for i, b := range h.blocks {
		at[b.cid] = true
		for _, p := range b.parents {
			if at[p] {
				parents[i]++
				children[p] = append(children[p], i)
			}
		}
	}

	var free []int
	for i, n := range parents {
		if n == 0 {
			free = append(free, i)
		}
	}

	out := make([]block, 0, len(h.blocks))
	for len(free) > 0 {
		k := random.IntN(len(free))
		b := h.blocks[free[k]]
		free[k] = free[len(free)-1]
		free = free[:len(free)-1]
		out = append(out, b)
		for _, i := range children[b.cid] {
			parents[i]--
			if parents[i] == 0 {
				free = append(free, i)
			}
		}
	}
	return out
}
