package epoch

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/ipfs/go-ds-crdt/pb"
	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/proto"

	"github.com/pinfold/pinfold/crdtstate/internal/blocklog"
	"github.com/pinfold/pinfold/crdtstate/internal/merge"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Limits for the deltas that joinDeltas makes. They are lower than those of a block.
const (
	maxJoined      = 500
	maxJoinedBytes = 512 << 10
)

// KeepRejected saves the changes of blocks that could not be copied to this epoch.
// NextUnsigned later returns them, so that this peer signs them again.
//
// This peer's signature would give its own rights to the changes. So KeepRejected leaves out the
// control blocks and share links of other authors, and the removals of those who are no writers in this epoch.
func (e *Epoch) KeepRejected(old *Epoch, self peer.ID, rejected []blocklog.Checked) error {
	deltas, err := old.unsigned() // begin with the unsigned deltas of the old epoch
	if err != nil {
		return err
	}

	authority, err := e.Authority()
	if err != nil {
		return err
	}

	for _, c := range rejected {
		if c.IsControl() && c.Author != self {
			continue
		}
		elements, err := old.liveElements(c)
		if err != nil {
			return err
		}
		if c.Author != self {
			elements = slices.DeleteFunc(elements, isShare)
		}

		d := &pb.Delta{Elements: elements}
		if authority.IsWriter(c.Author) {
			d.Tombstones = c.Delta.Tombstones
		}
		deltas = append(deltas, d)
	}
	return e.addUnsigned(deltas)
}

func isShare(el *pb.Element) bool {
	return strings.HasPrefix(el.Key, pinset.RecordKind[any](pinset.ShareKind).Prefix())
}

// KeepUnsent is like KeepRejected, for an old epoch that this peer has given up. It saves the pins
// and records that this peer has set there, if this epoch has never had their blocks.
func (e *Epoch) KeepUnsent(old *Epoch, self peer.ID) error {
	var deltas []*pb.Delta
	for pos := range old.Blocks() {
		m, err := old.log.Meta(pos)
		if err != nil {
			return err
		}
		if old.log.AllAuthors()[m.Author].ID != self || e.reader.Covers(self, m.Seq) {
			continue
		}
		if had, err := e.hasHad(m); err != nil {
			return err
		} else if had {
			continue
		}

		b, err := old.log.Block(pos)
		if err != nil {
			return err
		}
		if b.IsControl() {
			continue
		}

		elements, err := old.liveElements(blocklog.Trusted(b))
		if err != nil {
			return err
		}
		deltas = append(deltas, &pb.Delta{Elements: elements})
	}

	left, err := old.unsigned()
	if err != nil {
		return err
	}
	return e.addUnsigned(append(deltas, left...))
}

func (e *Epoch) unsigned() (deltas []*pb.Delta, err error) {
	err = e.db.Scan([]byte{unsignedKey}, []byte{unsignedKey + 1}, func(_, v []byte) error {
		d := &pb.Delta{}
		deltas = append(deltas, d)
		return proto.Unmarshal(v, d)
	})
	if err != nil {
		return nil, fmt.Errorf("read the changes that the last compaction has left over: %w", err)
	}
	return deltas, nil
}

// addUnsigned saves deltas for NextUnsigned, after those that are there already.
func (e *Epoch) addUnsigned(deltas []*pb.Delta) error {
	first := uint64(0)
	err := e.db.Scan([]byte{unsignedKey}, []byte{unsignedKey + 1}, func(k, _ []byte) error {
		first = binary.BigEndian.Uint64(k[1:]) + 1
		return nil
	})
	if err != nil {
		return err
	}

	for _, d := range deltas {
		if d.Tombstones, err = e.liveTombstones(d.Tombstones); err != nil {
			return err
		}
	}

	var batch store.Batch
	for n, d := range joinDeltas(deltas) {
		raw, err := proto.Marshal(d)
		if err != nil {
			return fmt.Errorf("save a change that the compaction could not copy: %w", err)
		}
		batch.Put(binary.BigEndian.AppendUint64([]byte{unsignedKey}, first+uint64(n)), raw)
	}
	return e.db.Apply(&batch, false)
}

