package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/dag/batch"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// lateBindings has the calls from a component to one that is built after it. Each is needed because the
// later component also uses the earlier one. The comments in this file name these circles.
type lateBindings struct {
	// The embedded IPFS node and the network run as soon as they are opened. So their calls can come
	// while the core is being built, and go through withCore.
	core     atomic.Pointer[coreLayer]
	removals atomic.Pointer[history.History]

	// Each of these is set when it is built. Nothing calls it before Serve, except where a method says so.
	parts    laterParts
	reporter struct{ *status.Reporter }
	splitter struct{ cluster.Splitter }
	paths    struct{ cluster.Paths }
	carrier  struct{ cluster.Carrier }
	privacy  struct{ cluster.Privacy } // it reads items and their versions through the cluster
	follower *follow.Follower
	secret   *rights.SharedSecret
	history  *history.History
	items    *items.Service
	gateway  *gateway.Gateway
	metrics  *metrics.Metrics
}

// laterParts has what repair and the tracker ask of the components after them.
type laterParts struct {
	repair.Tracker
	tracker.Splits
	tracker.Remnants
}

// bindCore closes the circles within the core, and then lets the layers below call it.
func (lb *lateBindings) bindCore(c *coreLayer) {
	// Repair asks the tracker to fetch a copy again. The tracker sees the IPFS node through repair.
	lb.parts.Tracker = c.tracker

	// The tracker asks whether parts or remnants still need some data. Both depend on what it holds.
	lb.parts.Splits = c.reporter
	lb.parts.Remnants = c.remnants

	// The fetcher asks which shards can rebuild a block. The reporter reads the manifests through the fetcher.
	lb.reporter.Reporter = c.reporter

	// The cluster hands over a pin that is too large or is an alias, and a folder to which others have added. All three write
	// their own pins through the cluster.
	lb.splitter.Splitter = c.splitter
	lb.paths.Paths = c.paths
	lb.carrier.Carrier = c.folders

	lb.core.Store(c)
}

// withCore calls f if the core is complete. A call that comes earlier is dropped, and so its answer is no.
func (lb *lateBindings) withCore(f func(*coreLayer)) {
	if c := lb.core.Load(); c != nil {
		f(c)
	}
}

// The IPFS node and the fetcher call the tracker, which decides about disk space. The tracker pins on
// that node, and copies blocks through that fetcher.

func (lb *lateBindings) MakeRoom(ctx context.Context) {
	lb.withCore(func(c *coreLayer) { c.tracker.MakeMoreRoom(ctx) })
}

func (lb *lateBindings) LacksRoom() (lacks bool) {
	lb.withCore(func(c *coreLayer) { lacks = c.tracker.LacksRoom() })
	return lacks
}

func (lb *lateBindings) room() (bytes uint64) {
	lb.withCore(func(c *coreLayer) { bytes = c.tracker.Room() })
	return bytes
}

func (lb *lateBindings) holds(ctx context.Context, k cid.Cid) (is bool) {
	lb.withCore(func(c *coreLayer) {
		l, err := c.tracker.Local(ctx, k)
		is = err == nil && l.HasData() && l.Mode == pinset.Recursive
	})
	return is
}

func (lb *lateBindings) job(name string) *batch.Job {
	return lb.core.Load().tracker.Batches().Job(name)
}

func (lb *lateBindings) CountsGarbage() (counts bool) {
	lb.withCore(func(c *coreLayer) { counts = c.tracker.CountsGarbage() })
	return counts
}

func (lb *lateBindings) BeforeGC(ctx context.Context) error {
	err := errors.New("pinfold has not started yet")
	lb.withCore(func(c *coreLayer) { err = c.tracker.KeepFetched(ctx) })
	return err
}

func (lb *lateBindings) PinsLost() {
	lb.withCore(func(c *coreLayer) { _ = c.tracker.RecoverAll(context.Background()) }) // never returns an error
}

// The IPFS node and the fetcher tell repair of a block that is lost. Repair reads that node, and gets
// the block again through that fetcher.

func (lb *lateBindings) Suspect(ctx context.Context, root cid.Cid) {
	lb.withCore(func(c *coreLayer) { c.repair.Suspect(ctx, root) })
}

