package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/gossip"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/ask"
	"github.com/pinfold/pinfold/internal/cluster/fetch"
	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
	"github.com/pinfold/pinfold/internal/cluster/fetch/uplink"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/item"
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
	"github.com/pinfold/pinfold/internal/features/items"
	"github.com/pinfold/pinfold/internal/features/link"
	"github.com/pinfold/pinfold/internal/features/lists"
	"github.com/pinfold/pinfold/internal/features/plan"
	"github.com/pinfold/pinfold/internal/features/privacy"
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
// optional. A peer has no loop that is not the run of a component.
type component struct {
	name    string
	run     func(context.Context) error
	routes  []api.Route
	health  func() []health.Finding
	metrics []metrics.Metric
	isVital bool // whether the peer cannot work while health returns an error of its own
}

// checkNames returns an error if two components have the same name.
func checkNames(components []component) error {
	seen := map[string]bool{}
	for _, c := range components {
		if seen[c.name] {
			return pinset.Errorf(pinset.KindInternal, "two components are called %q", c.name)
		}
		seen[c.name] = true
	}
	return nil
}

// openNetwork connects this peer to the other members.
func openNetwork(ctx context.Context, below *stateLayer) (_ *networkLayer, err error) {
	l := &networkLayer{stateLayer: below}
	if l.store, err = l.openStore(l.clusterDir.Path("members"), "The other members then send their status reports again"); err != nil {
		return nil, err
	}
	reports, err := members.OpenReports(ctx, l.store, l.key, l.timedState, l.log)
	if err != nil {
		return nil, err
	}

	cfg := l.opts.network(l.cfg, l.key, l.publicNodes)
	mux := new(ask.Mux)
	configured := cfg.Listen
	if cfg.NewHost == nil {
		cfg.Listen = l.clusterDir.LastPorts(configured)
	}

	cfg.Founding = l.founding
	cfg.RendezvousKeys = l.rendezvousKeys
	cfg.Bootstrap = l.clusterDir.KnownPeers()
	cfg.Stewards = l.stewards
	cfg.Secret = l.cfg.SharedSecret()
	cfg.Hosts = l.cfg.Hosts()
	cfg.Relayed = l.late.relayed
	cfg.Ticket, _ = os.ReadFile(l.clusterDir.Path(datadir.TicketFile)) // a founder has none
	if cfg.Record, err = l.joinRecord(); err != nil {
		return nil, err
	}
	if l.network, err = gossip.New(cfg, gossip.Deps{
		Blocks: l.state, Summary: l.state.Summary, Authority: l.state.Authority, Commit: l.timedState.Commit,
		StatusReports: reports, Answerer: mux, Epochs: l.state, NodeAddrs: l.node.addrs,
		Refused:      isSendersFault,
		CannotWrite:  l.late.cannotWrite,
		CheckPinset:  l.state.CheckPinset,
		SecretInvite: l.late.secretInvite,
		CatchUps:     l.catchUps,
		StoredMark:   func(id peer.ID) uint64 { return l.members.HighWaterMark(id) }, // nothing is heard before Run
	}); err != nil {
		return nil, err
	}

	l.closers = append(l.closers, l.network.Close)
	if err := l.clusterDir.SavePorts(configured, l.network.Listening()); err != nil {
		l.log.Warn("cannot save the ports for the next start", "err", err)
	}

	l.members, err = members.New(ctx, members.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Network: l.network, Mux: mux, Record: l.record, Reports: reports, Store: l.store,
		OnlineTimeout: 3 * l.cfg.Network.Heartbeat, Outage: l.cfg.Tracker.Outage,
		IsLinked: l.node.Remote, ContainerIP: config.ContainerIP(), ListsHosts: l.cfg.ListsHosts(), CannotWrite: l.late.cannotWrite,
	})
	if err != nil {
		return nil, err
	}

	l.rights, err = rights.New(ctx, l.members, rights.Config{
		Key: l.key, Clock: l.clock, Log: l.clusterLog,
		RendezvousKeys: l.rendezvousKeys, State: l.timedState, Network: l.network, Record: l.record, Store: l.store,
		Secret: cfg.Secret, FoundedBySecret: l.clusterDir.Has(foundedBySecretFile), KeySeed: l.cfg.Seed(), Keep: l.cfg.Tracker.Keep,
		ListedPeers: l.network.ListedPeers, PublicNodes: l.network.InviteNodes, OnlyOn: l.late.onlyOn,
		KeyLoss: func(ctx context.Context, leavers []peer.ID) string {
			return privacy.KeyLoss(ctx, l.timedState, leavers)
		},
	})
	if err != nil {
		return nil, err
	}

	l.late.secret = l.rights.Secret
	return l, nil
}

