//go:build secondtier

package sim_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
)

const minCopies = 2 // of the default policy

const (
	answerTime  = time.Minute      // for each request
	refusalTime = 15 * time.Minute // for a member that is full; one holder after the other tries to make room
	copyTime    = 5 * time.Minute  // for the copies of a new item
)

// TestWorkGoesOnWhileFaultsLast stops a life of TestSplitPinsAreSafe at a random step. Its faults
// never heal. Each member must still do its work through each front end, or say why it cannot.
func TestWorkGoesOnWhileFaultsLast(t *testing.T) {
	tiertest.Second(t, "many peers run for a long virtual time")
	for seed := range tiertest.Seeds(*dataFrom, seeds(tiertest.Pick[uint64](t, 6, 40))) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newFrozenLife(t, seed)
				defer l.end()
				l.live()
				l.freeze()

				// Only the first job meets faults that nobody has noticed yet, so the order is random.
				jobs := l.jobs()
				for _, i := range l.rand.Perm(len(jobs)) {
					if err := jobs[i](); err != nil {
						t.Errorf("liveness: %v", err)
					}
				}
			})
		})
	}
}

// frozenLife is a generated life whose last faults stay.
type frozenLife struct {
	steps
	ports      map[*computer]ports
	nodeFailed time.Time // when a node or a disk failed, if one has
	deadDisks  map[*computer]bool
	strangers  map[bool]*ipfsclienttest.Fake // a node on each side that belongs to no member, by computer.apart
}

func newFrozenLife(t *testing.T, seed uint64) *frozenLife {
	w := newWorld(t, seed)
	l := &frozenLife{
		steps:     steps{world: w, snapshots: map[*computer]*snapshot{}},
		ports:     map[*computer]ports{},
		deadDisks: map[*computer]bool{},
		strangers: map[bool]*ipfsclienttest.Fake{false: w.ipfs.Node(), true: w.ipfs.Node()},
	}
	w.adjust = func(c *computer, o *daemon.Options) { l.ports[c] = openPorts(o) }
	return l
}

func (l *frozenLife) live() {
	for range 2 + l.rand.IntN(3) {
		l.join(mb + l.rand.Uint64N(6*mb))
	}
	time.Sleep(5 * time.Second)

	l.addSome(l.running())
	for range l.rand.IntN(10) {
		time.Sleep(pick(l.rand, []time.Duration{0, 100 * time.Millisecond, 3 * time.Second, 12 * time.Second}))
		l.nextWithSplitPins()
	}
}

// freeze adds faults to those that the life has at this moment, which may be none.
func (l *frozenLife) freeze() {
	first, second := l.running(), l.running()
	switch l.rand.IntN(6) {
	case 0:
		second.failNode(pick(l.rand, nodeFaults))
		l.nodeFailed = time.Now()
	case 1:
		second.failDisk()
		l.deadDisks[second] = true
		l.nodeFailed = time.Now()
	case 2:
		second.rollBack(second.snapshot(), false)
		second.start()
	}
	pick(l.rand, []func(){first.shutDown, func() { l.divide(first) }, func() { l.divide(first, second) }})()

	apart := []*ipfsclienttest.Fake{l.strangers[true]}
	for _, c := range l.computers {
		if c.apart {
			apart = append(apart, c.node)
		}
	}
	l.ipfs.Divide(apart...)

	l.note("the faults are frozen")
	time.Sleep(pick(l.rand, []time.Duration{0, 0, 20 * time.Second, 15 * time.Minute}))
}

// jobs returns all that the running computers must do.
func (l *frozenLife) jobs() (jobs []func() error) {
	old := slices.Clone(l.added)
	for _, c := range l.computers {
		if c.api == nil {
			continue
		}

		jobs = append(jobs, func() error { return l.addShards(c) })
		for _, via := range frontEnds {
			jobs = append(jobs, func() error { return l.pinAgain(c, via, old) })
			for _, request := range []string{via.add, via.addSplit, via.pin} {
				if request != "" {
					jobs = append(jobs, func() error { return l.useNewItem(c, via, request) })
				}
			}
		}
	}
	return jobs
}

func (l *frozenLife) userOf(c *computer, f *file) *user {
	u := &user{c: c, ports: l.ports[c], f: f, patience: answerTime}
	if time.Since(l.nodeFailed) < reportTime { // until then, its peer takes the fault for a restart
		u.patience += reportTime
	}
	return u
}

