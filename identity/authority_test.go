package identity_test

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

var seeds = flag.Int("authority.seeds", 150, "random histories of control entries to try")

// twin is a naive Authority. It searches all entries for each answer.
type twin struct {
	f   *identity.Founding
	all []identity.Entry
}

// winner returns the entry of a key that the CRDT shows.
func (w twin) winner(key string) (identity.Entry, bool) {
	var best identity.Entry
	found := false
	for _, e := range w.all {
		if e.Key == key && (!found || e.Priority > best.Priority ||
			e.Priority == best.Priority && bytes.Compare(e.Value, best.Value) > 0) {
			best, found = e, true
		}
	}
	return best, found
}

func (w twin) member(t *testing.T, id peer.ID) (identity.Record, bool) {
	e, ok := w.winner(identity.MemberKey(id))
	if !ok {
		return identity.Record{}, false
	}
	r, err := identity.OpenRecord(w.f.ID(), e.Value)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range w.all {
		rest, ok := strings.CutPrefix(x.Key, identity.RemovalPrefix+id.String()+"/")
		if !ok || bytes.Equal(x.Value, must1(identity.CauseAbsent.Encode())) {
			continue
		}
		var inc uint64
		if _, err := fmt.Sscanf(rest, "%d/", &inc); err != nil {
			t.Fatal(err)
		}
		if x.Author != id && bytes.Equal(x.Value, must1(identity.CauseAdmin.Encode())) && !w.evicted()[id] {
			continue
		}
		if r.Incarnation <= inc {
			return identity.Record{}, false
		}
	}
	return r, true
}

// evicted returns the peers with a valid eviction.
func (w twin) evicted() map[peer.ID]bool {
	type eviction struct{ by, of peer.ID }
	var open []eviction
	for _, e := range w.all {
		if rest, ok := strings.CutPrefix(e.Key, identity.RemovalPrefix); ok && bytes.Equal(e.Value, must1(identity.CauseAdmin.Encode())) {
			of, _, _ := strings.Cut(rest, "/")
			if id := must1(peer.Decode(of)); id != e.Author {
				open = append(open, eviction{e.Author, id})
			}
		}
	}
	reaches := func(from, to peer.ID) bool { // whether one peer has evicted the other, directly or through others
		seen := map[peer.ID]bool{from: true}
		for range open {
			for _, e := range open {
				if seen[e.by] && e.of == to {
					return true
				}
				seen[e.of] = seen[e.of] || seen[e.by]
			}
		}
		return false
	}
	out := map[peer.ID]bool{}
	for len(open) > 0 {
		var gone []peer.ID // peers whose eviction is valid
		var stays peer.ID  // the peer that stays if there is a circle
		for _, e := range open {
			if !slices.ContainsFunc(open, func(o eviction) bool { return o.of == e.by }) {
				gone = []peer.ID{e.of}
			}
		}
		for _, e := range open {
			inFirstCircle := !slices.ContainsFunc(open, func(o eviction) bool { return reaches(o.by, e.by) && !reaches(e.by, o.by) })
			if len(gone) == 0 && inFirstCircle && (stays == "" || reaches(e.by, stays) && w.outranks(e.by, stays)) {
				stays = e.by
			}
		}
		for _, e := range open {
			if stays != "" && e.by != stays && reaches(e.by, stays) {
				gone = append(gone, e.by)
			}
		}
		for _, id := range gone {
			out[id] = true
		}
		open = slices.DeleteFunc(open, func(e eviction) bool { return e.of == stays || out[e.of] || out[e.by] })
	}
	return out
}

// outranks reports whether a peer is the founder, or has been an admin for longer than another.
func (w twin) outranks(id, other peer.ID) bool {
	since := func(id peer.ID) int {
		first := math.MaxInt
		for _, e := range w.all {
			if e.Key == identity.RoleKey(id) && bytes.Equal(e.Value, must1(identity.RoleAdmin.Encode())) && int(e.Priority) < first {
				first = int(e.Priority)
			}
		}
		return first
	}
	switch {
	case id == w.f.Founder() || other == w.f.Founder():
		return id == w.f.Founder()
	case since(id) != since(other):
		return since(id) < since(other)
	}
	return id < other
}

func (w twin) policy(t *testing.T) identity.Policy {
	e, ok := w.winner(identity.PolicyKey)
	if !ok {
		return identity.NewAuthority(w.f).Policy()
	}
	p, err := identity.DecodePolicy(e.Value)
	return must(t, p, err)
}