// isSendersFault reports whether an error of Receive shows that a delta is invalid. An honest
// member can send deltas that are too old or too new, or that a former member has made.
func isSendersFault(err error) bool {
	return errors.Is(err, crdtstate.ErrRefused) && !errors.Is(err, crdtstate.ErrNotMember)
}

// openCore creates the components that pin, fetch and count copies.
func openCore(ctx context.Context, below *networkLayer) (_ *coreLayer, err error) {
	l := &coreLayer{networkLayer: below}
	ms := l.members
	spool, err := split.OpenSpool(l.clusterDir.Path("spool"), l.cfg.Tracker.Reserve)
	if err != nil {
		return nil, err
	}

	var sendLimits lines.Limits
	sendLimits.All, sendLimits.Strangers = l.node.sendLimits()
	l.fetcher = fetch.New(ms, fetch.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Node: l.node, Network: l.network, Store: l.store, SendRate: l.cfg.IPFS.SendRate, FetchRate: l.cfg.IPFS.FetchRate,
		Local:     uplink.LocalConfig{Open: l.servesStrangers, Offers: l.late.isOffered, Spool: spool.Get, InMemory: spool.InMemory, Repairs: l.late, Holds: l.late.holds},
		SplitPins: &l.late.reporter, SendLimits: sendLimits, Newcomers: l.rights.Newcomers.All,
		Room: l.late.room, Job: l.late.job, Yields: l.settings.yields, WasUploaded: l.late.wasUploaded,
	})

	if err := l.openRepair(ctx); err != nil {
		return nil, err
	}
	lost := newLostBatches(l.opts.Dir, l.key.FirstID(), l.store)
	if err := l.openTracker(ctx, spool, lost); err != nil {
		return nil, err
	}

	l.reporter = status.New(ms, status.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.Subscribe(), Tracker: l.tracker, Network: l.network, Nodes: l.fetcher, Repairs: l.repair.Repairs, Block: l.fetcher.Blocks().Get,
		FormerPins: l.late.formerPins,
	})
	l.pinnedBlocks = gateway.NewPinnedBlocks(gateway.PinnedConfig{State: l.gatewayState(), Node: l.node, Store: l.store, Public: l.servesStrangers, Log: l.log})

	l.items = item.New(item.Config{
		Key: l.key, FormerKeys: l.opts.Dir.FormerKeys(l.key), Keyring: l.readingKeys.Ring, Clock: l.clock,
		SentDir: l.opts.Dir.Path("sent"), CarriedDir: l.clusterDir.Path("carried"), FollowerFile: l.clusterDir.Path(followsDir, "withdrawals"),
		State: l.timedState, Reader: l.fetcher.Reader, HighestRemoved: l.late.highestRemoved, Source: l.late.source,
	})

	announce, announcer := l.openAnnouncer()
	core := cluster.Config{
		Clock: l.clock, Log: l.clusterLog, TempDir: l.clusterDir.Path(), Known: PrivatePaths(l.opts.Dir).Known,
		Items: l.items, Splitter: &l.late.splitter, Paths: &l.late.paths, Carrier: &l.late.carrier, Privacy: &l.late.privacy,
		Key: l.key, Version: l.opts.Version, State: l.timedState, Node: l.repair, Network: l.network, Tracker: l.tracker, Fetcher: l.fetcher, Exchange: l.node.exchanged, Readers: l.readers, MembersOnly: l.membersOnly,
		Status: l.reporter.Status, Settings: l.node.Node, HasUpload: l.node.hasUpload, Announce: announce, OldPeer: takeover.Taker{OnKubo: l.onKubo}.OldPeer,
	}
	l.cluster = cluster.New(ms, core)
	l.openSplitter(spool)
	l.remnants = remnants.New(ms, remnants.Config{
		Self: l.self, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.SubscribeBatches(batchPause), Tracker: l.tracker, Node: l.node, Copies: l.reporter.ReportedCopies, Block: l.fetcher.Blocks().Get,
		Replaces: l.reporter.Replaces, GapsInParts: l.splitter.Gaps,
	})
	l.paths = paths.New(ms, paths.Config{
		Self: l.self, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.Subscribe(), Pins: l.cluster, Status: l.reporter, Tracker: l.tracker,
		Block: l.fetcher.Blocks().Get, LocalBlock: l.fetcher.Blocks().Local, RemovedSplit: l.splitter.Removed,
	})
	l.folders = folders.New(ms, l.cluster, core)
	l.pinner = pinner.New(pinner.Config{Self: l.self, Cluster: l.cluster, Status: l.reporter, Tracker: l.tracker, Now: l.clock.Now})

	l.late.bindCore(l)

	r := l.rights
	jobs := rights.Handlers{Roles: restoringRoles{r.Roles, l}, Stewardship: r.Stewardship, Inviter: r.Inviter, Secret: r.Secret, Drainer: r.Drainer, Newcomers: r.Newcomers}
	changes, duties := l.state.SubscribeRecords(), l.state.SubscribeRecords()
	l.components = []component{
		{name: "state", health: l.state.Health, isVital: true},
		{name: "network", run: l.network.Run, health: l.network.Health, isVital: true},
		{name: "announcements", run: l.announce},
		{name: "catch-ups", run: l.catchUps.Run},
		{name: "address book", run: l.saveAddresses},
		{name: "public nodes", run: l.askKuboForNodes},
		{name: "leaving", run: l.leave},
		{name: "testnet", run: l.runControl},
		{name: "tracker", run: l.tracker.Run, health: l.tracker.Health, isVital: true},
		{name: "IPFS node", run: l.node.run, health: l.node.health},
		{name: "blocks for strangers", run: func(ctx context.Context) error { return l.pinnedBlocks.Run(ctx, l.tracker) }, health: l.checkAnnouncements},
		announcer,
		{name: "wrappers", health: l.cluster.WrapperHealth},
		{name: "lost batches", health: lost.health},
		{name: "settings", health: l.settings.Health},
		{name: "key", health: l.checkSteward},
		{name: "key seed", health: l.checkKeySeed},
		{name: "return", run: func(ctx context.Context) error { return l.timedState.returning.Run(ctx, l.network) }, health: l.timedState.returning.Health},
		{name: "member record", run: func(ctx context.Context) error { return l.record.Run(ctx, changes, l.network.Peers) }},
		{name: "members", run: ms.Run, routes: members.Routes(ms), health: ms.Health, metrics: ms.Metrics()},
		{name: "rights", run: func(ctx context.Context) error { return l.rights.Duties.Run(ctx, duties) }, routes: jobs.Routes(), health: l.rights.Checker.Health},
		{name: "fetch", run: l.fetcher.Run, health: l.fetcher.Health},
		{name: "repair", run: l.repair.Run, health: l.repair.Health},
		{name: "status", run: l.reporter.Run, health: l.reporter.Health, isVital: true},
		{name: "cluster", run: l.cluster.Run, routes: cluster.Routes(l.cluster), metrics: l.cluster.Metrics()},
		{name: "watch", routes: cluster.WatchRoutes(l.timedState, func() cluster.Feed { return l.state.Subscribe() })},
		{name: "split", run: l.splitter.Run, routes: split.Routes(l.splitter), health: l.splitter.Health},
		{name: "remnants", run: l.remnants.Run, routes: remnants.Routes(l.remnants)},
		{name: "paths", run: l.paths.Run, health: l.paths.Health},
		{name: "folders", run: func(ctx context.Context) error {
			return l.folders.MergeAdditions(ctx, l.state.SubscribeBatches(batchPause))
		}, routes: l.folders.Routes()},
		{name: "withdrawals", run: func(ctx context.Context) error {
			return l.folders.KeepClear(ctx, l.state.SubscribeBatches(batchPause))
		}, health: l.folders.Health},
	}
	return l, nil
}

