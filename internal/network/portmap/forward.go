package portmap

import (
	"context"
	"net/netip"
	"time"
)

// Forwarding is what the router has answered when it was asked to forward a port.
type Forwarding struct {
	HasRouter bool           // whether a router takes such requests
	Outside   netip.AddrPort // the router's address and port; not valid if it has refused
}

// Forward makes the router forward a TCP port to this computer until ctx ends. It calls report
// after each attempt. The address outside is private if the router is behind another one.
func Forward(ctx context.Context, number uint16, report func(Forwarding)) {
	forward(ctx, port{"tcp", number}, findRouter, report)
}

func forward(ctx context.Context, p port, find func(context.Context) router, report func(Forwarding)) {
	var r router
	var public uint16 // the port that the router has forwarded last
	for ctx.Err() == nil {
		wait := renewInterval
		if r == nil {
			r = find(ctx)
		}

		var f Forwarding
		if r == nil {
			wait = searchInterval
		} else {
			f = askRouter(ctx, r, p, public)
		}
		if f.Outside.IsValid() {
			public = f.Outside.Port()
		}
		if !f.HasRouter && ctx.Err() == nil {
			r = nil // search for a router again, because this one does not answer
		}

		report(f)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}

	if r != nil && public != 0 {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		r.close(ctx, p, public)
	}
}

// askRouter requests the public port of the last time, or else the first one that is free. It
// always tries the same ports, so that links still work after a restart.
func askRouter(ctx context.Context, r router, p port, last uint16) Forwarding {
	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	ip, err := r.publicIP(ctx)
	if err != nil || ip.IsUnspecified() {
		return Forwarding{}
	}

	for _, wanted := range []uint16{last, p.number, p.number + 10_000, p.number + 20_000, p.number + 30_000} {
		if wanted == 0 {
			continue
		}
		if public, err := r.open(ctx, p, wanted); err == nil {
			return Forwarding{HasRouter: true, Outside: netip.AddrPortFrom(ip, public)}
		}
	}
	return Forwarding{HasRouter: true}
}
