package sim

import (
	"fmt"
	"slices"
	"strings"
)

// Shrink returns a shorter version of a scenario that still fails. It calls fails at most
// tries times. It removes large groups of steps first, then smaller ones, and then the waits.
func Shrink(s Scenario, tries int, fails func(Scenario) bool) Scenario {
	try := func(steps []Step) bool {
		if tries <= 0 || !possible(s, steps) {
			return false
		}
		tries--
		c := s
		c.Steps = steps
		if !fails(c) {
			return false
		}
		s = c
		return true
	}

	for size := len(s.Steps) / 2; size > 0; {
		shorter := false
		for at := 0; at+size <= len(s.Steps); {
			if try(slices.Delete(slices.Clone(s.Steps), at, at+size)) {
				shorter = true
			} else {
				at += size
			}
		}
		if size > 1 || !shorter { // repeat single steps until none can be removed
			size /= 2
		}
	}

	for i := range s.Steps {
		steps := slices.Clone(s.Steps)
		if steps[i].Wait > 0 {
			steps[i].Wait = 0
			try(steps)
		}
	}
	return s
}

// possible reports whether every step can be run: for example, only a stopped peer can start.
func possible(s Scenario, steps []Step) bool {
	up := make([]bool, s.Peers)
	for i := range s.Peers - s.Joining {
		up[i] = true
	}

	joined := s.Peers - s.Joining
	for _, step := range steps {
		switch step.Do {
		case Crash, CrashDuringWrites, Remove, Leave:
			if step.Do != Remove && !up[step.Peer] {
				return false
			}
			up[step.Peer] = false
		case RemoveButKeepRunning:
			if !up[step.Peer] || !up[0] {
				return false
			}
		case Restart:
			if up[step.Peer] || step.Peer >= joined {
				return false
			}
			up[step.Peer] = true
		case Join:
			if step.Peer != joined || !up[step.Sponsor] {
				return false
			}
			joined++
			up[step.Peer] = true
		case Pin, Unpin, Burst:
			if !up[step.Peer] {
				return false
			}
		}
	}
	return true
}

// Trace describes a scenario and its failure for people.
func Trace(s Scenario, failure error) string {
	var b strings.Builder
	for line := range strings.Lines(failure.Error() + "\n") {
		fmt.Fprintf(&b, "# %s", line)
	}
	fmt.Fprintf(&b, "seed %d: %d peers, %d of which join later, latency %v, stores %s\n", s.Seed, s.Peers, s.Joining, s.Delay, strings.Join(s.Stores, " "))
	for i, step := range s.Steps {
		fmt.Fprintf(&b, "%3d %s\n", i, step)
	}
	return b.String()
}
