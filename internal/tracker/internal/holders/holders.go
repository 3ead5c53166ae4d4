// Package holders knows who should hold a CID, and who does. It computes this peer's assignment, and
// collects the confirmations without which this peer deletes no copy that is still pinned.
//
// It changes neither the ledger nor the IPFS node.
package holders

import (
	"context"
	"sync"
	"time"

	"github.com/ipfs/go-cid"
	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/pinset"
)

// Pinset is the replicated pinset.
type Pinset interface {
	// PinsOf returns the pins of a CID in any version, by all owners.
	PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error)
	// Size returns the size of a DAG in bytes, or 0 if unknown.
	Size(ctx context.Context, c cid.Cid) (uint64, error)
}

// Views provides the current members and policy.
type Views interface {
	// View returns the same pointer as long as nothing has changed. The view is at least as
	// recent as the last result of State.Vector or Feed.Next.
	View() *allocation.View
	// Changed returns a channel that receives a value or is closed after the next change.
	Changed() <-chan struct{}
}

// Coverage reports which members hold a pin, according to their signed status reports.
type Coverage interface {
	// Covered reports whether a member holds a pin, according to its latest status report. It
	// also works after this peer has left the cluster.
	Covered(ctx context.Context, p pinset.Pin, by peer.ID) bool
	// CoveredEarlier reports whether a member held a pin when it signed its latest status
	// report, even if the pin is no longer assigned to it. If in doubt, it returns true.
	CoveredEarlier(ctx context.Context, p pinset.Pin, by peer.ID) bool
	// Temporary returns the members that report a handoff replica of a CID.
	Temporary(c cid.Cid) []peer.ID
	// Declined returns all members that refuse to hold a CID. In rare cases, it also returns
	// members that do not refuse it.
	Declined(c cid.Cid) []peer.ID
	// Lacking returns for each CID how many members report that they lack it. It reads nothing from disk.
	Lacking(cids []cid.Cid) []int
	// Searched returns for each CID whether a member other than the given ones has searched everywhere in vain.
	Searched(cids []cid.Cid, except map[peer.ID]bool) []bool
	// Refuses reports whether a member certainly refuses to hold this pin.
	Refuses(ctx context.Context, p pinset.Pin, by peer.ID) bool
}

// Members asks other members for their copies, before this peer deletes its own.
type Members interface {
	// Confirm asks a member for at most 256 CIDs, and returns those that it holds and intends
	// to keep, with StatusPinned if it has read them; see Tracker.Kept. It fails at once if the member is not connected.
	Confirm(ctx context.Context, member peer.ID, cids []cid.Cid) ([]pinset.Local, error)
	// MayAsk reports whether this peer is a member, so that others answer it.
	MayAsk() bool
	// Unconfirmed reports whether no admin has confirmed a member, and returns its name then.
	Unconfirmed(member peer.ID) (name string, is bool)
	// Newcomers returns the peers that other admins have confirmed since this peer's first sync.
	Newcomers() []pinset.Newcomer
}

// Absence reports which members are offline. Offline members keep their assignments.
type Absence interface {
	// Away returns the members that are offline, and those of them whose copies no longer count.
	// The caller must not modify the maps. The channel
	// closes when a map changes, or when a member starts or stops refusing a pin.
	Away() (away, uncounted map[peer.ID]bool, changed <-chan struct{})
	// Absent returns the uncounted members that have been offline for days. Use only these to justify a
	// deletion. Anybody can make an offline member uncounted, by joining with its name.
	Absent() map[peer.ID]bool
	// Unable returns the members that report that they cannot serve their copies, and since when. The caller must not
	// modify the map. The channel of Away closes when it changes.
	Unable() map[peer.ID]time.Time
	// Asleep is like Unable for the members that are offline, but not yet away. It has the times of
	// their last messages.
	Asleep() map[peer.ID]time.Time
	// WasOnlineLast reports whether a member was online when this peer last heard from any.
	WasOnlineLast(id peer.ID) bool
}

// Config is what Holders needs. tracker.Config and tracker.Deps describe the fields.
type Config struct {
	Self    peer.ID
	Cluster string
	Prefix  ledger.PinPrefix
	Keep    time.Duration
	Splits  Splits

	State    Pinset
	CaughtUp <-chan struct{}
	Views    Views
	Coverage Coverage
	Members  Members
	Absence  Absence
	Store    ds.Datastore // for the confirmations
}

// Splits knows who has the parts of split pins.
type Splits interface {
	// ConfirmSplit reports whether the holders confirm all parts of a split pin, so that a
	// whole copy can be deleted.
	ConfirmSplit(ctx context.Context, p pinset.Pin) bool
}

// Holders answers questions about the holders of a CID. It is safe for concurrent use.
type Holders struct {
	cfg Config

	guests    sync.Map // the IDs of the guests because of which this peer has kept a copy
	newcomers sync.Map // the same for new members
	beingRead sync.Map // the CIDs for which a holder has answered that it must read its copy first
}

// New returns a Holders.
func New(cfg Config) *Holders { return &Holders{cfg: cfg} }

// View returns the current members and policy.
func (h *Holders) View() *allocation.View { return h.cfg.Views.View() }

// Pins returns the pins of a CID, by all owners.
func (h *Holders) Pins(ctx context.Context, k cid.Cid) ([]pinset.Pin, error) {
	return h.cfg.State.PinsOf(ctx, k)
}

// IsMember reports whether this peer is a member, so that others answer it.
func (h *Holders) IsMember() bool { return h.cfg.Members.MayAsk() }

// HasPinset reports whether this peer has the complete pinset.
func (h *Holders) HasPinset() bool {
	select {
	case <-h.cfg.CaughtUp:
		return true
	default:
		return false
	}
}

// AwaitPinset waits until this peer has the complete pinset. It returns false if ctx ends
// before that.
func (h *Holders) AwaitPinset(ctx context.Context) bool {
	select {
	case <-h.cfg.CaughtUp:
		return true
	case <-ctx.Done():
		return false
	}
}

// Health explains why this peer keeps copies that have moved to other members.
func (h *Holders) Health(lacksSpace bool) []health.Finding {
	return append(h.checkGuests(lacksSpace), h.checkNewcomers(lacksSpace)...)
}