func (w twin) role(t *testing.T, id peer.ID) identity.Role {
	if e, ok := w.winner(identity.RoleKey(id)); ok {
		for r := identity.RoleObserver; r <= identity.RoleAdmin; r++ {
			if bytes.Equal(e.Value, must1(r.Encode())) {
				return r
			}
		}
	}
	switch {
	case id == w.f.Founder():
		return identity.RoleAdmin
	case w.policy(t).Writers == identity.ListedWriters:
		return identity.RoleKeeper
	}
	return identity.RoleWriter
}

// history returns random control entries, some of them with equal priorities, conflicts or invalid values.
func history(c *identitytest.Cluster, rnd *rand.Rand) []identity.Entry {
	var all []identity.Entry
	n := len(c.Keys)
	add := func(author int, key string, value []byte) {
		all = append(all, identity.Entry{
			Author: c.ID(author), Priority: uint64(rnd.Intn(6)), Key: key, Value: value,
		})
	}
	for range 4 + rnd.Intn(20) {
		i, j := rnd.Intn(n), rnd.Intn(n)
		switch rnd.Intn(8) {
		case 0, 1, 2:
			r := c.Record(i)
			r.Seq, r.Incarnation, r.Level = 1+uint64(rnd.Intn(9)), uint64(rnd.Intn(3)), 1+uint64(rnd.Intn(3))
			r.State = []identity.MemberState{identity.Active, identity.Draining}[rnd.Intn(2)]
			add(i, identity.MemberKey(c.ID(i)), c.Seal(i, r))
		case 3:
			add(i, identity.RoleKey(c.ID(j)), must1(identity.Role(rnd.Intn(5)).Encode()))
		case 4, 5:
			cause := []identity.Cause{identity.CauseSelf, identity.CauseAdmin, identity.CauseAbsent, identity.CauseMajority}[rnd.Intn(4)]
			add(i, identity.RemovalKey(c.ID(j), uint64(rnd.Intn(2)), c.ID(i)), must1(cause.Encode()))
		case 6:
			p := identity.DefaultPolicy()
			p.Writers, p.FillDays = []identity.Writers{identity.AllMembers, identity.ListedWriters}[rnd.Intn(2)], 1+uint64(rnd.Intn(3))
			add(i, identity.PolicyKey, must1(p.Encode()))
		case 7:
			switch rnd.Intn(6) {
			case 4:
				add(i, identity.MemberKey(c.ID(j)), c.Seal(i, c.Record(i)))
			case 5:
				add(i, identity.RemovalKey(c.ID(j), 5, c.ID((i+1)%n)), must1(identity.CauseAdmin.Encode()))
			case 0:
				add(i, identity.FormatKey, must1(identity.EncodeFormat(1+uint64(rnd.Intn(3)))))
			case 1, 2:
				add(i, identity.MemberKey(c.ID(i)), []byte("garbage"))
			case 3:
				add(i, identity.MemberKey(c.ID(j)), c.Seal(j, c.Record(j)))
			}
		}
	}
	return slices.Clip(all)
}

func admitted(c *identitytest.Cluster, all []identity.Entry) []identity.Entry {
	return slices.DeleteFunc(slices.Clone(all), func(e identity.Entry) bool {
		if strings.HasPrefix(e.Key, identity.RemovalPrefix) {
			return !strings.HasSuffix(e.Key, "/"+e.Author.String())
		}
		if !strings.HasPrefix(e.Key, identity.MemberPrefix) {
			return false
		}
		_, err := identity.OpenRecord(c.Founding.ID(), e.Value)
		return err != nil || e.Key != identity.MemberKey(e.Author)
	})
}

var recordEqual = cmpopts.IgnoreUnexported(identity.Record{}, identity.Policy{})

func TestAuthorityMatchesNaiveVersionInAnyOrder(t *testing.T) {
	c := identitytest.New(t, 4)
	for seed := range *seeds {
		rnd := rand.New(rand.NewSource(int64(seed)))
		all := history(c, rnd)
		want := identity.NewAuthority(c.Founding, all...)
		w := twin{c.Founding, admitted(c, all)}
		var members []identity.Record
		for i := range c.Keys {
			id := c.ID(i)
			r, ok := w.member(t, id)
			if ok {
				members = append(members, r)
			}
			if want.IsMember(id) != ok || want.Role(id) != w.role(t, id) ||
				want.CanWrite(id) != (ok && w.role(t, id) >= identity.RoleWriter) {
				t.Fatalf("seed %d: peer %d: member %v, role %v: want %v, %v", seed, i, want.IsMember(id), want.Role(id), ok, w.role(t, id))
			}
			_, ever := w.winner(identity.MemberKey(id))
			if want.EverMember(id) != ever {
				t.Fatalf("seed %d: peer %d: ever %v", seed, i, want.EverMember(id))
			}
		}
		slices.SortFunc(members, func(x, y identity.Record) int { return strings.Compare(string(x.Peer), string(y.Peer)) })
		if diff := cmp.Diff(members, want.Members(), recordEqual); diff != "" {
			t.Fatalf("seed %d: members: %s", seed, diff)
		}
		if diff := cmp.Diff(w.policy(t), want.Policy(), recordEqual); diff != "" {
			t.Fatalf("seed %d: policy: %s", seed, diff)
		}
		shuffleAndCompare(t, c, all, want, rnd, seed)
	}
}

