package identitytest

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
)

// Start returns the time at which all test clusters were founded.
func Start() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC) }

// Key returns the n-th test key. The key is the same in every run.
func Key(t testing.TB, n int) identity.Key {
	t.Helper()
	seed := sha256.Sum256(fmt.Appendf(nil, "pinfold test key %d", n))
	private, err := crypto.UnmarshalEd25519PrivateKey(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	k, err := identity.KeyFrom(private)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// Cluster is a founding record with the keys of future members. Keys[0] is the founder's.
type Cluster struct {
	T             testing.TB
	Founding      *identity.Founding
	RendezvousKey identity.RendezvousKey
	Keys          []identity.Key
	Level         uint64 // the feature level in the members' records; 0 stands for identity.OwnLevel
}

// New returns a cluster with n keys and the default policy.
func New(t testing.TB, n int) *Cluster { return NewWith(t, n, identity.DefaultPolicy()) }

// NewWith returns a cluster with n keys and the given policy.
func NewWith(t testing.TB, n int, p identity.Policy) *Cluster {
	t.Helper()
	c := &Cluster{T: t, RendezvousKey: identity.RendezvousKey(sha256.Sum256([]byte("pinfold test secret")))}
	for i := range n {
		c.Keys = append(c.Keys, Key(t, i))
	}
	f, err := identity.FoundCluster(c.Keys[0], "test", c.RendezvousKey, p, Start())
	if err != nil {
		t.Fatal(err)
	}
	c.Founding = f
	return c
}

// ID returns the peer id that belongs to Keys[i].
func (c *Cluster) ID(i int) peer.ID { return c.Keys[i].ID() }

// Record returns a valid member record for the peer with the key Keys[i].
func (c *Cluster) Record(i int) identity.Record {
	return identity.Record{
		Peer: c.ID(i), Name: fmt.Sprintf("peer%d", i),
		Lent: 1e12, State: identity.Active, Seq: 1, Level: cmp.Or(c.Level, identity.OwnLevel),
	}
}

// Seal signs a member record with the key Keys[i].
func (c *Cluster) Seal(i int, r identity.Record) []byte {
	c.T.Helper()
	value, err := r.Seal(c.Keys[i], c.Founding.ID())
	if err != nil {
		c.T.Fatal(err)
	}
	return value
}

// Element returns the change that adds a member record for the peer with the key Keys[i].
func (c *Cluster) Element(i int) identity.Element {
	c.T.Helper()
	return identity.Element{Key: identity.MemberKey(c.ID(i)), Value: c.Seal(i, c.Record(i))}
}

// Entry returns the record of the peer with the key Keys[i], as a replicated entry.
func (c *Cluster) Entry(i int) identity.Entry {
	e := c.Element(i)
	return identity.Entry{Author: c.ID(i), Priority: uint64(i) + 1, Key: e.Key, Value: e.Value}
}

// Admissions returns the changes with which the founder lets all other keys join.
func (c *Cluster) Admissions() (out []identity.Element) {
	for _, k := range c.Keys[1:] {
		out = append(out, identity.Confirmation(k.ID(), identity.RoleDefault))
	}
	return out
}

// Authority returns an Authority in which the first n keys are members. The others are admitted.
func (c *Cluster) Authority(n int) *identity.Authority {
	c.T.Helper()
	var all []identity.Entry
	for i := range n {
		all = append(all, c.Entry(i))
	}
	for _, e := range c.Admissions() {
		all = append(all, identity.Entry{Author: c.ID(0), Priority: 1, Key: e.Key, Value: e.Value})
	}
	return identity.NewAuthority(c.Founding, all...)
}

// RoleChange returns the changes with which the steward of a gives a peer a role. Only a change
// of the admins needs a charter.
func RoleChange(t testing.TB, a *identity.Authority, id peer.ID, role identity.Role) []identity.Element {
	t.Helper()
	if role != identity.RoleAdmin && !a.IsAdmin(id) {
		return []identity.Element{identity.RoleChange(id, role)}
	}

	admins := slices.DeleteFunc(a.AllAdmins(), func(admin peer.ID) bool { return admin == id })
	var rest []identity.Element
	if role == identity.RoleAdmin {
		admins = append(admins, id)
	} else {
		rest = append(rest, identity.Confirmation(id, role), identity.RoleChange(id, role))
	}

	charter, err := a.NewCharter(a.SignedSuccession(), admins, "")
	if err != nil {
		t.Fatal(err)
	}
	return append(rest, charter)
}

// SameAuthority reports whether two Authorities have the same content in all fields. Other
// goroutines may use them meanwhile.
func SameAuthority(a, b *identity.Authority) bool {
	return reflect.DeepEqual(content(a), content(b))
}

// content returns pointers to the fields of a. It leaves out the sync.Once, whose mutex another
// caller of Members can still hold.
func content(a *identity.Authority) (fields []any) {
	a.Members() // fills the cache
	for field, value := range reflect.ValueOf(a).Elem().Fields() {
		if field.Type != reflect.TypeFor[sync.Once]() {
			fields = append(fields, reflect.NewAt(field.Type, value.Addr().UnsafePointer()).Interface())
		}
	}
	return fields
}
