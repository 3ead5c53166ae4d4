package daemon

import (
	"context"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster/status"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/frontend/gateway"
	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/pinset"
)

// gatewayState adds the policy to the replicated state. It hides the parts of split pins that are
// in the trash, and their remnants, because the pins of these parts stay for up to several days.
type gatewayState struct {
	*timedState
	reporter *status.Reporter
}

func (l *coreLayer) gatewayState() gatewayState { return gatewayState{l.timedState, l.reporter} }

func (s gatewayState) isHidden(ctx context.Context, p pinset.Pin) bool {
	if p.IsRemnant() {
		parents, err := s.timedState.PinsOf(ctx, p.ParentCID())
		i := slices.IndexFunc(parents, func(parent pinset.Pin) bool { return parent.IsParentOf(p) })
		if err != nil || i < 0 {
			return true
		}
		p = parents[i]
	}
	return p.IsPart() && !s.reporter.IsListedPart(ctx, p)
}

func (s gatewayState) PinsOf(ctx context.Context, c cid.Cid) ([]pinset.Pin, error) {
	pins, err := s.timedState.PinsOf(ctx, c)
	return slices.DeleteFunc(slices.Clone(pins), func(p pinset.Pin) bool { return s.isHidden(ctx, p) }), err
}

func (s gatewayState) Pins(ctx context.Context, after string) iter.Seq2[pinset.Pin, error] {
	return func(yield func(pinset.Pin, error) bool) {
		for p, err := range s.timedState.Pins(ctx, after) {
			if !s.isHidden(ctx, p) && !yield(p, err) {
				return
			}
		}
	}
}

func (s gatewayState) Policy() identity.Policy { return s.Authority().Policy() }

func (s gatewayState) IsEntitled(id peer.ID) bool { return s.Authority().IsEntitled(id) }

func (s gatewayState) OldGateways() (names []string) {
	for _, m := range s.Authority().Members() {
		if !m.ServesShareKeys() {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return names
}

// openGateway creates the HTTP gateway, which also keeps the share links.
func (d *Daemon) openGateway(context.Context) (err error) {
	d.gateway, err = gateway.New(gateway.Config{
		Listen: d.cfg.Gateway.Listen, URL: strings.TrimSuffix(d.cfg.Gateway.URL, "/"), Public: d.cfg.IPFS.Public, HasProxy: d.cfg.API.URL != "",
		Self: d.self, Clock: d.clock, State: d.gatewayState(), Members: d.members, Blocks: d.fetcher.Blocks(), Log: d.log,
		IsLeaf:   d.node.IsLeaf,
		IsPublic: func(ctx context.Context, k cid.Cid) bool { return d.servesStrangers(ctx) && d.pinnedBlocks.Has(ctx, k) },
		NoteRead: d.cluster.NoteRead, Newest: d.newestVersion, NewestClear: d.folders.NewestClear, WithdrawnIn: d.folders.WithdrawnIn, LocalIP: d.cfg.LocalIP, InContainer: d.cfg.LacksLocalIP(), SharePort: d.sharePortConfig(),
		HiddenPorts: config.HasOwnContainer() && config.ContainerIP() != "", Local: d.opts.Gateway,
	})
	if err != nil {
		return err
	}

	d.late.gateway = d.gateway
	d.folders.SetLinks(d.gateway)
	d.closers = append(d.closers, d.gateway.Close)
	d.components = append(d.components, component{name: "gateway", run: d.gateway.Run, routes: gateway.Routes(d.gateway), health: d.gateway.Health})
	d.components = append(d.components, component{name: "share port", run: d.gateway.RunSharePort, health: d.gateway.SharePortHealth})
	return nil
}

// firstSharePort is the first port to try for share.listen.
const firstSharePort = 8082

func (b *base) sharePortConfig() gateway.SharePortConfig {
	cfg := gateway.SharePortConfig{Listen: b.cfg.Share.Listen, IsClosed: b.cfg.Share.Closed, Save: b.settings.setShareListen}
	cfg.FreeAddress = func() string { return b.opts.Dir.FreeAddress(firstSharePort) }
	if b.cfg.Network.PortMap {
		cfg.Forward = portmap.Forward
	}
	return cfg
}

// setShareListen saves share.listen, which is not a live setting because it opens a port.
func (o *liveSettings) setShareListen(addr string) error {
	if addr == "" || o.config().Share.Closed {
		if err := o.saveOption("share.closed", strconv.FormatBool(addr == "")); err != nil {
			return err
		}
	}
	return o.saveOption("share.listen", addr)
}

// newestVersion returns the newest version of a followed IPNS name or of the published list, or cid.Undef.
func (l *featureLayer) newestVersion(ctx context.Context, name string) (cid.Cid, error) {
	if list, err := l.publisher.Newest(ctx, name); err != nil || list.Defined() {
		return list, err
	}

	sources, err := l.follower.Sources(ctx)
	for _, s := range sources {
		if s.Kind == follow.KindName && s.Source == name && len(s.Versions) > 0 {
			return s.Versions[0].CID, nil
		}
	}
	return cid.Undef, err
}