// smallFolder makes a folder of which many fit, because removed parts stay while a member is absent.
func (l *frozenLife) smallFolder() *file {
	var contents [][]byte
	for i := range 12 {
		contents = append(contents, fmt.Appendf(make([]byte, 5000), "%d/%d", len(l.added), i))
	}
	return l.newFolder(contents...)
}

// useNewItem makes an item with the request, lists it, reads it, waits for its copies, and removes it.
func (l *frozenLife) useNewItem(c *computer, via frontEnd, request string) error {
	u := l.userOf(c, nil)
	switch request {
	case via.addSplit:
		u.f = l.smallFolder()
	case via.pin:
		u.f = l.newFile(1000)
		u.f.putOn(l.world, l.strangers[c.apart])
	default:
		u.f = l.newFile(1000)
		l.mu.Lock()
		c.had[u.f.cid] = time.Now()
		l.mu.Unlock()
	}

	if ok, err := l.write(u, request); !ok {
		return err
	}
	if err := u.list(via); err != nil {
		return err
	}
	if request == via.pin { // most front ends answer before they have fetched the data
		if err := l.awaitCopies(u, 1); err != nil {
			return err
		}
	}
	if err := errors.Join(u.read(via), l.awaitCopies(u, minCopies)); err != nil {
		return err
	}
	if request == via.pin && via.awaitMinimum != "" {
		if err := l.checkStrictWait(u, via); err != nil {
			return err
		}
	}

	l.mu.Lock()
	u.f.removed = time.Now()
	l.mu.Unlock()
	if ok, err := l.write(u, via.remove); !ok {
		return err
	}
	if list, err := u.send("GET api/allocations"); err != nil || strings.Contains(list, u.f.cid.String()) {
		return fmt.Errorf("%s is not gone from the list of %s: %v", u.f.name, c, err)
	}
	return nil
}

// pinAgain pins, lists and reads a file from before the freeze of which this side has a copy.
func (l *frozenLife) pinAgain(c *computer, via frontEnd, old []*file) error {
	f := pick(l.rand, old)
	isInReach := slices.ContainsFunc(l.side(c), func(o *computer) bool { return o.node.Holds(f.cid) })
	if !isInReach {
		return nil
	}

	u := l.userOf(c, f)
	if ok, err := l.write(u, via.pin); !ok {
		return err
	}
	return errors.Join(u.list(via), u.read(via))
}

// addShards adds a coded item. That may wait for absent members, but must name one.
func (l *frozenLife) addShards(c *computer) error {
	u := l.userOf(c, l.smallFolder())
	if len(l.members) < 3 || l.excuse(u) != nil {
		return nil
	}

	answer, err := u.send(addCoded)
	if err != nil && !l.namesAbsentMember(u, answer) {
		return fmt.Errorf("%s does not say for whom its shards wait: %w: %s", c, err, answer)
	}
	return nil
}

// write sends a request that changes the pinset, and reports whether the job can go on. A member
// with an excuse may refuse, but must give that reason.
func (l *frozenLife) write(u *user, request string) (bool, error) {
	if !u.c.hasSpace(u.f) {
		u.patience = refusalTime
	}

	before := l.excuse(u)
	answer, err := u.send(request)
	reasons := append(before, l.excuse(u)...)
	if err == nil {
		return reasons == nil, nil
	}

	if errors.Is(err, context.DeadlineExceeded) && reasons != nil { // without an answer, only `pinfold health` can tell
		_, findings, _ := u.c.api.Health(l.t.Context()) // after an error, there are none
		for _, f := range findings {
			answer += f.Title + f.Detail
		}
	}
	if reasons != nil && regexp.MustCompile("(?i)"+strings.Join(reasons, "|")).MatchString(answer) {
		return false, nil
	}
	return false, fmt.Errorf("%s, with the excuses %q: %w", u.c, reasons, err)
}

// excuse returns patterns for the reasons why a computer need not store a file, or nil.
func (l *frozenLife) excuse(u *user) (reasons []string) {
	if u.c.signingPaused() != nil {
		reasons = append(reasons, "no changes are possible")
	}
	if u.c.nodeFault != "" {
		reasons = append(reasons, "IPFS node|access denied")
	}
	if l.deadDisks[u.c] {
		reasons = append(reasons, "disk|input/output error")
	}
	if !u.c.hasSpace(u.f) {
		reasons = append(reasons, "space|lends")
	}
	return reasons
}

