package daemon

import (
	"context"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/network/publicnodes"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// openState opens the state of this peer's cluster. If the peer has no cluster yet,
// openState first creates one.
func openState(ctx context.Context, below *nodeLayer) (_ *stateLayer, err error) {
	l := &stateLayer{nodeLayer: below}
	have, err := l.opts.Dir.CurrentClusters()
	if err != nil {
		return nil, err
	}

	switch len(have) {
	case 0:
		if disk.Exists(l.opts.Dir.JoinFailedFile()) {
			return nil, pinset.Errorf(pinset.KindConflict, "this computer has no cluster yet, because the last attempt to join failed").
				WithHint("try again: %s. Or create your own cluster: %s", l.opts.Dir.Do(pinset.DoJoin), l.opts.Dir.Do(pinset.DoInit))
		}
		files := map[string][]byte{}
		if l.opts.isUnasked() {
			files[firstStartFile] = nil
		}
		if l.clusterDir, err = l.opts.createCluster(ctx, l.opts.ClusterName, l.cfg, files); err != nil {
			return nil, err
		}
	case 1:
		l.clusterDir = have[0]
	default:
		return nil, pinset.Errorf(pinset.KindConflict, "%s contains %d clusters, but pinfold runs one at a time", l.opts.Dir.Path("clusters"), len(have)).
			WithHint("keep one of these directories, and add .old to the names of the others. If %q then shows the wrong cluster, choose another one", pinset.DoStatus)
	}

	if l.founding, l.rendezvousKeys, err = l.clusterDir.Load(); err != nil {
		return nil, err
	}
	if client, ok := l.node.Node.(*ipfsclient.Client); ok {
		client.SetCluster(string(l.clusterDir.ID))
	}
	if err := l.clusterDir.BeginAgain(l.founding, l.key); err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "join again")
	}
	if l.stewards, err = l.clusterDir.LoadStewards(l.founding); err != nil {
		return nil, err
	}

	l.state, err = crdtstate.Open(ctx, crdtstate.Config{
		Dir: l.clusterDir.Path("state"), Store: l.cfg.State.Store, Founding: l.founding, Key: l.key, Log: l.log,
		PauseSigning: l.clusterDir.MayHaveSigned(l.self, l.founding), Compact: l.cfg.State.Compact,
		Stewards: l.stewards, Invite: l.clusterDir.Invited(), Earlier: l.clusterDir.EarlierStates(),
	})
	if err != nil {
		return nil, err
	}

	l.closers = append(l.closers, l.state.Close)
	if l.readingKeys, err = l.openReadingKeys(); err != nil {
		return nil, err
	}
	l.timedState = &timedState{State: l.state, measure: l.late.committed, returning: rights.OpenReturn(l.opts.Dir.Path(returningFile), l.self, l.state)}
	l.keepLent()
	l.record = members.NewRecord(members.RecordConfig{Key: l.key, State: l.timedState, Node: l.node, Peer: ownRecord{l}, Log: l.log})
	if err := l.record.Sync(ctx, nil); err != nil && l.state.SigningPaused() == nil { // while signing is paused, Record.Run writes the record later
		return nil, err
	}
	return l, nil
}

// pinPrefix is part of the names of all pins that this daemon makes on its IPFS node. So
// several daemons can share a node.
func pinPrefix(id peer.ID) string {
	text := id.String()
	return text[len(text)-16:]
}

func (l *networkLayer) announce(ctx context.Context) error {
	for {
		select {
		case a, ok := <-l.state.Announcements():
			if !ok {
				return nil
			}
			l.network.Announce(a.Head, a.Block)
		case raw := <-l.state.NewCompactionRecords():
			l.network.ShareCompactionRecord(raw)
		case <-ctx.Done():
			return nil
		}
	}
}

func (l *networkLayer) saveAddresses(ctx context.Context) error {
	var saved []byte
	for {
		saved = l.clusterDir.SavePeers(l.network.KnownAddrs(), saved)
		if wait.Sleep(ctx, 2*time.Second) != nil {
			l.clusterDir.SavePeers(l.network.KnownAddrs(), saved) // a founder who loses its state waits only if it knows of others
			return nil
		}
	}
}

func (o Options) network(cfg config.Config, key identity.Key, public *publicnodes.List) gossip.Config {
	at := cfg.Network
	out := gossip.Config{
		Public: public,
		Key:    key, Listen: config.AddrsIn(at.Listen), Announce: config.AddrsIn(at.Announce), MDNS: at.MDNS,
		PortMap: at.PortMap, Relay: at.Relay, RefusesToRelay: !at.RelayForOthers, Heartbeat: at.Heartbeat, Log: o.Logger(), Clock: o.Clock,
	}
	out.Relays, out.RelaySecrets, _ = config.ParseRelays(at.Relays) // there is no error, because the configuration was validated
	if o.Network != nil {
		o.Network(&out)
	}
	return out
}
