package daemon

import (
	"context"
	"net"
	"strings"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/cluster/follow"
	"github.com/pinfold/pinfold/gateway"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// gatewayState adds the policy to the replicated state.
type gatewayState struct{ *timedState }

func (s gatewayState) Policy() identity.Policy { return s.Authority().Policy() }

// openGateway creates the HTTP gateway, which also keeps the share links.
func (d *Daemon) openGateway(context.Context) (err error) {
	d.gateway, err = gateway.New(gateway.Config{
		Listen: d.cfg.Gateway.Listen, URL: strings.TrimSuffix(d.cfg.Gateway.URL, "/"), Public: d.cfg.IPFS.Public, HasProxy: d.cfg.API.URL != "",
		State: gatewayState{d.timed}, Members: d.members, Blocks: d.fetcher.Blocks(), Log: d.log,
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
