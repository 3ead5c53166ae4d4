package portmap

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/huin/goupnp"
	"github.com/huin/goupnp/dcps/internetgateway2"
	natpmp "github.com/jackpal/go-nat-pmp"
	"github.com/libp2p/go-netroute"
)

// router asks the router of the local network to forward ports.
type router interface {
	publicIP(ctx context.Context) (netip.Addr, error)
	// open makes the router forward a public port to p for one lease. The router may choose
	// another public port than the requested one, so open returns the chosen port.
	open(ctx context.Context, p port, public uint16) (uint16, error)
	close(ctx context.Context, p port, public uint16)
}

// findRouter searches the local network for a router that forwards ports, or returns nil.
func findRouter(ctx context.Context) router {
	ctx, cancel := context.WithTimeout(ctx, renewInterval)
	defer cancel()
	found := make(chan router, 1)
	go func() { // use a goroutine, because the libraries only stop a few seconds after ctx has ended
		if r := findPMP(ctx); r != nil {
			found <- r
		} else {
			found <- findUPnP(ctx)
		}
	}()

	select {
	case r := <-found:
		return r
	case <-ctx.Done():
		return nil
	}
}

// pmpRouter uses the protocol NAT-PMP.
type pmpRouter struct{ client *natpmp.Client }

func findPMP(ctx context.Context) router {
	routes, err := netroute.New()
	if err != nil {
		return nil
	}

	_, gateway, _, err := routes.Route(net.IPv4(1, 1, 1, 1)) // find the router that leads to the Internet; any public address would do
	if err != nil || gateway == nil {
		return nil
	}

	r := pmpRouter{natpmp.NewClientWithTimeout(gateway, time.Second)}
	if _, err := r.publicIP(ctx); err != nil {
		return nil
	}
	return r
}

func (r pmpRouter) publicIP(context.Context) (netip.Addr, error) {
	answer, err := r.client.GetExternalAddress()
	if err != nil {
		return netip.Addr{}, err
	}
	return netip.AddrFrom4(answer.ExternalIPAddress), nil
}

func (r pmpRouter) open(_ context.Context, p port, public uint16) (uint16, error) {
	answer, err := r.client.AddPortMapping(p.protocol, int(p.number), int(public), int(lease.Seconds()))
	if err != nil {
		return 0, err
	}
	return answer.MappedExternalPort, nil
}

func (r pmpRouter) close(_ context.Context, p port, _ uint16) {
	_, _ = r.client.AddPortMapping(p.protocol, int(p.number), 0, 0)
}

// upnpRouter uses the protocol UPnP.
type upnpRouter struct {
	client upnpClient
	local  net.IP // this computer's address in the local network
}

// upnpClient is implemented by the clients for the three UPnP services that forward ports.
type upnpClient interface {
	GetExternalIPAddressCtx(context.Context) (string, error)
	AddPortMappingCtx(ctx context.Context, remoteHost string, public uint16, protocol string, port uint16,
		client string, enabled bool, description string, seconds uint32) error
	DeletePortMappingCtx(ctx context.Context, remoteHost string, public uint16, protocol string) error
}

func findUPnP(ctx context.Context) router {
	devices, _ := goupnp.DiscoverDevicesCtx(ctx, "urn:schemas-upnp-org:device:InternetGatewayDevice:1")
	for _, d := range devices {
		if d.Err != nil {
			continue
		}
		for _, c := range slices.Concat(
			upnpClients(internetgateway2.NewWANIPConnection2ClientsFromRootDevice(d.Root, d.Location)),
			upnpClients(internetgateway2.NewWANIPConnection1ClientsFromRootDevice(d.Root, d.Location)),
			upnpClients(internetgateway2.NewWANPPPConnection1ClientsFromRootDevice(d.Root, d.Location)),
		) {
			r := upnpRouter{c, d.LocalAddr}
			if _, err := r.publicIP(ctx); err == nil {
				return r
			}
		}
	}
	return nil
}

// upnpClients converts the result of a search for a UPnP service. It ignores the error,
// which only means that the router does not have this service.
func upnpClients[C upnpClient](found []C, _ error) (out []upnpClient) {
	for _, c := range found {
		out = append(out, c)
	}
	return out
}

func (r upnpRouter) publicIP(ctx context.Context) (netip.Addr, error) {
	text, err := r.client.GetExternalIPAddressCtx(ctx)
	if err != nil {
		return netip.Addr{}, err
	}
	ip, err := netip.ParseAddr(text)
	if err == nil && (!ip.Is4() || ip.IsUnspecified()) {
		err = fmt.Errorf("the router has no public IPv4 address: %s", ip)
	}
	return ip, err
}

func (r upnpRouter) open(ctx context.Context, p port, public uint16) (uint16, error) {
	add := func(lease time.Duration) error {
		return r.client.AddPortMappingCtx(ctx, "", public, strings.ToUpper(p.protocol), p.number, r.local.String(), true, "pinfold", uint32(lease.Seconds()))
	}
	err := add(lease)
	if err != nil {
		err = add(0) // try again without a lease, because some routers do not support it
	}
	return public, err
}

func (r upnpRouter) close(ctx context.Context, p port, public uint16) {
	_ = r.client.DeletePortMappingCtx(ctx, "", public, strings.ToUpper(p.protocol))
}
