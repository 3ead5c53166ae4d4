package reconciler

import (
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/wrapper"
	"github.com/pinfold/pinfold/internal/deletion"
	"github.com/pinfold/pinfold/internal/tracker/internal/holders"
	"github.com/pinfold/pinfold/internal/tracker/internal/ledger"
	"github.com/pinfold/pinfold/internal/tracker/internal/quota"
	"github.com/pinfold/pinfold/internal/tracker/internal/retention"
	"github.com/pinfold/pinfold/internal/tracker/internal/scheduler"
	"github.com/pinfold/pinfold/pinset"
)

// facts is the input of the function decide.
type facts struct {
	cid             cid.Cid // always a CIDv1
	assigned        holders.Assignment
	pinCount        int          // number of pins of the CID in the pinset, by all owners
	entry           ledger.Entry // the CID's ledger entry; zero if there is none
	node            nodePin      // the node's direct or recursive pin of the CID; zero if there is none, or if it is incomplete
	incomplete      nodePin      // the node's pin if some of its blocks are missing; otherwise zero
	sharedPin       bool         // pinfold made the pin on the node for a cluster that this peer has left
	heldElsewhere   bool         // a cluster that this peer has left still needs the copy
	plain           nodePin      // if the entry is Wrapped, the node's complete pin of the CID itself, whoever has made it
	converts        bool         // pinfold's pin of the CID itself is to be replaced by a wrapper
	elsewhere       bool         // see deletion.Facts
	importing       bool         // the DAG was just imported, and its pin is not in the pinset yet
	neededByParent  bool         // the DAG is the largest remnant of a DAG that this peer is fetching
	covered         bool         // this peer can remove data that is not assigned to it, because enough other members hold it
	unconfirmed     bool         // too few of these members have confirmed their copies yet
	untrusted       bool         // the copy has moved to guests or newcomers, who cannot cover it
	pinned          ledger.Depth // largest part of the DAG that a pin in the pinset needs
	broken          bool         // pinfold has counted the blocks of its pin, and some are missing
	fetched         bool         // the worker has just fetched the CID, and the node has confirmed the pin
	latePinDeadline time.Time    // a cancelled or failed request can still create a pin until this time
	baseSize        uint64       // size in bytes of an earlier version that the node holds, or 0
	space           quota.Space
	traffic         quota.Decision // whether the traffic limits allow a fetch
	prefix          ledger.PinPrefix
	grace           time.Duration
	periods         retention.Periods
	holders         int  // number of members that have confirmed their copies
	possibleHolders int  // number of members that should have a copy
	awaited         bool // the CID is a part or a remnant, and a restored pin may need it
	keepsUnpinned   bool // the node keeps unpinned data until the next garbage collection
	collected       bool // the node no longer has the DAG's root block
}

// nodePin is a direct or recursive pin on the IPFS node. The zero value means that there
// is none.
type nodePin struct {
	depth ledger.Depth
	name  string
}

type verb uint8

const (
	actNothing verb = iota // the CID needs no action
	actKeep                // keep the copy and decide again at action.at
	actFetch               // pin the CID on the node
	actWrap                // pin the wrapper of data that another pin holds, then decide again
	actUnpin               // unpin the CID on the node, then decide again
	actForget              // delete the ledger entry
	actRefuse              // the CID cannot be held for now; the reason is in the ledger entry
)

func (v verb) String() string {
	return [...]string{"nothing", "keep", "fetch", "wrap", "unpin", "forget", "refuse"}[v]
}

// action is what the tracker does next with a CID.
type action struct {
	verb  verb
	entry ledger.Entry     // new ledger entry of the CID; stored before the IPFS node is asked to pin or unpin
	mode  pinset.Mode      // mode of the pin to add or remove; only used with actFetch, actWrap and actUnpin
	at    time.Time        // when to decide again; only used with actKeep
	why   deletion.Verdict // only used with actUnpin
	kept  pinset.Reason    // why a copy stays that is not assigned to this peer; only used with actKeep
	ended bool             // fetching or unpinning failed; the reason is in the ledger entry
}

func (a *action) done() bool {
	switch a.verb {
	case actFetch, actWrap, actUnpin:
		return a.ended
	}
	return true
}

