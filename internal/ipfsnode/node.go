package ipfsnode

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/ipfs/boxo/ipns"
	"github.com/ipfs/boxo/namesys"
	"github.com/ipfs/boxo/routing/offline"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	dssync "github.com/ipfs/go-datastore/sync"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/routing"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/internal/ipfsnode/store"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/pinset"
)

// Config contains the settings of a Node.
type Config struct {
	Dir        string                              // directory with the node's data; only one process at a time can use it
	Blocks     string                              // directory with the blocks; its parent directory must exist
	Member     string                              // name of the member, for the owner file in Blocks
	Peer       string                              // peer ID of the member; if it changes, all pins become unlisted data
	Listen     []ma.Multiaddr                      // TCP and QUIC addresses to listen on; if empty, other nodes cannot connect to this one
	StorageMax func() uint64                       // returns how many bytes of the disk all blocks may take; called before each new block is stored
	KeepFree   uint64                              // disk space in bytes that must stay free for other programs
	SendRate   uint64                              // limit for sending blocks, in bytes per second; 0 means no limit
	FetchRate  uint64                              // limit for fetching blocks, in bytes per second; 0 means no limit
	Allowed    func(peer.ID) bool                  // reports whether a peer may receive blocks; must return quickly
	Nodes      *publicnodes.List                   // nodes of the public IPFS network; if nil, the node does not use this network
	Delegated  []string                            // URLs of delegated routers, which are asked for providers in addition to the DHT; not used if Nodes is nil
	Records    ds.Batching                         // stores DHT records and the state of the announcements; needed unless Nodes is nil
	Public     func() bool                         // reports whether all peers may receive blocks, whatever Allowed returns; must return quickly
	Offers     func(context.Context, cid.Cid) bool // reports whether Public applies to a block on disk; if nil, it applies to all
	Announces  func(context.Context, cid.Cid) bool // reports whether a pin's announcements are renewed; if nil, all are
	Isolated   bool                                // have connections only with peers that Allowed accepts; Nodes must be nil
	Agent      string                              // libp2p agent version that other nodes see
	PortMap    bool                                // ask the router to forward the node's ports, so that nodes on the Internet can connect
	BlockLost  func(cid.Cid)                       // called when a block is damaged or unreadable; must return quickly; may be nil
	Tracker    Tracker                             // may be nil
	Privacy    Privacy                             // if nil, only a context can keep strangers from being asked; see pinset.MembersOnly
	Log        *slog.Logger

	FewConnections bool          // keep fewer connections to strangers, for a weak router
	FS             vfs.FS        // for the packs; nil for the real disk
	FreeingTime    time.Duration // see packs.Config
}

// Tracker decides what the node pins.
type Tracker interface {
	// MakeRoom is called when data from a user has reached StorageMax or KeepFree. It can unpin
	// data, which is then collected.
	MakeRoom(ctx context.Context)
	// LacksRoom reports whether the tracker holds data back for lack of space.
	LacksRoom() bool
	// CountsGarbage reports whether the tracker counts the node's garbage as used space.
	CountsGarbage() bool
	// BeforeGC pins what must outlast a garbage collection that can wait.
	BeforeGC(ctx context.Context) error
	// PinsLost is called when pins have lost blocks, so that the tracker can pin them again.
	PinsLost()
}

// Node is an IPFS node. All methods are safe for concurrent use until Close.
type Node struct {
	cfg   Config
	store *store.Store
	pins  *pins
	swarm *swarm
	dag   ipld.DAGService // reads blocks from disk, and fetches missing ones from other nodes
	names namesys.NameSystem

	records routing.ValueStore // IPNS records

	announcer *announcer // nil if the node does not use the public network

	folder    folder
	searching chan struct{} // held while searchUnlisted runs

	blockage atomic.Pointer[blockage] // nil unless a pin had a gap at the last garbage collection

	isLacking atomic.Bool // see lackingKey
	wasAway   atomic.Bool // see noteDisk
	isPruned  atomic.Bool // whether pruneUnlisted has run since the start and the last repair

	unconverted atomic.Uint64 // size of the block files when their conversion began, or 0 while none runs

	damage  damage
	autoGC  autoGC
	garbage atomic.Uint64 // number of events that could have left garbage: removed pins, changes of the MFS, and failed adds and pins
	mfsLock chan struct{} // held while the MFS is changed

	collecting logs.Retry // logs the results of garbage collections
}

