package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/paths"
	"github.com/pinfold/pinfold/internal/cluster/pinner"
	"github.com/pinfold/pinfold/internal/cluster/remnants"
	"github.com/pinfold/pinfold/internal/cluster/repair"
	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/split"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/internal/features/rules"
	"github.com/pinfold/pinfold/internal/features/takeover"
	"github.com/pinfold/pinfold/internal/features/volunteer"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/internal/tracker"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// batchPause is how long features that work in the background let changes of the pinset accumulate.
const batchPause = 100 * time.Millisecond

// component is a part of the peer, with what it adds to the daemon. All fields but the name are
// optional.
type component struct {
	name    string
	run     func(context.Context) error
	routes  []api.Route
	health  func() []health.Finding
	metrics []metrics.Metric
	isVital bool // whether the peer cannot work while health returns an error of its own
}

// openNetwork creates d.network, which connects this peer to the other members, and
// d.members, which knows who is online.
func (d *Daemon) openNetwork(ctx context.Context) (err error) {
	if d.store, err = d.openStore(d.dir.Path("members"), "The other members then send their status reports again"); err != nil {
		return err
	}
	reports, err := members.OpenReports(ctx, d.store, d.key, d.timed, d.log)
	if err != nil {
		return err
	}

	cfg := d.opts.network(d.cfg, d.key, d.publicNodes)
	mux := new(ask.Mux)
	configured := cfg.Listen
	if cfg.NewHost == nil {
		cfg.Listen = d.dir.LastPorts(configured)
	}

	cfg.Founding = d.founding
	cfg.RendezvousKeys = d.rendezvousKeys
	cfg.Bootstrap = d.dir.KnownPeers()
	cfg.Stewards = d.stewards
	cfg.Secret = d.cfg.SharedSecret()
	cfg.Hosts = d.cfg.Hosts()
	cfg.Relayed = func(ctx context.Context, bytes uint64) bool {
		return d.ready.Load() && d.tracker.Relayed(bytes) && d.fetcher.Blocks().PaceRelayed(ctx, int(bytes)) == nil
	}
	cfg.Ticket, _ = os.ReadFile(d.dir.Path(datadir.TicketFile)) // a founder has none
	if cfg.Record, err = d.joinRecord(); err != nil {
		return err
	}
	if d.network, err = gossip.New(cfg, gossip.Deps{
		Blocks: d.state, Summary: d.state.Summary, Authority: d.state.Authority, Commit: d.timed.Commit,
		StatusReports: reports, Answerer: mux, Epochs: d.state, NodeAddrs: d.node.addrs,
		Refused:     isSendersFault,
		CannotWrite: d.cannotWrite,
		SecretInvite: func(asker peer.ID, own []ma.Multiaddr) (identity.SecretState, string, error) {
			return d.rights.Secret.SecretInvite(asker, own)
		},
	}); err != nil {
		return err
	}

	d.closers = append(d.closers, d.network.Close)
	if err := d.dir.SavePorts(configured, d.network.Listening()); err != nil {
		d.log.Warn("cannot save the ports for the next start", "err", err)
	}

	d.members, err = members.New(ctx, members.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Network: d.network, Mux: mux, Record: d.record, Reports: reports, Store: d.store,
		OnlineTimeout: 3 * d.cfg.Network.Heartbeat, Outage: d.cfg.Tracker.Outage,
		IsLinked: d.node.Remote, ContainerIP: config.ContainerIP(), ListsHosts: d.cfg.ListsHosts(), CannotWrite: d.cannotWrite,
	})
	if err != nil {
		return err
	}

	d.rights, err = rights.New(ctx, d.members, rights.Config{
		Key: d.key, Clock: d.clock, Log: d.clusterLog,
		RendezvousKeys: d.rendezvousKeys, State: d.timed, Network: d.network, Record: d.record, Store: d.store,
		Secret: cfg.Secret, FoundedBySecret: d.dir.Has(foundedBySecretFile), KeySeed: d.cfg.Seed(), Keep: d.cfg.Tracker.Keep,
		ListedPeers: d.network.ListedPeers, PublicNodes: d.network.InviteNodes,
	})
	return err
}

