package allocation

import (
	"cmp"
	"slices"
)

// plan is the part of an allocation that is the same for all pins with equal
// requirements. It divides the members that can hold these pins into groups. A pin has at
// most one copy in each group.
type plan struct {
	groups  int
	level   int         // level of the failure domains that form the groups, or -1 if each member is its own group
	members []candidate // members that can hold the pins, those with the highest weights first
	reserve *plan       // of the members that candidates leaves out, who hold only temporary copies; nil if there are none
}

// query describes a pin that needs holders, with the policy's defaults filled in.
type query struct {
	every    bool // whether all suitable members should hold the pin
	min, max int
	class    int
	shards   int // number of shards in the stripe, if the pin is a shard
	tags     []string
	include  []int32 // members that the user chose for the pin, as indexes in View.members, in ascending order
}

func (v *View) eligible(q *query) []int32 {
	var out []int32
	for i := range v.members {
		if v.exclusion(int32(i), q) == notExcluded {
			out = append(out, int32(i))
		}
	}
	return out
}

// candidates returns the eligible members that the user has not chosen. It leaves out
// members in the same failure domain as a chosen one, if enough others remain.
func (v *View) candidates(q *query, copies int) (drawn, leftOut []int32) {
	rest := v.eligible(q)
	if len(q.include) == 0 {
		return rest, nil
	}

	rest = slices.DeleteFunc(rest, func(i int32) bool { return slices.Contains(q.include, i) })
	isNear := func(i int32) bool {
		return slices.ContainsFunc(q.include, func(named int32) bool {
			path := v.members[named].location()
			return len(path) > 0 && v.members[i].in(path)
		})
	}
	apart := slices.DeleteFunc(slices.Clone(rest), isNear)
	if q.every || len(apart) < copies {
		return rest, nil
	}
	return apart, slices.DeleteFunc(rest, func(i int32) bool { return !isNear(i) })
}

func (v *View) newPlan(q *query, copies int) *plan {
	copies = max(copies, 1) // at least 1, because TemporaryHolders and Ranked need a ranking of the members even if the pin needs no further copies
	members, leftOut := v.candidates(q, copies)
	if q.every {
		copies = max(copies, len(members))
	}

	p := v.planAmong(members, q, copies)
	if len(leftOut) > 0 {
		p.reserve = v.planAmong(leftOut, q, 1)
	}
	return p
}

func (v *View) planAmong(members []int32, q *query, copies int) *plan {
	groups, level := v.strictGroups(members, copies)
	if q.shards > 0 {
		groups = v.homes(members)
		level = -1
	}

	p := &plan{groups: len(groups), level: level}
	for g, weight := range weights(groups, copies) {
		for _, i := range groups[g].members {
			share := float64(v.effective[i]) / float64(groups[g].effective)
			p.members = append(p.members, candidate{i, int32(g), v.keys[i], float64(weight * share)})
		}
	}

	slices.SortFunc(p.members, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.weight, a.weight), cmp.Compare(a.member, b.member))
	})
	return p
}

const maxPlans = 256 // maximum number of plans in the cache of a View; a plan has 24 bytes for each member

type planKey struct {
	copies  int // number of holders to choose; pinset.Everywhere means all suitable members
	stripe  bool
	class   int
	tags    string
	include string // members that the user has chosen
}

// All peers must get exactly the same results from the floating-point code below, so
// every product is rounded by an explicit conversion. Without the conversion, compilers
// for some CPUs would combine a product and a sum into one operation with a slightly
// different result. For the same reason, the order of operations must not change.

const (
	stepsPerDoubling = 8
	thresholdStep    = 1.0905077326652576592 // 2^(1/8), so that the threshold doubles in eight steps
	maxSteps         = 1024                  // safety limit; a few hundred steps are usually enough
	iterations       = 8
)

// calibrate returns the groups' weights, so that each group gets a copy of a pin with its
// probability in lambda. The sum of lambda must be r, the number of copies.
func calibrate(lambda []float64, r int) []float64 {
	if r < 2 {
		return lambda
	}
	w := make([]float64, len(lambda))
	for i, l := range lambda {
		w[i] = float64(l / (1 - float64(l/2)))
	}

	in := newIntegration(len(w), r)
	for range iterations {
		pi := in.inclusion(w)
		sum := 0.0
		for i, l := range lambda {
			w[i] = float64(w[i] * correction(l, pi[i]))
			sum += w[i]
		}
		scale := float64(float64(r) / sum)
		for i := range w {
			w[i] = float64(w[i] * scale)
		}
	}
	return w
}