// shuffleAndCompare adds the same entries in another order, in several steps and with
// repetitions.
func shuffleAndCompare(t *testing.T, c *identitytest.Cluster, all []identity.Entry, want *identity.Authority, rnd *rand.Rand, seed int) {
	t.Helper()
	for range 4 {
		mixed := append(slices.Clone(all), all[:rnd.Intn(len(all))]...)
		rnd.Shuffle(len(mixed), func(i, j int) { mixed[i], mixed[j] = mixed[j], mixed[i] })
		a := identity.NewAuthority(c.Founding)
		for rest := mixed; len(rest) > 0; {
			n := 1 + rnd.Intn(len(rest))
			a, rest = a.With(rest[:n]...), rest[n:]
		}
		if !identitytest.SameAuthority(a, want) {
			t.Fatalf("seed %d: the order of the entries matters", seed)
		}
		compareAnswers(t, c, want, a, fmt.Sprintf("seed %d", seed))
	}
}

func compareAnswers(t *testing.T, c *identitytest.Cluster, want, got *identity.Authority, where string) {
	t.Helper()
	if diff := cmp.Diff(want.Members(), got.Members(), recordEqual); diff != "" {
		t.Fatalf("%s: members: %s", where, diff)
	}
	if want.Level() != got.Level() {
		t.Fatalf("%s: level %d", where, got.Level())
	}
	for i := range c.Keys {
		if want.NextSeq(c.ID(i)) != got.NextSeq(c.ID(i)) || want.NextIncarnation(c.ID(i)) != got.NextIncarnation(c.ID(i)) {
			t.Fatalf("%s: next seq or incarnation of %d", where, i)
		}
		for j := range c.Keys {
			e := identity.Element{Key: identity.RemovalKey(c.ID(j), 0, c.ID(i)), Value: must1(identity.CauseMajority.Encode())}
			x, y := want.Check(c.ID(i), []identity.Element{e}), got.Check(c.ID(i), []identity.Element{e})
			if fmt.Sprint(x) != fmt.Sprint(y) {
				t.Fatalf("%s: verdict on %s: %v, want %v", where, e.Key, y, x)
			}
		}
	}
}

func TestWithDoesNotChangeItsReceiver(t *testing.T) {
	for seed := range 50 {
		rnd := rand.New(rand.NewSource(int64(seed)))
		c := identitytest.New(t, 4)
		all := history(c, rnd)
		i := rnd.Intn(len(all))
		a := identity.NewAuthority(c.Founding, all[:i]...)
		a.With(all[i:]...)
		if again := identity.NewAuthority(c.Founding, all[:i]...); !identitytest.SameAuthority(a, again) {
			t.Fatalf("seed %d: With changed its receiver", seed)
		}
	}
}

func TestRemovalCause(t *testing.T) {
	for _, tc := range []struct {
		name         string
		before       func(*ground)
		gone, signer int
		want         identity.Cause
		inc          uint64
		member       bool // whether the peer is still a member afterwards
	}{
		{"oneself", nil, 1, 1, identity.CauseSelf, 0, false},
		{"an admin bars the key", nil, 1, 0, identity.CauseAdmin, identity.LastIncarnation, false},
		{"the first attester", nil, 2, 1, identity.CauseAbsent, 0, true},
		{"the attester that makes it more than half", attestedBy(0, 3), 2, 1, identity.CauseMajority, 0, false},
	} {
		g := newGround(t, identity.DefaultPolicy())
		if tc.before != nil {
			tc.before(g)
		}
		got, err := g.a.Removal(g.ID(tc.gone), g.ID(tc.signer))
		want := g.removal(tc.gone, tc.inc, tc.signer, tc.want)
		if err != nil || got.Key != want.Key || !bytes.Equal(got.Value, want.Value) {
			t.Errorf("%s: got %q %x, %v; want %q %x", tc.name, got.Key, got.Value, err, want.Key, want.Value)
			continue
		}
		if err := g.a.Check(g.ID(tc.signer), []identity.Element{got}); err != nil {
			t.Errorf("%s: refused: %v", tc.name, err)
		}
		g.add(tc.signer, got)
		if g.a.IsMember(g.ID(tc.gone)) != tc.member || !g.a.EverMember(g.ID(tc.gone)) {
			t.Errorf("%s: member afterwards: %v", tc.name, g.a.IsMember(g.ID(tc.gone)))
		}
	}
}