// isSendersFault reports whether an error of Receive shows that a delta is invalid. An honest
// member can send deltas that are too old or too new, or that a former member has made.
func isSendersFault(err error) bool {
	return errors.Is(err, crdtstate.ErrRefused) && !errors.Is(err, crdtstate.ErrNotMember)
}

// openCore creates the components that pin, fetch and count copies.
func (d *Daemon) openCore(ctx context.Context) error {
	ms := d.members
	spool, err := split.OpenSpool(d.dir.Path("spool"), d.cfg.Tracker.Reserve)
	if err != nil {
		return err
	}

	sendLimit, strangerLimit := d.node.sendLimits()
	d.fetcher = fetch.New(ms, fetch.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Node: d.node, Network: d.network, SendRate: d.cfg.IPFS.SendRate, FetchRate: d.cfg.IPFS.FetchRate,
		Open: d.servesStrangers, Offers: d.isOffered, SendLimit: sendLimit, StrangerLimit: strangerLimit,
		Spool: spool.Get, InMemory: spool.InMemory, Repairs: onceReady{d}, Newcomers: d.rights.Newcomers.All,
		Room: func() uint64 { return d.tracker.Room() },
	})

	later := new(laterParts)
	if err := d.openRepair(ctx, later); err != nil {
		return err
	}
	lost := newLostBatches(d.opts.Dir, d.key.ID(), d.store)
	if err := d.openTracker(ctx, later, spool, lost); err != nil {
		return err
	}
	later.Tracker = d.tracker

	d.status = status.New(ms, status.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Feed: d.state.Subscribe(), Tracker: d.tracker, Network: d.network, Nodes: d.fetcher, Repairs: d.repair.Repairs, Block: d.fetcher.Blocks().Get,
	})
	later.Splits = d.status
	d.fetcher.SetSplitPins(d.status)
	d.pinned = gateway.NewPinnedBlocks(gateway.PinnedConfig{State: d.gatewayState(), Node: d.node, Store: d.store, Public: d.servesStrangers, Log: d.log})

	announce, announcer := d.openAnnouncer()
	d.cluster = cluster.New(ms, cluster.Config{
		Clock: d.clock, Log: d.clusterLog,
		Key: d.key, Version: d.opts.Version, State: d.timed, Node: d.repair, Network: d.network, Tracker: d.tracker, Fetcher: d.fetcher, Exchange: d.node.exchanged,
		Status: d.status.Status, Settings: d.node.Node, Announce: announce, OldPeer: takeover.Taker{OnKubo: d.onKubo}.OldPeer,
	})
	d.openSplitter(spool)
	d.remnants = remnants.New(ms, remnants.Config{
		Self: d.self, Log: d.clusterLog,
		State: d.timed, Feed: d.state.SubscribeBatches(batchPause), Tracker: d.tracker, Node: d.node, Copies: d.status.ReportedCopies, Block: d.fetcher.Blocks().Get,
		Replaces: d.status.Replaces, GapsInParts: d.splitter.Gaps,
	})
	d.paths = paths.New(ms, paths.Config{
		Self: d.self, Log: d.clusterLog,
		State: d.timed, Feed: d.state.Subscribe(), Pins: d.cluster, Status: d.status, Tracker: d.tracker,
		Block: d.fetcher.Blocks().Get, LocalBlock: d.fetcher.Blocks().Local, RemovedSplit: d.splitter.Removed,
	})
	d.cluster.SetPaths(d.paths)
	d.folders = cluster.NewFolders(d.cluster)
	d.pinner = pinner.New(pinner.Config{Self: d.key.ID(), Cluster: d.cluster, Status: d.status, Tracker: d.tracker, Now: d.clock.Now, Log: d.log})

	later.Remnants = d.remnants
	d.ready.Store(true)

	changes, duties := d.state.SubscribeRecords(), d.state.SubscribeRecords()
	d.components = []component{
		{name: "state", health: d.state.Health, isVital: true},
		{name: "network", run: d.network.Run, health: d.network.Health, isVital: true},
		{name: "tracker", run: d.tracker.Run, health: d.tracker.Health, isVital: true},
		{name: "IPFS node", run: d.node.run, health: d.node.health},
		{name: "blocks for strangers", run: func(ctx context.Context) error { return d.pinned.Run(ctx, d.tracker) }, health: d.checkAnnouncements},
		announcer,
		{name: "lost batches", health: lost.health},
		{name: "settings", health: d.settings.Health},
		{name: "key", health: d.checkSteward},
		{name: "key seed", health: d.checkKeySeed},
		{name: "return", run: func(ctx context.Context) error { return d.timed.returning.Run(ctx, d.network) }, health: d.timed.returning.Health},
		{name: "member record", run: func(ctx context.Context) error { return d.record.Run(ctx, changes, d.network.Peers) }},
		{name: "members", run: ms.Run, routes: members.Routes(ms), health: ms.Health, metrics: ms.Metrics()},
		{name: "rights", run: func(ctx context.Context) error { return d.rights.Duties.Run(ctx, duties) }, routes: d.rights.Routes(), health: d.rights.Checker.Health},
		{name: "fetch", run: d.fetcher.Run, health: d.fetcher.Health},
		{name: "repair", run: d.repair.Run, health: d.repair.Health},
		{name: "status", run: d.status.Run, health: d.status.Health, isVital: true},
		{name: "cluster", run: d.cluster.Run, routes: cluster.Routes(d.cluster), metrics: d.cluster.Metrics()},
		{name: "pinner", run: d.pinner.Run},
		{name: "split", run: d.splitter.Run, routes: split.Routes(d.splitter), health: d.splitter.Health},
		{name: "remnants", run: d.remnants.Run, routes: remnants.Routes(d.remnants)},
		{name: "paths", run: d.paths.Run, health: d.paths.Health},
		{name: "folders", routes: cluster.FolderRoutes(d.folders)},
	}
	return nil
}