func (l *coreLayer) openSplitter(spool *split.Spool) {
	var upload func(context.Context, io.Reader) ipfsclient.Upload
	if _, isKubo := l.node.kubo(); isKubo {
		upload = func(ctx context.Context, data io.Reader) ipfsclient.Upload { return l.tracker.Upload(ctx, data) }
	}
	l.splitter = split.New(l.members, split.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.Subscribe(), Pins: l.cluster, Status: l.reporter, Fetcher: l.fetcher, Spool: spool,
		Upload: upload,
	})
}

// openRepair creates the component through which the tracker sees the IPFS node.
func (l *coreLayer) openRepair(ctx context.Context) (err error) {
	cfg := repair.Config{
		Node: l.node, Store: l.store, Log: l.log, Pins: l.timedState.Pins, Block: l.fetcher.Replacement,
		Tracker: &l.late.parts, Remote: l.node.Remote,
	}
	if node, ok := l.node.Node.(interface{ DropDamaged(context.Context) error }); ok {
		cfg.DropDamaged = node.DropDamaged
	}

	switch node := l.node.Node.(type) {
	case *ipfsclient.Client:
		cfg.DropReference = node.DropReference
		cfg.TrustsBlocks = true
		cfg.SampleOften = true
	case *ipfsnode.Node:
		if node.Stale() || node.MayLackBlocks() {
			_ = node.CheckPins(ctx) // after an error, the running node checks again
		}
		cfg.CheckDisk = node.CheckDisk
		cfg.FindsLosses = true
		cfg.BlocksOutside = node.BlocksOutside
	}

	l.repair, err = repair.New(ctx, cfg)
	return err
}

