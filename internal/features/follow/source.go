package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// source is a source with all that this peer knows about it. Methods that make a pass need the
// watcher's turn.
type source struct {
	*Follower
	*watcher
	name string
	def  Definition
	at   location

	// See askedAgain.
	isOnlyReader, hasNewReader bool

	// For the pass of a request to add the source; see guard.go.
	isFirst bool
	reply   guard.Reply
}

func (f *Follower) source(name string, def Definition) source {
	at := f.local.get(name)
	if at.Unpinned.Defined() {
		at = location{}
	}
	if at.Kind == def.Source && def.Peer == f.cfg.Self {
		def.Keep = at.Keep
		def.Hold = at.Hold
		def.Every = at.Every
		def.Options = at.Options
		def.Schedule = at.Schedule
		def.Renews = at.Renews
		def.Format = at.format()
		def.Hidden = at.hidden()
		def.Ignored = uint32(len(at.Ignore))
		def.Fetched = at.Fetched.Root
	}
	return source{Follower: f, watcher: f.watcherOf(name), name: name, def: def, at: at}
}

func (s source) owner() string { return pinset.FollowOwner + s.name }

// placementKey returns the placement key of the source's versions.
func (s source) placementKey() pinset.PlacementKey {
	return cmp.Or(s.at.PlacementKey, placementKeyOf(s.name))
}

// abandoned says why no member watches the source, or returns "".
func (s source) abandoned() string {
	switch kind := s.def.kind(); {
	case kind == "":
		return "this version of pinfold does not know its kind"
	case kind == KindName && s.members.Authority().Policy().Isolated:
		return "an isolated cluster looks up no names"
	case kind == KindName:
		return ""
	case s.waitsFor() != "":
		return s.members.NameOf(s.waitsFor()) + " has not brought it back to the new computer yet"
	case !s.members.IsMember(s.def.Peer):
		return "the computer that watched it is not a member"
	case s.def.StoppedBy != "":
		return "it was stopped by " + s.members.NameOf(s.def.StoppedBy)
	case s.def.Peer == s.cfg.Self && s.at.Kind != kind:
		return "it was not added on this computer"
	case !s.members.Authority().CanWrite(s.def.Peer):
		return s.members.NameOf(s.def.Peer) + " may not add items"
	}
	return ""
}

// isWatchedHere reports whether this peer makes passes.
func (s source) isWatchedHere() bool {
	if s.def.kind() == KindName {
		return s.abandoned() == "" && s.members.Authority().CanWrite(s.cfg.Self) && ipfsclient.SupportsNames(s.cfg.Node)
	}
	return s.def.Peer == s.cfg.Self && s.abandoned() == ""
}

const (
	recountInterval = 5 * time.Minute // how often a peer counts the pins of a source that others watch
	firstRetry      = time.Minute
	stallTime       = time.Hour // time without progress after which a source is not saved
)

// beginWork watches a scan of the source.
func (s source) beginWork(ctx context.Context) (_ context.Context, end func()) {
	return s.work.Begin(s.decrypting(ctx), stallTime, ProblemStalled.Found(health.Args{"source": s.name}))
}

// step does what is due, and returns the time until more can be due.
func (s source) step(ctx context.Context) time.Duration {
	if !s.isWatchedHere() {
		if s.def.StoppedBy != "" {
			s.endImport(ctx)
		}
		s.noteSurplus(ctx)
		return recountInterval
	}

	ctx, end := s.beginWork(ctx)
	defer end()
	s.adoptOmittedFile(ctx)
	if s.isPassDue(ctx) {
		_ = s.pass(ctx, false) // health shows the error
	} else if !s.settleAt.IsZero() && !s.cfg.Clock.Monotonic().Before(s.settleAt) {
		s.noteResult(ctx, s.settle(ctx))
		s.noteSurplus(ctx)
	} else if s.def.hasVersions() {
		_ = s.clear(ctx, false) // as in settleVersions
	}
	s.tendInbox(ctx)

	now := s.cfg.Clock.Monotonic()
	delay := s.next.Sub(now)
	if s.def.Every == Never {
		s.noteSurplus(ctx) // health must know of locked pins before the first pass
		delay = recountInterval
	} else if s.def.kind() == KindNode {
		delay = min(delay, nodePoll)
	}
	if isOn(s.at.Accept) && s.observed().acceptErr == nil {
		delay = min(delay, inboxPoll)
	}
	if !s.settleAt.IsZero() {
		delay = min(delay, s.settleAt.Sub(now))
	}
	return min(delay, recountInterval) // timers stand still while the computer sleeps
}

