package ipfsnode

import (
	"context"
	"encoding/json"
	"time"

	bolt "go.etcd.io/bbolt"

	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsnode/store"
	"github.com/pinfold/pinfold/pinset"
)

// Once a month, the node reads the blocks that nobody else checks, such as those of the MFS, the
// trash and unlisted data.

const (
	scrubInterval = 30 * 24 * time.Hour
	scrubWork     = 100 * time.Millisecond // how long a scrub reads before it rests
	scrubRest     = 20                     // how many times longer it rests
)

// scrubKey is the key of a scrubState in stateBucket.
var scrubKey = []byte("scrub")

// scrubState lets a scrub go on after a restart.
type scrubState struct {
	Ended time.Time // end of the last scrub, or the first start of the node
	Done  int       // number of blocks in the store's list that the running scrub has passed
}

func (p *pins) scrubState() (s scrubState) {
	_ = p.db.View(func(tx *bolt.Tx) error { return json.Unmarshal(tx.Bucket(stateBucket).Get(scrubKey), &s) }) // a new node has none
	return s
}

func (p *pins) setScrubState(s scrubState) error {
	raw, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return p.change(func(tx *bolt.Tx) error { return tx.Bucket(stateBucket).Put(scrubKey, raw) })
}

// verifySlowly scrubs about once a month.
func (n *Node) verifySlowly(ctx context.Context) {
	for wait.Sleep(ctx, time.Hour) == nil {
		var err error
		state := n.pins.scrubState()
		switch age := time.Since(state.Ended); {
		case state.Ended.IsZero():
			err = n.pins.setScrubState(scrubState{Ended: time.Now()})
		case age < 0 || age >= scrubInterval:
			err = n.scrub(ctx, state)
		}
		if err != nil {
			n.cfg.Log.Debug("cannot check the blocks, will retry", "err", err)
		}
	}
}

// scrub reads the blocks that no watched pin contains. It uses the disk for about 5 % of the time.
func (n *Node) scrub(ctx context.Context, state scrubState) error {
	watched, err := n.watchedBlocks(ctx)
	if err != nil {
		return err
	}

	position, rested, saved := 0, time.Now(), time.Now()
	for c, err := range n.store.All(ctx) {
		if err != nil {
			return err
		}
		position++
		if position <= state.Done || watched.Has(c.Hash()) {
			continue
		}

		_, _ = n.store.Verify(ctx, c.Hash()) // the store reports damage itself
		if time.Since(saved) > time.Minute {
			_ = n.pins.setScrubState(scrubState{state.Ended, position}) // after an error, a restart only repeats some reads
			saved = time.Now()
		}
		if worked := time.Since(rested); worked > scrubWork {
			_ = wait.Sleep(ctx, scrubRest*worked) // All ends with ctx
			rested = time.Now()
		}
	}
	return n.pins.setScrubState(scrubState{Ended: time.Now()})
}

// watchedBlocks returns the blocks of the pins that the caller of New checks.
func (n *Node) watchedBlocks(ctx context.Context) (*store.BlockSet, error) {
	watched := store.NewBlockSet()
	if n.cfg.Watched == nil {
		return watched, nil
	}

	for pin, err := range n.pins.all(ctx) {
		if err != nil {
			return nil, err
		}
		if pin.mode == pinset.Recursive && n.cfg.Watched(ctx, pin.cid) {
			_, _ = n.mark(ctx, pin.cid, watched.Add, true) // the scrub reads the blocks that this misses
		}
	}
	return watched, nil
}
