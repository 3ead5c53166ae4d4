package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Action is what a step does.
type Action uint8

const (
	Pin                  Action = iota // Peer pins item Key
	Unpin                              // Peer unpins item Key
	Burst                              // Peer pins Count items at once, beginning with Key
	Cut                                // only Links remain connected
	Heal                               // the network works again
	Crash                              // Peer loses power
	CrashDuringWrites                  // Peer loses power during a Burst
	Restart                            // Peer starts again
	Join                               // Peer joins with an invite from Sponsor
	Remove                             // the founder removes Peer, which stops
	Leave                              // Peer leaves the cluster and stops
	Idle                               // nothing happens
	Compact                            // Peer asks for a compaction
	AddFaults                          // the network gets Faults
	Skew                               // the clock of Peer is wrong by ClockSkew, from its next start on
	RemoveButKeepRunning               // the founder removes Peer, which ignores that
)

var actionNames = [...]string{"pin", "unpin", "burst", "cut", "heal", "crash", "dying", "restart", "join", "expel", "leave", "pass", "compact",
	"disturb", "skew", "revoke"}

// Step is one action, and the time to wait after it.
type Step struct {
	Do        Action
	Peer      int
	Key       int
	Count     int
	Sponsor   int
	Links     connectivity
	Faults    linkFaults
	ClockSkew time.Duration
	Wait      time.Duration
}

func (s Step) String() string {
	text := actionNames[s.Do]
	switch s.Do {
	case Pin, Unpin:
		text += fmt.Sprintf(" peer=%d key=%d", s.Peer, s.Key)
	case Burst, CrashDuringWrites:
		text += fmt.Sprintf(" peer=%d key=%d count=%d", s.Peer, s.Key, s.Count)
	case Cut:
		text += " " + s.Links.String()
	case AddFaults:
		text += s.Faults.String()
	case Skew:
		text += fmt.Sprintf(" peer=%d clock=%v", s.Peer, s.ClockSkew)
	case Crash, Restart, Remove, Leave, Compact, RemoveButKeepRunning:
		text += fmt.Sprintf(" peer=%d", s.Peer)
	case Join:
		text += fmt.Sprintf(" peer=%d sponsor=%d", s.Peer, s.Sponsor)
	}
	return text + " wait=" + s.Wait.String()
}

// connectivity is a matrix of the links that work, with a row for each sender.
type connectivity [][]bool

// connected reports whether packets reach one host from another.
func (s connectivity) connected(from, to int) bool { return s[from][to] }

func (s connectivity) String() string {
	rows := make([]string, len(s))
	for i, row := range s {
		for _, c := range row {
			rows[i] += map[bool]string{true: "+", false: "."}[c]
		}
	}
	return strings.Join(rows, "/")
}

// linkFaults is a matrix of faults, with a row for each sender.
type linkFaults [][]LinkFault

// at returns the fault of a link.
func (t linkFaults) at(from, to int) LinkFault { return t[from][to] }

func (t linkFaults) String() string {
	text := ""
	for from, row := range t {
		for to, x := range row {
			if x != (LinkFault{}) {
				text += fmt.Sprintf(" %d>%d:%d%%+%v", from, to, x.Loss, x.Delay)
			}
		}
	}
	return text
}

// Scenario is a list of steps for a cluster.
type Scenario struct {
	Seed    uint64
	Peers   int // all peers, including those that join later
	Joining int
	Keys    int
	Delay   time.Duration // latency of the network
	Stores  []string      // Peer.Store of each peer
	Steps   []Step
}

// NewScenario returns the random scenario of a seed.
func NewScenario(seed uint64) Scenario {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 1)), out: -1}
	s := Scenario{Seed: seed, Peers: 6, Joining: g.IntN(3), Keys: 12, Delay: time.Duration(1+g.IntN(120)) * time.Millisecond}
	up := make([]bool, s.Peers)
	for i := range s.Peers - s.Joining {
		up[i] = true
	}

	joined := s.Peers - s.Joining
	for range 15 + g.IntN(25) {
		step := g.step(up, joined, s.Keys)
		switch step.Do {
		case Join:
			joined++
		case Remove, Leave, RemoveButKeepRunning:
			g.out = step.Peer
		}
		s.Steps = append(s.Steps, step)
	}

	s.Stores = stores(g, s)
	return s
}

// WithEpochs adds random compactions to the scenario.
func (s Scenario) WithEpochs() Scenario {
	rng := rand.New(rand.NewPCG(s.Seed, 2))
	var steps []Step
	for _, step := range s.Steps {
		steps = append(steps, step)
		if rng.IntN(3) == 0 {
			steps = append(steps, Step{Do: Compact, Peer: rng.IntN(s.Peers - s.Joining), Wait: time.Duration(rng.IntN(20)) * time.Second})
		}
	}
	s.Steps = steps
	return s
}

