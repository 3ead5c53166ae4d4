package gossip

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"

	"github.com/pinfold/pinfold/gossip/internal/wire"
	"github.com/pinfold/pinfold/internal/work/catchup"
)

const syncProtocol protocol.ID = "/pinfold/sync/1"

const (
	exchangeTimeout = time.Minute
	openTimeout     = 15 * time.Second
)

var errRefused = errors.New("refused by the member")

// noDial makes libp2p return an error if there is no connection, because only dialMembers
// may dial. libp2p shows the text as the reason.
const noDial = "not connected"

// openStream opens a stream to a connected peer. The stream is reset when ctx ends, and
// when the caller calls end.
func openStream(ctx context.Context, h host.Host, p peer.ID, proto protocol.ID) (_ wire.TimedStream, end func(), _ error) {
	openCtx, cancel := context.WithTimeout(network.WithNoDial(ctx, noDial), openTimeout)
	defer cancel()
	s, err := h.NewStream(openCtx, p, proto)
	if err != nil {
		return wire.TimedStream{}, nil, fmt.Errorf("open %s to %s: %w", proto, p, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = s.Reset() })
	return wire.TimedStream{Stream: s}, func() { stop(); _ = s.Reset() }, nil
}

func (n *Network) heartbeat(withAddrs bool) wire.Heartbeat {
	lacksPinset := n.deps.CheckPinset != nil && n.deps.CheckPinset() != nil // before the heads, which can be from before the wait has ended
	s := n.deps.Summary()
	h := wire.Heartbeat{
		Number: uint64(n.cfg.Clock().UnixMicro()), Heads: wire.CIDBytes(s.Heads[:min(len(s.Heads), wire.MaxHeads)]),
		Count: s.Count, Digest: s.Digest[:], Height: s.Height, Blocks: s.Blocks, Seq: n.deps.StatusReports.Seqs()[n.ID()],
		Epoch: n.deps.Epochs.Epoch(), CompactionDigest: n.deps.Epochs.CompactionDigest(), LacksPinset: lacksPinset,
	}
	h.Stewards, h.StewardName, h.StewardSignature = n.ownStewards()
	if n.deps.CannotWrite != nil {
		h.CannotWrite = uint64(n.deps.CannotWrite())
	}
	if withAddrs {
		h.Addrs = n.signedAddrs(n.ID())
	}
	return h
}

// request sends a request to p and reads the answer. The caller must call end after
// reading the rest of the stream.
func (n *Network) request(ctx context.Context, p peer.ID, req wire.Request) (a *wire.Answer, data *bufio.Reader, end func(), err error) {
	s, end, err := openStream(ctx, n.host, p, syncProtocol)
	if err != nil {
		return nil, nil, nil, err
	}

	data = bufio.NewReaderSize(s, 64<<10)
	if err = wire.WriteMessage(s, req); err == nil {
		err = s.CloseWrite()
	}
	if err == nil {
		a, err = wire.ReadMessage[wire.Answer](data, wire.MaxAnswer)
	}
	if err != nil {
		end()
		return nil, nil, nil, fmt.Errorf("request changes from %s: %w", p, err)
	}

	answered := time.Now()
	if n.addCompactionRecords(ctx, p, a.CompactionRecords) {
		n.deps.CatchUps.Found(catchup.CompactionRecord, func() bool { return n.arrivals.hasRecords(answered) })
	}
	return a, data, end, nil
}

func (n *Network) serveSync(ctx context.Context, s wire.TimedStream) error {
	p := s.Conn().RemotePeer()
	if n.gater.Status(p) == unknownPeer {
		return errNotMember
	}

	req, err := wire.ReadMessage[wire.Request](bufio.NewReader(s), wire.MaxRequest)
	if err != nil {
		return fmt.Errorf("read request: %w", err)
	}
	if req.Exchange {
		n.follow(p, &req.Heartbeat, p)
	} else {
		n.peers.onHeartbeat(p, &req.Heartbeat, false)
	}
	if err := wire.WriteMessage(s, n.answer(p, req)); err != nil {
		return fmt.Errorf("send answer: %w", err)
	}

	switch {
	case req.Snapshot != nil:
		return n.sendSnapshot(ctx, s, req.Snapshot)
	case len(req.Want) > 0:
		return n.sendDeltas(ctx, s, req)
	}
	return nil
}

func (n *Network) answer(p peer.ID, req *wire.Request) wire.Answer {
	a := wire.Answer{Heartbeat: n.heartbeat(req.Exchange)}
	if !bytes.Equal(a.Heartbeat.CompactionDigest, req.Heartbeat.CompactionDigest) {
		a.CompactionRecords = n.compactionRecords()
	}
	if req.Addresses {
		a.Addresses = n.allSignedAddrs()
	}
	if req.Nodes {
		a.Nodes = n.provenNodes()
	}
	if req.Exchange {
		a.StatusReports = n.newerStatusReports(p, req.Seqs, req.OwnReport)
		if !n.deps.Authority().IsMember(p) { // a former member needs its last status report to join again, because it continues the numbering of its reports
			if raw := n.deps.StatusReports.StatusReport(p); len(raw) > 0 && len(raw) <= wire.MaxStatusReport {
				a.StatusReports = append(a.StatusReports, raw)
			}
		}
	}
	return a
}