// openSplitter creates d.splitter. It stands on d.cluster, which in turn hands large pins to it.
func (d *Daemon) openSplitter(spool *split.Spool) {
	var upload func(context.Context, io.Reader) ipfsclient.Upload
	if _, isKubo := d.node.kubo(); isKubo {
		upload = func(ctx context.Context, data io.Reader) ipfsclient.Upload { return d.tracker.Upload(ctx, data) }
	}
	d.splitter = split.New(d.members, split.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Feed: d.state.Subscribe(), Pins: d.cluster, Status: d.status, Fetcher: d.fetcher, Spool: spool,
		Upload: upload,
	})
	d.cluster.SetSplitter(d.splitter)
}

// openRepair creates d.repair, through which the tracker sees the IPFS node.
func (d *Daemon) openRepair(ctx context.Context, later *laterParts) (err error) {
	cfg := repair.Config{
		Node: d.node, Store: d.store, Log: d.log, Pins: d.timed.Pins, Block: d.fetcher.Replacement,
		Tracker: later, Remote: d.node.Remote,
	}
	if node, ok := d.node.Node.(interface{ DropDamaged(context.Context) error }); ok {
		cfg.DropDamaged = node.DropDamaged
	}

	switch node := d.node.Node.(type) {
	case *ipfsclient.Client:
		cfg.DropReference = node.DropReference
		cfg.TrustsBlocks = true
		cfg.SampleOften = true
	case *ipfsnode.Node:
		cfg.CheckDisk = node.CheckDisk
		cfg.FindsLosses = true
		cfg.BlocksOutside = node.BlocksOutside
	}

	d.repair, err = repair.New(ctx, cfg)
	return err
}