func (lb *lateBindings) ReadFailed(block cid.Cid) {
	lb.withCore(func(c *coreLayer) { c.repair.ReadFailed(block) })
}

func (lb *lateBindings) SearchFor(block cid.Cid) {
	lb.withCore(func(c *coreLayer) { c.repair.SearchFor(block) })
}

// The IPFS node and the fetcher ask who may have which block. The state decides who, but this peer's
// member record in it names that node. The index of pinned blocks decides which, and walks that node's DAGs.

func (lb *lateBindings) isPublic() (is bool) {
	lb.withCore(func(c *coreLayer) { is = c.cfg.IPFS.Public && c.state.Authority().Policy().Public })
	return is
}

func (lb *lateBindings) isMembersNode(id peer.ID) (is bool) {
	lb.withCore(func(c *coreLayer) { is = c.isMembersNode(id) })
	return is
}

func (lb *lateBindings) IsPrivate(ctx context.Context, block cid.Cid) bool {
	c := lb.core.Load()
	return c == nil || c.fetcher.IsPrivate(ctx, block)
}

func (lb *lateBindings) MembersHave(ctx context.Context, block cid.Cid) bool {
	c := lb.core.Load()
	return c == nil || c.fetcher.MembersHave(ctx, block)
}

func (lb *lateBindings) AskMembers(ctx context.Context, cids []cid.Cid, got func(blocks.Block)) bool {
	c := lb.core.Load()
	return c != nil && c.fetcher.AskMembers(ctx, cids, got)
}

func (lb *lateBindings) wasUploaded(ctx context.Context, k cid.Cid) bool {
	h := lb.removals.Load()
	return h == nil || h.WasUploaded(ctx, k)
}

func (lb *lateBindings) NoteRead(ctx context.Context, block cid.Cid, data []byte) {
	lb.withCore(func(c *coreLayer) { c.fetcher.NoteRead(ctx, block, data) })
}

// isOffered reports whether a block on this peer's IPFS node belongs to a pin, and not only to the trash.
func (lb *lateBindings) isOffered(ctx context.Context, block cid.Cid) (is bool) {
	lb.withCore(func(c *coreLayer) { is = c.pinnedBlocks.Has(ctx, block) })
	return is
}

func (lb *lateBindings) isAnnounced(ctx context.Context, root cid.Cid) (is bool) {
	lb.withCore(func(c *coreLayer) { is = c.pinnedBlocks.IsPinned(ctx, root) })
	return is
}

// The network and presence ask the tracker whether traffic or space is used up. The tracker asks other
// members through them.

// relayed counts bytes that this peer relays for members, and reports whether it may go on.
func (lb *lateBindings) relayed(ctx context.Context, bytes uint64) (mayGoOn bool) {
	lb.withCore(func(c *coreLayer) {
		mayGoOn = c.tracker.Relayed(bytes) && c.fetcher.Blocks().PaceRelayed(ctx, int(bytes)) == nil
	})
	return mayGoOn
}

// cannotWrite returns why this peer can store nothing new, or pinset.NoReason.
func (lb *lateBindings) cannotWrite() pinset.Reason {
	why := pinset.NoReason
	lb.withCore(func(c *coreLayer) { why = cmp.Or(c.state.CannotWrite(), c.tracker.CannotWrite()) })
	return why
}

// The network asks package rights for an invite when somebody has the shared secret. That package needs
// the network to know whether this peer was evicted.

func (lb *lateBindings) secretInvite(asker peer.ID, own []ma.Multiaddr) (identity.SecretState, string, error) {
	return lb.secret.SecretInvite(asker, own)
}

// Package rights asks the reporter what an eviction would lose. The reporter needs the fetcher, which asks
// that package for the newcomers.

func (lb *lateBindings) onlyOn(ctx context.Context, leavers []peer.ID) (pinset.OnlyCopies, error) {
	return lb.core.Load().reporter.OnlyOn(ctx, leavers)
}

// A change of rights can bring back removed pins. The history, which knows them, needs package rights.

type restoringRoles struct {
	*rights.Roles
	core *coreLayer
}

