package rights

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A replaced computer that still runs first drains. The peer that has said yes then evicts it, because
// old computers are given away with their keys. A steward cannot evict itself, so it asks its new computer.
// The eviction waits while the new computer is offline, so that its owner always has one computer.
const (
	drainedRequest ask.Kind[ask.None, bool]     = "drained" // asks whether a member could leave without a loss
	retireRequest  ask.Kind[ask.None, ask.None] = "retire"  // asks the sender's new computer to evict it after its drain
)

var errNewIsOffline = errors.New("the new computer is offline")

// retirement is a replacement that still lacks its eviction.
type retirement struct {
	Old peer.ID `cbor:"old"`
	New peer.ID `cbor:"new"`
}

// retirements contains those for which this peer is responsible.
type retirements struct {
	stored stored.Value[[]retirement]
	added  chan struct{}

	passedOn retirement // this peer's own, once its new computer knows of it; only Replacer.Retire uses this field

	mu   sync.Mutex
	open map[retirement]error // with what keeps each one from ending by itself, or nil
}

func openRetirements(ctx context.Context, store ds.Datastore) (*retirements, error) {
	rs := &retirements{stored: stored.CBOR[[]retirement](store, ds.NewKey("/retirements")), added: make(chan struct{}, 1), open: map[retirement]error{}}
	all, err := rs.stored.Load(ctx)
	for _, t := range all {
		rs.open[t] = nil
	}
	return rs, err
}

func (rs *retirements) all() map[retirement]error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return maps.Clone(rs.open)
}

func (rs *retirements) add(ctx context.Context, t retirement) error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.open[t] = nil
	wait.Signal(rs.added)
	return rs.stored.SaveAndSync(ctx, slices.Collect(maps.Keys(rs.open)))
}

// waitingFor returns the old computers whose new one is id.
func (rs *retirements) waitingFor(id peer.ID) (old []peer.ID) {
	for t := range rs.all() {
		if t.New == id {
			old = append(old, t.Old)
		}
	}
	return old
}

// note records the result of Replacer.retire.
func (rs *retirements) note(ctx context.Context, t retirement, isOver bool, obstacle error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.open[t] = obstacle
	if isOver {
		delete(rs.open, t)
		_ = rs.stored.SaveAndSync(ctx, slices.Collect(maps.Keys(rs.open))) // if this fails, the next start finds that it is over
	}
}

// Retire evicts the replaced computers that have drained, until ctx ends.
func (r *Replacer) Retire(ctx context.Context) error {
	rounds := 0
	loop := wait.Loop{Wake: r.retirements.added, PauseFactor: 20} // the old computer checks all its copies for each answer
	return loop.Run(ctx, func(ctx context.Context) (time.Duration, error) {
		for t := range r.retirements.all() {
			isOver, err := r.retire(ctx, t)
			r.retirements.note(ctx, t, isOver, err)
		}

		if len(r.retirements.all()) == 0 {
			rounds = 0
			return wait.UntilWoken, nil
		}
		rounds++
		return min(time.Duration(rounds)*time.Second, time.Minute), nil
	})
}

// retire evicts an old computer if that loses nothing, and the new one is online. The error says why a person may have to do it.
func (r *Replacer) retire(ctx context.Context, t retirement) (isOver bool, err error) {
	a := r.state.Authority()
	ctx, cancel := context.WithTimeout(ctx, members.StreamTimeout)
	defer cancel()

	switch {
	case !a.EverMember(t.Old) || !a.EverMember(t.New): // the state is still on its way
		return false, nil
	case a.IsEvicted(t.Old), t.Old == r.self && r.members.IsEvicted():
		return true, nil
	case !a.IsEntitled(t.New), a.HasOpenSecret(): // an eviction would close the secret
		return true, nil
	case t.Old == r.self && !r.isRunning(t.New):
		return false, errNewIsOffline
	case t.Old == r.self:
		return false, r.passOn(ctx, t)
	}

	// The drain goes on without the new computer. Checking it can take long, so look for that computer afterwards.
	isDrained, err := r.isDrained(ctx, a, t.Old)
	if !r.isRunning(t.New) {
		return false, errNewIsOffline
	}
	if !isDrained {
		return false, err
	}

	// The yes has confirmed the guests of that time. If there are others now, this fails.
	// isDrained has looked for a loss already.
	_, err = r.roles.Change(ctx, Change{Action: Evict, Member: t.Old, Force: true})
	if err == nil {
		r.log.Info("evicted a replaced computer, which has handed over its copies", "peer", t.Old)
	}
	return err == nil, err
}