// New opens or creates a node, and starts to listen. The caller must also call Run.
func New(cfg Config) (n *Node, err error) {
	if cfg.Isolated && cfg.usesPublicNetwork() {
		return nil, errors.New("an isolated IPFS node cannot use the public network")
	}
	cfg.Log = cfg.Log.With("component", "ipfsnode")
	n = &Node{cfg: cfg, mfsLock: make(chan struct{}, 1), searching: make(chan struct{}, 1)}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.Close())
			n = nil
		}
	}()

	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return n, fmt.Errorf("create directory of the IPFS node: %w", err)
	}
	if n.pins, err = n.openOrRebuildPins(); err != nil {
		return n, pinset.Errorf(pinset.KindUnavailable, "open the list of pins in %s: %w", cfg.Dir, err).WithOpenHint("check the disk")
	}

	key, err := loadKey(filepath.Join(cfg.Dir, "key"))
	if err != nil {
		return n, fmt.Errorf("load key of the IPFS node: %w", err)
	}
	if err := n.checkBlocks(); err != nil {
		return n, err
	}

	if err := os.MkdirAll(cfg.Blocks, 0o700); err != nil {
		return n, store.DiskError(cfg.Blocks, fmt.Errorf("create block directory: %w", err))
	}
	if err := n.lockFolder(); err != nil {
		return n, err
	}

	listed, err := n.pins.listedPacks()
	if err != nil {
		return n, err
	}
	n.isLacking.Store(n.pins.has(lackingKey))
	n.store, err = store.Open(store.Config{
		Dir: cfg.Blocks, PinsFile: n.pins.db.Path(), Limit: cfg.StorageMax, KeepFree: cfg.KeepFree, FS: cfg.FS,
		OnNewBlock: func(ctx context.Context, b blocks.Block) { n.swarm.notifyNewBlock(ctx, b) },
		OnDamaged:  n.recordDamage, MakeSpace: n.makeSpaceForBlock, FreeingTime: cfg.FreeingTime,
		Listed: listed, Record: n.pins.recordPacks, OnChanged: n.noteChangedPacks, OnForeign: n.pins.orderSearch,
	})
	if err != nil {
		return n, err
	}
	n.pins.packs = n.store.Packs()
	if err := n.ownFolder(); err != nil {
		return n, err
	}

	n.store.SetOwnerCheck(n.checkOwner)
	if n.swarm, err = newSwarm(cfg, key, n.store); err != nil {
		return n, fmt.Errorf("start network of the IPFS node: %w", err)
	}

	n.dag = n.swarm.dag
	if cfg.usesPublicNetwork() {
		n.announcer = newAnnouncer(n)
	}

	n.records = offline.NewOfflineRouter(dssync.MutexWrap(ds.NewMapDatastore()), ipns.Validator{})
	if n.swarm.dht != nil {
		n.records = n.swarm.dht
	}
	if n.names, err = namesys.NewNameSystem(n.records); err != nil {
		return n, fmt.Errorf("start name system of the IPFS node: %w", err)
	}
	return n, nil
}

// checkBlocks returns an error if the blocks are on a disk that is not mounted. Without
// this check, the node would fetch everything again, and fill the wrong disk.
func (n *Node) checkBlocks() error {
	if store.Exists(n.cfg.Blocks) {
		return nil
	}
	disk := filepath.Dir(n.cfg.Blocks)
	if _, err := os.Stat(disk); err != nil {
		return pinset.Errorf(pinset.KindUnavailable, "open the blocks of the IPFS node: %w", err).WithHint("mount the disk. If it is mounted and new, create the directory: mkdir %s", disk)
	}
	return n.pins.checkNone(n.cfg.Blocks)
}

// checkNone returns an error if there are pins, although the given folder has no blocks.
func (p *pins) checkNone(blocks string) error {
	first, _, err := p.page(pinsBucket, []byte{0})
	if err != nil || len(first) == 0 {
		return err
	}
	return pinset.Errorf(pinset.KindUnavailable, "the IPFS node has pins, but its blocks are not in %s", blocks).
		WithHint("mount the disk with the blocks. To use a new place, stop pinfold, and move its folder of blocks to that path first. "+
			"Only if they are lost, remove %s, and pinfold fetches what other members have", p.db.Path())
}

// StoppedID returns the peer ID of the stopped node in dir. It returns "" if the node has never run,
// or has lost its key or its folder of blocks.
func StoppedID(dir, blocks string) peer.ID {
	raw, _ := os.ReadFile(filepath.Join(dir, "key")) // after an error, this is no key
	key, err := crypto.UnmarshalPrivateKey(raw)
	if err != nil || !store.Exists(blocks) {
		return ""
	}

	id, _ := peer.IDFromPrivateKey(key)
	return id
}

// CheckFolder returns the error with which the stopped node in dir would refuse to start, if
// its folder of blocks were at the given path.
func CheckFolder(dir, blocks string) error {
	if _, err := os.Stat(filepath.Join(dir, pinsFile)); err != nil || store.Exists(blocks) {
		return nil
	}
	p, err := openPins(dir)
	if err != nil {
		return err
	}
	return errors.Join(p.checkNone(blocks), p.db.Close())
}

