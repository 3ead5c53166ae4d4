package daemon

import (
	"context"
	"iter"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/cluster/follow"
	"github.com/pinfold/pinfold/cluster/status"
	"github.com/pinfold/pinfold/gateway"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// gatewayState adds the policy to the replicated state. It hides the parts of split pins that are
// in the trash, because the pins of these parts stay for up to several days.
type gatewayState struct {
	*timedState
	reporter *atomic.Pointer[status.Reporter]
}

func (d *Daemon) gatewayState() gatewayState { return gatewayState{d.timed, &d.reporter} }

func (s gatewayState) isHidden(ctx context.Context, p pinset.Pin) bool {
	if !p.IsPart() {
		return false
	}
	rp := s.reporter.Load()
	return rp == nil || !rp.IsListedPart(ctx, p)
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

func (s gatewayState) HasPlace(id peer.ID) bool { return s.Authority().HasPlace(id) }

// openGateway creates the HTTP gateway, which also keeps the share links.
func (d *Daemon) openGateway(context.Context) (err error) {
	d.gateway, err = gateway.New(gateway.Config{
		Listen: d.cfg.Gateway.Listen, URL: strings.TrimSuffix(d.cfg.Gateway.URL, "/"), Public: d.cfg.IPFS.Public, HasProxy: d.cfg.API.URL != "",
		State: d.gatewayState(), Members: d.members, Blocks: d.fetcher.Blocks(), Log: d.log,
		NoteRead: d.cluster.NoteRead, Newest: d.newestVersion, LocalIP: localIP,
	})
	if err != nil {
		return err
	}
	d.closers = append(d.closers, d.gateway.Close)
	d.parts = append(d.parts, part{name: "gateway", run: d.gateway.Run, routes: gateway.Routes(d.gateway), health: d.gateway.Health})
	return nil
}

// newestVersion returns the newest version of a followed IPNS name, or cid.Undef.
func (d *Daemon) newestVersion(ctx context.Context, name string) (cid.Cid, error) {
	sources, err := d.sources.Sources(ctx)
	for _, s := range sources {
		if s.Kind == follow.KindName && s.Source == name && len(s.Versions) > 0 {
			return s.Versions[0].CID, nil
		}
	}
	return cid.Undef, err
}

func (c Config) validateGateway() error {
	if _, _, err := net.SplitHostPort(c.Gateway.Listen); c.Gateway.Listen != "" && err != nil {
		return pinset.Invalid("gateway.listen %q: want host:port, such as 127.0.0.1:8081", c.Gateway.Listen)
	}
	if _, err := httpserver.ParsePublicURL(c.Gateway.URL); err != nil {
		return pinset.Wrap(pinset.KindInvalid, err, "gateway.url")
	}
	return nil
}
