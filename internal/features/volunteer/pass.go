package volunteer

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/publish/listname"
	"github.com/pinfold/pinfold/pinset"
)

const (
	checkInInterval  = 24 * time.Hour
	announceInterval = 4 * time.Hour // the DHT forgets an IPNS record after two days
)

// pass brings the pins in step with the newest list. The caller must hold the turn.
func (k *Keeper) pass(ctx context.Context, force bool) error {
	if lent := k.lent(); lent != k.last.lent {
		k.last.lent = lent
		k.last.checkIn = schedule{}
	}

	found, err := k.resolve(ctx, force)
	if err != nil {
		return err
	}

	root := found.Root
	if root == k.last.named {
		root = k.last.root
	}
	if err := k.read(ctx, found, root); err != nil {
		return err
	}

	err = k.keepShare(ctx, found, force, true)
	if newer, ok := errors.AsType[newerList](err); ok { // names take some time to spread
		if err := k.read(ctx, found, newer.root); err != nil {
			k.members.Log().Debug("cannot read the archive's newest list, will retry", "err", err)
		}
		return k.keepShare(ctx, found, force, false)
	}
	return err
}

func (k *Keeper) resolver() listname.Resolver {
	return listname.Resolver{Names: k.cfg.Names, Now: k.members.Now, Get: func(ctx context.Context, c cid.Cid) ([]byte, error) {
		nd, err := k.cfg.Reader(ctx, c).Get(ctx, c)
		if err != nil {
			return nil, pinset.Errorf(pinset.KindUnavailable, "fetch the published list: %v", err)
		}
		return nd.RawData(), nil
	}}
}

// resolve finds the list, and saves the way to it. With force, the network's records replace the saved ones.
func (k *Keeper) resolve(ctx context.Context, force bool) (found listname.Found, err error) {
	m := k.remembered()
	m.Names.Address = m.Address
	if force {
		withoutRecords := m.Names
		withoutRecords.Way = nil
		found, err = k.resolver().Resolve(ctx, withoutRecords)
	}
	if !force || err != nil {
		found, err = k.resolver().Resolve(ctx, m.Names)
	}

	if isQuestion(err) {
		answer := pinset.DoWithCluster.With(pinset.Quote(k.cfg.ClusterName()), "volunteer", "/ipns/NAME")
		return found, pinset.Errorf(pinset.KindConflict, "%s", pinset.Message(err)).WithHint("%s. Then run: %s", pinset.TodoOf(err), answer)
	}
	if err != nil {
		return found, err
	}

	m.Names = found.Saved
	return found, k.remember(m)
}

// read makes the list with the given root the current one.
func (k *Keeper) read(ctx context.Context, found listname.Found, root cid.Cid) error {
	if root == k.last.root && len(k.last.list.Unread) == 0 {
		return nil
	}

	self, _ := k.members.Authority().Member(k.members.ID())
	k.budget.renew(self.Lent)
	list, err := k.lists.Read(ctx, root)
	if err := cmp.Or(k.budget.check(), err); err != nil {
		return err
	}
	if list.Export.Cluster != found.Cluster {
		return pinset.Invalid("%s is the list of another cluster", root)
	}

	if k.last.list != nil && k.last.list.Export.By != list.Export.By {
		k.last.checkIn = schedule{} // the new publisher does not know this volunteer
	}
	k.last.named = found.Root
	k.last.root = root
	k.last.list = list
	k.last.isSettled = false

	unmatched := k.remembered().unmatched(list)
	k.observe(func(o *outcome) { o.unread, o.unmatched = len(list.Unread), unmatched })
	return nil
}

// keepShare chooses units of the current list, and changes the pins. With wantsNewest, it returns a
// newerList instead if the publisher names one.
func (k *Keeper) keepShare(ctx context.Context, found listname.Found, force, wantsNewest bool) error {
	now := k.members.Now()
	pins, err := k.noteRefusals(ctx)
	if err != nil {
		return err
	}
	space, err := k.space(ctx)
	if err != nil {
		return err
	}
	isUnchanged := k.last.isSettled && space == k.last.space && len(pins) == k.last.pins
	hasEnded := !k.last.nextEnd.IsZero() && !now.Before(k.last.nextEnd)
	if isUnchanged && !hasEnded && !k.last.checkIn.isDue(now) {
		return nil
	}

	m := k.remembered()
	template, err := k.template(m)
	if err != nil {
		return err
	}
	sizes := &meter{node: k.cfg.Node, local: k.cfg.Local, earlier: k.last.added, added: map[[2]cid.Cid]uint64{}}
	pass := follow.NewPass(k.members, m.hold(), force)
	inv, err := takeInventory(ctx, k.last.list, pins, &m, sizes, pass)
	if err != nil && pinset.KindOf(err) == pinset.KindNotFound && !m.IsReselected {
		return cmp.Or(k.holdShare(ctx, pins, pass), err)
	}
	if err != nil {
		return err
	}
	k.last.added = sizes.added

	p := newPlan(inv, template, space, now)
	p.keepList(k.last.root, found.Saved.Way)
	p.judgeLosses(pass, m.GaveWay)
	o := p.offer(k.members.ID())

	// Only the publisher knows which units can go without leaving a gap.
	chosen := choose(o, needs{})
	needsAdvice := (space != k.last.space || p.dropsUnits(chosen)) && now.Sub(k.last.checkIn.last) >= time.Hour
	hasNews := k.last.checkIn.failures == 0 && m.Standing.hasNews(o)
	if needsAdvice || hasNews || k.last.checkIn.isDue(now) {
		visit := checkIn{
			network: k.cfg.Network, key: k.cfg.Key, nickname: m.Nickname,
			cluster: identity.ClusterID(found.Cluster), publisher: found.Publisher, contact: k.last.list.Root.Contact, root: k.last.root,
		}
		chosen, err = visit.run(ctx, &m.Standing, o, now)
		if _, isOld := errors.AsType[newerList](err); isOld && wantsNewest {
			return err
		}
		k.last.checkIn.done(now, checkInInterval, err)
		k.observe(func(o *outcome) { o.checkInErr = err })
	}

	p.keepUnits(chosen)
	m.GaveWay = p.gaveWay()
	k.fetchRoots(ctx, p.updates, space/100)
	k.last.isSettled = false
	if err := k.commit(ctx, p, m); err != nil {
		return err
	}

	k.last.space = space
	k.last.bases = p.bases
	k.last.nextEnd = p.nextEnd()
	k.last.pins = len(pins)
	k.last.isSettled = p.isSettled()
	k.observe(func(o *outcome) { o.later = len(p.bases) })
	_, err = k.pins(ctx) // for Health
	return err
}

