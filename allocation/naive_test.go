package allocation

import (
	"cmp"
	"crypto/sha256"
	"math"
	"math/big"
	"slices"
	"sort"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// This file contains a second implementation of the allocation, written from its
// description. It is as simple and slow as the description. It shares only the logarithm
// and the types of inputs and results with the package. The test vectors come from it.

func naiveKey(prefix, b string) *big.Int {
	sum := sha256.Sum256([]byte(prefix + b))
	return new(big.Int).SetBytes(sum[:8])
}

// naiveDraw is draw with big integers modulo 2^64.
func naiveDraw(ik, mk *big.Int) float64 {
	mod := new(big.Int).Lsh(big.NewInt(1), 64)
	x := new(big.Int).Xor(ik, mk)
	for _, c := range []string{"ff51afd7ed558ccd", "c4ceb9fe1a85ec53"} {
		f, _ := new(big.Int).SetString(c, 16)
		x.Mul(x, f).Mod(x, mod)
		x.Xor(x, new(big.Int).Rsh(x, 32))
	}
	x.Rsh(x, 11).Add(x, big.NewInt(1))
	return math.Ldexp(naiveFloat(x), -53)
}

func naiveShare(m Member, days uint64) *big.Int {
	e := new(big.Int).SetUint64(m.Cap)
	if limit := big.NewInt(1 << 44); e.Cmp(limit) > 0 {
		e = limit
	}
	if m.DailyCap > 0 {
		in := new(big.Int).Mul(new(big.Int).SetUint64(m.DailyCap), new(big.Int).SetUint64(days))
		if in.Cmp(e) < 0 {
			e = in
		}
	}
	return e
}

// naiveRow is a member in the naive plan.
type naiveRow struct {
	m     Member
	class int
	rate  float64
	group string
}

type naiveGroup struct {
	id      string
	members []Member
	share   *big.Int
	rawCap  *big.Int
}

func naiveGroups(members []Member, level int, days uint64) []naiveGroup {
	byID := map[string]*naiveGroup{}
	for _, m := range members {
		id := "m" + string(m.ID)
		if level >= 0 && level < len(m.Domains) && m.Domains[level] != "" {
			id = "d"
			for i := 0; i <= level; i++ {
				id += string(rune(len(m.Domains[i]))) + m.Domains[i] // the lengths are below 128 in tests, so one byte is enough
			}
		}

		g := byID[id]
		if g == nil {
			g = &naiveGroup{id: id, share: new(big.Int), rawCap: new(big.Int)}
			byID[id] = g
		}

		g.members = append(g.members, m)
		g.share.Add(g.share, naiveShare(m, days))
		g.rawCap.Add(g.rawCap, new(big.Int).SetUint64(min(m.Cap, 1<<44)))
	}

	var out []naiveGroup
	for _, g := range byID {
		out = append(out, *g)
	}

	sort.Slice(out, func(i, j int) bool {
		if c := out[i].share.Cmp(out[j].share); c != 0 {
			return c > 0
		}
		return out[i].id < out[j].id
	})
	return out
}

// naiveUsable finds the largest D with sum min(cap, D) >= r*D by bisection.
func naiveUsable(groups []naiveGroup, r int) *big.Int {
	if r < 1 {
		return new(big.Int)
	}
	lo, hi := new(big.Int), new(big.Int).Lsh(big.NewInt(1), 70)
	one := big.NewInt(1)
	for new(big.Int).Sub(hi, lo).Cmp(one) > 0 {
		d := new(big.Int).Add(lo, hi)
		d.Rsh(d, 1)
		sum := new(big.Int)
		for _, g := range groups {
			if g.rawCap.Cmp(d) < 0 {
				sum.Add(sum, g.rawCap)
			} else {
				sum.Add(sum, d)
			}
		}

		if sum.Cmp(new(big.Int).Mul(d, big.NewInt(int64(r)))) >= 0 {
			lo = d
		} else {
			hi = d
		}
	}
	return lo
}

func naiveFloat(v *big.Int) float64 { return float64(v.Uint64()) }

// naivePlan implements the section "plan" of the description, for members that can hold
// the item. It also returns the level of the failure domains that get at most one copy
// each.
func naivePlan(eligible []Member, r int, days uint64) (map[peer.ID]naiveRow, int) {
	single := naiveGroups(eligible, -1, days)
	groups := single
	strict := -1
	for level := range 8 {
		deepest := 0
		for _, m := range eligible {
			deepest = max(deepest, len(m.Domains))
		}

		if level >= deepest {
			break
		}
		g := naiveGroups(eligible, level, days)
		u := naiveUsable(g, r)
		if len(g) >= r && u.Lsh(u, 1).Cmp(naiveUsable(single, r)) >= 0 {
			groups, strict = g, level
			break
		}
	}

	rows := map[peer.ID]naiveRow{}
	total := new(big.Int)
	for _, g := range groups {
		total.Add(total, g.share)
	}

	for len(groups) > 0 && r > 0 && new(big.Int).Mul(big.NewInt(int64(r)), groups[0].share).Cmp(total) >= 0 {
		for _, m := range groups[0].members {
			rows[m.ID] = naiveRow{m, 0, naiveFloat(naiveShare(m, days)), groups[0].id}
		}
		total.Sub(total, groups[0].share)
		groups = groups[1:]
		r--
	}

	var lambda []float64
	for _, g := range groups {
		top := float64(r) * naiveFloat(g.share)
		lambda = append(lambda, top/naiveFloat(total))
	}

	for i, w := range naiveCalibrate(lambda, r) {
		g := groups[i]
		for _, m := range g.members {
			part := naiveFloat(naiveShare(m, days)) / naiveFloat(g.share)
			rows[m.ID] = naiveRow{m, 1, w * part, g.id}
		}
	}
	return rows, strict
}

func naiveCalibrate(lambda []float64, r int) []float64 {
	var w []float64
	for _, l := range lambda {
		if r == 1 {
			w = append(w, l)
		} else {
			w = append(w, l/(1-l/2))
		}
	}

	for round := 0; r > 1 && round < 8; round++ {
		pi := naiveInclusion(w, r)
		var sum float64
		for i := range w {
			want, have := negLog(1-lambda[i]), negLog(1-math.Min(pi[i], 0.999999))
			f := 1.0
			if have != 0 || want != 0 {
				f = math.Max(0.25, math.Min(4, want/have))
			}
			w[i] = float64(w[i] * f)
			sum += w[i]
		}

		k := float64(r) / sum
		for i := range w {
			w[i] = float64(w[i] * k)
		}
	}
	return w
}

// naivePoisson returns the probabilities that exactly j of the groups other than skip
// have arrived, for j < r.
func naivePoisson(s []float64, skip, r int) []float64 {
	dp := make([]float64, r)
	dp[0] = 1
	for i := range s {
		if i == skip {
			continue
		}
		next := make([]float64, r)
		for j := range dp {
			next[j] = float64(dp[j] * s[i])
			if j > 0 {
				next[j] += float64(dp[j-1] * (1 - s[i]))
			}
		}
		dp = next
	}
	return dp
}

func naiveInclusion(w []float64, r int) []float64 {
	n := len(w)
	pi := make([]float64, n)
	lastQ := make([]float64, n)
	lastT := make([]float64, n)
	for i := range lastT {
		lastT[i] = 1
	}

	t0 := 0x1p-20 / slices.Max(append(w, 0))
	var history [][]float64
	for k := 0; k < 1024; k++ {
		s := make([]float64, n)
		for i := range s {
			if k >= 8 {
				s[i] = float64(history[k-8][i] * history[k-8][i])
				continue
			}
			x := float64(w[i] * t0)
			s[i] = 1 - x + float64(float64(x*x)/2)
		}

		t0 = float64(t0 * 0x1.172b83c7d517bp0) // 2^(1/8)
		history = append(history, s)
		all := naivePoisson(s, -1, r)
		most := 0.0
		for i := range s {
			q := 1 - s[i]
			t := 0.0
			if s[i] >= 0.5 {
				d := 0.0
				for j := range all {
					d = float64((all[j] - float64(d*q)) / s[i])
					t += d
				}
			} else {
				for _, p := range naivePoisson(s, i, r) {
					t += p
				}
			}

			pi[i] += float64(float64((q-lastQ[i])*(t+lastT[i])) / 2)
			lastQ[i] = q
			lastT[i] = t
			most = math.Max(most, t)
		}

		if most < 1e-7 {
			break
		}
	}
	return pi
}

// naiveBefore reports whether a ranks before b: by class, then by log/rate, then by ID.
func naiveBefore(a, b naiveRow, logs map[peer.ID]float64) bool {
	if a.class != b.class {
		return a.class < b.class
	}
	if x, y := logs[a.m.ID]/a.rate, logs[b.m.ID]/b.rate; x != y {
		return x < y
	}
	return a.m.ID < b.m.ID
}

func naiveOrder(rows map[peer.ID]naiveRow, it Item) []peer.ID {
	text := string(it.Hash)
	if it.Salt != 0 {
		text += string([]byte{it.Salt})
	}

	ik := naiveKey("pinfold/item/1", text)
	logs := map[peer.ID]float64{}
	var all []naiveRow
	for id, r := range rows {
		logs[id] = negLog(naiveDraw(ik, naiveKey("pinfold/member/1", string(id))))
		all = append(all, r)
	}

	sort.Slice(all, func(i, j int) bool { return naiveBefore(all[i], all[j], logs) })
	var best, others []peer.ID
	seen := map[string]bool{}
	for _, r := range all {
		if seen[r.group] {
			others = append(others, r.m.ID)
		} else {
			best = append(best, r.m.ID)
		}
		seen[r.group] = true
	}
	return append(best, others...)
}

// naiveFits reports whether a member can hold the item, whatever its state is.
func naiveFits(m Member, it Item, days uint64) bool {
	if naiveShare(m, days).Sign() == 0 {
		return false
	}
	if gib := it.Size >> 30; gib > 0 {
		class := 0
		for ; gib > 0; gib >>= 1 {
			class++
		}
		if m.Cap < uint64(4)<<class*1024 {
			return false
		}
	}

	for _, t := range it.Tags {
		if !slices.Contains(m.Tags, t) {
			return false
		}
	}
	return true
}

// naiveAllocate is the naive implementation of Allocate.
func naiveAllocate(members []Member, p Policy, it Item) Placement {
	out, _ := naiveChoose(members, p, it)
	chosen := len(out.Holders)
	members = normalised(members)
	it.Size = 0

	homes := map[peer.ID]string{}
	for _, m := range members {
		homes[m.ID] = cmp.Or(strings.Join(m.Domains, "/"), string(m.ID))
	}
	isElsewhere := func(id peer.ID) bool { return homes[id] != homes[out.Holders[0]] }
	isDrawn := func(id peer.ID) bool { return !slices.Contains(it.Include, id) }
	if chosen > 1 && !slices.ContainsFunc(out.Holders, isElsewhere) && slices.ContainsFunc(out.Holders, isDrawn) {
		_, order := naiveChoose(members, p, it)
		if i := slices.IndexFunc(order, isElsewhere); i >= 0 {
			out.Holders = append(out.Holders, order[i])
		}
	}

	holds := func(id peer.ID) bool { return slices.Contains(out.Holders, id) }
	for range members { // each pass follows the chains of mirrors by one more link
		for _, m := range members {
			canTake := m.State == Active && naiveFits(m, it, 30) && !holds(m.ID)
			if canTake && (m.Mirror || slices.ContainsFunc(m.Mirrors, holds)) {
				out.Holders = append(out.Holders, m.ID)
			}
		}
	}

	out.Appended = len(out.Holders) - chosen
	return out
}

// naiveChoose returns the named and drawn holders, and the order of all candidates.
func naiveChoose(members []Member, p Policy, it Item) (Placement, []peer.ID) {
	days := p.FillDays
	want := it.Replication
	if days == 0 {
		days = 30
	}
	if (want == pinset.Replication{}) {
		want = p.Replication
	}
	if (want == pinset.Replication{}) {
		want = pinset.Replication{Min: 2, Max: 3}
	}

	every := want.Min == -1
	var inc, rest, apart []Member
	named := map[peer.ID]bool{}
	for _, m := range members {
		if slices.Contains(it.Include, m.ID) && m.State == Active {
			named[m.ID] = true
			inc = append(inc, m)
		}
	}

	for _, m := range members {
		switch {
		case named[m.ID] || m.State != Active || !naiveFits(m, it, days):
		default:
			rest = append(rest, m)
			if !slices.ContainsFunc(inc, func(n Member) bool { return naiveSharesFinest(n, m) }) {
				apart = append(apart, m)
			}
		}
	}

	copies := max(0, want.Max-len(inc))
	if every {
		copies = len(rest)
	} else if len(apart) >= max(1, copies) {
		rest = apart
	}

	rows, _ := naivePlan(rest, max(1, copies), days)
	order := naiveOrder(rows, it)
	out := Placement{Holders: naiveIDs(inc)}
	cut := min(copies, len(order))
	out.Holders = append(out.Holders, order[:cut]...)
	if every {
		want.Min = max(1, len(out.Holders))
	}

	out.Required = min(want.Min, len(out.Holders))
	out.Short = max(0, want.Min-len(out.Holders))
	return out, order
}

func naiveSharesFinest(named, m Member) bool {
	depth := len(named.Domains)
	return depth > 0 && len(m.Domains) >= depth &&
		strings.Join(named.Domains, "/") == strings.Join(m.Domains[:depth], "/")
}

func naiveIDs(members []Member) []peer.ID {
	var out []peer.ID
	for _, m := range members {
		out = append(out, m.ID)
	}
	slices.Sort(out)
	return out
}
