package memberstest

import (
	"context"
	"iter"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

func Must[T any](t testing.TB, v T, err error) T {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func CID(n int) cid.Cid { return ipfsclienttest.CID(uint64(n)) }

func Value[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Removals counts the commits since n that remove keys, and the removed keys.
func (r *Rig) Removals(n int) (deltas, keys int) {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	for _, ops := range r.Shared.Commits[n:] {
		removes := 0
		for _, op := range ops {
			if op.Value == nil {
				removes++
			}
		}
		keys += removes
		if removes > 0 {
			deltas++
		}
	}
	return deltas, keys
}

func (r *Rig) CommitsNow() int {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	return len(r.Shared.Commits)
}

func PinOpOf(p pinset.Pin) pinset.Op {
	p.Normalise()
	return pinset.Op{Key: p.Key(), Value: Value(p.Encode())}
}

func (r *Rig) SizeOps() (n int) {
	r.Shared.Mu.Lock()
	defer r.Shared.Mu.Unlock()
	for _, ops := range r.Shared.Commits {
		for _, op := range ops {
			if op.Key[:3] == identity.SizePrefix {
				n++
			}
		}
	}
	return n
}

// ChangeLog is a log that a test writes.
type ChangeLog struct {
	Epoch   uint64
	Entries []pinset.LogEntry
	after   map[[2]uint64]bool // later, earlier
}

func (l *ChangeLog) History(_ context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	return func(yield func(pinset.LogEntry, error) bool) {
		if from.Epoch != l.Epoch {
			from.Block = 0
		}
		for _, e := range l.Entries[from.Block:] {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func (l *ChangeLog) DescendsFrom(_ context.Context, later, earlier uint64) (bool, error) {
	return l.after[[2]uint64{later, earlier}], nil
}

// Descend says that the author of the later entry knew the earlier one.
func (l *ChangeLog) Descend(later, earlier uint64) {
	if l.after == nil {
		l.after = map[[2]uint64]bool{}
	}
	l.after[[2]uint64{later, earlier}] = true
}

func (l *ChangeLog) Add(e pinset.LogEntry) {
	e.Block = uint64(len(l.Entries))
	e.Next = pinset.LogPosition{Epoch: l.Epoch, Block: e.Block + 1}
	l.Entries = append(l.Entries, e)
}

func (r *Rig) GiveRole(i int, role identity.Role) {
	r.T.Helper()
	var ops []pinset.Op
	for _, e := range identitytest.RoleChange(r.T, r.Shared.Current, r.IDs.ID(i), role) {
		ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
	}
	_, err := r.Shared.Write(r.Shared.Current.Steward(), ops...)
	Must(r.T, 0, err)
}

// Depart writes that a member has left.
func (r *Rig) Depart(i int) {
	e := Value(r.Shared.Current.Departure(r.IDs.ID(i)))
	Value(r.Shared.Write(r.IDs.ID(i), pinset.Op{Key: e.Key, Value: e.Value}))
}

// Rewrite changes a member's record.
func (r *Rig) Rewrite(i int, change func(*identity.Record)) {
	r.T.Helper()
	rec, _ := r.Shared.Current.Member(r.IDs.ID(i))
	rec.Seq = r.Shared.Current.NextSeq(rec.Peer)
	change(&rec)
	_, err := r.Shared.Write(rec.Peer, pinset.Op{Key: identity.MemberKey(rec.Peer), Value: r.IDs.Seal(i, rec)})
	Must(r.T, 0, err)
}

func (r *Rig) ChangePolicy(change func(*identity.Policy)) {
	r.T.Helper()
	p := r.Shared.Current.Policy()
	change(&p)
	value, err := p.Encode()
	Must(r.T, value, err)
	_, err = r.Shared.Write(r.IDs.ID(0), pinset.Op{Key: identity.PolicyKey, Value: value})
	Must(r.T, 0, err)
}

// Uses changes a member's record to name an IPFS node that has signed for the member.
func (r *Rig) Uses(i int, node *ipfsclienttest.Fake) {
	r.T.Helper()
	sig, err := node.Sign(r.T.Context(), identity.IPFSProofMessage(r.IDs.Founding.ID(), r.IDs.ID(i)))
	if err != nil {
		r.T.Fatal(err)
	}
	r.Rewrite(i, func(rec *identity.Record) { rec.IPFSPeer, rec.IPFSProof = node.ID(), sig })
}
