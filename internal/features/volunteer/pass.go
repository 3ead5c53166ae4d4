package volunteer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

const (
	checkInInterval  = 24 * time.Hour // must be well below maxSilence
	announceInterval = 4 * time.Hour  // the DHT forgets an IPNS record after two days
)

// pass brings the pins in step with the newest list. The caller must hold the turn.
func (fl *Follower) pass(ctx context.Context, force bool) error {
	if lent := fl.lent(); lent != fl.last.lent {
		fl.last.lent = lent
		fl.last.checkIn = schedule{}
	}

	found, err := fl.resolve(ctx, force)
	if err != nil {
		return err
	}

	root := found.Root
	if root == fl.last.named {
		root = fl.last.root
	}
	if err := fl.read(ctx, found, root); err != nil {
		return err
	}

	err = fl.keepShare(ctx, found, force, true)
	if newer, ok := errors.AsType[newerList](err); ok { // names take some time to spread
		if err := fl.read(ctx, found, newer.root); err != nil {
			fl.cfg.Log.Debug("cannot read the archive's newest list, will retry", "err", err)
		}
		return fl.keepShare(ctx, found, force, false)
	}
	return err
}

func (fl *Follower) resolver() listname.Resolver {
	return listname.Resolver{Names: fl.cfg.Names, Now: fl.cfg.Clock.Now, Get: func(ctx context.Context, c cid.Cid) ([]byte, error) {
		nd, err := fl.cfg.Reader(ctx, c).Get(ctx, c)
		if err != nil {
			return nil, pinset.Errorf(pinset.KindUnavailable, "fetch the published list: %v", err)
		}
		return nd.RawData(), nil
	}}
}

// resolve finds the list, and saves the way to it. With force, the network's records replace the saved ones.
func (fl *Follower) resolve(ctx context.Context, force bool) (found listname.Found, err error) {
	m := fl.remembered()
	m.Names.Address = m.Address
	if force {
		withoutRecords := m.Names
		withoutRecords.Way = nil
		found, err = fl.resolver().Resolve(ctx, withoutRecords)
	}
	if !force || err != nil {
		found, err = fl.resolver().Resolve(ctx, m.Names)
	}

	if isQuestion(err) {
		answer := pinset.DoWithCluster.With(shell.Quote(fl.cfg.ClusterName()), "volunteer", "/ipns/NAME")
		return found, pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("%s. Then run: %s", pinset.TodoOf(err), answer)
	}
	if err != nil {
		return found, err
	}

	m.Names = found.Saved
	return found, fl.remember(m)
}

// read makes the list with the given root the current one.
func (fl *Follower) read(ctx context.Context, found listname.Found, root cid.Cid) error {
	if root == fl.last.root && len(fl.last.list.Unread) == 0 {
		return nil
	}

	self, _ := fl.members.Authority().Member(fl.self)
	fl.budget.renew(self.Lent)
	list, err := fl.lists.Read(ctx, root)
	if err := cmp.Or(fl.budget.check(), err); err != nil {
		return err
	}
	if list.Export.Cluster != found.Cluster {
		return pinset.Invalid("%s is the list of another cluster", root)
	}

	if fl.last.list != nil && fl.last.list.Export.By != list.Export.By {
		fl.last.checkIn = schedule{} // the new publisher does not know this volunteer
	}
	fl.last.named = found.Root
	fl.last.root = root
	fl.last.list = list
	fl.last.isSettled = false

	unmatched := fl.remembered().unmatched(list)
	fl.observe(func(o *outcome) {
		o.unread = len(list.Unread)
		o.unmatched = unmatched
	})
	return nil
}

// keepShare chooses units of the current list, and changes the pins. With wantsNewest, it returns a
// newerList instead if the publisher names one.
func (fl *Follower) keepShare(ctx context.Context, found listname.Found, force, wantsNewest bool) error {
	now := fl.cfg.Clock.Now()
	pins, err := fl.noteRefusals(ctx)
	if err != nil {
		return err
	}
	space, err := fl.space(ctx)
	if err != nil {
		return err
	}
	isUnchanged := fl.last.isSettled && space == fl.last.space && len(pins) == fl.last.pins
	hasEnded := !fl.last.nextEnd.IsZero() && !now.Before(fl.last.nextEnd)
	if isUnchanged && !hasEnded && !fl.last.checkIn.isDue(now) {
		return nil
	}

	m := fl.remembered()
	template, err := fl.template(m)
	if err != nil {
		return err
	}
	sizes := &meter{node: fl.cfg.Node, local: fl.cfg.Local, earlier: fl.last.added, added: map[[2]cid.Cid]uint64{}}
	pass := follow.NewPass(fl.members, fl.cfg.Clock, m.Source.definition(), force)
	inv, err := takeInventory(ctx, fl.last.list, pins, &m, sizes, pass)
	if err != nil {
		return err
	}
	fl.last.added = sizes.added

	p := newPlan(inv, template, space, now)
	p.keepList(fl.last.root, found.Saved.Way)
	p.judgeLosses(pass, &m)
	o := p.offer(fl.self)

	// Only the publisher knows which units can go without leaving a gap.
	chosen := choose(o, needs{})
	needsAdvice := (space != fl.last.space || p.dropsUnits(chosen)) && now.Sub(fl.last.checkIn.last) >= time.Hour
	hasNews := fl.last.checkIn.failures == 0 && m.Standing.hasNews(o)
	if needsAdvice || hasNews || fl.last.checkIn.isDue(now) {
		visit := checkIn{
			network: fl.cfg.Network, key: fl.cfg.Key, nickname: m.Nickname,
			cluster: identity.ClusterID(found.Cluster), publisher: found.Publisher, contact: fl.last.list.Root.Contact, root: fl.last.root,
		}
		chosen, err = visit.run(ctx, &m.Standing, o, now)
		if _, isOld := errors.AsType[newerList](err); isOld && wantsNewest {
			return err
		}
		fl.last.checkIn.done(now, checkInInterval, err)
		fl.observe(func(o *outcome) { o.checkInErr = err })
	}

	p.keepUnits(chosen)
	m.GaveWay = p.gaveWay()
	var delay follow.Delay
	delay, m.Delayed = p.delay(chosen, m.Delayed)
	fl.fetchRoots(ctx, p.updates, space/100)
	fl.last.isSettled = false
	if err := fl.commit(ctx, p, m); err != nil {
		return err
	}

	fl.last.space = space
	fl.last.bases = p.bases
	fl.last.nextEnd = p.nextEnd()
	fl.last.pins = len(pins)
	fl.last.isSettled = p.isSettled()
	surplus := p.surplus(pass, m.HighWaterMarks)
	fl.observe(func(o *outcome) {
		o.later = len(p.bases)
		o.surplus = surplus
		o.delay = delay
	})
	_, err = fl.pins(ctx) // for Health
	return err
}

