package pinner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Quorum is the kind of copies for which a request waits.
type Quorum uint8

const (
	// None waits for no copy. The answer must say only that the pin is saved.
	None Quorum = iota
	// Sloppy is like Strict, but one copy is enough if no other is coming; see pinset.Summary.HasSloppyQuorum.
	Sloppy
	// Count waits for Goal.Copies copies.
	Count
	// Strict waits for the pin's minimum, or for a copy on each member if there are fewer.
	Strict
	// Safe answers whether a person may delete the original. It is like Strict, but adapts only the default
	// policy to fewer members. It also waits until a copy is known to be online.
	Safe
	// All waits for a copy on every assigned member.
	All
)

// Goal says what a request waits for. The zero value waits for nothing.
type Goal struct {
	Seen   int // number of members that must know the change, with this peer
	Quorum Quorum
	Copies int           // for the quorum Count
	Limit  time.Duration // 0 for none but that of the context

	MayBeUnsynced bool // whether it is enough that the data has arrived; see pinset.Summary.Arrived
}

// copies returns how many copies a goal asks of a CID.
func (g Goal) copies(s *pinset.Summary) int {
	able := len(s.Allocation)
	switch {
	case g.Quorum == Count:
		return g.Copies
	case g.Quorum == All && s.Split == nil:
		return max(1, able)
	case s.Short > 0: // the target of an alias may not have the alias's options yet
		return max(s.Minimum(), min(s.Copies+s.Short, able))
	}
	return s.Minimum()
}

// Progress says how far a pin is from its goal.
type Progress struct {
	Status pinset.Summary
	Want   int // number of copies
	Done   bool

	// Failure says why the wait ends without the copies, or is nil. It has KindNotFound if the item was removed or its
	// path is wrong, KindRefused if no member has space, KindUnavailable if a sloppy wait needs absent members,
	// and KindConflict if there are too few members for a safe one.
	Failure error
}

// Missing says why copies are missing, as in "1 of 2 copies: bob: offline". It is "" if the members are only fetching.
func (at Progress) Missing() string {
	obstacles := at.Status.Obstacles()
	if obstacles == "" {
		return ""
	}
	return fmt.Sprintf("%d of %d copies: %s", at.Status.Copies, at.Want, obstacles)
}

// words returns a text such as "pinned at 1 of 2 members, and waits for bob (offline)".
func (at Progress) words() string {
	s := &at.Status
	switch {
	case at.Want == 0:
		return "queued"
	case s.Copies >= at.Want && at.isInDoubt():
		return fmt.Sprintf("known from earlier reports, and its state is %q", s.State.Words())
	case s.Split != nil:
		return fmt.Sprintf("partly stored (%s; %s)", s.Split.Layout(s.SplitSize()), s.Split.Coverage()) + waitingFor(s.WaitsFor())
	}
	return fmt.Sprintf("pinned at %d of %d members", s.Copies, at.Want) + waitingFor(s.WaitsFor())
}

// waitingFor returns the end of a sentence that names members, or "" if there are none.
func waitingFor(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return ", and waits for " + strings.Join(names, ", ")
}

// Wait returns once a pin has reached a goal. It fails with Progress.Failure, with KindTimeout after goal.Limit,
// or with the cause of ctx. No error removes the pin.
//
// report gets the progress after each change, and every few seconds. Its error ends the wait. It can be nil.
func (pn *Pinner) Wait(ctx context.Context, of Result, goal Goal, report func(Progress) error) error {
	limited := ctx
	if goal.Limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, goal.Limit)
		defer cancel()
	}

	k := of.Pin.CID
	var at Progress
	state, err := pn.waitSeen(limited, of, goal.Seen)
	if err == nil && goal.Quorum != None {
		at, err = pn.waitCopies(limited, of, goal, report)
		state = at.words()
	}

	switch {
	case err == nil || limited.Err() == nil:
		return err
	case ctx.Err() == nil:
		return pinset.Errorf(pinset.KindTimeout, "pin %s: the item is saved, but after %s it is only %s. The members continue in the background", k, pinset.FormatDuration(goal.Limit), state).
			WithHint("%s", pinset.DoStatus.With(k))
	case at.Missing() != "":
		return fmt.Errorf("%w: %s", err, at.Missing())
	}
	return err
}

