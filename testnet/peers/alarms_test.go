//go:build secondtier

package peers_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var lifeSeeds = flag.Int("life.seeds", 0, "number of generated lives in TestAlarmsCanBeBelieved")

// TestAlarmsCanBeBelieved generates the life of a group. While that is healthy, `pinfold health` never fails,
// and nothing is sent. Then comes a fault, and a second one while the first stands. Each gives exactly one
// message to those who can act, and at most one to the others.
func TestAlarmsCanBeBelieved(t *testing.T) {
	tiertest.Second(t, "up to six peers live through weeks, or before a release, months")
	t.Parallel()
	faults := []func(*life) []*person{(*life).throwComputerAway, (*life).killNode, (*life).ruinFolder}
	for seed := range cmp.Or(*lifeSeeds, tiertest.Pick(t, 3, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			daemontest.Simulated(t, func(t *testing.T) {
				l := newLife(t, uint64(seed), 2+seed/2%5)
				l.live(tiertest.Pick(t, 4, 60))
				l.wantMessages("a healthy life", nil)

				l.isHealthy = false
				concerned := faults[seed%len(faults)](l)
				l.live(5)
				l.wantMessages("the first fault", concerned)

				concerned = l.ruinFolder()
				l.live(2)
				l.wantMessages("the second fault", concerned)
			})
		})
	}
}

// life is a group whose first member is the admin, and follows two folders. Peers that run cost real time,
// so each day has only three short sessions, and all computers are off in between.
type life struct {
	*daemontest.Rig
	t         *testing.T
	dice      *rand.Rand
	people    []*person
	folders   []string // those that are not ruined yet
	day       int
	files     int
	isHealthy bool
}

// person is a member with habits.
type person struct {
	*daemontest.Peer
	name    string
	node    *ipfsclienttest.Fake
	isOn    [3]bool // in the evening, at night and in the morning
	weekend int     // the first of the two days of each week on which the computer is off, or 7 for none
	isGone  bool
	hasNode bool

	read     int // ID of the last event
	messages []string
}

func newLife(t *testing.T, seed uint64, members int) *life {
	l := &life{Rig: daemontest.New(t, 0, nil), t: t, dice: rand.New(rand.NewPCG(seed, 0)), isHealthy: true}
	l.World.SimulatedDAG = nil
	for i := range members {
		store := []string{"badger", "pebble"}[(seed+uint64(i))%2]
		p := &person{Peer: l.Join(map[string]string{"network.heartbeat": "60s", "state.store": store}), name: fmt.Sprint("p", i+1), hasNode: true, weekend: 7}
		p.node = p.Node.(*ipfsclienttest.Fake)
		p.isOn = [3]bool{true, l.oneIn(3), l.oneIn(2)}
		l.people = append(l.people, p)
	}

	// Two who are away for a weekend could have all copies of an item, which deserves an alarm.
	l.people[1+l.dice.IntN(members-1)].weekend = 1 + l.dice.IntN(2)

	for range 2 {
		folder := t.TempDir()
		l.fill(folder)
		l.people[0].Follow(t, follow.SourceRequest{Source: folder, Name: filepath.Base(folder)})
		l.folders = append(l.folders, folder)
	}
	time.Sleep(time.Minute)
	return l
}

func (l *life) oneIn(n int) bool { return l.dice.IntN(n) == 0 }

func (l *life) fill(folder string) {
	for i := range 30 {
		writeOldFile(l.t, filepath.Join(folder, fmt.Sprint(i)), fmt.Sprint(l.dice.Uint64()))
	}
}

func (l *life) live(days int) {
	for range days {
		for session := range 3 {
			end := time.Now().Add(7*time.Hour + 50*time.Minute)
			l.session(session)
			time.Sleep(time.Until(end))
		}
		l.day++
	}
}

// session switches some computers on, lets their people work, and switches all off again.
func (l *life) session(session int) {
	var on []*person
	for _, i := range l.dice.Perm(len(l.people)) {
		p := l.people[i]
		isAway := l.isHealthy && (l.day%7 == p.weekend || l.day%7 == p.weekend+1)
		if p.isOn[session] && !isAway && !p.isGone {
			l.switchOn(p)
			on = append(on, p)
		} else {
			l.switchOff(p)
		}
		time.Sleep(time.Duration(l.dice.IntN(20)) * time.Second)
	}

	for _, p := range on {
		isLeaving := (l.day+1)%7 == p.weekend && session > 0 // with the only copy of a new file, that would deserve an alarm
		if p.hasNode && !isLeaving {
			l.work(p)
		}
	}
	for range 3 {
		time.Sleep(4*time.Minute + 10*time.Second)
		for _, p := range on {
			l.look(p)
		}
	}
	for _, p := range on {
		l.switchOff(p)
	}
}

func (l *life) switchOn(p *person) {
	if p.hasNode {
		p.node.Start()
	}
	if p.Cancel == nil {
		l.Run(p.Peer)
	}
}

