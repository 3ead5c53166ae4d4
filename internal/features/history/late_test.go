package history_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/cluster/clustertest"
	"github.com/pinfold/pinfold/internal/cluster/members/memberstest"
	"github.com/pinfold/pinfold/internal/dag/parts"
	"github.com/pinfold/pinfold/internal/health/healthtest"
	"github.com/pinfold/pinfold/pinset"
)

// lateRig has the founder, a writer, and a former writer that has not heard of its demotion.
type lateRig struct {
	*crdtstatetest.Cluster
	founder, writer, former *crdtstate.State
}

// late commits changes of the former writer, and brings them to the founder.
func (r *lateRig) late(ops ...pinset.Op) {
	r.Commit(r.former, ops...)
	r.Pull(r.founder, r.former)
}

// honest is like late for the writer, who knows all that the founder knows.
func (r *lateRig) honest(ops ...pinset.Op) {
	r.Pull(r.writer, r.founder)
	r.Commit(r.writer, ops...)
	r.Pull(r.founder, r.writer)
}

func TestLateChangesAreUndone(t *testing.T) {
	p, other := crdtstatetest.Pin(1), crdtstatetest.Pin(2)
	with := func(p pinset.Pin, change func(*pinset.Pin)) pinset.Op {
		change(&p)
		return crdtstatetest.PinOp(p)
	}
	oneCopy := func(p *pinset.Pin) { p.Replication = pinset.Replication{Min: 1, Max: 1} }
	expired := with(p, func(p *pinset.Pin) { p.ExpireAt = time.Now().Add(-time.Hour).Truncate(time.Second) })
	pin := crdtstatetest.PinOp(p)
	unpin := crdtstatetest.UnpinOp(p)
	part := crdtstatetest.PinOp(parts.Listing{CID: crdtstatetest.CID(3), Size: 9, PlacementKey: 1}.Pin(p))
	rule := memberstest.Value(pinset.RecordKind[string]("rule").Set("a", "b"))
	for _, tc := range []struct {
		name string
		do   func(r *lateRig)
		key  string
		want []byte
	}{
		{"a removed pin", func(r *lateRig) { r.late(unpin) }, pin.Key, pin.Value},
		{"a removed part", func(r *lateRig) { r.late(pinset.Op{Key: part.Key}) }, part.Key, part.Value},
		{"a removed record", func(r *lateRig) { r.late(pinset.Op{Key: rule.Key}) }, rule.Key, rule.Value},
		{"weakened, then removed", func(r *lateRig) { r.late(with(p, oneCopy)); r.late(unpin) }, pin.Key, pin.Value},
		{"weakened", func(r *lateRig) { r.late(with(p, oneCopy)) }, pin.Key, pin.Value},
		{"made to expire, and a writer removes it", func(r *lateRig) { r.late(expired); r.honest(unpin) }, pin.Key, pin.Value},
		{"hidden by a higher delta", func(r *lateRig) {
			r.honest(crdtstatetest.PinOp(other))
			for n := range 5 {
				r.late(crdtstatetest.PinOp(crdtstatetest.Pin(10 + n)))
			}
			r.late(with(other, oneCopy))
		}, other.Key(), crdtstatetest.PinOp(other).Value},
		{"not if restored, and removed on purpose", func(r *lateRig) { r.late(unpin); r.honest(pin); r.honest(unpin) }, pin.Key, nil},
		{"not if a writer had removed it too", func(r *lateRig) { r.honest(unpin); r.late(unpin) }, pin.Key, nil},
		{"not if a writer has changed it since", func(r *lateRig) { r.late(unpin); r.honest(with(p, oneCopy)) }, pin.Key, with(p, oneCopy).Value},
		{"not its own late pin", func(r *lateRig) { r.late(crdtstatetest.PinOp(other)); r.late(crdtstatetest.UnpinOp(other)) }, other.Key(), nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := crdtstatetest.New(t, 3)
			s := c.All()
			ctx := t.Context()
			now := time.Now()
			r := &lateRig{c, s[0], s[1], s[2]}
			c.Commit(r.founder, pin, part, rule)
			c.Pull(r.former, r.founder)
			for _, e := range identitytest.RoleChange(t, r.founder.Authority(), c.ID(2), identity.RoleKeeper) {
				c.Commit(r.founder, pinset.Op{Key: e.Key, Value: e.Value})
			}

			peer := clustertest.OnState(c.Cluster, r.founder)
			peer.Clock = func() time.Time { return now }
			tc.do(r)
			memberstest.Must(t, 0, peer.ReadLog(ctx))
			memberstest.Must(t, 0, peer.ReopenLateChanges(ctx))
			alarm := healthtest.Raised(t, "late-change", peer.History.Health())

			for range 2 {
				memberstest.Must(t, 0, peer.UndoLateChanges(ctx))
				now = now.Add(5 * time.Second)
			}

			values := memberstest.Value(r.founder.Records(ctx, pinset.RecordPrefix))
			for p, err := range r.founder.Pins(ctx, "") {
				if err != nil {
					t.Fatal(err)
				}
				values[p.Key()] = crdtstatetest.PinOp(p).Value
			}

			if got := values[tc.key]; !slices.Equal(got, tc.want) {
				t.Errorf("value %q, want %q", got, tc.want)
			}

			now = now.Add(25 * time.Hour)
			alarm.Ended(peer.History.Health())
		})
	}
}

func TestRunningPeerRestoresWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := crdtstatetest.New(t, 2)
		s := c.All()
		p := crdtstatetest.Pin(1)
		c.Commit(s[0], crdtstatetest.PinOp(p))
		c.Pull(s[1], s[0])
		for _, e := range identitytest.RoleChange(t, s[0].Authority(), c.ID(1), identity.RoleKeeper) {
			c.Commit(s[0], pinset.Op{Key: e.Key, Value: e.Value})
		}

		peer := clustertest.OnState(c.Cluster, s[0])
		go peer.History.Run(t.Context())
		c.Commit(s[1], crdtstatetest.UnpinOp(p))
		c.Pull(s[0], s[1])
		time.Sleep(5 * time.Second)
		if _, err := s[0].Pin(t.Context(), p.CID, p.Owner); err != nil {
			t.Error(err)
		}
	})
}