// waitSeen waits until a number of members have received a change. With an error, it also returns a
// text such as "seen by 1 of 3 members".
func (pn *Pinner) waitSeen(ctx context.Context, of Result, want int) (state string, err error) {
	backoff := wait.Backoff{First: 10 * time.Millisecond, Max: 500 * time.Millisecond}
	for want > 0 {
		n, err := pn.cfg.Status.Seen(ctx, of.Change)
		if err != nil || n >= want {
			return "", err
		}
		if pins, err := pn.cluster.PinsOf(ctx, of.Pin.CID); err == nil && of.isGoneFrom(pins, pn.cfg.Now()) {
			return "", about(of, errRemoved)
		}
		if err := wait.Sleep(ctx, backoff.Next()); err != nil {
			return fmt.Sprintf("seen by %d of %d members", n, want) + waitingFor(pn.offlineMembers(ctx)), err
		}
	}
	return "", nil
}

func (pn *Pinner) offlineMembers(ctx context.Context) (names []string) {
	for _, p := range pn.cluster.KnownPeers(ctx) {
		if !p.Self && !p.Connected {
			names = append(names, p.Name+" (offline)")
		}
	}
	return names
}

// waitCopies is the one loop that waits for copies. It returns the last progress, also after an error.
func (pn *Pinner) waitCopies(ctx context.Context, of Result, goal Goal, report func(Progress) error) (at Progress, err error) {
	began := time.Now()
	for s, err := range pn.cfg.Status.Watch(ctx, of.Pin.CID) {
		if err != nil {
			return at, err
		}

		if end, ok := ctx.Deadline(); ok && at.Want > 0 && !time.Now().Before(end) {
			continue // the deadline has cut off the members' answers, so s lacks their reasons
		}

		at = pn.progress(ctx, of, goal, s)
		isStuck := !at.Done && at.Failure == nil && s.Split == nil && s.Outlook() == pinset.CopyPostponed
		if goal.Quorum == Sloppy && isStuck && time.Since(began) > pinset.ConnectTime {
			at.Failure = pinset.Errorf(pinset.KindUnavailable, "no member that is online can take the data (%s)", s.Obstacles()).
				WithHint("pinfold keeps the item. Keep the data available until a member has fetched it")
		}

		if report != nil {
			if err := report(at); err != nil {
				return at, err
			}
		}
		if at.Done || at.Failure != nil {
			return at, about(of, at.Failure)
		}
	}
	return at, context.Cause(ctx)
}

// about puts the CID in front of an error, unless that is nil.
func about(of Result, err error) error {
	return pinset.Wrap(pinset.KindOf(err), err, "pin %s", of.Pin.CID)
}

// Describe is for clients that poll. Given the status of a pin, it returns the progress of a strict wait. It asks
// neither the members nor the IPFS node.
func (pn *Pinner) Describe(ctx context.Context, p pinset.Pin, s pinset.Summary) Progress {
	s.StandIns = pn.cfg.Status.StandIns(s)
	return pn.progress(ctx, Result{Pin: p}, Goal{Quorum: Strict}, s)
}

var errRemoved = pinset.NotFound("the item was removed in the meantime")

// isGoneFrom reports whether the pins of a CID lack the one that is awaited. That can have moved to a further owner.
func (r Result) isGoneFrom(pins []pinset.Pin, now time.Time) bool {
	return !slices.ContainsFunc(pins, func(p pinset.Pin) bool {
		return pinset.UserOf(p.Owner) == pinset.UserOf(r.Pin.Owner) && !p.Expired(now)
	})
}

// progress decides whether a wait ends, for all reasons that do not depend on its duration.
func (pn *Pinner) progress(ctx context.Context, of Result, goal Goal, s pinset.Summary) Progress {
	at := Progress{Status: s, Want: goal.copies(&s)}
	asked := 0
	if goal.Quorum == Safe {
		asked = pn.askedCopies(of, s)
		at.Want = max(at.Want, asked)
	}

	switch {
	case of.isGoneFrom(s.Pins, pn.cfg.Now()):
		at.Failure = errRemoved
	case s.Path != nil && s.Path.Wrong != "":
		at.Failure = pinset.NotFound("%s", s.Reason).WithHint("to remove it: %s", pinset.DoPinRm.With(s.CID))
	case s.Copies < asked && len(s.Allocation) < asked && s.Shortage != pinset.NoReason:
		at.Failure = pinset.Errorf(pinset.KindConflict, "the item needs %d copies, but only %s can hold it", asked, english.Plural(len(s.Allocation), "member", "")).
			WithHint("pinfold keeps the item. Keep your original until more members have joined, or ask for fewer copies")
	case s.Copies >= asked && pn.isReached(ctx, of, goal, s):
		at.Done = true
		if goal.Quorum == Safe { // the copies can rest on old reports, whose members may be gone for good
			at.Status, at.Failure = pn.cfg.Status.WithAnswer(ctx, s)
			at.Failure = cmp.Or(at.Failure, checkKeys(at.Status.State))
			at.Done = at.Failure == nil && !at.isInDoubt() && pn.showsPrivacy(ctx, s)
		}
	case !pn.lacksSpace(ctx, s):
	case at.Missing() == "":
		at.Failure = pinset.Errorf(pinset.KindRefused, "no member has enough space").
			WithHint("pinfold keeps the item. A member will fetch the data when it has enough space")
	default:
		at.Failure = pinset.Errorf(pinset.KindRefused, "%s", at.Missing()).WithHint("pinfold keeps the item, and the members will try again")
	}
	return at
}