func (d *Daemon) openTracker(ctx context.Context, later *laterParts, spool *split.Spool, lost *lostBatches) error {
	ledger, err := d.openStore(d.opts.Dir.Path("ledger"),
		"The pins on your IPFS node are not lost. If the cluster no longer needs some of them, unpin them yourself")
	if err != nil {
		return err
	}

	reserve := d.cfg.Tracker.Reserve
	if d.node.Remote {
		reserve = 0 // the data is on other machines, which leave space free themselves
	}

	embedded, _ := d.node.Node.(*ipfsnode.Node)
	stale := embedded != nil && embedded.Stale()
	if stale {
		_ = embedded.CheckPins(ctx) // the folder may lack blocks; after an error, the running node checks again
	}

	var sawBatches func(context.Context, []pinset.NodePin) error
	if _, isKubo := d.node.kubo(); isKubo { // other nodes lose their pins together with a directory, or show none of others
		sawBatches = lost.update
	}

	reports := d.members.Reports()
	d.tracker, err = tracker.New(ctx, tracker.Config{
		Self: d.key.ID(), Cluster: string(d.founding.ID()), PinPrefix: pinPrefix(d.key.ID()), Lent: d.settings.lent,
		Reserve: reserve, TrafficLimits: d.settings.trafficLimits, Fetches: cmp.Or(d.cfg.Tracker.Concurrency, d.node.Fetches),
		GracePeriod: func() time.Duration { return cmp.Or(d.cfg.Tracker.Grace, d.state.Authority().Policy().Grace) }, Log: d.log,
		TrashPeriod:    func() time.Duration { return d.state.Authority().Policy().Trash },
		Checks:         d.repair,
		Splits:         later,
		Remnants:       later,
		Keep:           d.keep(),
		Stale:          stale,
		LacksNetwork:   d.networkCheck(),
		FetchEnded:     func(isPinned bool, took time.Duration) { d.metrics.FetchEnded(isPinned, took) }, // d.metrics exists before the tracker runs
		ResyncInterval: time.Minute, RecheckInterval: min(cmp.Or(d.cfg.Tracker.Grace, time.Minute), time.Minute), NodeID: d.cfg.IPFS.ID,
		KeepCopies: d.fetcher.KeepCopies, IsSpooled: spool.HasOwnPart, SawBatches: sawBatches,
		KeepsUnpinned: d.node.KeepsUnpinned, CollectGarbage: d.collectGarbage(), ExplainShortage: d.members.ExplainShortage,
	}, tracker.Deps{
		State: d.state, Feed: d.state.Subscribe(), Views: reports, Node: d.repair, Coverage: reports, Holders: d.fetcher, Absence: d.members, Connector: d.fetcher, Sizes: d.fetcher,
		Ledger: ledger, CaughtUp: d.record.CaughtUp(),
	})
	if err == nil && stale {
		err = embedded.ForgetStale() // the ledger has drawn its conclusions
	}
	if err != nil {
		return err
	}
	if kubo, ok := d.node.kubo(); ok {
		kubo.UseBatches(d.tracker.Batches())
		kubo.CountUploads(func(ctx context.Context, data io.Reader) ipfsclient.Upload { return d.tracker.Upload(ctx, data) })
	}
	return nil
}

// keep returns the setting tracker.keep. A volunteer has founded a cluster without a trash, because
// its data belongs to somebody else's archive.
func (d *Daemon) keep() time.Duration {
	if d.founding.Founder() == d.key.ID() && d.founding.Policy().Trash == 0 {
		return 0
	}
	return d.cfg.Tracker.Keep
}