func (l *coreLayer) openTracker(ctx context.Context, spool *split.Spool, lost *lostBatches) error {
	ledger, err := l.openStore(l.opts.Dir.Path("ledger"),
		"The pins on your IPFS node are not lost. If the cluster no longer needs some of them, unpin them yourself")
	if err != nil {
		return err
	}

	reserve := l.cfg.Tracker.Reserve
	if l.node.Remote {
		reserve = 0 // the data is on other machines, which leave space free themselves
	}

	embedded, _ := l.node.Node.(*ipfsnode.Node)
	stale := embedded != nil && embedded.Stale()

	var eraser tracker.Eraser
	if embedded != nil {
		eraser = embedded
	}

	var sawBatches func(context.Context, []pinset.NodePin) error
	var mayNotSync tracker.Kubo
	if kubo, isKubo := l.node.kubo(); isKubo {
		sawBatches = lost.update // other nodes lose their pins together with a directory, or show none of others
		mayNotSync = kubo
	}

	reports := l.members.Reports()
	l.tracker, err = tracker.New(ctx, tracker.Config{
		Self: l.self, Cluster: string(l.founding.ID()), PinPrefix: pinPrefix(l.key.FirstID()), Lent: l.settings.lent,
		Reserve: reserve, TrafficLimits: l.settings.trafficLimits, Fetches: cmp.Or(l.cfg.Tracker.Concurrency, l.node.Fetches),
		GracePeriod: func() time.Duration { return cmp.Or(l.cfg.Tracker.Grace, l.state.Authority().Policy().Grace) }, Log: l.log,
		TrashPeriod:    func() time.Duration { return l.state.Authority().Policy().Trash },
		AreOneMember:   l.members.AreOneMember,
		Checks:         l.repair,
		Splits:         &l.late.parts,
		Remnants:       &l.late.parts,
		Eraser:         eraser,
		Kubo:           mayNotSync,
		IsIntact:       l.repair.IsIntact,
		Keep:           l.keep(),
		Stale:          stale,
		Dedicated:      l.cfg.IPFS.Dedicated && !l.node.BuiltIn && !l.node.Remote,
		TrashKeepers:   l.late.trashKeepers,
		NameRequest:    l.late.nameRequest,
		LacksNetwork:   l.networkCheck(),
		FetchEnded:     l.late.fetchEnded,
		CatchUps:       l.catchUps,
		ResyncInterval: time.Minute, RecheckInterval: min(cmp.Or(l.cfg.Tracker.Grace, time.Minute), time.Minute), NodeID: l.cfg.IPFS.ID,
		Members: l.fetcher, KeepCopies: l.fetcher.KeepCopies, IsSpooled: spool.HasOwnPart, SawBatches: sawBatches,
		KeepsUnpinned: l.node.KeepsUnpinned, CollectGarbage: l.collectGarbage(), ExplainShortage: l.members.ExplainShortage,
	}, tracker.Deps{
		State: l.state, Feed: l.state.Subscribe(), Views: reports, Node: l.repair, Coverage: reports, Holders: l.fetcher, Absence: l.members, Connector: l.fetcher, Sizes: l.fetcher,
		Ledger: ledger, CaughtUp: l.record.CaughtUp(),
	})
	if err == nil && stale {
		err = embedded.ForgetStale() // the ledger has drawn its conclusions
	}
	if err != nil {
		return err
	}
	if kubo, ok := l.node.kubo(); ok {
		kubo.UseBatches(l.tracker.Batches())
		kubo.CountUploads(func(ctx context.Context, data io.Reader) ipfsclient.Upload { return l.tracker.Upload(ctx, data) })
	}
	return nil
}