// decide returns what the tracker does next with a CID. The result depends only on the
// arguments.
func decide(now time.Time, f facts) action {
	e := &f.entry
	known := e.Exists()
	f.assigned.Record(e, f.pinCount)
	ours := f.isOurs(f.node)
	target, st, why := keepDepth(now, &f, ours)
	if e.Retention.IsDamaged() {
		recordMissing(now, &f, ledger.Nothing, ours)
		e.Handoff = ledger.Nothing
		return st.keep(*e)
	}
	if target == f.assigned.Depth && !ours {
		e.Handoff = ledger.Nothing // pinfold has no pin on the node, so there is no handoff replica
	}
	if target == ledger.Nothing && f.isOurs(f.incomplete) {
		f.node = f.incomplete // the CID is no longer needed, so remove its incomplete pin
		ours = true
	}

	switch {
	case target == ledger.Nothing && !ours && e.Held() == ledger.Nothing && now.Before(f.latePinDeadline):
		kept := ledger.Entry{Name: e.Name, V0: e.V0, Wrapped: e.Wrapped, Seen: e.Seen, Partial: e.UsedBytes()}
		kept.Apply(retention.Provisional{})
		kept.SetState(pinset.StatusUnpinQueued, now)
		return action{verb: actKeep, entry: kept, at: f.latePinDeadline}
	case target == ledger.Nothing && (!ours || f.heldElsewhere || !known):
		return action{verb: actForget, entry: garbageEntry(now, &f)}
	case target == ledger.Nothing:
		return unpinOurs(now, &f, why)
	case ours && f.node.depth >= target && !f.broken && f.converts && !e.Wrapped:
		return action{verb: actWrap, entry: *e, mode: f.node.depth.Mode()}
	case ours && f.node.depth >= target && !f.broken:
		return useOurPin(now, &f, target, st, why)
	case f.node.depth < target && f.ownersDepth() >= target:
		return wrapOwnersData(now, &f, target)
	case !ours && f.node.depth >= target:
		return useExternalPin(now, &f, st)
	case !ours && f.assigned.Depth > ledger.Nothing && f.node.depth >= f.assigned.Depth:
		e.Handoff = ledger.Nothing // pinfold's temporary pin is gone, but the other pin covers the assigned part
		return useExternalPin(now, &f, st)
	}

	recordMissing(now, &f, target, ours)
	e.Wrapped = e.Wrapped || f.node.depth > ledger.Nothing && !ours // a new pin would replace that one
	return fetchMissing(now, &f, target)
}

func (f *facts) isOurs(p nodePin) bool {
	return p.depth > ledger.Nothing && f.prefix.Matches(p.name) && (p.name == f.entry.Name || f.sharedPin)
}

// ownersDepth returns how much of the DAG the node's owner has pinned beside the place of pinfold's wrapper.
func (f *facts) ownersDepth() ledger.Depth {
	if wrapper.MarkIn(f.plain.name) != "" {
		return ledger.Nothing
	}
	return f.plain.depth
}

// isBeside reports whether the owner's pin holds all that pinfold's does.
func (f *facts) isBeside() bool {
	return f.node.depth > ledger.Nothing && f.ownersDepth() >= f.node.depth
}

// garbage is the verdict on data that has never counted as a copy, such as a fetch that does not fit.
func garbage() deletion.Verdict { return deletion.Decide(deletion.Facts{Claim: deletion.Garbage}) }

// garbageEntry returns the new ledger entry of a CID that this peer no longer holds. The
// CID's data counts towards the disk quota until the IPFS node has deleted it.
func garbageEntry(now time.Time, f *facts) ledger.Entry {
	bytes := f.entry.UsedBytes()
	if !f.keepsUnpinned || f.collected || bytes == 0 || max(f.node.depth, f.plain.depth) > ledger.Nothing {
		return ledger.Entry{}
	}
	if f.entry.IsGarbage() {
		now = time.UnixMilli(f.entry.Since)
	}
	return ledger.GarbageEntry(f.entry.V0, bytes, now).WithBaseOf(f.entry)
}

