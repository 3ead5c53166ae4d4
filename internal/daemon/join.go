package daemon

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// ErrRestart means that the peer has joined another cluster, so it must be opened again.
var ErrRestart = errors.New("the daemon must be started again")

// joinTimeout is how long a joining peer tries to reach a member.
const joinTimeout = 90 * time.Second

// Join prepares a stopped peer to join the cluster in an invite. The peer becomes a
// member at its next start. If its present cluster has pins or other members, Join does what
// JoinFurther does.
func Join(ctx context.Context, o Options, invite string) (api.Joined, error) {
	if o.Dir.BelongsElsewhere(invite) {
		return JoinFurther(ctx, o, invite)
	}
	joined, err := joinStopped(ctx, o, invite)
	if errors.Is(err, errInUse) {
		return JoinFurther(ctx, o, invite)
	}
	return joined, err
}

// CheckJoin returns an error if this computer cannot join with these options, whatever the invite is.
func CheckJoin(ctx context.Context, o Options, isRunning bool) error {
	cfg, err := o.Dir.LoadConfig(o.Flags)
	if err != nil {
		return err
	}
	if isRunning || len(o.Dir.LocalClusters()) > 0 {
		return o.checkGiveFlag(ctx, cfg)
	}

	lock, err := o.lock()
	if err != nil {
		return err
	}
	defer lock.Unlock()

	if err := o.checkGiveFlag(ctx, cfg); err != nil {
		return errors.Join(err, disk.WriteFile(o.Dir.JoinFailedFile(), nil)) // as in joinStopped
	}
	return nil
}

// joinStopped joins with the peer in o.Dir, and with no other.
func joinStopped(ctx context.Context, o Options, invite string) (api.Joined, error) {
	lock, err := o.lock()
	if err != nil {
		return api.Joined{}, err
	}
	defer lock.Unlock()

	old, err := o.Dir.CurrentClusters()
	if err != nil {
		return api.Joined{}, err
	}
	o.isEvicted = o.RenewsKey && len(old) > 0 && o.findsEviction(ctx, old[0], invite)

	joined, err := o.joinAs(ctx, invite, old, func(c datadir.Cluster) error { return checkStoppedEmpty(ctx, c, o.Logger()) })
	if err == nil {
		err = o.Dir.TakeNextKey()
	}
	if err != nil && len(old) == 0 { // leave a file, so that the next start returns an error and does not create a new cluster
		return joined, errors.Join(err, disk.WriteFile(o.Dir.JoinFailedFile(), nil))
	}
	return joined, err
}