// hasSpace reports whether a file surely fits. It leaves room for a fetch, and for damaged copies.
func (c *computer) hasSpace(f *file) bool {
	needed := f.size + 300_000
	for _, other := range c.w.allFiles() {
		c.w.mu.Lock()
		if c.lost[other.cid] || c.node.Holds(other.cid) {
			needed += other.size
		}
		c.w.mu.Unlock()
	}
	return needed <= c.lent
}

func (u *user) list(via frontEnd) error {
	for _, request := range via.lists {
		if list, err := u.send(request); err != nil || !strings.Contains(list, u.f.cid.String()) {
			return fmt.Errorf("%s does not list %s: %v", u.c, u.f.name, err)
		}
	}
	return nil
}

func (u *user) read(via frontEnd) error {
	_, want := u.f.sample()
	for _, request := range via.reads {
		if got, err := u.send(request); err != nil || got != string(want) {
			return fmt.Errorf("%s cannot read %s back: %v", u.c, u.f.name, err)
		}
	}
	return nil
}

// side returns the computers that c reaches, and whose nodes work. That can include c.
func (l *frozenLife) side(c *computer) []*computer {
	return slices.DeleteFunc(slices.Clone(l.computers), func(o *computer) bool {
		return o.api == nil || o.apart != c.apart || o.nodeFault != "" || l.deadDisks[o]
	})
}

// takers returns the members on the user's side that have space for its file.
func (l *frozenLife) takers(u *user) map[*member]bool {
	takers := map[*member]bool{}
	for _, c := range l.side(u.c) {
		if c.hasSpace(u.f) {
			takers[c.member] = true
		}
	}
	return takers
}

// copies counts the members whose nodes pin a file, or its rarest block.
func (l *frozenLife) copies(f *file) int {
	if f.splitPin == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		return countFunc(l.members, func(m *member) bool { return l.holds(m, f) })
	}

	copies := map[string]int{}
	for _, c := range l.computers {
		kept, _ := c.node.Kept()
		for hash := range kept {
			copies[hash]++
		}
	}
	least := len(l.computers)
	for hash := range f.blocks {
		least = min(least, copies[hash])
	}
	return least
}

// awaitCopies waits until a new item has so many copies, or as many as the side can make.
func (l *frozenLife) awaitCopies(u *user, want int) error {
	end := time.Now().Add(copyTime)
	for pause := 100 * time.Millisecond; l.copies(u.f) < min(want, len(l.takers(u))); pause = min(2*pause, 20*time.Second) {
		if time.Now().After(end) {
			s, _ := u.c.api.Status(l.t.Context(), u.f.cid, false) // only for the message
			return fmt.Errorf("%s has %d copies, but %d members have space: %s", u.f.name, l.copies(u.f), len(l.takers(u)), describe(s))
		}
		time.Sleep(pause)
	}
	return nil
}

// checkStrictWait asks for the minimum, on which a client may delete its own copy. The answer must
// confirm it if the copies exist, and otherwise name a member for which it waits.
func (l *frozenLife) checkStrictWait(u *user, via frontEnd) error {
	for end := time.Now().Add(copyTime); ; time.Sleep(5 * time.Second) {
		answer, err := u.send(via.awaitMinimum)
		confirms := err == nil && strings.Contains(answer, via.hasMinimum)
		isShort := l.copies(u.f) < minCopies
		switch {
		case confirms && isShort:
			return fmt.Errorf("%s confirms a minimum that %s does not have: %s", u.c, u.f.name, answer)
		case confirms, isShort && l.namesAbsentMember(u, answer):
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%s neither confirms the copies of %s, nor says for whom it waits: %s", u.c, u.f.name, answer)
		}
	}
}

// namesAbsentMember reports whether an answer names a member that cannot take the user's file.
func (l *frozenLife) namesAbsentMember(u *user, answer string) bool {
	takers := l.takers(u)
	return slices.ContainsFunc(l.members, func(m *member) bool {
		return !takers[m] && regexp.MustCompile(`\b`+m.name+`\b`).MatchString(answer)
	})
}
