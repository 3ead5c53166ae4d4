package daemon

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/cluster"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
	"github.com/pinfold/pinfold/tracker"
)

// openCluster opens the state of this peer's cluster. If the peer has no cluster yet,
// openCluster first creates one.
func (d *Daemon) openCluster(ctx context.Context) error {
	have, err := d.opts.Dir.clusters()
	if err != nil {
		return err
	}
	switch len(have) {
	case 0:
		if exists(d.opts.Dir.joinFailed()) {
			return pinset.Errorf(pinset.KindConflict, "this peer has no cluster yet, because the last `pinfold join` failed").
				WithHint("try again: %s join; or create your own cluster: %s init", d.opts.Dir.Program(), d.opts.Dir.Program())
		}
		if d.dir, err = d.opts.createCluster(ctx, defaultClusterName(d.cfg.Name), d.cfg); err != nil {
			return err
		}
	case 1:
		d.dir = have[0]
	default:
		return pinset.Errorf(pinset.KindConflict, "%s contains %d clusters, but pinfold runs one at a time", d.opts.Dir.path("clusters"), len(have)).
			WithHint("keep one of these directories, and add .old to the names of the others. If `pinfold status` then shows the wrong cluster, choose another one")
	}
	if d.founding, d.secret, err = d.dir.load(); err != nil {
		return err
	}
	if client, ok := d.node.Node.(*ipfsclient.Client); ok {
		client.SetCluster(string(d.dir.id))
	}
	d.state, err = crdtstate.Open(ctx, crdtstate.Config{
		Dir: d.dir.path("state"), Store: d.cfg.State.Store, Founding: d.founding, Secret: d.secret, Key: d.key, Log: d.log,
		PauseSigning: d.dir.mayHaveSigned(d.key.ID(), d.founding), Compact: d.cfg.State.Compact,
	})
	if err != nil {
		return err
	}
	d.closers = append(d.closers, d.state.Close)
	d.timed = &timedState{State: d.state}
	if err := d.syncRecord(ctx); err != nil && d.state.SigningPaused() == nil { // while signing is paused, keepRecord writes the record later
		return err
	}
	return nil
}

// openNetwork creates d.network, which connects this peer to the other members, and also
// d.cluster and d.tracker, which use this connection.
func (d *Daemon) openNetwork(ctx context.Context) error {
	ledger, err := d.openStore(d.opts.Dir.path("ledger"),
		"The pins on your IPFS node are not lost. If the cluster no longer needs some of them, unpin them yourself")
	if err != nil {
		return err
	}
	reports, err := d.openStore(d.dir.path("members"), "The other members then send their status reports again")
	if err != nil {
		return err
	}
	if d.cluster, err = cluster.New(ctx, cluster.Config{
		Key: d.key, Secret: d.secret, Founding: d.founding, Version: d.opts.Version, Log: d.log, OnlineTimeout: 3 * d.cfg.Network.Heartbeat,
		Outage: d.cfg.Tracker.Outage, State: d.timed, Node: d.node, Store: reports,
	}); err != nil {
		return err
	}
	cfg := d.opts.network(d.cfg, d.key, d.secret)
	configured := cfg.Listen
	if cfg.NewHost == nil {
		cfg.Listen = d.dir.lastPorts(configured)
	}
	cfg.Founding, cfg.Bootstrap = d.founding, d.dir.knownPeers()
	cfg.Relayed = func(bytes uint64) bool { return d.ready.Load() && d.tracker.Relayed(bytes) }
	if cfg.Record, err = d.joinRecord(); err != nil {
		return err
	}
	if d.network, err = gossip.New(cfg, gossip.Deps{
		Blocks: d.state, Summary: d.state.Summary, Authority: d.state.Authority,
		StatusReports: d.cluster, Answerer: d.cluster, Epochs: d.state, NodeAddrs: d.node.addrs,
		Refused: func(err error) bool { return errors.Is(err, crdtstate.ErrRefused) }, // do not blame the sender of a delta that is only too old or too new
	}); err != nil {
		return err
	}
	d.closers = append(d.closers, d.network.Close)
	if err := d.dir.savePorts(configured, d.network.Listening()); err != nil {
		d.log.Warn("cannot save the ports for the next start", "err", err)
	}
	fetches, reserve := 32, d.cfg.Tracker.Reserve
	if d.node.embedded {
		fetches = 16
	}
	if d.node.link != nil || d.node.service {
		reserve = 0 // the data is on other machines, which leave space free themselves
	}
	d.tracker, err = tracker.New(ctx, tracker.Config{
		Self: d.key.ID(), Cluster: string(d.founding.ID()), PinPrefix: pinPrefix(d.key.ID()), Lent: d.settings.lent,
		Reserve: reserve, TrafficLimits: d.settings.trafficLimits, Fetches: cmp.Or(d.cfg.Tracker.Concurrency, fetches),
		GracePeriod: func() time.Duration { return cmp.Or(d.cfg.Tracker.Grace, d.state.Authority().Policy().Grace) }, Log: d.log,
		SweepInterval: time.Minute, RecheckInterval: min(cmp.Or(d.cfg.Tracker.Grace, time.Minute), time.Minute), NodeID: d.cfg.IPFS.ID, KeepsUnpinned: !d.node.embedded && d.node.link == nil && !d.node.service, CollectGarbage: d.collectGarbage(),
		StatusChanged: d.cluster.StatusChanged,
	}, tracker.Deps{
		State: d.state, Feed: d.state.Subscribe(), Views: d.cluster, Node: d.node, Coverage: d.cluster, Absence: d.cluster, Connector: d.cluster, Sizes: d.cluster,
		Ledger: ledger, CaughtUp: d.synced.Done(),
	})
	if err != nil {
		return err
	}
	if kubo, ok := d.node.Node.(*ipfsclient.Client); ok && d.node.link == nil {
		kubo.CountUploads(func(ctx context.Context, data io.Reader) ipfsclient.Upload { return d.tracker.Upload(ctx, data) })
	}
	d.cluster.Connect(cluster.Parts{
		Network: d.network, Tracker: d.tracker, Feed: d.state.Subscribe(),
		Health:   []cluster.HealthSource{d.state, d.network, d.tracker, d.node, d.settings, d.notify[0], d.notify[1]},
		Exchange: d.node.exchanged, Below: d.node.clustersBelow,
	})
	d.ready.Store(true)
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
		saved = d.dir.savePeers(d.network.KnownAddrs(), saved)
		if sleep(ctx, 2*time.Second) != nil {
			return nil
		}
	}
}