// holdShare holds all pins but those of the list, because that has nothing for this volunteer any more.
func (k *Keeper) holdShare(ctx context.Context, pins map[string]pinset.Pin, pass follow.Pass) error {
	share := slices.DeleteFunc(slices.Collect(maps.Values(pins)), func(p pinset.Pin) bool { return p.Noted().List })
	changed := pass.SettleEmpty(share)
	k.last.isSettled = false
	if err := k.cfg.Pins.ChangePins(ctx, changed, func(i int, _ pinset.Pin, exists bool) (pinset.Pin, bool) { return changed[i], exists }); err != nil {
		return err
	}
	_, err := k.pins(ctx) // for Health
	return err
}

// fetchRoots reads the root blocks of new versions, for a short time and up to some bytes. Their
// links have sizes. Without them, each fetch needs room for the largest possible block, which a small
// volunteer lacks when it is full.
func (k *Keeper) fetchRoots(ctx context.Context, roots []cid.Cid, bytes uint64) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()

	dag := k.cfg.Reader(ctx, k.last.root)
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
func (k *Keeper) commit(ctx context.Context, p *plan, m memory) error {
	// After a crash, no pin that has expired or was never made may look like a refusal.
	kept := p.kept()
	m.Refusals.Kept = maps.Clone(kept)
	for key, pin := range kept {
		if old, exists := p.pins[key]; !exists || !old.ExpireAt.IsZero() {
			m.Refusals.Kept[key] = keptPin{Item: pin.Item, Expires: true}
		}
	}
	if err := k.remember(m); err != nil {
		return err
	}

	changed := p.changes()
	err := k.cfg.Pins.ChangePins(ctx, changed, func(i int, _ pinset.Pin, exists bool) (pinset.Pin, bool) {
		next := changed[i]
		if soon := k.members.Now().Add(dropDelay / 2); next.Expired(soon) { // the pass has taken long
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
	return k.remember(m)
}

// template returns a new pin without a CID. It is a rescue, so a size from the list does not mean
// that this peer has ever had the data.
func (k *Keeper) template(m memory) (pinset.Pin, error) {
	p, err := m.Source.template()
	p.Owner = Owner(k.members.ID())
	p.Replication = p.Replication.Complete(k.cfg.Pins.Replication())
	p.Include = slices.DeleteFunc(p.Include, func(id peer.ID) bool { return !k.members.IsMember(id) })
	p.Include = append(p.Include, k.members.ID())
	p.By = k.members.AsAdder()
	p.Rescued = true
	p.Normalise()
	return p, err
}

func (k *Keeper) lent() uint64 {
	self, _ := k.members.Authority().Member(k.members.ID())
	return self.Lent
}

// space returns the bytes that this peer lends, without those of the cluster's other pins. It
// leaves a little free for the blocks of the next list.
func (k *Keeper) space(ctx context.Context) (uint64, error) {
	if err := k.members.CheckWriter(); err != nil {
		return 0, err
	}
	self, _ := k.members.Authority().Member(k.members.ID())
	owner := Owner(self.Peer)

	space := less(self.Lent, self.Lent/100+k.cfg.Headroom)
	for p, err := range k.cfg.State.QueryPins(ctx, pinset.PinQuery{}) {
		if err != nil {
			return 0, err
		}
		isCounted := p.Owner == owner || p.IsRemnant() // a remnant takes the space of its parent
		if isCounted || !slices.Contains(k.cfg.Pins.Allocate(p), self.Peer) {
			continue
		}

		size, err := k.cfg.State.Size(ctx, p.CID)
		if err != nil {
			return 0, err
		}
		space = less(space, cmp.Or(size, p.Size))
	}
	return space, nil
}

// less returns a-b, but not less than 0.
func less(a, b uint64) uint64 { return a - min(a, b) }