// openFeatures creates the features, which stand on the core. A new feature needs its
// constructor and one row here.
func (d *Daemon) openFeatures(ctx context.Context) (err error) {
	ms := d.members
	d.follower, err = volunteer.NewFollower(ms, volunteer.FollowerConfig{
		Clock: d.clock, Log: d.clusterLog,
		File: d.dir.Path(volunteerFile), Key: d.key, Headroom: d.fetchHeadroom(), State: d.timed, Pins: d.cluster, Network: d.network, Node: d.node.Node,
		Names: ipfsclient.NamerOf(d.node.Node), Local: d.tracker.Local, Reader: d.fetcher.Reader, ClusterName: d.dir.LocalName,
		Removed: func(ctx context.Context, f history.RemovedFilter) iter.Seq2[history.Removed, error] {
			return d.history.Removed(ctx, f) // which is created below
		},
	})
	if err != nil {
		return err
	}

	d.overview = overview.New(ms, overview.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Feed: d.state.SubscribeUpTo(overview.MaxChanges), Tracker: d.tracker, Status: d.status, Counter: d.status.LastKnown(), Sizes: d.fetcher, Store: d.store,
		Checks: d.findings, Probe: d.probeNode, Observe: d.observe, IsVolunteer: d.follower.IsVolunteer,
	})
	replacer, err := d.openReplacer(ctx)
	if err != nil {
		return err
	}

	log, err := events.New(ctx, ms, events.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		Store: d.store, Pin: d.state.Pin, PinsOf: d.state.PinsOf, Changes: d.cluster.Changes, Totals: d.overview.Totals, Space: d.cluster.Space, Notify: d.settings.notify,
		Problems: d.overview, Desktop: d.opts.Process.Desktop, Program: d.opts.Dir.Program,
		Urgent: func() []health.Finding {
			return slices.Concat(d.rights.Checker.Urgent(), replacer.Health(), d.history.LateHealth())
		},
	})
	if err != nil {
		return err
	}

	d.history, err = history.New(ctx, ms, history.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		State: d.timed, Feed: d.state.SubscribeBatches(batchPause), Store: d.store, Pins: d.cluster, Events: log, Trash: d.tracker, Parts: d.splitter, Totals: d.overview.Totals, Keep: d.keep(),
	})
	if err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "read the stored data about the members")
	}

	auditor := audit.New(ms, audit.Config{
		Clock: d.clock, Log: d.clusterLog,
		Key: d.key, State: d.timed, Blocks: d.fetcher.Blocks(), SplitPins: d.status, OwnNode: d.fetcher.OwnNode, Condition: d.repair.Condition,
	})
	d.links = link.New(ms, link.Config{
		Self: d.self, Clock: d.clock,
		State: d.timed, Network: d.network, Items: d.overview, Capacity: d.cluster.Capacity, Used: d.node.usedCluster, Below: d.node.clustersBelow,
	})
	copyRules := rules.New(ms, rules.Config{
		Clock: d.clock,
		State: d.timed, Feed: d.state.SubscribeBatches(batchPause), Pins: d.cluster,
	})
	d.cluster.OnRead(copyRules.NoteRead)
	registry := volunteer.NewRegistry(volunteer.RegistryConfig{Cluster: d.founding.ID(), Store: d.store, Host: d.network, PinsOf: d.timed.PinsOf, Log: d.log})
	d.publisher = publish.New(ms, publish.Config{
		Clock: d.clock,
		Key:   d.key, Store: d.store, Feed: d.state.SubscribeRecords(), Cluster: d.cluster, Node: d.node, Names: ipfsclient.NamerOf(d.node.Node), Reader: d.fetcher.Reader,
		Contact: d.network.Contact, Volunteers: registry,
	})
	d.sources, err = follow.New(ms, follow.Config{
		Self: d.self, Clock: d.clock, Log: d.clusterLog,
		Dir: d.dir.Path("follows"), DataDir: string(d.opts.Dir.Home()), Reserve: d.cfg.Tracker.Reserve,
		State: d.timed, Feed: d.state.SubscribeRecords(), Pins: d.cluster, Node: d.node.Node,
		Status: d.status.Status, Reported: d.status.ReportedCopies, Answer: status.Answers{Reporter: d.status}.Status, Recover: d.status.Recover, Reader: d.fetcher.Reader, PlanSplit: d.splitter.Plan, Room: d.cluster.Room,
		Batches: d.tracker.Batches(), Work: &d.work, PublishSize: d.fetcher.PublishSize,
		Removed: d.history.Removed, Predecessors: d.rights.NewComputers.Predecessors,
		EndStaleLinks: func(ctx context.Context, key pinset.ItemKey) error { return d.gateway.EndStaleLinks(ctx, key) },

		TightenCollector: d.opts.Process.TightenCollector,
	})
	if err != nil {
		return err
	}

	clusterNode, err := d.openClusterNode()
	if err != nil {
		return err
	}

	addresses := lists.New(ms, lists.Config{
		Clock: d.clock,
		Pins:  d.cluster, Records: d.timed, Aggregator: d.overview, FetchErrors: d.status.FetchErrors, Copies: d.status.LastKnown().Copies, Reader: d.fetcher.Reader, Work: &d.work,
	})
	d.ownPins = &ownPins{node: d.node, state: d.state}
	d.disk = &diskWatch{d: d}
	below := link.NewWatch(d.links)
	taker := takeover.Taker{Tracker: d.tracker, OnKubo: d.onKubo}
	d.components = append(d.components, []component{
		{name: "Kubo's defaults", run: kuboWatch{d}.run, health: kuboWatch{d}.health},
		{name: "shared disk", run: d.disk.run, health: d.disk.health},
		{name: "own pins", run: d.ownPins.run, health: d.ownPins.health},
		{name: "other clusters", health: d.otherClusters},
		{name: "program", health: d.opts.Process.Health},
		{name: "overview", run: d.overview.Run, routes: overview.Routes(d.overview), metrics: d.overview.Metrics()},
		{name: "new computers", run: replacer.Run, routes: rights.ReplacerRoutes(replacer), health: replacer.Health},
		{name: "old computers", run: replacer.Retire},
		{name: "events", run: log.Run, routes: events.Routes(log), health: log.Health},
		{name: "history", run: d.history.Run, routes: history.Routes(d.history), health: d.history.Health},
		{name: "audit", run: auditor.Run, routes: audit.Routes(auditor), health: auditor.Health},
		{name: "plan", routes: plan.Routes(plan.New(ms.Reports(), d.timed, d.cluster))},
		{name: "rules", run: copyRules.Run, routes: rules.Routes(copyRules), health: copyRules.Health},
		{name: "lists", routes: lists.Routes(addresses), health: addresses.Health},
		{name: "publish", run: d.publisher.Run, routes: publish.Routes(d.publisher), health: d.publisher.Health},
		{name: "check-ins", run: registry.Run, routes: volunteer.RegistryRoutes(registry.Copies)},
		clusterNode,
		d.openUnlisted(),
		{name: "take-over", routes: taker.Routes(), health: taker.Health},
		{name: "link", run: below.Run, routes: link.Routes(d.links), health: below.Health},
		{name: "follow", run: d.sources.Run, routes: follow.Routes(d.allSources()), health: d.sources.Health, metrics: d.sources.Metrics(d.follower.Counts)},
		{name: "volunteer", run: d.follower.Run, routes: volunteer.FollowerRoutes(d.follower), health: d.follower.Health},
	}...)
	return nil
}