// keepDepth returns which part of the DAG this peer should keep now. A copy that is no
// longer assigned to this peer stays until enough other members have one, and then for a
// grace period. The second result is the period that is running, if any. The third says
// why the rest of the copy may be deleted.
func keepDepth(now time.Time, f *facts, ours bool) (ledger.Depth, stay, deletion.Verdict) {
	e := &f.entry
	e.Apply(retention.Inspected{})
	var onNode ledger.Depth // pinfold's own pin; after a crash, the ledger perhaps does not list it
	if ours {
		onNode = f.node.depth
	}

	damaged := f.isOurs(f.incomplete)
	if damaged {
		onNode = f.incomplete.depth // the node still has some blocks, and other members could need them
	}

	held := max(e.Held(), e.Handoff, onNode)
	why := garbage()

	// Go by the pin on the node, and not by the ledger. A crash can lose both the ledger's record of a fetch
	// and the delta that has added the pin to the pinset.
	// In another cluster, an incomplete pin is one that has too few copies so far.
	isRemoved := e.Exists() && onNode > f.pinned && (!damaged || f.space.Cluster == "")
	isKept := f.importing || f.neededByParent
	awaitsFirstPin := isKept && !e.Retention.WasSeen() && !e.Retention.IsUnlisted()
	if isRemoved && !awaitsFirstPin {
		e.Apply(retention.Removed{At: f.periods.At(now)})
		removal := e.Retention.Removal(now, f.periods)
		removal.Awaited = f.awaited
		removal.Elsewhere = f.elsewhere && f.pinCount == 0
		if why = deletion.Decide(removal); !why.Allowed() {
			if damaged && f.pinCount == 0 {
				e.Apply(retention.Damaged{})
			}
			return held, undoTime(now, why.Wait), why
		}
	}

	switch {
	case held <= f.assigned.Depth:
		e.Handoff = ledger.Nothing
		e.Apply(retention.Needed{})
		return f.assigned.Depth, stay{}, why
	case e.Unpinning() && onNode == ledger.Nothing && f.assigned.Handoff == ledger.Nothing: // pinfold has already removed the pin that is no longer needed
		return f.assigned.Depth, stay{}, why
	case isKept:
		return held, stay{}, deletion.Verdict{}
	// The CID has no pin. But a handoff replica that has never had one goes on to judgeExcess, and gets the
	// grace period.
	case f.pinCount == 0 && (e.Seen || e.Handoff == ledger.Nothing):
		return f.assigned.Depth, stay{}, why
	case f.pinCount > 0 && !f.covered:
		e.Apply(retention.Needed{})
		if f.untrusted {
			return held, stay{why: pinset.ReasonNewMembers}, deletion.Verdict{}
		}
		return held, stay{why: pinset.ReasonAwaitsCopies}, deletion.Verdict{}
	case f.pinCount > 0 && f.node.depth == ledger.Nothing && !damaged: // the node no longer has a copy, so there is nothing to keep
		return f.assigned.Depth, stay{}, why
	}

	st, why := judgeExcess(now, f, why)
	if !why.Allowed() {
		return held, st, why
	}
	return f.assigned.Depth, stay{}, why
}

// judgeExcess decides about a copy that enough other members report, or an import that was never
// pinned. If the copy stays, it returns the period that is running, if any. unpinned is the verdict on
// the part of the copy that no pin needs.
func judgeExcess(now time.Time, f *facts, unpinned deletion.Verdict) (stay, deletion.Verdict) {
	e := &f.entry
	e.Apply(retention.Covered{At: now})

	othersHoldIt := f.pinned > f.assigned.Depth
	if best := deletion.Decide(e.Retention.Excess(now, f.periods, f.possibleHolders)); othersHoldIt && !best.Allowed() {
		if best.Wait > 0 && f.isOurs(f.node) && f.assigned.Depth == ledger.Nothing {
			e.Apply(retention.Cut{})
		}
		return undoTime(now, best.Wait), best
	}
	if end, _ := e.Retention.GraceEnd(f.grace); now.Before(end) {
		return stay{pinset.ReasonGrace, end}, deletion.Verdict{}
	}
	if f.pinCount == 0 {
		return stay{}, unpinned
	}

	excess := e.Retention.Excess(now, f.periods, f.holders)
	excess.Confirmed = !f.unconfirmed
	excess.Changed = excess.Changed && othersHoldIt
	verdict := deletion.Decide(excess)
	switch {
	case verdict.Allowed():
		return stay{}, verdict
	case verdict.Wait > 0:
		return stay{why: pinset.ReasonUndo}, verdict
	}
	return stay{why: pinset.ReasonAwaitsCopies}, verdict
}

// stay says why a copy is kept, and until when. Without an end, the copy is checked again from time to time.
type stay struct {
	why pinset.Reason
	end time.Time
}

// undoTime returns the stay during which a removal or a change can be undone.
func undoTime(now time.Time, wait time.Duration) stay {
	if wait == 0 {
		return stay{}
	}
	return stay{pinset.ReasonUndo, now.Add(wait)}
}