// passOn asks this peer's new computer to evict it. The retirement stays open here, too, because otherwise
// nobody would know of it if the new computer died.
func (r *Replacer) passOn(ctx context.Context, t retirement) error {
	if r.retirements.passedOn == t {
		return nil
	}
	if _, err := r.members.Ask(ctx, t.New, retireRequest, ask.None{}); err != nil {
		return err
	}
	r.retirements.passedOn = t
	return nil
}

// isDrained reports whether the cluster has all data and all changes of an old computer. Both that
// computer and this peer's own count must say so.
func (r *Replacer) isDrained(ctx context.Context, a *identity.Authority, old peer.ID) (bool, error) {
	switch record, _ := a.LastRecord(old); {
	case a.HasLeft(old):
		return true, nil
	case !r.isRunning(old):
		return false, pinset.Errorf(pinset.KindUnavailable, "it has gone offline before it had handed over all its copies")
	case record.State != identity.Draining: // whoever has the computer now can have stopped that
		return false, cmp.Or[error](r.drainer.Drain(ctx, old), pinset.Errorf(pinset.KindConflict, "it does not hand over its copies"))
	}

	if isDrained, err := r.members.AskSlow(ctx, old, drainedRequest, ask.None{}); !isDrained {
		return false, pinset.Wrap(pinset.KindUnavailable, err, "it does not say whether it has handed over its copies, and may need an update")
	}
	if !r.catchUp(ctx) {
		return false, nil
	}
	only, err := r.roles.onlyOn(ctx, []peer.ID{old})
	return err == nil && len(only.CIDs) == 0, err
}

func (r *Replacer) answerDrained(ctx context.Context, from peer.ID, _ ask.None) (bool, error) {
	if !r.state.Authority().IsAdmin(from) {
		return false, pinset.Forbidden("%s is not an admin", from)
	}
	preview, err := r.cfg.PreviewLeave(ctx)
	return err == nil && preview.Needed.Copies == 0, err
}

// answerRetire takes over the retirement of this peer's old computer, and its share links.
func (r *Replacer) answerRetire(ctx context.Context, from peer.ID, _ ask.None) (ask.None, error) {
	a := r.state.Authority()
	if !a.IsAdmin(from) || a.Original(from) != a.Original(r.self) {
		return ask.None{}, pinset.Forbidden("this computer does not replace %s", from)
	}

	_, links, err := r.cfg.Links(ctx, from)
	if err == nil {
		err = r.signLinks(ctx, ReplacementPlan{links: links})
	}
	if err != nil {
		return ask.None{}, err
	}
	return ask.None{}, r.retirements.add(ctx, retirement{Old: from, New: r.self})
}

// checkRetirements reports the replaced computers whose keys still work.
func (r *Replacer) checkRetirements(a *identity.Authority) (out []health.Finding) {
	for t, obstacle := range r.retirements.all() {
		args := health.Args{"member": membership.LastName(a, t.Old), "id": t.Old.String(), "new": t.New.String()}
		switch {
		case a.IsEvicted(t.Old), a.IsEvicted(t.New):
		case obstacle == nil && t.Old == r.self: // the new computer says that
		case obstacle == nil:
			out = append(out, kindOldComputerDrains.Found(args).About(t.Old.String()))
		case errors.Is(obstacle, errNewIsOffline):
			out = append(out, kindOldComputerWaits.Found(args).About(t.Old.String()))
		default:
			out = append(out, kindOldComputerStays.Found(args).About(t.Old.String()).Because(pinset.Message(obstacle)))
		}
	}
	return out
}