// join replaces this peer's old clusters with the one in the invite, and fetches the
// founding record of the new cluster from a member. If checkEmpty returns an error for an
// old cluster, join returns this error and changes nothing.
func (o Options) join(ctx context.Context, text string, old []datadir.Cluster, checkEmpty func(datadir.Cluster) error) (api.Joined, error) {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return api.Joined{}, pinset.Invalid("%v", err).WithHint("copy the whole long line from your friend’s message")
	}

	joined := api.Joined{Cluster: string(invite.Cluster), Name: invite.Name}
	var replaced []byte
	for _, c := range old {
		if c.Has("leaving") { // if this peer forgot the old cluster now, the pins of that cluster would stay on the IPFS node for ever
			return joined, pinset.Errorf(pinset.KindConflict, "this computer has left a cluster, but the cluster's pins are still on the IPFS node").
				WithHint("make sure that the IPFS node runs, then start pinfold, which removes these pins: %s", o.Dir.Do(pinset.DoUp))
		}
		if c.ID == invite.Cluster && o.isEvicted {
			continue
		}
		if c.ID == invite.Cluster {
			joined.Known = true
			if cfg, err := o.Dir.LoadConfig(o.Flags); err == nil { // the start reports wrong settings
				o.publicNodesWith(cfg, invite) // saves the nodes
			}
			joined.AllowsKubo = invite.AllowsKubo
			if invite.AllowsKubo {
				err = disk.WriteFile(c.Path(allowsKuboFile), nil)
			}
			return joined, cmp.Or(err, c.SaveInvitePeers(invite))
		}
		if err := checkEmpty(c); err != nil {
			return joined, err
		}
		replaced = fmt.Appendln(replaced, c.ID)
	}

	if err := o.keepIsolatedData(); err != nil {
		return joined, err
	}
	o.KeepTrying = o.KeepTrying && !invite.IsDirections() // an invite can be quicker
	o.takesOldName = invite.Replaces != ""
	o.changesCluster = true
	o.strangersRead = invite.StrangersRead && !o.declinesKubo
	o.noKubo = invite.NoKubo
	cfg, err := o.configure(ctx)
	if err != nil {
		return joined, err
	}

	key, err := o.joinKey(cfg)
	if err != nil {
		return joined, err
	}

	looking := fmt.Sprintf("looking for a member of cluster %q", invite.Name)
	if !o.KeepTrying {
		looking += fmt.Sprintf("; this takes up to %d seconds", int(joinTimeout.Seconds()))
	}
	if !o.joinsBySecret {
		o.Logger().Info(looking, logs.Event("waiting"))
	}

	f, err := o.fetchFounding(ctx, cfg, key, invite)
	if invite.IsDirections() {
		err = checkDirections(invite, f, err)
	}
	if invite.IsDirections() && err != nil {
		return joined, cmp.Or(ctx.Err(), err)
	}
	isOld := slices.ContainsFunc(old, func(c datadir.Cluster) bool { return c.ID == invite.Cluster })
	if err == nil && isOld { // the others have not evicted this peer after all
		o.isEvicted = false
		return o.join(ctx, text, old, checkEmpty)
	}
	joined.NewKey = errors.Is(err, identity.ErrEvicted) && o.RenewsKey && o.savedKey == nil
	if joined.NewKey {
		if key, err = o.Dir.NextKey(key, private.KeyOf(key).Secret()); err == nil {
			f, err = o.fetchFounding(ctx, cfg, key, invite)
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return joined, ctx.Err()
	}
	if err != nil {
		return joined, joinError(err, invite.Name)
	}

	peers, err := json.Marshal(append(invite.Peers, f.From)) // also save the address of the member that has answered, because those in the invite can be out of date
	if err != nil {
		return joined, err
	}

	files, err := datadir.InviteFiles(f.Founding, invite)
	if err != nil {
		return joined, err
	}

	joined.ServesStrangers = cfg.NodeKind().IgnoresPolicy && !f.Founding.Isolated()
	if joined.ServesStrangers && invite.MembersOnly && o.Ask == nil {
		o.Logger().Warn("until now, only members could fetch this cluster's files", "detail", "this computer's IPFS node will give them to strangers")
	}

	joined.Readers = readersAfterJoin(invite, f.Isolated(), joined.ServesStrangers)
	maps.Copy(files, kuboFiles(invite))
	files["joining"] = nil
	files["peers"] = peers
	files[datadir.TicketFile] = f.Ticket
	files["replaces"] = replaced
	if o.savedKey != nil {
		if files[datadir.RestoredKeyFile], err = key.Text(); err != nil {
			return joined, err
		}
	}
	if joined.NewKey {
		files[datadir.NewKeyFile] = nil
	}

	joined.Replaced = invite.Replaces
	if joined.Replaced == "" && f.Namesake != "" && o.askReplace(cfg.Name, f) {
		joined.Replaced = f.Namesake
	}
	if joined.Replaced != "" {
		files[replacedMember] = []byte(joined.Replaced.String())
	} else if f.NameTaken {
		joined.NameNote = fmt.Sprintf("another member is called %s, too, so the members see you as %s (%s)", cfg.Name, cfg.Name, membership.EndOf(key.ID()))
	}

	_, err = o.createClusterDir(f.Founding, identity.NewRendezvousKeys(f.RendezvousKeys[0], f.RendezvousKeys[1:]...), files)
	if err == nil && o.savedKey != nil && o.savedKey.isAway {
		_ = o.Dir.NoteCopy(o.savedKey.Typed) // she has joined all the same, and is asked to print a sheet
	}
	return joined, err
}

// findsEviction asks the members of an invite whether they have evicted this stopped peer. It does not wait long,
// because an invite to a known cluster often comes when no member can be reached.
func (o Options) findsEviction(ctx context.Context, c datadir.Cluster, text string) bool {
	invite, err := identity.ParseInvite(text)
	cfg, cfgErr := o.Dir.LoadConfig(o.Flags)
	key, keyErr := o.Dir.LoadKey()
	if cmp.Or(err, cfgErr, keyErr) != nil || invite.Cluster != c.ID {
		return false // join reports these errors
	}

	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	o.KeepTrying = false
	_, err = o.fetchFounding(ctx, cfg, key, invite)
	return errors.Is(err, identity.ErrEvicted)
}

// fetchFounding asks the members of an invite to admit a key.
func (o Options) fetchFounding(ctx context.Context, cfg config.Config, key identity.Key, invite identity.Invite) (w *gossip.Welcome, _ error) {
	record, err := newJoinRecord(cfg, key, invite.Cluster)
	if err != nil {
		return nil, err
	}
	err = o.RetryJoin(ctx, func() (err error) {
		ctx, cancel := context.WithTimeout(ctx, joinTimeout)
		defer cancel()
		w, err = gossip.FetchFounding(ctx, o.network(cfg, key, o.publicNodesWith(cfg, invite)), invite, record)
		return err
	})
	return w, err
}

