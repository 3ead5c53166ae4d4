package daemon

import (
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/frontend/pinningapi"
	"github.com/pinfold/pinfold/pinset"
)

// newPinningAPI creates the Pinning Service API, which the listener of the REST API serves.
func (d *Daemon) newPinningAPI() *pinningapi.Service {
	service := pinningapi.New(pinningapi.Config{
		Self: d.self, State: d.timedState, Feed: d.state.SubscribeRecords(), Pins: d.cluster, Pinner: d.pinner, Status: d.reporter, Members: d.members,
		Authorise: d.authorise, NodeAddresses: d.fetcher.NodeAddresses, Log: d.log,
	})
	d.components = append(d.components, component{name: "Pinning Service API", run: service.Run})
	return service
}

// pinningEndpoint returns the URL of the Pinning Service API for a token with the scope psa. It returns
// "" for other tokens, and if the REST API does not listen on TCP.
func (d *Daemon) pinningEndpoint(t api.Token) string {
	if addrs := d.webAddrs(); len(addrs) > 0 && slices.Contains(t.Scopes, string(pinset.ScopePSA)) {
		return addrs[0] + pinningapi.Path
	}
	return ""
}