// resumeSigning lets this peer sign changes again if it now has all changes that a
// connected member has. Signing is paused at the start if the peer may have lost some of
// its own changes, for example because it was restored from a backup.
func (d *Daemon) resumeSigning(ctx context.Context) {
	if d.network == nil || d.state.SigningPaused() == nil {
		return
	}
	for _, s := range d.network.Peers() {
		if s.LastSeen.IsZero() || !d.state.Authority().IsMember(s.ID) {
			continue
		}
		if err := d.state.ResumeSigning(ctx, s.Heads); err != nil {
			d.log.Warn("cannot compare the state with another member", "peer", s.ID, "err", err)
		}
	}
}

// mayHaveSigned reports whether this peer may have signed changes that are no longer on
// its disk, for example because the user has deleted the directory "state". The peer must
// get these changes from other members before it signs new ones.
func (c clusterDir) mayHaveSigned(self peer.ID, f *identity.Founding) bool {
	if exists(c.path("joining")) {
		return true
	}
	entries, err := os.ReadDir(c.path("state"))
	begun := err == nil && slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.IsDir() })
	return !begun && (self != f.Founder() || len(c.knownPeers()) > 0)
}

func (c clusterDir) knownPeers() []peer.AddrInfo {
	return append(c.readPeers("addresses"), c.readPeers("peers")...)
}

func (c clusterDir) readPeers(name string) (infos []peer.AddrInfo) {
	raw, err := os.ReadFile(c.path(name))
	if err != nil || json.Unmarshal(raw, &infos) != nil {
		return nil
	}
	return infos
}

// savePeers saves the addresses of members, unless they are the same as last time.
func (c clusterDir) savePeers(infos []peer.AddrInfo, saved []byte) []byte {
	for _, i := range infos {
		slices.SortFunc(i.Addrs, func(a, b ma.Multiaddr) int { return bytes.Compare(a.Bytes(), b.Bytes()) })
	}
	slices.SortFunc(infos, func(a, b peer.AddrInfo) int { return strings.Compare(string(a.ID), string(b.ID)) })
	raw, err := json.Marshal(infos)
	if err != nil || len(infos) == 0 || bytes.Equal(raw, saved) || disk.WriteFile(c.path("addresses"), raw) != nil {
		return saved
	}
	return raw
}

func (o Options) network(cfg Config, key identity.Key, secret identity.Secret) gossip.Config {
	at := cfg.Network
	out := gossip.Config{
		Public: peersIn(at.Bootstrap), Relays: peersIn(at.Relays),
		Key: key, Secret: secret, Listen: addrsIn(at.Listen), Announce: addrsIn(at.Announce), MDNS: at.MDNS,
		PortMap: at.PortMap, Relay: at.Relay, Heartbeat: at.Heartbeat, Log: o.log(),
	}
	if o.Network != nil {
		o.Network(&out)
	}
	return out
}
