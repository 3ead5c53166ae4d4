package gateway

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/pinfold/pinfold/internal/network/portmap"
	"github.com/pinfold/pinfold/pinset"
)

var (
	adviceToOpen       = pinset.Advise("%s", pinset.DoShareOpen)
	adviceForContainer = pinset.Advise("name that address with %q, and restart pinfold. Then publish the port that this command opens: %s",
		pinset.DoConfigSet.With("network.announce", "/ip4/ADDRESS/tcp/9096"), pinset.DoShareOpen)
	adviceToMove = pinset.Advise("ask a member who can be reached to run %q. %q there shows your share links with that address",
		pinset.DoShareOpen.Elsewhere(), pinset.DoShareLs.Elsewhere())
)

const (
	unencrypted   = "Share links and files travel unencrypted."
	onlyInNetwork = "only people in your local network can open the share link"
)

// reach says who can open links to this peer, at the port that more people can reach.
func (g *Gateway) reach() Reach {
	out := g.gatewayReach()
	open, failed := g.sharePort.open.Load(), g.sharePort.failed.Load()
	hasOwnName := g.cfg.URL != "" && out.Audience == Internet // such an address lasts longer than that of the router
	isOnLoopback := open != nil && open.addr.Addr().IsLoopback()
	switch {
	case hasOwnName, isOnLoopback && out.Audience != Nobody && !g.needsSharePort():
	case isOnLoopback:
		out = reachOf(open.addr.String(), "", nil)
	case open != nil:
		out = sharePortReach(g.hostOf(open), open.addr.Port(), open.router.Load(), g.cfg.SharePort.Forward != nil)
	case !g.needsSharePort():
	case failed != nil || g.sharePort.closed.Load():
		out = Reach{Audience: Nobody, Who: "nobody can open the share link on this computer", Missing: "its port for share links is closed", Todo: adviceToOpen}
	default: // the first link opens the port
		out.URL = ""
	}
	if failed != nil && out.Audience != Internet {
		out.Missing = "the port for share links has not opened: " + (*failed).Error()
	}
	if g.cfg.InContainer && out.Audience == Computer {
		out.Missing = "pinfold runs in a container, and does not know the address of this computer"
		out.Todo = adviceForContainer
	}
	if g.cfg.HiddenPorts && out.URL != g.cfg.URL {
		out = out.fromContainer(open != nil && !isOnLoopback)
	}

	out.Open = open != nil && !isOnLoopback || failed != nil
	out.Public = g.public()
	return out
}

// fromContainer corrects r for a container. Its gateway is for the owner, so only the share port is published.
func (r Reach) fromContainer(isOpen bool) Reach {
	if r.Audience == Computer && !isOpen {
		return Reach{Audience: Nobody, Who: "nobody can open the share link yet", Missing: "pinfold runs in a container, and its port for share links is closed", Todo: adviceToOpen}
	}
	r.Note = strings.TrimSpace(r.Note + " The container must publish the port in the share link, under the same number.")
	return r
}

// sharePortReach says who can connect to the share port at an IP address of this computer.
// router is nil until the router has been asked.
func sharePortReach(host string, port uint16, router *portmap.Forwarding, mayAsk bool) Reach {
	out := Reach{Audience: Network, URL: "http://" + net.JoinHostPort(host, strconv.Itoa(int(port))), Who: onlyInNetwork}
	const unknown = "people in your local network can open the share link; pinfold does not know of an address for others"
	byHand := pinset.Advise("forward port %d (TCP) to this computer on your router, and put the router's public address into the share link", port)
	switch {
	case audienceOf(host) == Computer:
		out.Audience = Computer
		out.Who = "only this computer can open the share link"
		out.Missing = "this computer has no address in a network"
		out.Todo = pinset.Advise("connect it to a network, and then: %s", adviceToOpen)
	case audienceOf(host) == Internet:
		out.Audience = Internet
		out.Note = unencrypted
		out.Who = fmt.Sprintf("everybody who has the share link can open it, if no firewall blocks port %d; pinfold has not checked that", port)
	case !mayAsk:
		out.Who = unknown
		out.Missing = "this computer is set up not to ask the router to forward ports"
		out.Todo = byHand
	case router == nil:
		out.Who = unknown
		out.Missing = "the router has not answered yet"
		out.Todo = pinset.Advise("look again in a minute: %s", pinset.DoShareLs)
	case !router.HasRouter:
		// Some routers answer nothing while their own address is not public.
		out.Who = unknown
		out.Missing = "your router does not forward ports on request. It may have UPnP turned off, be offline, or be behind another router, as with carrier-grade NAT"
		out.Todo = pinset.Advise("turn on UPnP in the router and try again, or %s. Behind another router, %s", byHand, adviceToMove)
	case !router.Outside.IsValid():
		out.Who = unknown
		out.Missing = "your router has refused to forward the port"
		out.Todo = byHand
	case audienceOf(router.Outside.Addr().String()) != Internet:
		out.Who = "people in your local network can open the share link, but probably nobody on the Internet"
		out.Missing = fmt.Sprintf("your router forwards the port, but its address %s is not public. It is behind another router, as with carrier-grade NAT", router.Outside.Addr())
		out.Todo = adviceToMove
	default:
		out.Note = "Try the share link on a phone without Wi-Fi. In your own network, some routers need " + out.URL + " instead. " +
			"If your provider changes your address, you must send the share link again. " + unencrypted
		out.Audience = Internet
		out.URL = "http://" + router.Outside.String()
		out.Who = "everybody who has the share link can open it, unless a firewall blocks it: your router forwards the port, but pinfold has not tried it from outside"
	}
	return out
}
