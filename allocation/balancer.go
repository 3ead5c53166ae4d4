package allocation

import (
	"math"
	"sync"
)

// saltChoices is the number of placements to compare. More would hardly help.
const saltChoices = 4

// Balancer evens out how much data each member gets. Each pin has a salt, a small number
// that selects one of several possible placements. For a new pin, the Balancer chooses
// the salt whose members have received the least data from this peer so far, relative to
// their capacity. The zero value is ready to use, also concurrently.
//
// Source: Y. Azar et al., Balanced Allocations, SIAM J. Computing 29 (1999).
type Balancer struct {
	mu     sync.Mutex
	digest [32]byte  // View.Digest of the latest view
	load   []float64 // bytes assigned to each member, indexed by the member's position in the view
}

// ChooseSalt chooses the salt of a new pin. It counts the pin's data as assigned to the
// members that this salt selects.
func (c *Balancer) ChooseSalt(v *View, it Item) uint8 {
	q := v.query(&it)
	if q.every || q.copies() == 0 || it.PlacementKey != 0 {
		return 0
	}

	p := v.plan(&q)
	if len(p.members) <= q.copies() {
		return 0
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.digest != v.digest || c.load == nil {
		c.digest = v.digest
		c.load = make([]float64, len(v.members))
	}

	var best []int32
	var salt uint8
	least := math.Inf(1)
	for it.Salt = 0; it.Salt < saltChoices; it.Salt++ {
		line := p.order(it.key(), q.copies())
		fill := 0.0
		for _, m := range line {
			fill += c.load[m] / float64(v.effective[m])
		}
		if fill < least {
			best = line
			salt = it.Salt
			least = fill
		}
	}

	for _, m := range append(best, q.include...) {
		c.load[m] += float64(max(it.Size, 1<<20))
	}
	return salt
}