// keep returns the setting tracker.keep. A volunteer has founded a cluster without a trash, because
// its data belongs to somebody else's archive.
func (l *stateLayer) keep() time.Duration {
	if l.founding.Founder() == l.self && l.founding.Policy().Trash == 0 {
		return 0
	}
	return l.cfg.Tracker.Keep
}

// openFeatures creates the features, which stand on the core. A new feature needs its
// constructor and one row here.
func openFeatures(ctx context.Context, below *coreLayer) (_ *featureLayer, err error) {
	l := &featureLayer{coreLayer: below}
	ms := l.members
	l.volunteer, err = volunteer.NewFollower(ms, volunteer.FollowerConfig{
		Clock: l.clock, Log: l.clusterLog,
		File: l.clusterDir.Path(volunteerFile), Key: l.key, Headroom: l.fetchHeadroom(), State: l.timedState, Pins: l.cluster, Network: l.network, Node: l.node.Node,
		Names: ipfsclient.NamerOf(l.node.Node), Local: l.tracker.Local, Reader: l.fetcher.Reader, ClusterName: l.clusterDir.LocalName,
		Removed: l.late.removed,
	})
	if err != nil {
		return nil, err
	}

	l.aggregator = overview.New(ms, overview.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.SubscribeUpTo(overview.MaxChanges), Tracker: l.tracker, Status: l.reporter, Counter: l.reporter.LastKnown(), Sizes: l.fetcher, Store: l.store,
		Checks: l.findings, Probe: l.probeNode, Observe: l.observe, IsVolunteer: l.volunteer.IsVolunteer, CatchUps: l.catchUps,
	})
	replacer, err := l.openReplacer(ctx)
	if err != nil {
		return nil, err
	}

	log, err := events.New(ctx, ms, events.Config{
		HasItems: func() bool { return l.state.Summary().Count > 0 },
		Self:     l.self, Clock: l.clock, Log: l.clusterLog,
		Store: l.store, Pins: l.state, Pin: l.state.Pin, PinsOf: l.state.PinsOf, Changes: l.late.changes, Totals: l.aggregator.Totals, Space: l.cluster.Space, Notify: l.settings.notify,
		Problems: l.aggregator, Desktop: l.opts.Process.Desktop, Program: l.opts.Dir.Program,
		Urgent: func() []health.Finding {
			return slices.Concat(l.rights.Checker.Urgent(), replacer.Health(), l.late.lateChanges())
		},
	})
	if err != nil {
		return nil, err
	}

	l.history, err = history.New(ctx, ms, history.Config{
		Self: l.self, Clock: l.clock, Log: l.clusterLog,
		State: l.timedState, Feed: l.state.SubscribeBatches(batchPause), Store: l.store, Items: l.items, Pins: l.cluster, Events: log, Trash: l.tracker, Parts: l.splitter, Totals: l.aggregator.Totals, Keep: l.keep(),
		ForRestore: l.folders.ForRestore,
	})
	if err != nil {
		return nil, pinset.Wrap(pinset.KindUnavailable, err, "read the stored data about the members")
	}
	l.late.history = l.history
	l.late.removals.Store(l.history)

	auditor := audit.New(ms, audit.Config{
		Clock: l.clock, Log: l.clusterLog,
		Key: l.key, State: l.timedState, Blocks: l.fetcher.Blocks(), SplitPins: l.reporter, OwnNode: l.fetcher.OwnNode, Condition: l.repair.Condition,
	})
	l.linker = link.New(ms, link.Config{
		Self: l.self, Clock: l.clock,
		State: l.timedState, Network: l.network, Items: l.aggregator, Capacity: l.cluster.Capacity, Used: l.node.usedCluster, Below: l.node.clustersBelow,
	})
	copyRules := rules.New(ms, rules.Config{
		Clock: l.clock,
		State: l.timedState, Feed: l.state.SubscribeBatches(batchPause), Pins: l.cluster,
	})
	l.cluster.OnRead(copyRules.NoteRead)
	registry := volunteer.NewRegistry(volunteer.RegistryConfig{Cluster: l.founding.ID(), Store: l.store, Host: l.network, PinsOf: l.timedState.PinsOf, Log: l.log})
	l.publisher = publish.New(ms, publish.Config{
		Clock: l.clock,
		Key:   l.key, Store: l.store, Feed: l.state.SubscribeRecords(), Cluster: l.cluster, Node: l.node, Names: ipfsclient.NamerOf(l.node.Node), Reader: l.fetcher.Reader,
		Contact: l.network.Contact, Volunteers: registry,
	})
	l.privacy, err = privacy.New(ms, privacy.Config{
		Clock: l.clock, Log: l.clusterLog, ClusterName: l.founding.Name(), Feed: l.state.SubscribeRecords(),
		PinFeed: l.state.SubscribeBatches(batchPause), Block: l.fetcher.Blocks().Get,
		Keys: l.readingKeys, Paths: PrivatePaths(l.opts.Dir), State: l.timedState, Cluster: l.cluster, Items: l.items,
		ChangeRecord: l.record.Change, Predecessors: l.rights.NewComputers.Predecessors,
		IsSafe: func(ctx context.Context, k cid.Cid) bool {
			s, err := status.Answers{Reporter: l.reporter}.Status(ctx, k, false)
			return err == nil && s.State == pinset.StateSafe
		},
		Follows:   func(c privacy.Choices) bool { return l.follower.Follows(c) },
		Overruled: func(c privacy.Choices) error { return l.follower.Overruled(c) },
	})
	if err != nil {
		return nil, err
	}
	l.late.privacy.Privacy = l.privacy
	l.follower, err = follow.New(ms, follow.Config{
		Privacy: l.privacy,
		Self:    l.self, Clock: l.clock, Log: l.clusterLog,
		Dir: l.clusterDir.Path(followsDir), DataDir: string(l.opts.Dir.Home()), Reserve: l.cfg.Tracker.Reserve,
		State: l.timedState, Feed: l.state.SubscribeRecords(), Items: l.items, Pins: l.cluster, Folders: l.folders, Node: l.node.Node, PinOf: l.tracker.PinOf,
		Status: l.reporter.Status, Reported: l.reporter.ReportedCopies, Answer: status.Answers{Reporter: l.reporter}.Status, Recover: l.reporter.Recover, Reader: l.fetcher.Reader, PlanSplit: l.splitter.Plan, Room: l.cluster.Room,
		Batches: l.tracker.Batches(), Work: &l.progressBoard, PublishSize: l.fetcher.PublishSize,
		StrangersRead: func() bool { return !l.membersOnly() },
		Removed:       l.history.Removed, Predecessors: l.rights.NewComputers.Predecessors,
		EndStaleLinks: l.late.endStaleLinks, HasLatestLink: l.late.hasLatestLink, LocalKubo: l.localKubo, CheckUpload: l.checkUpload,

		TightenCollector: l.opts.Process.TightenCollector,
	})
	if err != nil {
		return nil, err
	}

	l.late.follower = l.follower
	l.late.items = items.New(ms, items.Config{
		Self: l.self, Clock: l.clock,
		State: l.timedState, Items: l.items, Privacy: l.privacy, Cluster: l.cluster, Folders: l.folders, Fetcher: l.fetcher, History: l.history, Overview: l.aggregator.Overview, LinksNeeding: l.late.linksNeeding,
		Sources: l.follower, Status: l.reporter.Status, Answer: status.Answers{Reporter: l.reporter}.Status, MembersOnly: l.membersOnly, CheckPinset: l.state.CheckPinset, LinksShowing: l.late.linksShowing,
	})

	clusterNode, err := l.openClusterNode()
	if err != nil {
		return nil, err
	}

	addresses := lists.New(ms, lists.Config{
		Clock: l.clock,
		Pins:  l.cluster, Records: l.timedState, Aggregator: l.aggregator, FetchErrors: l.reporter.FetchErrors, Copies: l.reporter.LastKnown().Copies, Reader: l.fetcher.Reader, Work: &l.progressBoard,
	})
	l.ownPins = &ownPins{node: l.node, state: l.state}
	l.diskWatch = &diskWatch{base: l.base}
	linkWatch := link.NewWatch(l.linker)
	taker := takeover.Taker{Tracker: l.tracker, OnKubo: l.onKubo}
	l.components = append(l.components, []component{
		{name: "Kubo's defaults", run: kuboWatch{l.networkLayer}.run, health: kuboWatch{l.networkLayer}.health},
		{name: "shared disk", run: l.diskWatch.run, health: l.diskWatch.health},
		{name: "own pins", run: l.ownPins.run, health: l.ownPins.health},
		{name: "other clusters", health: l.otherClusters},
		{name: "program", health: l.opts.Process.Health},
		{name: "overview", run: l.aggregator.Run, routes: overview.Routes(l.aggregator), metrics: l.aggregator.Metrics()},
		{name: "new computers", run: replacer.Run, routes: rights.ReplacerRoutes(replacer), health: replacer.Health},
		{name: "old computers", run: replacer.Retire},
		{name: "events", run: log.Run, routes: events.Routes(log), health: log.Health},
		{name: "history", run: l.history.Run, routes: history.Routes(l.history), health: l.history.Health},
		{name: "items", routes: l.late.items.Routes()},
		{name: "privacy", run: l.privacy.RunChoices, routes: l.privacy.Routes(), health: l.privacy.Health},
		{name: "plain copies", run: l.privacy.RunCopies},
		{name: "private pins", run: l.privacy.RunMarks},
		{name: "audit", run: auditor.Run, routes: audit.Routes(auditor), health: auditor.Health},
		{name: "plan", routes: plan.Routes(plan.New(ms.Reports(), l.timedState, l.cluster, l.rights.Roles))},
		{name: "rules", run: copyRules.Run, routes: rules.Routes(copyRules), health: copyRules.Health},
		{name: "lists", routes: lists.Routes(addresses), health: addresses.Health},
		{name: "publish", run: l.publisher.Run, routes: publish.Routes(l.publisher), health: l.publisher.Health},
		{name: "check-ins", run: registry.Run, routes: volunteer.RegistryRoutes(registry.Copies)},
		clusterNode,
		l.openUnlisted(),
		{name: "take-over", routes: taker.Routes(), health: taker.Health},
		{name: "link", run: linkWatch.Run, routes: link.Routes(l.linker), health: linkWatch.Health},
		{name: "follow", run: l.follower.Run, routes: append(append(follow.Routes(l.allSources()), l.follower.InboxRoutes()...), l.follower.PatternRoute()), health: l.follower.Health, metrics: l.follower.Metrics(l.volunteer.Counts)},
		{name: "volunteer", run: l.volunteer.Run, routes: volunteer.FollowerRoutes(l.volunteer), health: l.volunteer.Health},
	}...)
	return l, nil
}

// volunteerFile is in the directory of a volunteer's cluster; see volunteer.FollowerConfig.
const volunteerFile = "volunteer"

// fetchHeadroom returns the space that a fetch needs at least. Kubo stores a root block before its size is known.
func (l *nodeLayer) fetchHeadroom() uint64 {
	if _, isKubo := l.node.kubo(); isKubo {
		return pinset.MaxBlock
	}
	return 0
}

func (l *featureLayer) allSources() volunteer.AllSources {
	return volunteer.AllSources{Others: l.follower, Follower: l.volunteer}
}

// observe returns a text that changes when the members, the problems or the pause of this peer change.
func (l *coreLayer) observe(ctx context.Context) string {
	var problems []string
	for _, f := range l.findings() {
		problems = append(problems, fmt.Sprint(f.Code, f.Severity))
	}
	slices.Sort(problems)
	return fmt.Sprint(l.cluster.ObservePeers(ctx), problems, l.settings.trafficLimits().Paused.After(time.Now()))
}

// onKubo reports whether the IPFS node is a Kubo, and not a cluster that speaks its API.
func (l *nodeLayer) onKubo(ctx context.Context) bool {
	kubo, ok := l.node.kubo()
	return ok && !kubo.IsIPFSCluster(ctx)
}
