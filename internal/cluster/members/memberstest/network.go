package memberstest

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// Fault changes the answer of a member.
type Fault func(ctx context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error]

// Network connects the peers of a rig by function calls.
type Network struct {
	rig      *Rig
	self     int
	Mu       sync.Mutex
	Faults   map[int]Fault
	Said     map[int]pinset.PeerState // what replaces the heartbeats
	OwnAddrs []ma.Multiaddr
	Sent     [][]byte
	Asked    int

	Connection pinset.Connectivity
	Exclusion  identity.Exclusion // why the other peers refuse this one
}

func (n *Network) Addrs() []ma.Multiaddr { return n.OwnAddrs }

func (n *Network) InviteAddrs(context.Context) []ma.Multiaddr { return n.OwnAddrs }

// Set makes a member answer wrongly, or correctly again with nil.
func (n *Network) Set(i int, fault Fault) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	n.Faults[i] = fault
}

func (n *Network) Connectivity() pinset.Connectivity {
	return n.Connection
}

func (n *Network) Ping(context.Context, peer.ID) (time.Duration, error) { return time.Millisecond, nil }

func (n *Network) Refresh(peer.ID) {}

func (n *Network) Excluded() identity.Exclusion { return n.Exclusion }

func (n *Network) Refusals() map[peer.ID]identity.Exclusion { return nil }

func (n *Network) StewardName(peer.ID) string { return "" }

func (n *Network) Absentees() []pinset.PeerState {
	a := n.rig.Peers[n.self].State.Authority()
	return slices.DeleteFunc(n.Peers(), func(s pinset.PeerState) bool { return !a.MayReturn(s.ID) })
}

func (n *Network) Peers() []pinset.PeerState {
	var out []pinset.PeerState
	for i := range n.rig.Peers {
		if i != n.self && n.rig.Peers[i] != nil {
			out = append(out, n.stateOf(i))
		}
	}
	return out
}

func (n *Network) Connected() []peer.ID { return ConnectedIDs(n.Peers()) }

func ConnectedIDs(peers []pinset.PeerState) (ids []peer.ID) {
	for _, p := range peers {
		if p.Connected {
			ids = append(ids, p.ID)
		}
	}
	return ids
}

func (n *Network) stateOf(i int) pinset.PeerState {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	if s, ok := n.Said[i]; ok {
		s.ID = n.rig.IDs.ID(i)
		return s
	}

	s := pinset.PeerState{ID: n.rig.IDs.ID(i), Connected: !n.rig.IsCut(n.self, i), Addrs: n.rig.Peers[i].Net.OwnAddrs}
	if s.Connected {
		sum := n.rig.Peers[i].State.Summary()
		s.LastSeen = time.Now()
		s.Digest = sum.Digest
		s.Count = sum.Count
		s.StatusReport = n.rig.Peers[i].Seqs()[s.ID]
	}
	return s
}

// Questions returns how many requests this peer has sent.
func (n *Network) Questions() int {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return n.Asked
}

func (n *Network) Ask(ctx context.Context, to peer.ID, q []byte) iter.Seq2[[]byte, error] {
	i := slices.IndexFunc(n.rig.IDs.Keys, func(k identity.Key) bool { return k.ID() == to })
	n.Mu.Lock()
	n.Asked++
	fault := n.Faults[i]
	n.Mu.Unlock()
	frames := func(yield func([]byte, error) bool) {
		if n.rig.IsCut(n.self, i) {
			yield(nil, errors.New("not connected"))
			return
		}

		stopped := errors.New("stopped")
		err := n.rig.Peers[i].Mux().Answer(ctx, n.rig.IDs.ID(n.self), q, func(b []byte) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if n.rig.IsCut(n.self, i) {
				return errors.New("connection reset")
			}
			if b == nil {
				return nil
			}
			if !yield(bytes.Clone(b), nil) {
				return stopped
			}
			return nil
		})
		if err != nil && !errors.Is(err, stopped) {
			yield(nil, err)
		}
	}
	if fault != nil {
		return fault(ctx, frames)
	}
	return frames
}

func (n *Network) ShareStatusReport(raw []byte) {
	n.Mu.Lock()
	n.Sent = append(n.Sent, raw)
	n.Mu.Unlock()
	for i, p := range n.rig.Peers {
		if i != n.self && p != nil && !n.rig.IsCut(n.self, i) {
			if _, err := p.Accept(context.Background(), raw); err != nil {
				n.rig.T.Errorf("peer %d refuses a report: %v", i, err)
			}
		}
	}
}

// Hears replaces what this peer knows about a member by s, or by the truth if s is nil.
func (n *Network) Hears(i int, s *pinset.PeerState) {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	delete(n.Said, i)
	if s != nil {
		n.Said[i] = *s
	}
}

func (n *Network) Shares() int {
	n.Mu.Lock()
	defer n.Mu.Unlock()
	return len(n.Sent)
}

func Hang(ctx context.Context, _ iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		<-ctx.Done()
		yield(nil, ctx.Err())
	}
}

func Garbage(context.Context, iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) { yield([]byte{0xff, 1, 2}, nil) }
}

// TornAfter ends the answer with an error after n frames.
func TornAfter(n int) Fault {
	return func(_ context.Context, frames iter.Seq2[[]byte, error]) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			left := n
			for b, err := range frames {
				left--
				if left < 0 {
					yield(nil, errors.New("the stream broke off"))
					return
				}
				if !yield(b, err) {
					return
				}
			}
		}
	}
}

func (*Network) NodeTunnel(peer.ID) (ma.Multiaddr, error) { return nil, net.ErrClosed }