func (st stay) keep(e ledger.Entry) action {
	return action{verb: actKeep, entry: e, at: st.end, kept: st.why}
}

// useOurPin decides about a CID that pinfold's own pin holds at least to the depth target. Usually it records the copy
// in the ledger, and leaves the node alone. If the copy is more than this peer is assigned, it stays for the time in st.
//
// It unpins for two reasons:
//   - The copy exceeds the disk quota, and the ledger has not recorded it as complete. It has just arrived, or it is
//     larger than the space that was reserved for it. It counts as garbage.
//   - The whole DAG is pinned, and only its root block is needed. why is the verdict that allows that. A later pass pins the root.
func useOurPin(now time.Time, f *facts, target ledger.Depth, st stay, why deletion.Verdict) action {
	e := &f.entry
	due := target == f.assigned.Depth

	// If the ledger does not know the end of a fetch, other members can still rely on the copy: the
	// ledger was restored, or a crash has lost that record. So keep it, unless it is larger than expected.
	unrecorded := due && e.Actual == ledger.Nothing && e.UsedBytes() > 0 && e.Size > max(e.Expected, f.assigned.Size)
	fresh := f.fetched && (due || e.Actual < target) || unrecorded // a copy that was just fetched must fit into the disk quota, even if it is only temporary
	mustStay := f.sharedPin || f.isBeside() || e.Beside || e.Inherited
	exceedsQuota := fresh && !mustStay && f.space.Over(e.Size)
	if exceedsQuota {
		e.Expected = max(e.Expected, e.Size)
		e.Partial = max(e.Partial, e.Size)
		e.MaxPartial = 0
		if e.Growth > 0 {
			e.Growth = max(e.Growth, e.Size-e.Overlap)
		}
		e.SetState(pinset.StatusRefused, now)
		e.Explain(pinset.ReasonLentSpace, f.space.Reason(e.Expected))
		return unpinOurs(now, f, garbage())
	}

	requested := f.fetched || f.latePinDeadline.UnixMilli() > 0            // a cancelled fetch can still have made the pin
	if e.Actual == ledger.Nothing && !requested && f.space.Cluster == "" { // the pin was there before this ledger entry
		e.Apply(retention.Protected{})
	}

	e.Actual = f.node.depth
	e.Name = f.node.name
	f.recordOwnersPin(f.node.depth)
	clearFailure(e)

	needsOnlyRoot := due && f.node.depth > target && !f.heldElsewhere && !f.sharedPin
	if needsOnlyRoot {
		return unpinOurs(now, f, why)
	}

	e.SetState(pinset.StatusPinned, now)
	if target > f.assigned.Depth {
		return st.keep(*e)
	}

	e.Handoff = ledger.Nothing
	return action{verb: actNothing, entry: *e}
}

// recordOwnersPin updates the entry for a pin of pinfold's that has the given depth.
func (f *facts) recordOwnersPin(x ledger.Depth) {
	e := &f.entry
	isBeside := f.ownersDepth() >= x
	e.Inherited = !isBeside && (e.Inherited || e.Beside)
	e.Beside = isBeside
	e.External = ledger.Nothing
	e.ExternalName = ""
	if isBeside {
		e.Size = 0
		e.ExternalName = f.plain.name
		e.Apply(retention.Protected{}) // the node's owner had the data without pinfold
	}
}

// wrapOwnersData decides to pin data that the node's owner has. That needs neither space nor traffic.
func wrapOwnersData(now time.Time, f *facts, target ledger.Depth) action {
	e := &f.entry
	if !e.Exists() || e.Unpinning() {
		e.SetState(pinset.StatusQueued, now)
	}
	if e.Name == "" {
		e.Name = f.assigned.Name
	}

	e.Beside = true // so that the copy stays, even if the owner's pin goes before the next inspection
	return action{verb: actWrap, entry: *e, mode: target.Mode()}
}

// useExternalPin records in the ledger entry that a pin holds the CID which pinfold does not manage.
// It returns an action that changes nothing on the node.
func useExternalPin(now time.Time, f *facts, st stay) action {
	e := &f.entry
	recordExternalPin(e, f.node)
	clearFailure(e)
	e.SetState(pinset.StatusPinned, now)
	if f.assigned.Depth == ledger.Nothing {
		return st.keep(*e)
	}
	return action{verb: actNothing, entry: *e}
}

