package memberstest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

// SharedState is the state that all peers share.
type SharedState struct {
	Mu       sync.Mutex
	feeds    []*Feed
	Rows     map[string]fakeRow
	seqs     map[peer.ID]uint64
	owners   []string // last parts of the keys of all pins that were written
	Current  *identity.Authority
	Fail     error         // of the next commits
	Unsynced error         // of Sync
	Commits  [][]pinset.Op // after the members' records
	Order    []string      // of what was done, for tests of order
	sum      pinset.StateSummary
	sumAt    int // commits that sum is of
}

type fakeRow struct {
	Value  []byte
	author peer.ID
	seq    uint64
}

func (l *SharedState) Write(author peer.ID, ops ...pinset.Op) (pinset.ChangeID, error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if l.Fail != nil {
		return pinset.ChangeID{}, l.Fail
	}

	l.seqs[author]++
	seq := l.seqs[author]
	var ch pinset.Changes
	var control []identity.Element
	for _, op := range ops {
		if identity.IsControl(op.Key) {
			control = append(control, identity.Element{Key: op.Key, Value: op.Value})
		}
	}

	if len(control) > 0 {
		if err := l.Current.Check(author, control); err != nil {
			return pinset.ChangeID{}, pinset.Wrap(pinset.KindForbidden, err, "commit")
		}
		l.Current = l.Current.After(author, control...)
		ch.Authority = true
	}

	for _, op := range ops {
		if k, _, err := pinset.ParseKey(op.Key); err == nil {
			ch.CIDs = append(ch.CIDs, k)
			l.owners = withOwners(l.owners, path.Base(op.Key))
		}
		if alias := pinset.AliasOfResolution(op.Key); alias.Defined() {
			ch.CIDs = append(ch.CIDs, alias)
		}
		if text, isSize := strings.CutPrefix(op.Key, "/s/"); isSize {
			ch.Sized = append(ch.Sized, cid.MustParse(text))
		}
		if op.Value == nil {
			delete(l.Rows, op.Key)
		} else {
			l.Rows[op.Key] = fakeRow{op.Value, author, seq}
		}
	}

	l.Commits = append(l.Commits, ops)
	l.Order = append(l.Order, "commit")
	for _, f := range l.feeds {
		f.put(ch)
	}
	return pinset.ChangeID{Author: author, Seq: seq, Head: ipfsclienttest.CID(uint64(len(l.Commits)))}, nil
}

func withOwners(owners []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(owners, more))))
}

// State is the state as one peer sees it.
type State struct {
	*SharedState
	self    peer.ID
	Changes *ChangeLog // nil if the test needs no history
	Paused  error      // the result of SigningPaused

	Compactions uint64 // the result of Epoch

	Unseen peer.ID // the author whom Vector leaves out; guarded by Mu
}

func (s *State) Commit(_ context.Context, ops ...pinset.Op) (pinset.ChangeID, error) {
	return s.Write(s.self, ops...)
}

func (s *State) get(key string) (fakeRow, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	row, ok := s.Rows[key]
	if !ok {
		return row, pinset.NotFound("%s: not there", key)
	}
	return row, nil
}

func (s *State) Pin(_ context.Context, c cid.Cid, owner string) (pinset.Pin, error) {
	row, err := s.get(pinset.Key(c, owner))
	if err != nil {
		return pinset.Pin{}, err
	}
	return pinset.Check(pinset.Key(c, owner), row.Value)
}

func (s *State) PinsOf(_ context.Context, c cid.Cid) (out []pinset.Pin, err error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	prefix := strings.TrimSuffix(pinset.Key(c, ""), "-")
	for _, owner := range withOwners(s.owners, "-", "o"+"mfwgsy3f", "o"+"mjxwe") { // those of the tests: alice, bob
		if row, ok := s.Rows[prefix+owner]; ok {
			p, err := pinset.Check(prefix+owner, row.Value)
			if err != nil {
				return nil, err
			}
			out = append(out, p)
		}
	}
	return out, nil
}

func (s *State) Records(_ context.Context, prefix string) (map[string][]byte, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	out := map[string][]byte{}
	for k, row := range s.Rows {
		if strings.HasPrefix(k, prefix) {
			out[k] = row.Value
		}
	}
	return out, nil
}

func (s *State) Pins(_ context.Context, after string) iter.Seq2[pinset.Pin, error] {
	s.Mu.Lock()
	rows := maps.Clone(s.Rows)
	s.Mu.Unlock()
	return func(yield func(pinset.Pin, error) bool) {
		for _, k := range slices.Sorted(maps.Keys(rows)) {
			if k > after && strings.HasPrefix(k, pinset.PinPrefix) {
				if p, err := pinset.Check(k, rows[k].Value); !yield(p, err) {
					return
				}
			}
		}
	}
}

func (s *State) SizedPins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.Pins(ctx, after) {
			size, _ := s.Size(ctx, p.CID)
			p.Size = cmp.Or(size, p.Size)
			if !yield(p, err) {
				return
			}
		}
	}
}

func (s *State) QueryPins(ctx context.Context, q pinset.PinQuery) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		s.Mu.Lock()
		_, hasOwner := slices.BinarySearch(s.owners, path.Base(pinset.Key(ipfsclienttest.CID(0), q.Owner)))
		s.Mu.Unlock()
		if q.Owned && !hasOwner { // like the real state, which has an index
			return
		}

		pins := s.Pins
		if q.Sized {
			pins = s.SizedPins
		}
		for p, err := range pins(ctx, q.After.Key) {
			if err == nil && !q.Match(&p) {
				continue
			}
			if !yield(p, err) {
				return
			}
		}
	}
}