func (l *life) switchOff(p *person) {
	if p.Cancel != nil {
		l.End(p.Peer)
	}
	p.node.Stop()
}

// work does one of the things that happen to a healthy computer, or nothing.
func (l *life) work(p *person) {
	time.Sleep(5 * time.Second)
	switch l.dice.IntN(10) {
	case 0, 1:
		l.add(p)
	case 2: // a count that doubles is news, so a script runs only before the faults
		for i := 0; i < 30 && l.isHealthy; i++ {
			l.add(p)
			time.Sleep(5 * time.Second)
		}
	case 3:
		p.node.Stop()
		time.Sleep(90 * time.Second)
		l.look(p)
		p.node.Start()
	case 4:
		l.End(p.Peer)
		l.Run(p.Peer)
	case 5:
		l.Net.Divide(*p.Host)
		time.Sleep(4 * time.Minute)
		l.look(p)
		l.Net.Divide()
	}
}

func (l *life) add(p *person) {
	l.files++
	name := fmt.Sprint("file ", l.files)
	p.AddNamed(l.t, name, name)
}

// look reads the new messages, and asks for the verdict.
func (l *life) look(p *person) {
	for e, err := range p.Stream(l.t.Context(), events.List, events.Query{After: p.read, Severity: health.Warning}) {
		daemontest.NoError(l.t, err)
		p.read = int(e.ID)
		p.messages = append(p.messages, fmt.Sprintf("day %d: %s %s: %s (%s)", l.day, e.Problem, e.Subject, e.Text, e.Detail))
	}

	h := daemontest.Must(p.Verdict(l.t.Context()))
	hasProblem := slices.ContainsFunc(h.Entries, func(f health.Finding) bool { return f.State != "" })
	if l.isHealthy && !h.OK {
		l.t.Fatalf("day %d: the verdict of %s is %s with %+v, want a healthy one", l.day, p.name, h.Verdict, h.Entries)
	}
	if hasProblem && h.Verdict == pinset.VerdictOK {
		l.t.Fatalf("day %d: the verdict of %s is %s despite the problems %+v", l.day, p.name, h.Verdict, h.Entries)
	}
}

func (l *life) wantMessages(cause string, concerned []*person) {
	for _, p := range l.people {
		switch n := len(p.messages); {
		case n == 0 && slices.Contains(concerned, p):
			l.t.Errorf("%s was never told of %s", p.name, cause)
		case n > 1, n == 1 && l.isHealthy:
			l.t.Errorf("%s has got needless messages about %s: %q", p.name, cause, p.messages)
		}
		p.messages = nil
	}
}

// The faults return the people who must hear of them.

// throwComputerAway ends a member that has the only copy of an item.
func (l *life) throwComputerAway() []*person {
	for _, p := range l.people {
		l.switchOn(p)
	}
	time.Sleep(time.Minute)

	last := len(l.people) - 1
	p := l.people[last]
	file := files.NewMapDirectory(map[string]files.Node{"only": files.NewBytesFile([]byte("only"))})
	for _, err := range p.Add(l.t.Context(), file, url.Values{"replication": {"1"}, "user-allocations": {p.ID(l.t).String()}}) {
		daemontest.NoError(l.t, err)
	}
	time.Sleep(time.Minute)

	p.isGone = true
	return l.people[:last]
}

func (l *life) killNode() []*person {
	p := l.people[len(l.people)-1]
	p.hasNode = false
	return []*person{p, l.people[0]}
}

func (l *life) ruinFolder() []*person {
	l.fill(l.folders[0])
	l.folders = l.folders[1:]
	return l.people[:1]
}

// Two of four members cannot remove the others for absence.
func TestCopiesOfSilentMembersStopCounting(t *testing.T) {
	t.Parallel()
	daemontest.Simulated(t, func(t *testing.T) {
		r := daemontest.New(t, 4, map[string]string{"network.heartbeat": "60s"})
		keptIn(r, 5, 3)
		time.Sleep(time.Minute)
		r.End(r.Peers[2])
		r.End(r.Peers[3])

		after := func(off, on time.Duration, want pinset.State) {
			t.Helper()
			r.End(r.Peers[0])
			r.End(r.Peers[1])
			time.Sleep(off)
			r.Run(r.Peers[0])
			r.Run(r.Peers[1])
			time.Sleep(on)
			if o := overviewOf(t, r.Peers[0]); o.State != want {
				t.Errorf("after %s off and %s on, the state is %s, want %s: %+v", off, on, o.State, want, o.Obstacles)
			}
		}
		after(29*24*time.Hour, 15*time.Minute, pinset.StateSafe)
		after(24*time.Hour, 15*time.Minute, pinset.StateShortOfCopies)
		after(time.Hour, 2*time.Minute, pinset.StateShortOfCopies)
		if have := held(t, r.Peers[:2], 5); slices.Min(have) < 2 {
			t.Errorf("the members that are left have %v copies, want 2 of each", have)
		}

		r.Run(r.Peers[2])
		after(0, 15*time.Minute, pinset.StateSafe)
	})
}