// admins returns a cluster with four admins and a member. The first one is the founder. The
// third one became an admin before the second one, and the fourth one last.
func admins(t *testing.T) (*identitytest.Cluster, *identity.Authority) {
	c := identitytest.New(t, 5)
	var all []identity.Entry
	for i := range 5 {
		all = append(all, c.Entry(i))
	}
	for i, at := range []uint64{0, 9, 5, 12} {
		if at > 0 {
			all = append(all, identity.Entry{Author: c.ID(0), Priority: at, Key: identity.RoleKey(c.ID(i)), Value: must1(identity.RoleAdmin.Encode())})
		}
	}
	return c, identity.NewAuthority(c.Founding, all...)
}

// During a network partition, admins evict each other. Afterwards, every member computes the
// same result, whatever the order in which the evictions arrive.
func TestEvictionsDuringPartition(t *testing.T) {
	c, before := admins(t)
	for _, tc := range []struct {
		name      string
		evictions [][2]int // signer and evicted member
		stay      []int
	}{
		{"a single admin evicts the founder", [][2]int{{3, 0}}, []int{1, 2, 3, 4}},
		{"the founder stays", [][2]int{{0, 1}, {1, 0}}, []int{0, 2, 3, 4}},
		{"who has been an admin for longer stays", [][2]int{{1, 2}, {2, 1}}, []int{0, 2, 3, 4}},
		{"a circle with the founder", [][2]int{{0, 1}, {1, 2}, {2, 0}}, []int{0, 3, 4}},
		{"the same circle in the other direction", [][2]int{{0, 2}, {2, 1}, {1, 0}}, []int{0, 3, 4}},
		{"a circle without the founder", [][2]int{{1, 2}, {2, 3}, {3, 1}}, []int{0, 2, 4}},
		{"all evict each other", [][2]int{{1, 2}, {2, 1}, {2, 3}, {3, 2}, {1, 3}, {3, 1}}, []int{0, 2, 4}},
		{"evictions by an evicted admin have no effect", [][2]int{{0, 1}, {1, 2}, {1, 4}}, []int{0, 2, 3, 4}},
		{"nor do those by admins who lose in a circle", [][2]int{{0, 1}, {1, 0}, {1, 3}, {1, 4}}, []int{0, 2, 3, 4}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var want []peer.ID
			for _, i := range tc.stay {
				want = append(want, c.ID(i))
			}
			slices.Sort(want)
			permute(tc.evictions, func(order [][2]int) {
				a := before
				for _, e := range order {
					a = a.With(identity.Eviction(c.ID(e[1]), c.ID(e[0])))
				}
				var got []peer.ID
				for _, m := range a.Members() {
					got = append(got, m.Peer)
				}
				if !slices.Equal(got, want) {
					t.Fatalf("order %v: the members are %v, want %v", order, got, want)
				}
			})
		})
	}
}

// permute calls f with all orders of the elements.
func permute[T any](s []T, f func([]T)) {
	var from func(int)
	from = func(i int) {
		if i == len(s) {
			f(s)
			return
		}
		for j := i; j < len(s); j++ {
			s[i], s[j] = s[j], s[i]
			from(i + 1)
			s[i], s[j] = s[j], s[i]
		}
	}
	from(0)
}

// If an admin is evicted, the members whom this admin has evicted earlier do not return.
func TestEvictionConfirmsEarlierOnes(t *testing.T) {
	c, a := admins(t)
	a = a.With(identity.Eviction(c.ID(4), c.ID(1)))
	confirmed, err := a.ConfirmEvictions(c.ID(1), c.ID(0))
	if err != nil {
		t.Fatal(err)
	}
	changes := append(confirmed, must1(a.Removal(c.ID(1), c.ID(0))))
	if err := a.Check(c.ID(0), changes); err != nil {
		t.Fatal(err)
	}
	for _, e := range changes {
		a = a.With(identity.Entry{Author: c.ID(0), Priority: 20, Key: e.Key, Value: e.Value})
	}
	if !a.IsEvicted(c.ID(1)) || !a.IsEvicted(c.ID(4)) || len(a.Members()) != 3 {
		t.Errorf("members: %v", a.Members())
	}
}

func BenchmarkAuthorityWithARecordAmong1000(b *testing.B) {
	c := identitytest.New(b, 1000)
	a, e := c.Authority(999), c.Entry(999)
	b.ReportAllocs()
	for b.Loop() {
		a.With(e)
	}
}