// Close disconnects the node from the network, and closes its databases. New also calls
// Close after an error, when some fields of the node can still be nil.
func (n *Node) Close() error {
	var errs []error
	if n.swarm != nil {
		errs = append(errs, n.swarm.close())
	}
	if n.store != nil {
		errs = append(errs, n.store.Close(), n.closeFolder())
		_ = n.pins.recordPacks() // the next start follows the renames
	}
	if n.folder.lock != nil {
		errs = append(errs, n.folder.lock.Close())
	}
	if n.pins != nil {
		errs = append(errs, n.pins.db.Close())
	}
	return errors.Join(errs...)
}

// Run does the node's background work until ctx ends: it checks the pins, and collects
// garbage. It retries what fails, because a full disk or a lack of file descriptors can pass.
func (n *Node) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	defer wg.Wait()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wg.Go(func() { n.tendStore(ctx) })
	wg.Go(func() { n.collectAlways(ctx) })
	if n.announcer != nil {
		wg.Go(func() { n.announcer.run(ctx) })
	}

	note := logs.Retrying(n.cfg.Log, "look after the data of the IPFS node")
	for nextCheck := time.Now(); ; {
		select {
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return nil
		}

		n.swarm.dropFormerMembers()
		if err := n.renewList(); err != nil {
			n.cfg.Log.Debug("cannot write the list of pins next to the blocks, will retry", "err", err)
		}

		err := cmp.Or(n.store.Checkpoint(), n.pins.recordPacks())
		if start := time.Now(); (err == nil || n.isLacking.Load()) && start.After(nextCheck) {
			err = cmp.Or(n.checkPins(ctx), n.pruneUnlisted(ctx))
			n.giveUpBadSectors(ctx)
			// If some pins cannot be checked, each call of checkPins checks all pins again. So call
			// it only rarely.
			nextCheck = time.Now().Add(20 * time.Since(start))
		}
		if !store.IsDiskError(err) { // a health check reports those
			note(ctx, err)
		}
	}
}

// CheckDisk returns pinset.ErrDiskAway if the disk with the blocks was unmounted or has failed,
// or if another disk has taken its place. It includes checkPacks.
func (n *Node) CheckDisk() error {
	err := n.store.ProbeDisk()
	if err == nil {
		err = n.checkOwner()
	}
	n.noteDisk(err)
	return cmp.Or(err, n.checkPacks())
}

// checkOwner is like CheckOwnerFile, but the error wraps pinset.ErrDiskAway.
func (n *Node) checkOwner() error {
	if err := n.CheckOwnerFile(); err != nil {
		return pinset.Errorf(pinset.KindUnavailable, "%w: %v", pinset.ErrDiskAway, err).WithHint("%s", pinset.TodoOf(err))
	}
	return nil
}

func (n *Node) Sync(context.Context) error { return n.store.Flush() }

func (n *Node) RepoStat(context.Context) (pinset.RepoStat, error) {
	free, err := n.store.Free()
	if err != nil && !errors.Is(err, disk.ErrNoSize) { // 0 means that the free space is not known
		return pinset.RepoStat{}, err
	}
	return pinset.RepoStat{Used: n.store.Used(), Overhead: n.store.Overhead(), Max: n.cfg.StorageMax(), Spare: n.store.Spare(), Free: free, Exact: n.store.IsExact()}, nil
}

// loadKey returns the private key of this IPFS node, from which its peer ID is made. If
// the file does not exist, loadKey creates it with a new key.
func loadKey(path string) (crypto.PrivKey, error) {
	raw, err := os.ReadFile(path)
	if err == nil {
		key, err := parseKey(raw)
		if err != nil {
			return nil, pinset.Invalid("the key in %s is damaged: %w", path, err).
				WithHint("move %s away and start pinfold again. It then makes a new key, and keeps the data. To accept that key, type the command that this shows: %s", path, pinset.DoHealth)
		}
		return key, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	key, _, err := crypto.GenerateEd25519Key(rand.Reader)
	if err != nil {
		return nil, err
	}
	if raw, err = crypto.MarshalPrivateKey(key); err != nil {
		return nil, err
	}
	return key, disk.WriteFile(path, raw)
}

func parseKey(raw []byte) (crypto.PrivKey, error) {
	key, err := crypto.UnmarshalPrivateKey(raw)
	if err != nil {
		return nil, err
	}

	signature, _ := key.Sign(nil) // after an error, it is not valid
	if valid, _ := key.GetPublic().Verify(nil, signature); !valid {
		return nil, errors.New("its private and its public half do not fit together")
	}
	return key, nil
}