// joinDeltas joins small deltas, so that this peer has to sign fewer. Changes to members,
// roles or the policy stay separate, because later changes may depend on them.
func joinDeltas(deltas []*pb.Delta) []*pb.Delta {
	var out []*pb.Delta

	// These describe the last delta in the result.
	keys := map[string]bool{}
	size := 0
	control := false // whether it has control changes

	for _, d := range deltas {
		changes := slices.Concat(d.Elements, d.Tombstones)
		if len(changes) == 0 {
			continue
		}

		size += proto.Size(d)
		wasControl := control
		control = slices.ContainsFunc(changes, func(c *pb.Element) bool { return identity.IsControl(c.Key) })
		if len(out) == 0 || control || wasControl || len(keys)+len(changes) > maxJoined || size > maxJoinedBytes || slices.ContainsFunc(changes, func(c *pb.Element) bool { return keys[c.Key] }) {
			out = append(out, &pb.Delta{})
			size = proto.Size(d)
			clear(keys)
		}

		last := out[len(out)-1]
		last.Elements = append(last.Elements, d.Elements...)
		last.Tombstones = append(last.Tombstones, d.Tombstones...)
		for _, c := range changes {
			keys[c.Key] = true
		}
	}
	return out
}

// liveElements returns the values of a block that were not removed later.
func (e *Epoch) liveElements(c blocklog.Checked) ([]*pb.Element, error) {
	var out []*pb.Element
	for _, el := range c.Delta.Elements {
		live, err := e.isLive(el.Key, c.CID)
		if err != nil {
			return nil, err
		}
		if live {
			out = append(out, el)
		}
	}
	return out, nil
}

// liveTombstones returns the tombstones for values that this epoch still contains.
func (e *Epoch) liveTombstones(tombstones []*pb.Element) ([]*pb.Element, error) {
	var out []*pb.Element
	for _, t := range tombstones {
		c, err := blocklog.RemovedBlock(t)
		if err != nil {
			return nil, err
		}
		live, err := e.isLive(t.Key, c)
		if err != nil {
			return nil, err
		}
		if live {
			out = append(out, t)
		}
	}
	return out, nil
}

// isLive reports whether a key still has the value that the given block has set.
func (e *Epoch) isLive(key string, block cid.Cid) (bool, error) {
	pos, err := e.reader.Position(block)
	if err != nil || pos < 0 {
		return false, err
	}
	c, err := merge.ReadKeyState(e.db, key)
	return slices.Contains(c.Live, uint64(pos)), err
}

// NextUnsigned returns a delta that this peer must sign again, or nil. The number
// identifies the delta for RemoveUnsigned.
func (e *Epoch) NextUnsigned() (d *pb.Delta, number uint64, err error) {
	err = e.db.Scan([]byte{unsignedKey}, []byte{unsignedKey + 1}, func(k, v []byte) error {
		d = &pb.Delta{}
		number = binary.BigEndian.Uint64(k[1:])
		if err := proto.Unmarshal(v, d); err != nil {
			return err
		}
		return store.ErrStop
	})
	return d, number, err
}

// RemoveUnsigned deletes a delta that NextUnsigned has returned. Call it after this peer
// has signed the changes again.
func (e *Epoch) RemoveUnsigned(number uint64) error {
	var b store.Batch
	b.Delete(binary.BigEndian.AppendUint64([]byte{unsignedKey}, number))
	return e.db.Apply(&b, true)
}

// RaiseSeq makes an author's next sequence number higher than the given one.
func (e *Epoch) RaiseSeq(id peer.ID, seq uint64) error {
	if e.log.Seq(id) >= seq {
		return nil
	}
	var b store.Batch
	e.log.RaiseSeq(&b, id, seq)
	return e.db.Apply(&b, false)
}
