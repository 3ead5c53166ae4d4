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
	"github.com/pinfold/pinfold/internal/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// openCluster opens the state of this peer's cluster. If the peer has no cluster yet,
// openCluster first creates one.
func (d *Daemon) openCluster(ctx context.Context) error {
	have, err := d.opts.Dir.CurrentClusters()
	if err != nil {
		return err
	}

	switch len(have) {
	case 0:
		if disk.Exists(d.opts.Dir.JoinFailedFile()) {
			return pinset.Errorf(pinset.KindConflict, "this computer has no cluster yet, because the last attempt to join failed").
				WithHint("try again: %s. Or create your own cluster: %s", d.opts.Dir.Do(pinset.DoJoin), d.opts.Dir.Do(pinset.DoInit))
		}
		files := map[string][]byte{}
		if d.opts.isUnasked() {
			files[firstStartFile] = nil
		}
		if d.dir, err = d.opts.createCluster(ctx, d.opts.ClusterName, d.cfg, files); err != nil {
			return err
		}
	case 1:
		d.dir = have[0]
	default:
		return pinset.Errorf(pinset.KindConflict, "%s contains %d clusters, but pinfold runs one at a time", d.opts.Dir.Path("clusters"), len(have)).
			WithHint("keep one of these directories, and add .old to the names of the others. If %q then shows the wrong cluster, choose another one", pinset.DoStatus)
	}

	if d.founding, d.rendezvousKeys, err = d.dir.Load(); err != nil {
		return err
	}
	if client, ok := d.node.Node.(*ipfsclient.Client); ok {
		client.SetCluster(string(d.dir.ID))
	}
	if err := d.dir.BeginAgain(d.founding, d.key); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "join again")
	}
	if d.stewards, err = d.dir.LoadStewards(d.founding); err != nil {
		return err
	}

	d.state, err = crdtstate.Open(ctx, crdtstate.Config{
		Dir: d.dir.Path("state"), Store: d.cfg.State.Store, Founding: d.founding, Key: d.key, Log: d.log,
		PauseSigning: d.dir.MayHaveSigned(d.key.ID(), d.founding), Compact: d.cfg.State.Compact,
		Stewards: d.stewards, Invite: d.dir.Invited(), Earlier: d.dir.EarlierStates(),
	})
	if err != nil {
		return err
	}

	d.closers = append(d.closers, d.state.Close)
	d.timed = &timedState{State: d.state, returning: rights.OpenReturn(d.opts.Dir.Path(returningFile), d.key.ID(), d.state)}
	kuboWatch{d}.keepLent()
	d.record = members.NewRecord(members.RecordConfig{Key: d.key, State: d.timed, Node: d.node, Peer: ownRecord{d}, Log: d.log})
	if err := d.record.Sync(ctx, nil); err != nil && d.state.SigningPaused() == nil { // while signing is paused, Record.Run writes the record later
		return err
	}
	return nil
}

// pinPrefix is part of the names of all pins that this daemon makes on its IPFS node. So
// several daemons can share a node.
func pinPrefix(id peer.ID) string {
	text := id.String()
	return text[len(text)-16:]
}

func (d *Daemon) announce(ctx context.Context) error {
	for {
		select {
		case a, ok := <-d.state.Announcements():
			if !ok {
				return nil
			}
			d.network.Announce(a.Head, a.Block)
		case raw := <-d.state.NewCompactionRecords():
			d.network.ShareCompactionRecord(raw)
		case <-ctx.Done():
			return nil
		}
	}
}

func (d *Daemon) saveAddresses(ctx context.Context) error {
	var saved []byte
	for {
		saved = d.dir.SavePeers(d.network.KnownAddrs(), saved)
		if wait.Sleep(ctx, 2*time.Second) != nil {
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