// correction returns the factor by which to multiply a group's weight, so that the
// group's probability of getting a copy of a pin moves from current towards target.
func correction(target, current float64) float64 {
	want, have := negLog(1-target), negLog(1-min(current, 0.999999))
	if want == have {
		return 1 // do not divide 0 by 0
	}
	return max(0.25, min(4, want/have))
}

// integration computes each group's probability of getting a copy, by integrating over a
// threshold. Each group draws a random number, and those with the lowest numbers get the
// copies.
type integration struct {
	above        [stepsPerDoubling][]float64 // each group's probability of drawing a number above the threshold, for the last eight thresholds
	prevBelow    []float64                   // each group's probability of drawing a number below the previous threshold
	prevWin      []float64                   // each group's probability of getting a copy if its number equals the previous threshold
	chance       []float64                   // each group's probability of drawing a number below the previous threshold and getting a copy
	counts       []float64                   // counts[j] is the probability that exactly j groups draw a number below the threshold
	countsOthers []float64                   // like counts, but without the group whose probability is being computed
}

func newIntegration(n, r int) *integration {
	in := &integration{
		prevBelow: make([]float64, n), prevWin: make([]float64, n), chance: make([]float64, n),
		counts: make([]float64, r), countsOthers: make([]float64, r),
	}
	for k := range in.above {
		in.above[k] = make([]float64, n)
	}
	return in
}

// inclusion returns each group's probability of getting a copy of a pin, given the
// groups' weights. Each call returns the same slice with new values.
func (in *integration) inclusion(w []float64) []float64 {
	largest := 0.0
	for i := range w {
		largest = max(largest, w[i])
		in.chance[i] = 0
		in.prevBelow[i] = 0
		in.prevWin[i] = 1
	}

	threshold := 1.0 / (1 << 20) / largest
	for k := range maxSteps {
		above := in.above[k%stepsPerDoubling]
		if k < stepsPerDoubling {
			for i, weight := range w {
				x := float64(weight * threshold)
				above[i] = 1 - x + float64(float64(x*x)/2) // approximates e^-x, the probability that group i draws a number above the threshold
			}
			threshold = float64(threshold * thresholdStep)
		} else {
			for i, s := range above {
				above[i] = float64(s * s)
			}
		}
		if in.step(above) < 1e-7 {
			break
		}
	}
	return in.chance
}

// step adds the interval up to a new threshold to each group's integral. It returns an
// upper limit for the rest of each integral.
func (in *integration) step(above []float64) float64 {
	in.distribution(above, -1, in.counts)
	free := 0.0
	for i, s := range above {
		t := 0.0
		switch {
		case i > 0 && s == above[i-1]:
			t = in.prevWin[i-1] // the group has the same weight as the previous one, and so the same result
		case s >= 0.5:
			t = winChance(in.counts, s)
		default:
			in.distribution(above, i, in.countsOthers)
			for _, p := range in.countsOthers {
				t += p
			}
		}

		q := 1 - s
		in.chance[i] += float64(float64(float64(q-in.prevBelow[i])*float64(t+in.prevWin[i])) / 2)
		in.prevBelow[i] = q
		in.prevWin[i] = t
		free = max(free, t)
	}
	return free
}

// distribution sets counts[j] to the probability that exactly j groups draw a number
// below the threshold. It leaves out the group with the index skip.
func (in *integration) distribution(above []float64, skip int, counts []float64) {
	clear(counts)
	counts[0] = 1
	for i, s := range above {
		if i == skip {
			continue
		}
		q := 1 - s
		for j := min(i+1, len(counts)-1); j > 0; j-- {
			counts[j] = float64(counts[j]*s) + float64(counts[j-1]*q)
		}
		counts[0] = float64(counts[0] * s)
	}
}

// winChance returns a group's probability of getting a copy if its number equals the
// threshold. The group gets a copy if fewer than len(counts) other groups draw a lower
// number.
func winChance(counts []float64, above float64) float64 {
	q := 1 - above
	rest := float64(counts[0] / above)
	sum := rest
	for _, p := range counts[1:] {
		rest = float64((p - float64(rest*q)) / above)
		sum += rest
	}
	return sum
}