// RetryJoin calls join. With KeepTrying, it repeats this while no member who can let this peer
// in is online, until ctx ends. The errors of join may have passed through the API.
func (o Options) RetryJoin(ctx context.Context, join func() error) error {
	backoff := wait.Backoff{First: time.Second, Max: 15 * time.Second}
	for isFirst := true; ; isFirst = false {
		err := join()
		if !o.KeepTrying || !errors.Is(err, pinset.ErrJoinLater) {
			return err
		}
		if isFirst {
			o.Logger().Info(pinset.Message(err), logs.Event("waiting"), "detail", "trying again until a member who can let you in is online, or you stop pinfold")
		}
		if wait.Sleep(ctx, backoff.Next()) != nil {
			return err
		}
	}
}

// replacedMember is a file with the ID of the member whose place this peer asks for while it joins.
const replacedMember = "replaced-member"

// askReplace asks whether this computer replaces an offline member with the same name.
func (o Options) askReplace(name string, w *gossip.Welcome) bool {
	text := fmt.Sprintf("The cluster already has a member called %s, which is offline", name)
	if !w.NamesakeSeen.IsZero() {
		text += " since " + w.NamesakeSeen.Format("2006-01-02 15:04")
	}
	if o.Ask != nil {
		return o.Ask(text + ".\nDoes this computer take its place, for example because the old disk has died?")
	}
	o.Logger().Warn(fmt.Sprintf("%s. If this computer replaces it, start pinfold, and see: %s", text, o.Dir.Do(pinset.DoHealth)))
	return false
}

func joinError(err error, name string) error {
	if errors.Is(err, identity.ErrEvicted) {
		return pinset.Errorf(pinset.KindForbidden, "join cluster %q: %w", name, identity.ErrEvicted).
			WithHint("ask for a new invite, and join with a new key: %s", pinset.DoJoin.With())
	}

	if errors.Is(err, identity.ErrFull) {
		return pinset.Errorf(pinset.KindForbidden, "join cluster %q: %w", name, identity.ErrFull)
	}

	for _, ended := range []error{identity.ErrInviteClosed, identity.ErrInviteUsedUp, identity.ErrInviteExpired} {
		if errors.Is(err, ended) {
			return pinset.Errorf(pinset.KindForbidden, "join cluster %q: %w", name, ended).WithHint("ask a member for a new one")
		}
	}

	e := pinset.Errorf(pinset.KindUnavailable, "join cluster %q: %w", name, err)
	if errors.Is(err, gossip.ErrNoWriter) {
		return e.WithHint("ask your friend to start pinfold, and try again")
	}
	if errors.Is(err, gossip.ErrUnreachable) {
		return e.WithHint("check the Internet connection of this computer, and whether the member who has invited you is online; or ask for a new invite")
	}
	return e
}

// checkStoppedEmpty returns an error if the cluster has pins or other members.
func checkStoppedEmpty(ctx context.Context, c datadir.Cluster, log *slog.Logger) error {
	s, err := c.OpenState(ctx, log)
	if err != nil {
		return err
	}
	defer s.Close()
	return checkReplaceable(s)
}

// errInUse means that another cluster must not replace this one.
var errInUse = errors.New("the cluster has items or other members")

// checkReplaceable is like checkEmpty. A volunteer's cluster is in use before its first item arrives.
func checkReplaceable(s *crdtstate.State) error {
	if datadir.IsForVolunteer(s.Authority().Founding()) {
		return errInUse
	}
	return checkEmpty(s)
}

func checkEmpty(s *crdtstate.State) error {
	if s.Summary().Count > 0 || len(s.Authority().Members()) > 1 {
		return errInUse
	}
	return nil
}

// newJoinRecord returns the signed record with which this peer asks members to let it
// join. Its very high sequence number makes it replace all earlier ones.
func newJoinRecord(cfg config.Config, key identity.Key, cluster identity.ClusterID) ([]byte, error) {
	r := memberRecord(cfg, key, identity.Record{}, "")
	r.Seq = identity.LastIncarnation - 1
	r.Incarnation = identity.LastIncarnation - 1
	return r.Seal(key, cluster)
}

// memberRecord returns the given record with the settings in the configuration.
func memberRecord(cfg config.Config, key identity.Key, have identity.Record, ipfs peer.ID) identity.Record {
	r := cfg.InRecord(have)
	r.Peer = key.ID()
	r.Level = identity.OwnLevel
	if ipfs != "" {
		r.IPFSPeer = ipfs
	}

	r.Seq = max(1, r.Seq)
	r.State = cmp.Or(r.State, identity.Active)
	return r
}

