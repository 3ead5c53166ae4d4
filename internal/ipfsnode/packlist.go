package ipfsnode

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/pinset"
)

// The block folder can go back in time with all its files, as when a disk is restored. So the database lists the packs,
// and each of its transactions brings that list up to date. No pin is then newer than the list.

var (
	packsBucket = []byte("packs") // the keys are names, and the values synced lengths in 8 bytes

	// lackingKey is a key in stateBucket. It exists from a change of the packs until the pins have been checked.
	lackingKey = []byte("lacking")
)

func (p *pins) listedPacks() (listed map[string]int64, err error) {
	listed = map[string]int64{}
	err = p.view(func(tx *bolt.Tx) error {
		return tx.Bucket(packsBucket).ForEach(func(name, value []byte) error {
			var length int64
			_, err := binary.Decode(value, binary.BigEndian, &length)
			listed[string(name)] = length
			return err
		})
	})
	return listed, err
}

// listPacks adds the changes of the packs to a transaction.
func (p *pins) listPacks(tx *bolt.Tx) (err error) {
	if p.packs == nil { // the store is not open yet
		return nil
	}
	changes := p.packs.Unrecorded()
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		if changes[name] == 0 {
			err = errors.Join(err, tx.Bucket(packsBucket).Delete([]byte(name)))
		} else {
			err = errors.Join(err, tx.Bucket(packsBucket).Put([]byte(name), binary.BigEndian.AppendUint64(nil, uint64(changes[name]))))
		}
	}
	tx.OnCommit(func() { p.packs.Recorded(changes) })
	return err
}

func (p *pins) recordPacks() error {
	if p.packs == nil || len(p.packs.Unrecorded()) == 0 {
		return nil
	}
	return p.change(func(*bolt.Tx) error { return nil })
}

// noteChangedPacks keeps all copies from counting until checkPins has run. A rebuild can bring dead blocks back.
func (n *Node) noteChangedPacks() error {
	n.cfg.Log.Info("the packs are not as pinfold has left them; it checks its pins", "blocks", n.cfg.Blocks)
	n.isLacking.Store(true)
	return errors.Join(n.checkPinsLater(), n.pins.change(func(tx *bolt.Tx) error {
		return errors.Join(noteUnpin(tx), tx.Bucket(stateBucket).Put(lackingKey, []byte{1}))
	}))
}

// MayLackBlocks reports whether the node confirms no pin until CheckPins has run.
func (n *Node) MayLackBlocks() bool { return n.isLacking.Load() }

// checkPacks returns an error that wraps pinset.ErrDiskAway while the node does not know which pins are whole.
func (n *Node) checkPacks() error {
	if err := n.store.CheckIndex(); err != nil || !n.isLacking.Load() {
		return err
	}
	return pinset.Errorf(pinset.KindUnavailable, "%w: its packs have changed, and pinfold is checking which copies are whole", pinset.ErrDiskAway).
		WithHint("wait, and pinfold continues by itself")
}

// noteDisk is called with the result of each probe. A disk that comes back can be an older copy of itself.
func (n *Node) noteDisk(away error) {
	if away != nil {
		n.wasAway.Store(true)
	} else if n.wasAway.Swap(false) && !n.store.Packs().IsWhole() {
		_ = n.noteChangedPacks() // after an error, the next start finds the same
	}
}