// showsPrivacy reports whether a status knows if its item is private. The pin of a CID says so only when its root has arrived.
func (pn *Pinner) showsPrivacy(ctx context.Context, s pinset.Summary) bool {
	if slices.ContainsFunc(s.Pins, pinset.Pin.IsPrivate) {
		return true
	}
	isPrivate, _ := pn.cluster.MarkPrivate(ctx, s.CID) // a linked cluster, for example, gives no single blocks
	return !isPrivate
}

func (at Progress) isInDoubt() bool {
	return at.Status.State == pinset.StateUnknown || at.Status.State.IsOutOfReach()
}

// askedCopies returns the highest minimum that somebody has chosen for the awaited items, in one of them or
// in the policy. It is 0 if nobody has, and for as many copies as there are members.
func (pn *Pinner) askedCopies(of Result, s pinset.Summary) (asked int) {
	policy := pn.cluster.Replication()
	if byDefault := identity.DefaultPolicy(); policy == (pinset.Replication{Min: byDefault.Min, Max: byDefault.Max}) {
		policy = pinset.Replication{}
	}

	for _, p := range s.Pins {
		// An erasure code has one copy of each shard, and is refused at once if there are too few members.
		if pinset.UserOf(p.Owner) == pinset.UserOf(of.Pin.Owner) && !p.Expired(pn.cfg.Now()) && p.Raid == 0 {
			asked = max(asked, p.Replication.Or(policy).Min)
		}
	}
	return asked
}

func (pn *Pinner) isReached(ctx context.Context, of Result, goal Goal, s pinset.Summary) bool {
	if goal.Quorum == Sloppy || goal.MayBeUnsynced {
		s = s.Arrived()
	}
	if goal.Quorum == Sloppy {
		if of.Repeated && !s.HasCopyOnline() {
			return pn.cfg.Status.CountsAsPinned(ctx, s)
		}
		if of.Repeated {
			// Stand-ins begin to fetch at once only for a new pin, so their copies do not count as coming here.
			s.StandIns = nil
		}
		return s.HasSloppyQuorum(pn.cfg.Self)
	}

	isAwaited := func(m pinset.SplitShare) bool { return m.Awaited }
	if goal.Quorum == All && s.Split != nil && slices.ContainsFunc(s.Split.Members, isAwaited) {
		return false
	}
	return s.Copies >= goal.copies(&s)
}

// lacksSpace reports whether no member takes a CID, not even as a stand-in or in parts.
func (pn *Pinner) lacksSpace(ctx context.Context, s pinset.Summary) bool {
	if s.Path != nil { // an alias has no holders of its own
		return slices.ContainsFunc(s.Path.Pins, func(needed pinset.Summary) bool {
			needed.StandIns = pn.cfg.Status.StandIns(needed)
			return len(needed.Pins) > 0 && pn.lacksSpace(ctx, needed)
		})
	}

	isHolder := func(h pinset.Holding) bool { return h.Assigned && h.Status == pinset.StatusPinned }
	switch {
	case s.Outlook() != pinset.NoCopyComing, slices.ContainsFunc(s.Holdings, isHolder):
		return false
	case s.Split != nil:
		return s.Split.Complete // otherwise the parts that get holders are still being made
	}
	return !slices.ContainsFunc(s.Pins, func(p pinset.Pin) bool { return pn.cluster.WillSplit(ctx, p) })
}

// checkKeys returns an error if a private item has its copies, and is not safe all the same.
func checkKeys(state pinset.State) error {
	switch state {
	case pinset.StateOneKey:
		return pinset.Errorf(pinset.KindConflict, "the item has its copies, but its key exists only once").
			WithHint("pinfold keeps the item. Keep your original until you have printed the key: %s", pinset.DoKeyPrint)
	case pinset.StateNoKey:
		return pinset.Errorf(pinset.KindConflict, "the item has its copies, but no member has its key").
			WithHint("pinfold keeps the item. Give a member its sheet: %s", pinset.DoKeyAdd.With("FILE"))
	default:
		return nil
	}
}
