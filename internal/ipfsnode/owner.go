package ipfsnode

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/gofrs/flock"
	"github.com/ipfs/go-cid"
	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/dag/blockdir"
	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// The block folder can outlive the node's database, or be newer than it. So the folder has an owner file
// and its own list of the pins. Only if both fit the database, the node knows that
// blocks without a pin are garbage. Otherwise, they become unlisted data; see unlisted.go.

// folder is what the node knows about the owner file and the list in its block folder.
type folder struct {
	lock  *flock.Flock
	start string // see blockdir.Owner; "" until the node owns the folder

	mu       sync.RWMutex // held for reading while a pin changes, and for writing while the list is replaced
	compact  int64        // size of the list in bytes when it was last replaced
	outdated atomic.Bool  // whether the list lacks a change
}

// folderKey is the key of the folderRecord in stateBucket.
var folderKey = []byte("folder")

// folderRecord is what the database expects of the block folder.
type folderRecord struct {
	Peer     string // see Config.Peer
	Start    string
	Previous string   // the start before Start, which stays in the owner file if the node crashes while it starts
	Earlier  []string // the starts before these, the latest first
	Closed   bool     // whether the node was closed with an up-to-date list, of ListSize bytes
	ListSize int64
	Compact  int64  // see folder.compact
	Shards   string // result of store.Fingerprint when the node was closed
}

// starts returns the value of Earlier for the next record.
func (r folderRecord) starts() []string {
	const most = 100
	if r.Start == "" {
		return nil
	}
	return append([]string{r.Start}, r.Earlier[:min(len(r.Earlier), most-1)]...)
}

// lockFolder keeps other nodes out of the block folder, which must exist.
func (n *Node) lockFolder() error {
	n.folder.lock = flock.New(filepath.Join(n.cfg.Blocks, blockdir.LockFile))
	locked, err := n.folder.lock.TryLock()
	if err != nil || locked {
		return nil // some file systems have no locks; there, only CheckOwnerFile notices another node
	}
	other, _ := blockdir.ReadOwnerFile(n.cfg.Blocks) // without an owner file, the message lacks the directory
	return pinset.Errorf(pinset.KindConflict, "another pinfold is using the blocks in %s: the one with the IPFS node in %s", n.cfg.Blocks, other.Dir).
		WithHint("stop that pinfold, or set ipfs.path to another folder, which can be on the same disk")
}

// ownFolder compares the block folder with the database, and then marks it as this node's.
func (n *Node) ownFolder() error {
	last := n.pins.folderRecord()
	if last.Peer != "" && last.Peer != n.cfg.Peer {
		if err := n.pins.disownPins(); err != nil {
			return err
		}
	}

	owner, _ := blockdir.ReadOwnerFile(n.cfg.Blocks) // a missing or damaged owner file fits no database
	isOurs := owner.Start != "" && (owner.Start == last.Start || owner.Start == last.Previous)
	isOlder := n.store.Packs().IsBehind() || !isOurs && slices.Contains(last.Earlier, owner.Start)
	if err := n.compareList(isOurs, isOlder); err != nil { // also after a clean stop, because damage can make pins vanish without an error
		return err
	}
	if !isOurs || !last.Closed || last.ListSize != blockdir.ListSize(n.cfg.Blocks) {
		n.folder.outdated.Store(true)
	}
	if err := n.noticeNewBlocks(last); err != nil {
		return err
	}

	start := rand.Text()
	if err := n.pins.saveFolderRecord(folderRecord{Peer: n.cfg.Peer, Start: start, Previous: owner.Start, Earlier: last.starts()}); err != nil {
		return err
	}
	if err := blockdir.WriteOwnerFile(n.cfg.Blocks, blockdir.Owner{Member: n.cfg.Member, Peer: n.cfg.Peer, Dir: n.cfg.Dir, Start: start}); err != nil {
		return store.DiskError(n.cfg.Blocks, err)
	}

	n.folder.start = start
	n.folder.compact = last.Compact
	if err := n.renewList(); err != nil { // a nearly full disk must not keep the node from starting
		n.cfg.Log.Warn("cannot write the list of pins next to the blocks, will retry", "err", err)
	}
	return nil
}

// noticeNewBlocks orders a search if somebody has changed the blocks since the node was closed.
func (n *Node) noticeNewBlocks(last folderRecord) error {
	if last.Shards == "" || !n.store.HasBlocks() || last.Shards == n.store.Fingerprint() {
		return nil
	}
	n.cfg.Log.Info("the blocks have changed while pinfold was stopped; it keeps all of them", "blocks", n.cfg.Blocks)
	return errors.Join(n.pins.orderSearch(), n.checkPinsLater())
}

// staleKey is a key in stateBucket. It exists while Stale reports true.
var staleKey = []byte("stale")

// Stale reports whether the block folder has been used without this data directory, for example
// because the directory comes from a backup. That lasts until ForgetStale, also after a restart.
func (n *Node) Stale() bool { return n.pins.has(staleKey) }