// volunteerFile is in the directory of a volunteer's cluster; see volunteer.FollowerConfig.
const volunteerFile = "volunteer"

// fetchHeadroom returns the space that a fetch needs at least. Kubo stores a root block before its size is known.
func (d *Daemon) fetchHeadroom() uint64 {
	if _, isKubo := d.node.kubo(); isKubo {
		return pinset.MaxBlock
	}
	return 0
}

func (d *Daemon) allSources() volunteer.AllSources {
	return volunteer.AllSources{Others: d.sources, Follower: d.follower}
}

// observe returns a text that changes when the members, the problems or the pause of this peer change.
func (d *Daemon) observe(ctx context.Context) string {
	var problems []string
	for _, f := range d.findings() {
		problems = append(problems, fmt.Sprint(f.Code, f.Severity))
	}
	slices.Sort(problems)
	return fmt.Sprint(d.cluster.ObservePeers(ctx), problems, d.settings.trafficLimits().Paused.After(time.Now()))
}

// onKubo reports whether the IPFS node is a Kubo, and not a cluster that speaks its API.
func (d *Daemon) onKubo(ctx context.Context) bool {
	kubo, ok := d.node.kubo()
	return ok && !kubo.IsIPFSCluster(ctx)
}

// findings returns the results of the health checks of all components.
func (d *Daemon) findings() (out []health.Finding) {
	for _, p := range d.components {
		if p.health != nil {
			out = append(out, p.health()...)
		}
	}
	return out
}

// faults returns the problems because of which this peer cannot work.
func (d *Daemon) faults() (out []health.Finding) {
	for _, p := range d.components {
		if p.isVital {
			out = append(out, p.health()...)
		}
	}
	return slices.DeleteFunc(out, func(f health.Finding) bool { return f.Severity != health.Error || f.Peer != "" })
}

// probeNode reports an IPFS node that does not answer, unless the tracker already does.
func (d *Daemon) probeNode(ctx context.Context) []health.Finding {
	found := d.fetcher.CheckNode(ctx)
	if len(found) > 0 && len(d.faults()) > 0 {
		return nil
	}
	return found
}

// cannotWrite returns why this peer can store nothing new, or pinset.NoReason.
func (d *Daemon) cannotWrite() pinset.Reason {
	if !d.ready.Load() {
		return pinset.NoReason
	}
	return cmp.Or(d.state.CannotWrite(), d.tracker.CannotWrite())
}