// fetchRoots reads the root blocks of new versions, for a short time and up to some bytes. Their
// links have sizes. Without them, each fetch needs room for the largest possible block, which a small
// volunteer lacks when it is full.
func (fl *Follower) fetchRoots(ctx context.Context, roots []cid.Cid, bytes uint64) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	dag := fl.cfg.Reader(ctx, fl.last.root)
	for _, root := range roots {
		if bytes == 0 {
			return
		}
		nd, err := dag.Get(ctx, root)
		if err != nil {
			return // the tracker goes on searching
		}
		bytes = less(bytes, uint64(len(nd.RawData())))
	}
}

// commit carries out a plan, and saves m. A pin that somebody has removed meanwhile stays removed.
func (fl *Follower) commit(ctx context.Context, p *plan, m memory) error {
	// After a crash, no pin that has expired or was never made may look like a refusal.
	kept := p.kept()
	m.Refusals.Kept = maps.Clone(kept)
	for key, pin := range kept {
		if old, exists := p.pins[key]; !exists || !old.ExpireAt.IsZero() {
			m.Refusals.Kept[key] = keptPin{Item: pin.Item, Expires: true}
		}
	}
	if err := fl.remember(m); err != nil {
		return err
	}

	changed := p.changes()
	err := fl.cfg.Pins.ChangePins(ctx, changed, func(i int, _ pinset.Pin, exists bool) (pinset.Pin, bool) {
		next := changed[i]
		if soon := fl.cfg.Clock.Now().Add(dropDelay / 2); next.Expired(soon) { // the pass has taken long
			next.ExpireAt = soon
		}
		old, existed := p.pins[keyOf(next.CID)]
		wasRemoved := existed && !exists && old.ExpireAt.IsZero()
		return next, !wasRemoved
	})
	if err != nil {
		return err
	}

	m.Refusals.Kept = kept
	return fl.remember(m)
}

// template returns a new pin without a CID. It is a rescue, so a size from the list does not mean
// that this peer has ever had the data.
func (fl *Follower) template(m memory) (pinset.Pin, error) {
	p, err := m.Source.template()
	p.Owner = Owner(fl.self)
	p.Replication = p.Replication.Complete(fl.cfg.Pins.Replication())
	p = p.WithoutFormerMembers(fl.members.IsMember)
	p.Include = append(p.Include, fl.self)
	p.By = fl.members.AsAdder()
	p.Rescued = true
	p.Normalise()
	return p, err
}

func (fl *Follower) lent() uint64 {
	self, _ := fl.members.Authority().Member(fl.self)
	return self.Lent
}

// space returns the bytes that this peer lends, without those of the cluster's other pins. It
// leaves a little free for the blocks of the next list.
func (fl *Follower) space(ctx context.Context) (uint64, error) {
	if err := fl.members.CheckWriter(); err != nil {
		return 0, err
	}
	self, _ := fl.members.Authority().Member(fl.self)
	owner := Owner(self.Peer)

	space := less(self.Lent, self.Lent/100+fl.cfg.Headroom)
	for p, err := range fl.cfg.State.QueryPins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return 0, err
		}
		isCounted := p.Owner == owner || p.IsRemnant() // a remnant takes the space of its parent
		if isCounted || !slices.Contains(fl.cfg.Pins.Allocate(p), self.Peer) {
			continue
		}

		size, err := fl.cfg.State.Size(ctx, p.CID)
		if err != nil {
			return 0, err
		}
		space = less(space, cmp.Or(size, p.Size))
	}
	return space, nil
}

// less returns a-b, but not less than 0.
func less(a, b uint64) uint64 { return a - min(a, b) }