// stores chooses a store for each peer. Peers that may start again need a store on disk:
// those that crash, and those that join through a peer that goes away.
func stores(g generator, s Scenario) []string {
	goes := make(map[int]bool)
	for _, step := range s.Steps {
		switch step.Do {
		case Crash, CrashDuringWrites, Remove, Leave, RemoveButKeepRunning:
			goes[step.Peer] = true
		}
	}

	out := make([]string, s.Peers)
	for i := range out {
		out[i] = "memory"
	}

	for _, step := range s.Steps {
		crashes := step.Do == Crash || step.Do == CrashDuringWrites
		again := crashes || (step.Do == Join && goes[step.Sponsor])
		if again && out[step.Peer] == "memory" {
			out[step.Peer] = []string{"badger", "pebble"}[g.IntN(2)]
		}
	}
	return out
}

type generator struct {
	*rand.Rand
	out int // the peer that was removed, or -1
}

// step returns a random step that is possible now, and updates which peers are up.
func (g generator) step(up []bool, joined, keys int) Step {
	s := Step{Wait: g.wait(), Key: g.IntN(keys)}
	running, down := filter(up[:joined], true), filter(up[:joined], false)
	down = slices.DeleteFunc(down, func(i int) bool { return i == g.out })
	s.Peer = running[g.IntN(len(running))]
	mayGo := g.out < 0 && s.Peer > 0 && len(running) > 3
	switch n := g.IntN(110); {
	case n < 30:
		s.Do = Pin
	case n < 48:
		s.Do = Unpin
	case n < 58:
		s.Do = Burst
		s.Count = 2 + g.IntN(40)
	case n < 72:
		s.Do = Cut
		s.Links = g.shape(len(up))
	case n < 77:
		s.Do = AddFaults
		s.Faults = g.faults(len(up))
	case n < 82:
		s.Do = Heal
	case n < 90 && len(running) > 2:
		s.Do = Crash
		if g.IntN(2) == 0 {
			s.Do = CrashDuringWrites
			s.Count = 2 + g.IntN(10)
		}
		up[s.Peer] = false
	case n < 98 && len(down) > 0:
		s.Do = Restart
		s.Peer = down[g.IntN(len(down))]
		up[s.Peer] = true
	case n < 101 && mayGo:
		s.Do = []Action{Remove, Leave, RemoveButKeepRunning}[g.IntN(3)]
		if !up[0] {
			s.Do = Leave
		}
		up[s.Peer] = s.Do == RemoveButKeepRunning
	case n < 105 && joined < len(up):
		running = slices.DeleteFunc(running, func(i int) bool { return i == g.out })
		s.Do = Join
		s.Peer = joined
		s.Sponsor = running[g.IntN(len(running))]
		up[joined] = true
	case n < 108:
		s.Do = Skew
		s.ClockSkew = time.Duration(g.IntN(13)-6) * time.Hour
	default:
		s.Do = Idle
	}
	return s
}

func filter(up []bool, want bool) []int {
	var out []int
	for i, u := range up {
		if u == want {
			out = append(out, i)
		}
	}
	return out
}

// wait returns a random time: mostly short, but sometimes long enough for connections to
// time out.
func (g generator) wait() time.Duration {
	switch g.IntN(8) {
	case 0:
		return 0
	case 1, 2:
		return time.Duration(g.IntN(100)) * time.Millisecond
	case 3, 4:
		return time.Duration(g.IntN(5000)) * time.Millisecond
	case 5, 6:
		return time.Duration(g.IntN(40)) * time.Second
	default:
		return time.Duration(60+g.IntN(240)) * time.Second
	}
}

// shape returns a random split of one of these kinds: separate groups, one isolated peer,
// groups with a peer that reaches all, a random graph, groups that only reach each other in
// one direction, or a random directed graph.
func (g generator) shape(hosts int) connectivity {
	side := make([]int, hosts)
	sides := 2 + g.IntN(2)
	for i := range side {
		side[i] = g.IntN(sides)
	}

	lonely := g.IntN(hosts)
	bridge := -1
	density := 0
	kind := g.IntN(6)
	if kind == 2 {
		bridge = g.IntN(hosts)
	}
	if kind == 3 || kind == 5 {
		density = 10 + g.IntN(70)
	}

	shape := make(connectivity, hosts)
	for i := range shape {
		shape[i] = make([]bool, hosts)
	}

	for on := range links(hosts) {
		a, b := on.from, on.to
		switch {
		case kind == 3 && a > b: // the same in both directions
			shape[a][b] = shape[b][a]
		case kind == 1:
			shape[a][b] = a != lonely && b != lonely
		case kind == 3 || kind == 5:
			shape[a][b] = g.IntN(100) < density
		case kind == 4:
			shape[a][b] = side[a] <= side[b]
		default:
			shape[a][b] = side[a] == side[b] || a == bridge || b == bridge
		}
	}

	for i := range shape {
		shape[i][i] = true
	}
	return shape
}

// faults returns random packet loss and delays.
func (g generator) faults(hosts int) linkFaults {
	t := make(linkFaults, hosts)
	for i := range t {
		t[i] = make([]LinkFault, hosts)
	}

	for on := range links(hosts) {
		if g.IntN(2) == 0 {
			continue
		}
		x := &t[on.from][on.to]
		switch g.IntN(3) {
		case 0:
			x.Loss = 1 + g.IntN(60)
		case 1:
			x.Delay = time.Duration(g.IntN(4000)) * time.Millisecond
		default:
			x.Loss = 1 + g.IntN(20)
			x.Delay = time.Duration(g.IntN(800)) * time.Millisecond
		}
	}
	return t
}