// Leave removes this peer from the cluster, or only says what that would do. Every way to leave passes
// through it. The trash is deleted only if the person at this computer asks.
func (a apiDaemon) Leave(ctx context.Context, q api.LeaveQuery) (pinset.LeaveResult, error) {
	d := a.d

	// This asks the other holders to confirm their copies. Later, nobody answers a former member.
	plan, err := d.tracker.PreviewLeave(ctx)
	if err != nil {
		return plan, err
	}
	if plan.Needed.Copies > 0 {
		plan.Todo = d.node.cleanupAdvice(d.opts.Dir, d.cfg)
	}

	if err = d.checkLeave(ctx, &plan, q); q.DryRun && err != nil {
		plan.Refusal, plan.Instead = pinset.Message(err), pinset.TodoOf(err)
		return plan, nil
	}
	if q.DryRun || err != nil {
		return plan, pinset.Wrap(pinset.KindOf(err), err, "cannot leave yet")
	}

	d.tracker.ConsentToLeave(api.CallerOf(ctx).Local && !q.KeepTrash)
	if d.leavingEndsCluster() {
		return plan, d.endCluster()
	}
	if !d.fetcher.MayAsk() {
		if err := disk.WriteFile(d.clusterDir.Path(datadir.EvictedFile), nil); err != nil {
			return plan, err
		}
	} else if err := os.Remove(d.clusterDir.Path(datadir.EvictedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return plan, err
	}
	return plan, d.rights.Departure.Leave(ctx)
}

// checkLeave completes the plan, and returns why this peer refuses to carry it out.
func (d *Daemon) checkLeave(ctx context.Context, plan *pinset.LeaveResult, q api.LeaveQuery) error {
	err := d.rights.Departure.Check(ctx, plan, q.Force)
	if d.leavingEndsCluster() {
		return d.checkEnd()
	}
	if err != nil {
		return err
	}

	for _, f := range d.history.Health() {
		if f.Code == "unshared-pins" && !q.Force {
			return pinset.Errorf(pinset.KindRefused, "%s", f.Title).WithHint("%s; then: %s", f.Todo, pinset.DoLeaveForce).WithCause(pinset.ErrStillNeeded)
		}
	}
	for _, open := range pinset.Unanswered(plan.Questions, q.Yes) {
		if !q.DryRun && (q.Ask || !open.ScriptMayPass) {
			return pinset.Errorf(pinset.KindConflict, "%s", open.Text).WithHint("to leave anyway, try again and answer with yes")
		}
	}
	return nil
}

// leavingEndsCluster reports whether this peer is the last member of one of several clusters of this computer.
func (l *stateLayer) leavingEndsCluster() bool {
	members := l.state.Authority().Members()
	isLast := len(members) == 1 && members[0].Peer == l.self
	return isLast && !l.joining() && l.opts.Dir.Selector() != ""
}

// unpinAfterLeave unpins the data of a cluster that this peer has left, if enough other
// members hold it. If this is interrupted, the next start continues.
func (l *coreLayer) unpinAfterLeave() error {
	if !l.clusterDir.Has("leaving") {
		return nil
	}
	if err := l.keepPrivate(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	w, err := l.tracker.Leave(ctx, l.clusterDir.Has(datadir.EvictedFile))
	if err != nil {
		return pinset.Errorf(pinset.KindUnavailable, "%w", err).
			WithHint("%s. When you start pinfold again, it continues to leave the cluster", pinset.TodoOf(err).Or("make sure that the IPFS node runs"))
	}
	if err := disk.WriteFile(l.clusterDir.Path("left"), nil); err != nil {
		return err
	}

	l.log.Info("removed pins from the IPFS node, because enough other members have the data", "items", w.Unpinned.Copies)
	if w.Needed.Copies > 0 {
		l.log.Warn("some pins stay on the IPFS node, because too few other members hold them", "items", w.Needed.Copies,
			"bytes", pinset.FormatSize(w.Needed.Bytes), "do", l.node.cleanupAdvice(l.opts.Dir, l.cfg).Advice)
	}

	if l.freesOnLeave.Load() {
		for _, err := range l.repair.GC(context.WithoutCancel(ctx)) { // a large disk takes longer than the unpinning may
			if err != nil {
				return fmt.Errorf("free the disk space: %w", err)
			}
		}
	}
	return nil
}

// keepPrivate sets ipfs.public to false if the peer has left a private cluster, so that
// strangers cannot fetch the cluster's files.
func (l *stateLayer) keepPrivate() error {
	if l.node.IgnoresPolicy || l.state.Authority().Policy().Public {
		return nil
	}
	return l.opts.Dir.KeepPrivate()
}
