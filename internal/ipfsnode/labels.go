package ipfsnode

import (
	"context"
	"strings"

	"github.com/ipfs/go-cid"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/pinset"
)

// The name of a pin on the node never changes, and an add chooses it before the item has a name.
// So a pin can have a label, which stands for its name in the list next to the blocks.

// Label records the names that items have in the cluster. It ignores CIDs that pinfold has not
// pinned on this node.
func (n *Node) Label(_ context.Context, names map[cid.Cid]string) error {
	n.folder.mu.RLock()
	defer n.folder.mu.RUnlock()
	var changed []blockdir.Line
	err := n.pins.view(func(tx *bolt.Tx) error {
		changed = relabelled(tx, names)
		return nil
	})
	if err != nil || len(changed) == 0 {
		return err
	}

	return n.pins.change(func(tx *bolt.Tx) error {
		for _, l := range relabelled(tx, names) {
			if err := tx.Bucket(labelsBucket).Put(l.CID.Bytes(), []byte(l.Name)); err != nil {
				return err
			}
			n.listLine(l)
		}
		return nil
	})
}

// relabelled returns the new lines of those pins that are listed under another name.
func relabelled(tx *bolt.Tx, names map[cid.Cid]string) (changed []blockdir.Line) {
	for c, name := range names {
		for _, c := range versionsOf(c) {
			r, err := readPin(tx, c)
			if err != nil {
				continue
			}
			l := r.line(tx)
			if old, isPinfolds := pinset.NameInCluster(l.Name); isPinfolds && old != name {
				l.Name = strings.TrimSuffix(l.Name, old) + name
				changed = append(changed, l)
			}
		}
	}
	return changed
}

// versionsOf returns a CID as version 1, and as version 0 if that exists.
func versionsOf(c cid.Cid) []cid.Cid {
	v0, err := cid.Cast(c.Hash())
	if err != nil || v0.Version() != 0 || c.Type() != cid.DagProtobuf {
		return []cid.Cid{pinset.V1(c)}
	}
	return []cid.Cid{pinset.V1(c), v0}
}

// LabelOf returns the last name that Label has recorded for a pin, or "".
func (n *Node) LabelOf(c cid.Cid) string {
	name, _ := pinset.NameInCluster(n.pins.lineOf(pinRecord{cid: c}).Name)
	return name
}

// line returns the line of a pin in the list next to the blocks.
func (r pinRecord) line(tx *bolt.Tx) blockdir.Line {
	l := blockdir.Line{CID: r.cid, Name: r.name, Mode: r.mode}
	if label := tx.Bucket(labelsBucket).Get(r.cid.Bytes()); label != nil {
		l.Name = string(label)
	}
	return l
}

func (p *pins) lineOf(r pinRecord) blockdir.Line {
	l := blockdir.Line{CID: r.cid, Name: r.name, Mode: r.mode}
	_ = p.view(func(tx *bolt.Tx) error { // fails only after Close or damage
		l = r.line(tx)
		return nil
	})
	return l
}
