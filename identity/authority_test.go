package identity_test

import (
	"flag"
	"fmt"
	"math/rand"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

var seeds = flag.Int("authority.seeds", 150, "random histories of control entries to try")

// randomEntries returns random control entries, some of them with equal priorities, conflicts or invalid values.
func randomEntries(c *identitytest.Cluster, rnd *rand.Rand) []identity.Entry {
	var all []identity.Entry
	n := len(c.Keys)
	add := func(author int, key string, value []byte) {
		all = append(all, identity.Entry{
			Author: c.ID(author), Priority: uint64(rnd.Intn(6)), Key: key, Value: value,
		})
	}

	for range 4 + rnd.Intn(20) {
		i, j := rnd.Intn(n), rnd.Intn(n)
		switch rnd.Intn(10) {
		case 0, 1, 2:
			r := c.Record(i)
			r.Seq = 1 + uint64(rnd.Intn(9))
			r.Incarnation = uint64(rnd.Intn(3))
			r.Level = 1 + uint64(rnd.Intn(3))
			r.State = []identity.MemberState{identity.Active, identity.Draining}[rnd.Intn(2)]
			add(i, identity.MemberKey(c.ID(i)), c.Seal(i, r))
		case 3:
			add(i, identity.RoleKey(c.ID(j)), must1(identity.Role(rnd.Intn(5)).Encode()))
		case 4, 5:
			cause := []identity.Cause{identity.CauseSelf, identity.CauseAdmin, identity.CauseAbsent, identity.CauseMajority}[rnd.Intn(4)]
			add(i, identity.RemovalKey(c.ID(j), uint64(rnd.Intn(2)), c.ID(i)), must1(cause.Encode()))
		case 6:
			p := identity.DefaultPolicy()
			p.Writers = []identity.Writers{identity.AllMembers, identity.ListedWriters}[rnd.Intn(2)]
			p.FillDays = 1 + uint64(rnd.Intn(3))
			add(i, identity.PolicyKey, must1(p.Encode()))
		case 8:
			e := identity.Confirmation(c.ID(j), identity.Role(rnd.Intn(4)))
			add(i/2, e.Key, e.Value)
		case 9:
			line := identity.Succession{c.ID(0)}[:rnd.Intn(2)].Then(c.ID(i))
			e := must1(identity.NewAuthority(c.Founding, all...).NewCharter(must1(line.Sign(c.Founding, c.Keys[i])), []peer.ID{c.ID(j)}, ""))
			add(i, e.Key, e.Value)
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

var recordEqual = cmpopts.IgnoreUnexported(identity.Record{}, identity.Policy{})

func TestOrderOfEntriesDoesNotMatter(t *testing.T) {
	c := identitytest.New(t, 4)
	for seed := range tiertest.Seeds(0, *seeds) {
		rnd := rand.New(rand.NewSource(int64(seed)))
		all := randomEntries(c, rnd)
		want := identity.NewAuthority(c.Founding, all...)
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
			x := want.Check(c.ID(i), []identity.Element{e})
			y := got.Check(c.ID(i), []identity.Element{e})
			if fmt.Sprint(x) != fmt.Sprint(y) {
				t.Fatalf("%s: verdict on %s: %v, want %v", where, e.Key, y, x)
			}
		}
	}
}

func TestWithDoesNotChangeItsReceiver(t *testing.T) {
	for seed := range tiertest.Seeds(0, 50) {
		rnd := rand.New(rand.NewSource(int64(seed)))
		c := identitytest.New(t, 4)
		all := randomEntries(c, rnd)
		i := rnd.Intn(len(all))
		a := identity.NewAuthority(c.Founding, all[:i]...)
		a.With(all[i:]...)
		if again := identity.NewAuthority(c.Founding, all[:i]...); !identitytest.SameAuthority(a, again) {
			t.Fatalf("seed %d: With changed its receiver", seed)
		}
	}
}

func TestSameAuthorityComparesOnlyContent(t *testing.T) {
	c := identitytest.New(t, 3)
	a := c.Authority(3)
	a.Members()

	// If two goroutines call Members at once, the second one takes this lock after the first has returned.
	field := reflect.ValueOf(a).Elem().FieldByName("membersOnce").FieldByName("m")
	lock := reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(sync.Locker)
	lock.Lock()
	defer lock.Unlock()
	if !identitytest.SameAuthority(a, c.Authority(3)) {
		t.Error("equal Authorities differ while another goroutine is in Members")
	}

	for name, e := range map[string]identity.Element{
		"a role": identity.RoleChange(c.ID(1), identity.RoleKeeper),
		"a vote": must1(a.AbsenceVote(c.ID(1), c.ID(0))),
	} {
		if identitytest.SameAuthority(a, a.With(entry(c.ID(0), 1, e))) {
			t.Errorf("%s makes no difference", name)
		}
	}
}

func BenchmarkAuthorityWithARecordAmong1000(b *testing.B) {
	c := identitytest.New(b, 1000)
	a := c.Authority(999)
	e := c.Entry(999)
	b.ReportAllocs()
	for b.Loop() {
		a.With(e)
	}
}
