package partstest

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/pinset"
)

// Cluster is a pinset with two members that are online. Change its fields only while nothing else runs.
type Cluster struct {
	Pins      map[cid.Cid][]pinset.Pin
	Reported  map[cid.Cid]bool   // what the status report of Other covers
	Confirmed map[cid.Cid]bool   // what Other confirms when it is asked
	Published map[cid.Cid]uint64 // the sizes that this peer has published
	Download  string             // the last downloaded snapshot

	view *allocation.View
}

func newCluster() *Cluster {
	members := []allocation.Member{{ID: Self, Cap: 1 << 20}, {ID: Other, Cap: 1 << 20}}
	return &Cluster{
		Pins: map[cid.Cid][]pinset.Pin{}, Reported: map[cid.Cid]bool{}, Confirmed: map[cid.Cid]bool{},
		Published: map[cid.Cid]uint64{},
		view:      allocation.NewView(members, allocation.Policy{Replication: pinset.Replication{Min: 1, Max: 1}}),
	}
}

// Pin replaces the pins of a CID by a new one that names its holder.
func (c *Cluster) Pin(k cid.Cid, holder peer.ID) {
	c.Pins[k] = []pinset.Pin{{CID: k, Name: "x", Include: []peer.ID{holder}, Created: time.Now()}}
}

func (c *Cluster) PinsOf(_ context.Context, k cid.Cid) ([]pinset.Pin, error) { return c.Pins[k], nil }
func (c *Cluster) Size(context.Context, cid.Cid) (uint64, error)             { return 0, nil }

func (c *Cluster) SizedPins(context.Context, string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for _, k := range slices.SortedFunc(maps.Keys(c.Pins), pinset.CompareCIDs) {
			for _, p := range c.Pins[k] {
				if !yield(p, nil) {
					return
				}
			}
		}
	}
}

// Known knows no delta, so all heads that a ledger has recorded count as lost.
func (c *Cluster) Known(context.Context, cid.Cid) (bool, error) { return false, nil }

// Removals has no log, so tests apply retention.Judged themselves.
func (c *Cluster) Removals(context.Context, pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return func(func(pinset.LogEntry, error) bool) {}
}

func (c *Cluster) Vector() pinset.Vector                      { return nil }
func (c *Cluster) LastDownload() string                       { return c.Download }
func (c *Cluster) PublishSize(k cid.Cid, bytes uint64, _ int) { c.Published[k] = bytes }
func (c *Cluster) PublishHad(context.Context, cid.Cid, int)   {}

func (c *Cluster) View() *allocation.View   { return c.view }
func (c *Cluster) Changed() <-chan struct{} { return nil }

func (c *Cluster) Covered(_ context.Context, p pinset.Pin, by peer.ID) bool {
	return by == Other && c.Reported[p.CID]
}

func (c *Cluster) CoveredEarlier(ctx context.Context, p pinset.Pin, by peer.ID) bool {
	return c.Covered(ctx, p, by)
}

func (c *Cluster) Temporary(cid.Cid) []peer.ID                       { return nil }
func (c *Cluster) Declined(cid.Cid) []peer.ID                        { return nil }
func (c *Cluster) Lacking(cids []cid.Cid) []int                      { return make([]int, len(cids)) }
func (c *Cluster) Refuses(context.Context, pinset.Pin, peer.ID) bool { return false }

func (c *Cluster) Confirm(_ context.Context, _ peer.ID, cids []cid.Cid) (kept []pinset.Local, err error) {
	for _, k := range cids {
		if c.Confirmed[k] {
			kept = append(kept, pinset.Local{CID: k, Status: pinset.StatusPinned})
		}
	}
	return kept, nil
}

func (c *Cluster) MayAsk() bool                       { return true }
func (c *Cluster) Unconfirmed(peer.ID) (string, bool) { return "", false }
func (c *Cluster) Newcomers() []pinset.Newcomer       { return nil }

func (c *Cluster) Away() (away, uncounted map[peer.ID]bool, changed <-chan struct{}) {
	return nil, nil, nil
}

func (c *Cluster) Unable() map[peer.ID]time.Time { return nil }

func (c *Cluster) Asleep() map[peer.ID]time.Time { return nil }

// WasOnlineLast implements holders.Absence.
func (c *Cluster) WasOnlineLast(peer.ID) bool { return true }

func (c *Cluster) Absent() map[peer.ID]bool {
	_, absent, _ := c.Away()
	return absent
}

// No member sends data, so the node fetches everything itself.

func (*Cluster) Confine(ctx context.Context, _ cid.Cid, _ []pinset.Pin) context.Context {
	return ctx
}

func (c *Cluster) ConnectHolders(context.Context, cid.Cid, []peer.ID) {}

func (c *Cluster) CopySources(context.Context, cid.Cid, pinset.PinOptions, []peer.ID) (from []peer.ID, needed bool) {
	return nil, true
}

func (c *Cluster) Copy(context.Context, cid.Cid, []peer.ID, pinset.CopyOptions) error {
	return errors.ErrUnsupported
}

func (c *Cluster) Searched(cids []cid.Cid, _ map[peer.ID]bool) []bool { return make([]bool, len(cids)) }

// Route lets the node fetch everything.
func (*Cluster) Route(context.Context, cid.Cid, uint64, []peer.ID) ([]peer.ID, string) {
	return nil, ""
}
