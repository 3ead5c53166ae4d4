package identity_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
)

// withSecret returns the entry with which member i makes s the rendezvous key, if it knows a.
func withSecret(t *testing.T, c *identitytest.Cluster, a *identity.Authority, i int, s identity.RendezvousKey, height uint64) identity.Entry {
	t.Helper()
	e, err := a.RendezvousChange(s)
	must(t, e, err)
	return identity.Entry{Author: c.ID(i), Priority: height, Key: e.Key, Value: e.Value}
}

func TestOnlyAdminsChangeTheSecret(t *testing.T) {
	c := identitytest.New(t, 2)
	a := c.Authority(2)
	e, err := a.RendezvousChange(identity.RendezvousKey{1})
	must(t, e, err)
	if err := a.Check(c.ID(0), []identity.Element{e}); err != nil {
		t.Error(err)
	}
	if a.Check(c.ID(1), []identity.Element{e}) == nil {
		t.Error("a writer may change the rendezvous key")
	}
	if a.Check(c.ID(0), []identity.Element{{Key: e.Key, Value: []byte{0xa0}}}) == nil {
		t.Error("an entry without a hash is valid")
	}
}

func TestSecretExposed(t *testing.T) {
	c := identitytest.New(t, 4)
	start := c.Authority(4)
	start = start.After(c.ID(0), identitytest.RoleChange(t, start, c.ID(1), identity.RoleAdmin)...)
	evicts := func(admin, id int, height uint64) []identity.Entry {
		e := entry(c.ID(admin), height, identity.Eviction(c.ID(id), c.ID(admin)))
		return []identity.Entry{e, withSecret(t, c, start.With(e), admin, identity.RendezvousKey{byte(admin + 1)}, height)}
	}
	oust := entry(c.ID(0), 8, identity.Eviction(c.ID(3), c.ID(0)))
	for name, tc := range map[string]struct {
		entries []identity.Entry
		want    bool
	}{
		"nobody was evicted":                       {nil, false},
		"an eviction without a new rendezvous key": {[]identity.Entry{oust}, true},
		"an eviction with a new rendezvous key":    {evicts(0, 2, 9), false},
		"both sides evict the same peer":           {slices.Concat(evicts(0, 2, 9), evicts(1, 2, 10)), false},
		"each side evicts another peer":            {slices.Concat(evicts(0, 2, 9), evicts(1, 3, 10)), true},
		"an evicted key sets a rendezvous key":     {append(evicts(0, 3, 9), withSecret(t, c, start.With(oust), 3, identity.RendezvousKey{7}, 10)), false},
	} {
		if got := start.With(tc.entries...).RendezvousExposed(); got != tc.want {
			t.Errorf("%s: RendezvousExposed = %t", name, got)
		}
	}
}

func TestPreparedSecretSurvivesACrash(t *testing.T) {
	c := identitytest.New(t, 1)
	path := filepath.Join(t.TempDir(), "secret")
	must(t, 0, identity.NewRendezvousKeys(c.RendezvousKey).Save(path))
	restart := func() *identity.RendezvousKeys {
		s, err := identity.LoadRendezvousKeys(path)
		must(t, s, err)
		return s
	}

	next, err := restart().Prepare()
	must(t, next, err)
	s := restart()
	must(t, 0, s.Confirm(c.Authority(1)))
	if !slices.Equal(s.All(), []identity.RendezvousKey{c.RendezvousKey}) {
		t.Error("uses a rendezvous key whose hash was never committed")
	}

	must(t, 0, s.Confirm(c.Authority(1).With(withSecret(t, c, c.Authority(1), 0, next, 9))))
	if !slices.Equal(restart().All(), []identity.RendezvousKey{c.RendezvousKey, next}) {
		t.Error("has lost the rendezvous key whose hash was committed")
	}

	must(t, 0, os.Remove(path))
	must(t, 0, os.MkdirAll(filepath.Join(path, "in the way"), 0o700))
	if _, err := s.Prepare(); err == nil {
		t.Error("returns a rendezvous key that is not on disk")
	}
}

func TestSecretsAreSharedOnlyWithTheirState(t *testing.T) {
	c := identitytest.New(t, 1)
	first := c.RendezvousKey
	second := identity.RendezvousKey{2}
	third := identity.RendezvousKey{3}
	before := c.Authority(1)
	now := before.With(withSecret(t, c, before, 0, third, 9))
	admin := identity.NewRendezvousKeys(first, second, third)
	member := identity.NewRendezvousKeys(first)
	if got, _ := identity.ImportRendezvousKeys(admin.Export(before)); !slices.Equal(got, []identity.RendezvousKey{first}) {
		t.Errorf("a peer that does not know the evictions yet gives away %d rendezvous keys", len(got))
	}
	if member.Adopt(now, []identity.RendezvousKey{first, third, {4}}) == nil {
		t.Error("adopted a rendezvous key with another hash")
	}

	theirs, err := identity.ImportRendezvousKeys(admin.Export(now))
	must(t, theirs, err)
	must(t, 0, member.Adopt(now, theirs))
	if !slices.Equal(member.All(), admin.All()) {
		t.Errorf("the member has %d rendezvous keys, or the wrong ones", len(member.All()))
	}
}
