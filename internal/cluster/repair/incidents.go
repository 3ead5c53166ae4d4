package repair

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/ipfs/go-datastore/query"

	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

const (
	incidentPrefix = "/incidents"
	repairsKey     = "/repairs"

	// MaxIncidents is how many incidents a peer remembers for each copy.
	MaxIncidents = 16
)

// Incident says that a copy has lost blocks.
type Incident struct {
	Found    time.Time
	Repaired time.Time `json:",omitzero"` // zero until the copy is whole again
}

// Condition is what this peer knows about its copy of a CID.
type Condition struct {
	Held      bool // whether the copy counts; if not, only Incidents is set
	Mode      pinset.Mode
	Since     time.Time  // when the copy began to count
	LastRead  time.Time  // when this peer last read all of it; zero if it never has
	Incidents []Incident // the oldest first
}

// Condition describes this peer's copy of a CID. It reads one random path from the root to a leaf,
// so that a disk that has lost its files since the last check does not count.
func (n *Node) Condition(ctx context.Context, root cid.Cid) (c Condition, err error) {
	l, err := n.cfg.Tracker.Local(ctx, root)
	if err != nil {
		return c, err
	}

	nodeWorks := l.Error == "" && n.DiskError() == nil
	counts := nodeWorks && l.Status == pinset.StatusPinned && !n.isDamaged(root)
	if counts && !n.cfg.Remote {
		counts = n.sample(ctx, root, l.Mode, 0) == nil
	}
	if c.Incidents, err = n.incidents.of(ctx, root); err != nil {
		return c, err
	}
	if !counts {
		return c, ctx.Err()
	}

	c.Held = true
	c.Mode = l.Mode
	c.Since = l.Since
	if read := n.lastReading(ctx, root, l.Mode).At; !read.After(time.Now()) { // a date in the future comes from a wrong clock
		c.LastRead = read
	}
	return c, nil
}

// Repairs returns how many copies this peer has ever repaired, and the latest of them with its time.
func (n *Node) Repairs() (count uint64, latest cid.Cid, at time.Time) {
	n.incidents.mu.Lock()
	defer n.incidents.mu.Unlock()
	return n.incidents.repairs.Count, n.incidents.repairs.Latest, n.incidents.repairs.At
}

// noteDamage records that a copy has lost blocks, unless that is known.
func (n *Node) noteDamage(ctx context.Context, root cid.Cid) {
	if err := n.incidents.begin(context.WithoutCancel(ctx), root); err != nil {
		n.cfg.Log.Warn("cannot add a damaged copy to the list of damage", "cid", root, "err", err)
	}
}

// noteWhole records a repair, if the copy was damaged.
func (n *Node) noteWhole(ctx context.Context, root cid.Cid) {
	if err := n.incidents.end(context.WithoutCancel(ctx), root); err != nil {
		n.cfg.Log.Warn("cannot add a repair to the list of damage", "cid", root, "err", err)
	}
}

// incidentLog keeps the incidents of each copy on disk, also after the copy has moved away.
type incidentLog struct {
	store ds.Datastore

	mu      sync.Mutex
	open    map[ds.Key]bool // the copies whose latest incident has no repair
	repairs repairs
}

// repairs counts the repairs of all copies.
type repairs struct {
	Count  uint64
	Latest cid.Cid
	At     time.Time
}

func (log *incidentLog) storedRepairs() stored.Value[repairs] {
	return stored.JSON[repairs](log.store, ds.RawKey(repairsKey))
}

func (log *incidentLog) storedOf(root cid.Cid) stored.Value[[]Incident] {
	return stored.JSON[[]Incident](log.store, incidentKey(root))
}

func incidentKey(root cid.Cid) ds.Key {
	return ds.RawKey(incidentPrefix + "/" + root.Hash().B58String())
}

func openIncidents(ctx context.Context, store ds.Datastore) (*incidentLog, error) {
	log := &incidentLog{store: store, open: map[ds.Key]bool{}}
	for e, err := range ds.QueryIter(ctx, store, query.Query{Prefix: incidentPrefix}) {
		if err != nil {
			return nil, fmt.Errorf("read the list of damage: %w", err)
		}
		var list []Incident
		if json.Unmarshal(e.Value, &list) == nil && len(list) > 0 && list[len(list)-1].Repaired.IsZero() {
			log.open[ds.RawKey(e.Key)] = true
		}
	}

	log.repairs, _ = log.storedRepairs().Load(ctx) // after an error, the count begins again
	return log, nil
}

func (log *incidentLog) of(ctx context.Context, root cid.Cid) ([]Incident, error) {
	return log.storedOf(root).Load(ctx)
}

func (log *incidentLog) isOpen(root cid.Cid) bool {
	log.mu.Lock()
	defer log.mu.Unlock()
	return len(log.open) > 0 && log.open[incidentKey(root)]
}

func (log *incidentLog) begin(ctx context.Context, root cid.Cid) error {
	log.mu.Lock()
	defer log.mu.Unlock()
	key := incidentKey(root)
	if log.open[key] {
		return nil
	}

	list, err := log.of(ctx, root)
	if err != nil {
		return err
	}

	log.open[key] = true
	list = append(list, Incident{Found: time.Now()})
	return log.storedOf(root).SaveAndSync(ctx, list[max(0, len(list)-MaxIncidents):])
}

func (log *incidentLog) end(ctx context.Context, root cid.Cid) error {
	log.mu.Lock()
	defer log.mu.Unlock()
	if len(log.open) == 0 || !log.open[incidentKey(root)] {
		return nil
	}

	list, err := log.of(ctx, root)
	if err != nil {
		return err
	}

	delete(log.open, incidentKey(root))
	if len(list) > 0 {
		list[len(list)-1].Repaired = time.Now()
	}

	log.repairs.Count++
	log.repairs.Latest = root
	log.repairs.At = time.Now()
	return errors.Join(log.storedOf(root).SaveAndSync(ctx, list), log.storedRepairs().SaveAndSync(ctx, log.repairs))
}
