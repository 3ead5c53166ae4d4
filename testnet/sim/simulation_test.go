package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

// simulation runs one scenario.
type simulation struct {
	Scenario
	network *Network
	cluster *Cluster
	peers   []*Peer
	timeout time.Duration // for the peers to agree once the network has healed
	step    int           // number of the current step

	oracle    oracle
	announced announcedDeltas
	snapshots map[uint64]string // snapshot of each epoch that a peer has shown
}

func newSimulation(s Scenario, network *Network, log *slog.Logger) (*simulation, error) {
	p := &simulation{Scenario: s, network: network, timeout: 10 * time.Minute}
	cluster, err := NewCluster(network, s.Seed, log)
	if err != nil {
		return nil, err
	}
	p.cluster = cluster
	cluster.onAnnounce = p.announced.add
	return p, nil
}

// Run runs a scenario in a synctest bubble, and checks the result. dir returns the
// directory of each peer.
func Run(ctx context.Context, s Scenario, dir func(peer int) string, log *slog.Logger) error {
	n := NewNetwork(s.Delay)
	defer n.Close()
	p, err := newSimulation(s, n, log)
	if err != nil {
		return err
	}
	return p.run(ctx, dir)
}

func (p *simulation) run(ctx context.Context, dir func(peer int) string) (err error) {
	defer func() {
		for _, o := range p.peers {
			err = errors.Join(err, o.Stop())
		}
		time.Sleep(time.Second) // pubsub still sleeps in a goroutine after it was closed
	}()

	if err := p.startCluster(ctx, dir); err != nil {
		return err
	}
	for i, step := range p.Steps {
		p.step = i
		p.cluster.Log.Info("step", "number", i, "step", step.String())
		if err := p.do(ctx, step); err != nil {
			return fmt.Errorf("step %d (%s): %w", i, step, err)
		}
		time.Sleep(step.Wait)
		if err := p.checkSnapshots(); err != nil {
			return fmt.Errorf("step %d (%s): %w", i, step, err)
		}
	}
	return p.finish(ctx)
}

// startCluster creates all peers, starts the first members, and waits until they agree.
func (p *simulation) startCluster(ctx context.Context, dir func(peer int) string) error {
	for i := range p.Peers {
		o, err := p.cluster.NewPeer(i, p.Stores[i], dir(i))
		if err != nil {
			return err
		}
		p.peers = append(p.peers, o)
	}

	for i := range p.Peers - p.Joining {
		if i > 0 {
			p.peers[i].Bootstrap = []peer.AddrInfo{p.peers[0].AddrInfo()}
		}
		if err := p.peers[i].Start(ctx); err != nil {
			return err
		}
	}
	return p.awaitAgreement(ctx, p.Peers-p.Joining)
}

func (p *simulation) do(ctx context.Context, s Step) error {
	o := p.peers[s.Peer]
	switch s.Do {
	case Pin, Unpin:
		p.write(ctx, o, s.Key, s.Do == Unpin)
	case Burst:
		b := p.burst(ctx, o, s)
		b.wait(s.Count)
		p.recordAll(b)
	case Cut:
		p.network.Connect(p.Peers, s.Links.connected)
	case Heal:
		p.network.Heal()
	case AddFaults:
		p.network.SetFaults(p.Peers, s.Faults.at)
	case Skew:
		o.ClockSkew = s.ClockSkew
	case Crash:
		return p.crash(o)
	case CrashDuringWrites:
		return p.crashDuringWrites(ctx, o, s)
	case Restart:
		return o.Start(ctx)
	case Join:
		o.Bootstrap = []peer.AddrInfo{p.peers[s.Sponsor].AddrInfo()}
		return o.Start(ctx)
	case Remove:
		return p.remove(ctx, o, p.peers[0])
	case Leave:
		return p.remove(ctx, o, o)
	case RemoveButKeepRunning:
		return p.removeButKeepRunning(ctx, o)
	case Compact:
		if o.Running() {
			o.State.Compact()
		}
	}
	return nil
}

// removalKnown reports whether another peer knows that o was removed.
func (p *simulation) removalKnown(o *Peer) bool {
	return slices.ContainsFunc(p.peers, func(other *Peer) bool {
		if other == o || !other.Running() {
			return false
		}
		return other.State.Authority().EverMember(o.Key.ID()) && !other.State.Authority().IsMember(o.Key.ID())
	})
}

// memberKnown reports whether another peer knows that o is or was a member.
func (p *simulation) memberKnown(o *Peer) bool {
	return slices.ContainsFunc(p.peers, func(other *Peer) bool {
		return other != o && other.Running() && other.State.Authority().EverMember(o.Key.ID())
	})
}

func item(key int) cid.Cid {
	sum, err := multihash.Sum(fmt.Appendf(nil, "item %d", key), multihash.SHA2_256, -1)
	if err != nil {
		panic(err) // cannot happen with SHA-256
	}
	return cid.NewCidV1(cid.Raw, sum)
}

// write pins or unpins an item at a peer, and tells the oracle the result.
func (p *simulation) write(ctx context.Context, o *Peer, key int, remove bool) {
	op, w := p.prepare(o, key, remove)
	r, err := o.State.Commit(ctx, op)
	w.receipt(r, err)
	w.seenAfter = o.State.Vector()
	w.acked = w.acked && !o.RemovedButRunning
	p.oracle.add(op.Key, w)
}

func (p *simulation) prepare(o *Peer, key int, remove bool) (pinset.Op, write) {
	pin := pinset.Pin{CID: item(key), Name: fmt.Sprintf("step %d", p.step), Created: time.Now().Add(o.ClockSkew)}
	op := pinset.Op{Key: pin.Key()}
	if !remove {
		value, err := pin.Encode()
		if err != nil {
			panic(err) // cannot happen with this pin
		}
		op.Value = value
	}
	return op, write{remove: remove, seenBefore: o.State.Vector(), step: p.step, info: fmt.Sprintf("at %s, peer %d", time.Now().Format("15:04:05.000"), o.Number)}
}

// burst is many concurrent pins of different items.
type burst struct {
	ops     []pinset.Op
	writes  []write
	answers chan int // indexes of completed writes
	done    []int    // indexes that wait has received
}

func (p *simulation) burst(ctx context.Context, o *Peer, s Step) *burst {
	b := &burst{ops: make([]pinset.Op, s.Count), writes: make([]write, s.Count), answers: make(chan int, s.Count)}
	state := o.State
	for i := range s.Count {
		b.ops[i], b.writes[i] = p.prepare(o, s.Key+i, false)
		go func() {
			r, err := state.Commit(ctx, b.ops[i])
			b.writes[i].receipt(r, err)
			b.writes[i].acked = b.writes[i].acked && !o.RemovedButRunning
			b.answers <- i
		}()
	}
	return b
}

// wait waits for n more answers.
func (b *burst) wait(n int) {
	for range n {
		b.done = append(b.done, <-b.answers)
	}
}

func (p *simulation) recordAll(b *burst) {
	for i := range b.ops {
		p.oracle.add(b.ops[i].Key, b.writes[i])
	}
}