// isPassDue reports whether this peer should scan the source without being asked.
func (s source) isPassDue(ctx context.Context) bool {
	if s.def.Every == Never { // not even after a start or a failure, because the source may be half written
		return false
	}
	left := s.next.Sub(s.cfg.Clock.Now())
	wasSetBack := left > s.def.every()
	return left <= 0 || wasSetBack || s.def.kind() == KindNode && s.nodeHasChanged(ctx)
}

// pass reads the source, and brings its pins up to date. With force, it accepts what the source
// has lost, or that the numbers of its IPNS records have begun again.
func (s source) pass(ctx context.Context, force bool) error {
	ctx, end := s.beginWork(ctx)
	defer end()
	ctx, endProgress := s.cfg.Work.Begin(ctx, pinset.WorkScan, s.name)
	defer endProgress()
	progress.Step(ctx, "reading the source", 0, 0)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s.cancel.Store(&cancel)

	s.settleAt = time.Time{}
	var before []pinset.Pin
	if force && s.def.hasVersions() {
		before, _ = s.pins(ctx) // after an error, no loss is accepted
	}

	err := s.passByKind(ctx, force)
	if s.isQuestion(err) {
		return err
	}
	if len(before) > 0 && (err == nil || isForWantOfSpace(err)) { // the retention locks may be what takes the space
		err = cmp.Or(s.acceptLosses(ctx, before), err)
	} else if force && errors.Is(err, errOlderRecord) {
		if err = s.forgetRecords(ctx); err == nil {
			err = s.passByKind(ctx, false)
		}
	}

	s.next = s.cfg.Clock.Now().Add(s.def.every())
	s.noteResult(ctx, err)
	if s.def.hasVersions() {
		s.noteSpace(ctx, err)
	}
	s.noteSurplus(ctx)
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (s source) passByKind(ctx context.Context, force bool) (err error) {
	switch s.def.kind() {
	case KindName:
		err = s.passVersions(ctx, s.readName)
	case KindFolder:
		err = s.passVersions(ctx, s.readFolder)
	case KindMFS:
		err = s.passVersions(ctx, s.readMFS)
	case KindNode:
		err = s.passNode(ctx, force)
	}
	return err
}

// settle lets the pins expire that the source no longer needs. It does so only once the data that
// replaces them has its copies. If it must wait for those, it plans the next attempt.
func (s source) settle(ctx context.Context) error {
	s.settleAt = time.Time{}
	if s.def.hasVersions() {
		return s.settleVersions(ctx)
	}
	return s.settleNode(ctx)
}

// settleLater plans the next call of settle, which waits for data of the given age.
func (s source) settleLater(since time.Time) {
	now := s.cfg.Clock.Monotonic()
	s.settleAt = now.Add(min(max(now.Sub(since).Abs()/4, 2*time.Second), 10*time.Minute))
}

// goodPass returns the rules for a pass that has just read the source.
func (s source) goodPass(accepts bool) Pass {
	return NewPass(s.members, s.cfg.Clock, s.def, accepts)
}

// noteResult records how a pass has ended. After a failure, it plans an earlier one.
func (s source) noteResult(ctx context.Context, err error) {
	now := s.cfg.Clock.Now()
	if err != nil {
		retries := wait.Backoff{First: firstRetry, Max: 1024 * firstRetry}
		s.next = now.Add(min(s.def.every(), retries.After(s.failures)))
		s.failures++
		s.settleAt = time.Time{}
	} else {
		s.failures = 0
	}
	if ctx.Err() != nil {
		return
	}

	s.observe(s.watcher, func(o *observation) {
		if o.err == nil {
			o.failing = now
		}
		o.scanned = now
		o.err = err
	})
}

// pins returns the pins of the source, the oldest version first. It leaves out the placeholder of a
// pass that has not ended, and the versions that a withdrawal has replaced.
func (s source) pins(ctx context.Context) ([]pinset.Pin, error) {
	pins, _, err := s.allPins(ctx)
	return slices.DeleteFunc(pins, func(p pinset.Pin) bool { return p.ReplacedBy() != "" }), err
}

// allPins is like pins, and also returns the placeholders.
func (s source) allPins(ctx context.Context) (pins, unfinished []pinset.Pin, err error) {
	var locked []cid.Cid
	for p, err := range s.cfg.State.QueryPins(ctx, pinset.PinQuery{Owner: s.owner(), Owned: true}) {
		if err != nil {
			return nil, nil, fmt.Errorf("list the items of %q: %w", s.name, err)
		}
		if p.IsPlaceholder() {
			unfinished = append(unfinished, p)
			continue
		}
		pins = append(pins, p)
		if IsLockedByAnomaly(p) {
			locked = append(locked, p.CID)
		}
	}

	slices.SortFunc(pins, pinset.CompareVersions)
	s.observe(s.watcher, func(o *observation) { o.pins, o.locked = len(pins), locked })
	return pins, unfinished, nil
}

// template returns a new pin of the source, without a CID. With here, this peer is a holder.
func (s source) template(here bool) (pinset.Pin, error) {
	p, err := s.def.Template()
	p.Owner = s.owner()
	p.Replication = p.Replication.Complete(s.cfg.Pins.Replication())
	p = p.WithoutFormerMembers(s.members.IsMember)
	if here {
		p.Include = append(p.Include, s.cfg.Self)
	}
	p.By = s.members.AsAdder()
	p.Normalise()
	return p.WithNotes(func(n *pinset.Notes) { n.From = s.at.From }), err
}

// commit stores changed pins. before contains the pins from which the changes were planned. A pin
// that somebody has changed or removed since then stays as it is.
func (s source) commit(ctx context.Context, before, changed []pinset.Pin) error {
	if len(changed) == 0 {
		return nil
	}
	known := make(map[string]pinset.Pin, len(before))
	for _, p := range before {
		known[p.Key()] = p
	}
	return s.cfg.Pins.ChangePins(ctx, changed, func(i int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		old, existed := known[changed[i].Key()]
		return changed[i], exists == existed && (!exists || isSame(old, current)) && !changed[i].Expired(s.cfg.Clock.Now())
	})
}

// isSame reports whether two states of a pin agree in all that a pass changes.
func isSame(a, b pinset.Pin) bool {
	hasSameTimes := a.Created.Equal(b.Created) && a.ExpireAt.Equal(b.ExpireAt)
	hasSameNotes := a.Noted().Equal(b.Noted()) && a.Omitted() == b.Omitted() && a.Via() == b.Via()
	hasSameNotes = hasSameNotes && a.ChangedFiles().Equal(b.ChangedFiles()) && a.IsLockedForHidden() == b.IsLockedForHidden() && slices.Equal(a.ReadingKeys(), b.ReadingKeys())
	return a.Name == b.Name && a.Mode == b.Mode && a.Number == b.Number && hasSameTimes && hasSameNotes && maps.Equal(a.Metadata, b.Metadata)
}

func isLocked(p pinset.Pin) bool { return p.Noted().Locked != "" }

// withRetentionLock returns a copy of a pin that is locked for a reason. "" ends the retention lock.
func withRetentionLock(p pinset.Pin, reason string) pinset.Pin {
	return p.WithNotes(func(n *pinset.Notes) { n.Locked = reason }).WithLockForHidden(false)
}