func recordExternalPin(e *ledger.Entry, by nodePin) {
	e.Actual = ledger.Nothing
	e.Size = 0
	e.External = by.depth
	e.ExternalName = by.name
	e.Apply(retention.Protected{}) // the data is older than this entry
}

func clearFailure(e *ledger.Entry) {
	e.Garbage = false
	e.Growth = 0
	e.Attempts = 0
	e.Retry = 0
	e.Error = ""
	e.Expected = 0
	e.Partial = 0
	e.MaxPartial = 0
	e.TrafficWait = false
	e.Claimed = 0
	e.Reason = pinset.NoReason
}

// recordMissing updates the ledger entry of a CID that the IPFS node no longer pins.
func recordMissing(now time.Time, f *facts, target ledger.Depth, ours bool) {
	e := &f.entry
	placed := f.node.depth
	external := ledger.Nothing
	if !ours {
		external = f.node.depth
	}
	if !ours || f.broken {
		placed = ledger.Nothing
	}
	if target > f.assigned.Depth {
		e.Handoff = target
	}

	switch {
	case e.Held() <= f.node.depth && e.Actual <= placed:
	case e.Actual > placed && !e.Unpinning() && f.incomplete.depth == ledger.Nothing && !f.broken:
		e.SetState(pinset.StatusUnexpected, now)
		e.Explain(pinset.ReasonUnpinned, "another program removed the pin from the IPFS node")
	default:
		e.SetState(pinset.StatusQueued, now) // pinfold has unpinned the CID, the node has lost blocks of it, or the node's owner has removed the pin that held it
		e.Explain(pinset.NoReason, "")
	}

	if e.Actual > placed {
		if !f.collected {
			e.Partial = max(e.Partial, e.Size) // the data stays on the disk until the next garbage collection
		}
		e.Expected, e.Size = max(e.Expected, e.Size), 0
	}

	e.Actual = min(e.Actual, placed)
	e.Inherited = f.broken && (e.Inherited || e.Beside)
	e.Beside = false
	e.External = external
	e.ExternalName = ""
	if external > ledger.Nothing {
		e.ExternalName = f.node.name
	}
}

func refuse(now time.Time, f *facts, why pinset.Reason, details string) action {
	return action{verb: actRefuse, entry: scheduler.Refuse(now, f.cid, f.entry, why, details)}
}

func unpinOurs(now time.Time, f *facts, why deletion.Verdict) action {
	e := &f.entry
	e.Name = f.node.name
	if e.State != pinset.StatusRefused {
		e.SetState(pinset.StatusUnpinQueued, now)
	}
	return action{verb: actUnpin, entry: *e, mode: f.node.depth.Mode(), why: why}
}

func fetchMissing(now time.Time, f *facts, target ledger.Depth) action {
	e := &f.entry
	switch e.State {
	case pinset.StatusWaiting, pinset.StatusPinError, pinset.StatusUnexpected, pinset.StatusRefused:
	default:
		e.SetState(pinset.StatusQueued, now)
		e.Explain(pinset.NoReason, "")
	}

	e.NoteClaim(f.assigned.Size)
	if why, details := f.space.Refusal(e.Need()); why != pinset.NoReason {
		return refuse(now, f, why, details)
	}
	if f.traffic.Reason != "" {
		return action{verb: actRefuse, entry: scheduler.WaitForTraffic(now, f.cid, *e, f.traffic)}
	}
	if e.State == pinset.StatusRefused {
		e.SetState(pinset.StatusQueued, now)
		e.Explain(pinset.NoReason, "")
	}

	e.TrafficWait = false
	e.Garbage = false
	if e.Name == "" {
		// Keep the name if the entry already has one. An earlier fetch can still succeed and
		// create a pin with this name.
		e.Name = f.assigned.Name
		e.V0 = f.assigned.V0
	}
	return action{verb: actFetch, entry: *e, mode: target.Mode()}
}

// growth returns the least number of bytes that a DAG adds to its earlier version, or 0 if the
// DAG must fit in full.
func growth(f *facts) uint64 {
	if f.node.depth == ledger.WholeDAG {
		return f.entry.Growth
	}
	size := max(f.entry.Expected, f.assigned.Size)
	if f.baseSize == 0 || f.space.Cluster != "" || size > 0 && f.entry.UsedBytes() >= size {
		return 0
	}
	return max(f.entry.Growth, size-min(size, f.baseSize), 1)
}
