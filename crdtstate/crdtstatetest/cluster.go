package crdtstatetest

import (
	"context"
	"fmt"
	"io"
	"iter"
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/crdtstate/crdtstatetest/storetest"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/pinset"
)

// Cluster is a test cluster with a key for each peer. Keys[0] is the key of the founder.
type Cluster struct{ *identitytest.Cluster }

// New makes a cluster with n keys and the default policy.
func New(t testing.TB, n int) *Cluster { return &Cluster{identitytest.New(t, n)} }

// Memory returns an empty Disk in memory. Its data remains when the State is closed.
func Memory() crdtstate.Disk {
	return crdtstate.Disk{
		EpochDir:      &storetest.MemoryDir{},
		FreeSpace:     func() (uint64, error) { return 1 << 40, nil },
		CheckWritable: func() error { return nil },
	}
}

// Config returns the configuration of the i-th peer, with a new disk in memory.
func (c *Cluster) Config(i int) crdtstate.Config {
	return crdtstate.Config{Disk: Memory(), Founding: c.Founding, Key: c.Keys[i]}
}

// Open opens an empty state of the i-th peer in memory, and closes it at the end of the
// test.
func (c *Cluster) Open(i int) *crdtstate.State { return c.OpenWith(c.Config(i)) }

// OpenWith opens a state, and closes it at the end of the test.
func (c *Cluster) OpenWith(cfg crdtstate.Config) *crdtstate.State {
	c.T.Helper()
	s, err := crdtstate.Open(context.Background(), cfg)
	if err != nil {
		c.T.Fatal(err)
	}
	c.T.Cleanup(func() {
		if err := s.Close(); err != nil {
			c.T.Error("close state:", err)
		}
	})
	return s
}

// Founded opens the founder's state and writes the first delta of the cluster.
func (c *Cluster) Founded() *crdtstate.State {
	c.T.Helper()
	s := c.Open(0)
	c.Enter(s, 0)
	return s
}

// Enter makes the i-th peer a member, by adding its member record to the given state.
// The founder also admits all other keys, and sets the feature level.
func (c *Cluster) Enter(s *crdtstate.State, i int) {
	c.T.Helper()
	ops := []pinset.Op{{Key: identity.MemberKey(c.ID(i)), Value: c.Seal(i, c.Record(i))}}
	if i == 0 {
		ops = append(ops, c.AdmissionOps()...)
		ops = append(ops, LevelOp())
	}
	c.Commit(s, ops...)
}

// LevelOp returns the change with which a founder sets the feature level.
func LevelOp() pinset.Op {
	e := identity.LevelChange(identity.ConvergeLevel)
	return pinset.Op{Key: e.Key, Value: e.Value}
}

// AdmissionOps returns the changes with which the founder lets all other keys join.
func (c *Cluster) AdmissionOps() (ops []pinset.Op) {
	for _, e := range c.Admissions() {
		ops = append(ops, pinset.Op{Key: e.Key, Value: e.Value})
	}
	return ops
}

// All opens a state for each key. All peers are members, and their states are equal.
func (c *Cluster) All() []*crdtstate.State {
	c.T.Helper()
	states := make([]*crdtstate.State, len(c.Keys))
	for i := range c.Keys {
		states[i] = c.Open(i)
		if i > 0 {
			c.Pull(states[i], states[0])
		}
		c.Enter(states[i], i)
		if i > 0 {
			c.Pull(states[0], states[i])
		}
	}

	for _, s := range states[1:] {
		c.Pull(s, states[0])
	}
	return states
}

// Commit commits changes, and fails the test if there is an error.
func (c *Cluster) Commit(s *crdtstate.State, ops ...pinset.Op) pinset.ChangeID {
	c.T.Helper()
	r, err := s.Commit(context.Background(), ops...)
	if err != nil {
		c.T.Fatal("commit:", err)
	}
	return r
}

// Pull copies the missing deltas from one state to another, and fails the test if there
// is an error. It returns the number of new deltas.
func (c *Cluster) Pull(to, from *crdtstate.State) int {
	c.T.Helper()
	n, err := Deliver(context.Background(), to, from)
	if err != nil {
		c.T.Fatal("deliver:", err)
	}
	return n
}

// Deliver copies the missing deltas from one state to another, in the same way as peers
// do over the network. It returns the number of new deltas.
func Deliver(ctx context.Context, to, from *crdtstate.State) (int, error) {
	haves, err := to.Haves(ctx)
	if err != nil {
		return 0, err
	}

	heads := from.Summary().Heads
	sent := func(yield func([]byte, error) bool) {
		err := from.Send(ctx, heads, haves, func(raw []byte) error {
			if !yield(raw, nil) {
				return io.ErrClosedPipe
			}
			return nil
		})
		if err != nil && err != io.ErrClosedPipe {
			yield(nil, err)
		}
	}

	next, stop := iter.Pull2(sent)
	defer stop()
	return to.Receive(ctx, heads, func() ([]byte, error) {
		raw, err, ok := next()
		if !ok {
			return nil, io.EOF
		}
		return raw, err
	})
}

// InstallSnapshot transfers the compaction records and the snapshot from one state to
// another, as peers do over the network.
func InstallSnapshot(ctx context.Context, to, from *crdtstate.State) error {
	for _, raw := range from.CompactionRecords() {
		if _, err := to.AddCompactionRecord(ctx, raw); err != nil {
			return err
		}
	}

	root, have := to.SnapshotProgress()
	next, stop := iter.Pull2(func(yield func([]byte, error) bool) {
		err := from.Snapshot(ctx, root, have, func(raw []byte) error {
			if !yield(raw, nil) {
				return io.ErrClosedPipe
			}
			return nil
		})
		if err != nil && err != io.ErrClosedPipe {
			yield(nil, err)
		}
	})
	defer stop()

	return to.InstallSnapshot(ctx, func() ([]byte, error) {
		raw, err, ok := next()
		if !ok {
			return nil, io.EOF
		}
		return raw, err
	})
}

// CID returns the CID of the n-th test block.
func CID(n int) cid.Cid {
	mh, err := multihash.Sum(fmt.Appendf(nil, "pinfold test block %d", n), multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // cannot happen, because sha2-256 is always available
	}
	return cid.NewCidV1(cid.Raw, mh)
}

// Pin returns a pin of the n-th test CID, which is CID(n).
func Pin(n int) pinset.Pin {
	return pinset.Pin{CID: CID(n), Name: fmt.Sprintf("item %d", n), Created: identitytest.Start()}
}

// PinOp returns the change that adds a pin.
func PinOp(p pinset.Pin) pinset.Op {
	v, err := p.Encode()
	if err != nil {
		panic(err) // cannot happen, because pins in tests are always valid
	}
	return pinset.Op{Key: p.Key(), Value: v}
}

// UnpinOp returns the change that removes a pin.
func UnpinOp(p pinset.Pin) pinset.Op { return pinset.Op{Key: p.Key()} }