func (s *State) History(ctx context.Context, from pinset.LogPosition) iter.Seq2[pinset.LogEntry, error] {
	if s.Changes == nil {
		return func(func(pinset.LogEntry, error) bool) {}
	}
	return s.Changes.History(ctx, from)
}

func (s *State) BeforeCompaction(func(context.Context)) {}

func (s *State) DescendsFrom(ctx context.Context, later, earlier uint64) (bool, error) {
	return s.Changes.DescendsFrom(ctx, later, earlier)
}

// Position takes the result of CID(n) for the delta at position n of s.Changes.
func (s *State) Position(_ context.Context, delta cid.Cid) (uint64, error) {
	for _, e := range s.Changes.Entries {
		if delta == CID(int(e.Block)) {
			return e.Block, nil
		}
	}
	return 0, pinset.NotFound("no such delta")
}

func (s *State) Sync(context.Context) error { return s.Unsynced }

func (s *State) SizeOp(c cid.Cid, n uint64) pinset.Op {
	return pinset.Op{Key: "/s/" + pinset.V1(c).String(), Value: fmt.Append(nil, n)}
}

func (s *State) Size(_ context.Context, c cid.Cid) (n uint64, err error) {
	row, err := s.get(s.SizeOp(c, 0).Key)
	if err != nil {
		return 0, nil
	}
	_, err = fmt.Sscan(string(row.Value), &n)
	return n, err
}

func (s *State) HasSize(_ context.Context, c cid.Cid) (bool, error) {
	_, err := s.get(s.SizeOp(c, 0).Key)
	return err == nil, nil
}

func (s *State) SizeChanges(ctx context.Context, c cid.Cid) ([]pinset.ChangeID, bool, error) {
	row, err := s.get(s.SizeOp(c, 0).Key)
	if err != nil {
		return nil, false, nil
	}
	size, err := s.Size(ctx, c)
	return []pinset.ChangeID{{Author: row.author, Seq: row.seq}}, size >= pinset.LargeDAG, err
}

func (s *State) Origin(_ context.Context, key string) (peer.ID, uint64, error) {
	row, err := s.get(key)
	return row.author, row.seq, err
}

func (s *State) Vector() pinset.Vector {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	v := pinset.Vector{}
	for id, seq := range s.seqs {
		v[id] = pinset.DeltaSet{Seq: seq}
	}
	delete(v, s.Unseen)
	return v
}

// KnownUpTo goes by the number, because no author of a SharedState uses a number twice.
func (s *State) KnownUpTo(v pinset.Vector, author peer.ID) uint64 { return v[author].Seq }

// Past knows nothing, because a SharedState has no log. Tests of earlier values need whole peers.
func (s *State) Past(pinset.Vector, bool) identity.Past { return noPast{} }

type noPast struct{}

func (noPast) Authority() (*identity.Authority, error) { return nil, pinset.NotFound("no log") }
func (noPast) Value(string) ([]byte, bool)             { return nil, false }

func (s *State) Authority() *identity.Authority {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Current
}

func (s *State) Summary() pinset.StateSummary {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if s.sumAt == len(s.Commits) {
		return s.sum
	}

	var sum pinset.StateSummary
	h := sha256.New()
	for _, k := range slices.Sorted(maps.Keys(s.Rows)) {
		fmt.Fprintf(h, "%s=%x;", k, s.Rows[k].Value)
		if pinset.IsListedKey(k) {
			sum.Count++
		}
	}

	h.Sum(sum.Digest[:0])
	s.sum = sum
	s.sumAt = len(s.Commits)
	return sum
}

// Feed yields what was committed since it was created.
type Feed struct {
	Mu   sync.Mutex
	wait pinset.Changes
	some bool
	wake chan struct{}
}

// Subscribe returns a feed of all later changes.
func (l *SharedState) Subscribe() *Feed {
	l.Mu.Lock()
	defer l.Mu.Unlock()

	f := &Feed{wake: make(chan struct{}, 1)}
	l.feeds = append(l.feeds, f)
	return f
}

func (f *Feed) put(c pinset.Changes) {
	f.Mu.Lock()
	f.wait.CIDs = append(f.wait.CIDs, c.CIDs...)
	f.wait.Sized = append(f.wait.Sized, c.Sized...)
	f.wait.Authority = f.wait.Authority || c.Authority
	f.some = true
	f.Mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Pending is like Next, but never waits.
func (f *Feed) Pending() pinset.Changes {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	c := f.wait
	f.wait = pinset.Changes{}
	f.some = false
	return c
}

func (f *Feed) Next(ctx context.Context) (pinset.Changes, error) {
	for {
		f.Mu.Lock()
		c := f.wait
		some := f.some
		f.wait = pinset.Changes{}
		f.some = false
		f.Mu.Unlock()
		if some {
			return c, nil
		}
		select {
		case <-f.wake:
		case <-ctx.Done():
			return pinset.Changes{}, ctx.Err()
		}
	}
}

func (s *State) Known(context.Context, cid.Cid) (bool, error) { return true, nil }

func (s *State) SigningPaused() error { return s.Paused }

func (s *State) CheckPinset() error { return nil }

func (s *State) ResumeSigning(context.Context, []cid.Cid) error { return nil }

// All peers share one state, so they all obey its steward.

func (s *State) Stewards() identity.Succession { return s.Authority().Succession() }

func (s *State) AcceptStewards(identity.Succession) error { return nil }

func (s *State) IfAccepted(identity.Succession) (*identity.Authority, bool) {
	return s.Authority(), false
}

func (s *State) SnapshotHash() ([]byte, error) { return nil, nil }

func (s *State) Epoch() uint64 { return s.Compactions }