// CheckPins finds the pins whose blocks are missing. Call it on a node that is Stale or MayLackBlocks before anybody counts
// its copies, because Run does that only later. It reads the structure of all pins.
func (n *Node) CheckPins(ctx context.Context) error {
	n.cfg.Log.Info("checking which pins still have all their blocks; this can take some minutes")
	return n.checkPins(ctx)
}

// ForgetStale makes Stale report false.
func (n *Node) ForgetStale() error {
	return n.pins.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Delete(staleKey) })
}

func (p *pins) markStale() error {
	return p.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(staleKey, []byte{1}) })
}

// compareList records the pins that only the block folder lists as found. Unless the folder is
// what the database expects, it also orders a search for blocks that no pin lists. A folder that isOlder than
// the database does not make that Stale.
func (n *Node) compareList(isOurs, isOlder bool) error {
	if !n.store.HasBlocks() {
		return nil
	}
	unknown := map[cid.Cid]pinRecord{}
	var listErr error
	err := n.pins.view(func(tx *bolt.Tx) error {
		listErr = blockdir.ReadList(n.cfg.Blocks, func(l blockdir.Line) {
			if l.Removed || batch.IsRoot(l.CID) || isRecorded(tx, l.CID) {
				delete(unknown, l.CID)
			} else {
				unknown[l.CID] = pinRecord{cid: l.CID, mode: l.Mode, name: l.Name}
			}
		})
		return nil
	})
	if fits := isOurs && listErr == nil && len(unknown) == 0; err != nil || fits {
		return err
	}

	n.cfg.Log.Info("the blocks do not fit the list of pins in the data directory; pinfold keeps all of them", "blocks", n.cfg.Blocks)
	if err = n.pins.orderSearch(); err == nil && !isOlder {
		err = n.pins.markStale()
	}
	if err != nil {
		return err
	}
	return errors.Join(n.pins.addUnlisted(unknown), n.checkPinsLater())
}

// CheckOwnerFile returns an error unless the block folder still has the owner file that this node gave it.
func (n *Node) CheckOwnerFile() error {
	owner, err := blockdir.ReadOwnerFile(n.cfg.Blocks)
	if err != nil {
		return pinset.Errorf(pinset.KindUnavailable, "read the owner file of the blocks: %w", err).WithHint("check that the disk is mounted, and restart pinfold")
	}
	if owner.Start != n.folder.start {
		return pinset.Errorf(pinset.KindUnavailable, "the IPFS node in %s has used the blocks in %s since this one started", owner.Dir, n.cfg.Blocks).
			WithHint("stop the other pinfold, and restart this one")
	}
	return nil
}

// closeFolder records the size of the list, so that the next start need not replace it.
func (n *Node) closeFolder() error {
	f := &n.folder
	if f.start == "" || f.outdated.Load() {
		return nil
	}
	err := n.pins.saveFolderRecord(folderRecord{Peer: n.cfg.Peer, Start: f.start, Earlier: n.pins.folderRecord().Earlier, Closed: true, ListSize: blockdir.ListSize(n.cfg.Blocks), Compact: f.compact, Shards: n.store.Fingerprint()})
	if store.IsDiskError(err) {
		return nil // the next start replaces the list
	}
	return err
}

// listLine adds a line to the list in the block folder. A full disk must not keep a pin from being
// removed, so after an error, the list is written again later. n.folder.mu must be held.
func (n *Node) listLine(l blockdir.Line) {
	if blockdir.AppendLine(n.cfg.Blocks, l) != nil {
		n.folder.outdated.Store(true)
	}
}

// renewList replaces the list in the block folder if it lacks a change, or has doubled in size.
func (n *Node) renewList() error {
	const leastGrowth = 1 << 20
	f := &n.folder
	if !f.outdated.Load() && blockdir.ListSize(n.cfg.Blocks) <= 2*f.compact+leastGrowth {
		return nil
	}
	if err := n.CheckOwnerFile(); err != nil {
		return err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if err := blockdir.WriteList(n.cfg.Blocks, n.pins.lines()); err != nil {
		return err
	}

	f.compact = blockdir.ListSize(n.cfg.Blocks)
	f.outdated.Store(false)
	return nil
}

// lines yields the list for the block folder: the unlisted data, and then the pins.
func (p *pins) lines() iter.Seq2[blockdir.Line, error] {
	return func(yield func(blockdir.Line, error) bool) {
		for _, bucket := range [][]byte{unlistedBucket, pinsBucket} {
			for r, err := range p.allIn(context.Background(), bucket) {
				if !yield(p.lineOf(r), err) {
					return
				}
			}
		}
	}
}

// folderRecord returns the zero value if the record is missing or damaged.
func (p *pins) folderRecord() (r folderRecord) {
	if p.view(func(tx *bolt.Tx) error { return json.Unmarshal(tx.Bucket(stateBucket).Get(folderKey), &r) }) != nil {
		return folderRecord{}
	}
	return r
}

func (p *pins) saveFolderRecord(r folderRecord) error {
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode the record of the block folder: %w", err)
	}
	return p.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(folderKey, value) })
}