func (r restoringRoles) Change(ctx context.Context, c rights.Change) (rights.Outcome, error) {
	from := time.Now().Add(-c.Since).Truncate(time.Second)
	out, err := r.Roles.Change(ctx, c)
	if err != nil || c.DryRun {
		return out, err
	}

	// The rights have changed, so a client that hangs up must not leave half of the pins removed.
	ctx = context.WithoutCancel(ctx)
	missing := 0
	for _, by := range out.Undone {
		failure := r.core.state.CheckPinset() // without the pinset, this peer misses removals
		for pin, err := range r.core.late.history.Restore(ctx, history.RemovedFilter{By: by, Since: from}) {
			if err != nil {
				failure = err
				break
			}
			out.Restored++
			if pin.Missing {
				missing++
			}
		}
		if failure != nil {
			again := pinset.DoPinRestore.With("--by", by, "--since", from.UTC().Format(time.RFC3339))
			out.Warnings = append(out.Warnings, fmt.Sprintf("cannot bring back the removed items: %v. Try again: %s", failure, again))
		}
	}
	if missing > 0 {
		items := english.Plural(missing, "restored item", "")
		out.Warnings = append(out.Warnings, fmt.Sprintf("the members that are online lack the data of %s. To see them: %s", items, pinset.DoStatusFilterShort.With()))
	}
	return out, nil
}

// The reporter, the volunteer and the events ask the history for removed pins and late changes. The history writes
// events, and needs the totals of the overview, which asks whether this peer is a volunteer.

func (lb *lateBindings) removed(ctx context.Context, f history.RemovedFilter) iter.Seq2[history.Removed, error] {
	return lb.history.Removed(ctx, f)
}

func (lb *lateBindings) formerPins(ctx context.Context) iter.Seq2[pinset.Pin, error] {
	return lb.history.FormerPins(ctx)
}

func (lb *lateBindings) trashKeepers(ctx context.Context, k cid.Cid) []peer.ID {
	return lb.history.TrashKeepers(ctx, k)
}

func (lb *lateBindings) lateChanges() []health.Finding { return lb.history.LateHealth() }

// A new version needs the numbers of the removed ones, and the follower of its item. The history and the follower make versions.

func (lb *lateBindings) highestRemoved(ctx context.Context, key pinset.ItemKey) (uint64, bool) {
	return lb.history.HighestRemoved(ctx, key)
}

func (lb *lateBindings) source(ctx context.Context, name string) (pinset.Keeper, error) {
	return lb.follower.Keeper(ctx, name)
}

// The events ask package items what a version has changed. That package needs the history, too.

func (lb *lateBindings) changes(ctx context.Context, p pinset.Pin) (pinset.FileChanges, bool) {
	return lb.items.Changes(ctx, p)
}

// The follower, the replacer and the acts end, renew and name share links, which the gateway keeps. The gateway asks the
// follower for the newest version of a source. The follower reads the history, which writes events, and
// those include the problems of the replacer.

func (lb *lateBindings) endStaleLinks(ctx context.Context, key pinset.ItemKey) error {
	return lb.gateway.EndStaleLinks(ctx, key)
}

func (lb *lateBindings) hasLatestLink(ctx context.Context, key pinset.ItemKey) (bool, error) {
	return lb.gateway.HasLatestLink(ctx, key)
}

func (lb *lateBindings) linksNeeding(ctx context.Context, pins []pinset.Pin) ([]string, error) {
	return lb.gateway.LinksNeeding(ctx, pins)
}

func (lb *lateBindings) linksShowing(ctx context.Context, item pinset.Item, shows func(context.Context, cid.Cid, string) (bool, error)) ([]string, []pinset.Op, error) {
	return lb.gateway.LinksShowing(ctx, item, shows)
}

func (lb *lateBindings) nameRequest(copies uint64) string { return lb.history.NameRequest(copies) }

func (lb *lateBindings) adoptLinks(ctx context.Context, maker peer.ID) ([]string, []pinset.Op, error) {
	return lb.gateway.Adopt(ctx, maker)
}

// The state and the tracker report durations to the metrics, which are made from the lists of all components.

func (lb *lateBindings) committed(took time.Duration) {
	if lb.metrics != nil { // a peer commits its member record while it starts
		lb.metrics.Committed(took)
	}
}

func (lb *lateBindings) fetchEnded(isPinned bool, took time.Duration) {
	lb.metrics.FetchEnded(isPinned, took)
}
