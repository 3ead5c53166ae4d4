package epoch

import (
	"slices"

	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Forked returns the blocks of an old epoch that this epoch's snapshot covers by their sequence
// numbers, but perhaps without their changes. That happens if their author was restored, or
// exists twice, and has used the numbers again. Call it after CopyTail.
//
// If epochs were skipped, their tombstones are gone, and such a block looks like one whose
// pins were removed later. Forked then returns only blocks of self, and leaves out the values
// for keys that this epoch has, because the values there can be newer. It never returns changes
// to members, roles or the policy.
func (e *Epoch) Forked(old *Epoch, self peer.ID, skipped bool) (out []blocklog.Checked, err error) {
	known, err := e.knownOf(old)
	if err != nil {
		return nil, err
	}

	first := old.reader.KeptBlocks()
	authors := old.log.AllAuthors()
	included := make([]bool, old.Blocks())
	for pos := old.Blocks(); pos > first; {
		pos--
		m, err := old.log.Meta(pos)
		if err != nil {
			return nil, err
		}

		author := authors[m.Author].ID
		if included[pos] = included[pos] || m.Seq <= known[author]; !included[pos] {
			if included[pos], err = e.hasHad(m); err != nil {
				return nil, err
			}
		}

		for _, parent := range m.Parents {
			included[parent] = included[parent] || included[pos]
		}
		if included[pos] || !e.reader.Covers(author, m.Seq) || skipped && author != self {
			continue
		}

		b, err := old.log.Block(pos)
		if err == nil {
			b, err = e.pinChanges(b, skipped)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, blocklog.Trusted(b))
	}

	slices.Reverse(out)
	return out, nil
}

// knownOf returns for each author a sequence number up to which the snapshot includes every
// block of an old epoch.
func (e *Epoch) knownOf(old *Epoch) (known map[peer.ID]uint64, err error) {
	known = map[peer.ID]uint64{}
	for _, a := range e.reader.Snapshot().Authors {
		id := peer.ID(a.Peer)
		if known[id], err = old.log.KnownUpTo(id, pinset.DeltaSet{Seq: a.Seq, Sum: a.Sum}); err != nil {
			return nil, err
		}
	}
	return known, nil
}

// hasHad reports whether this epoch has a block, or its tombstone.
func (e *Epoch) hasHad(m blocklog.Meta) (bool, error) {
	if pos, err := e.log.Position(m.CID); err != nil || pos >= 0 {
		return pos >= 0, err
	}
	return e.reader.IsDropped(m.CID)
}

// pinChanges returns a copy of a block without changes to members, roles or the policy. If
// onlyNew is set, it also leaves out the values for keys that this epoch has.
func (e *Epoch) pinChanges(b *blocklog.Block, onlyNew bool) (*blocklog.Block, error) {
	isControl := func(el *pb.Element) bool { return identity.IsControl(el.Key) }
	out := *b
	out.Delta = &pb.Delta{Tombstones: slices.DeleteFunc(slices.Clone(b.Delta.Tombstones), isControl)}
	for _, el := range b.Delta.Elements {
		state, err := merge.ReadKeyState(e.db, el.Key)
		if err != nil {
			return nil, err
		}
		if !isControl(el) && (!onlyNew || len(state.Live) == 0) {
			out.Delta.Elements = append(out.Delta.Elements, el)
		}
	}
	return &out, nil
}
