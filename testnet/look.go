package testnet

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/members"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/pinset"
)

// View is what one peer says about itself. If the peer does not answer, it has only a name.
type View struct {
	Name   string
	Side   int    // peers that reach each other have the same number, beginning with 1
	Items  Names  // the items in its pinset
	Copies Names  // the items on its IPFS node, without the trash
	Digest string // of its pinset, in hex

	connected []string // names of members
	unsafe    int      // number of items that are not safe
}

// Names describes a set of items.
type Names struct {
	Newest []string // names of at most maxNames items, the newest first
	Total  int
}

// maxNames is about as many names as fit on a line.
const maxNames = 10

func namesOf(page overview.ItemPage) Names {
	names := Names{Total: page.Total}
	for _, it := range page.Items {
		if it.List != nil {
			names.Newest = append(names.Newest, it.List.Name)
		} else {
			names.Newest = append(names.Newest, cmp.Or(it.Pin.Name, it.Pin.CID.String()))
		}
	}
	return names
}

func (v View) holds(name string) bool { return slices.Contains(v.Copies.Newest, name) }

// Answers reports whether the peer has answered.
func (v View) Answers() bool { return v.Digest != "" }

// lookTime is how long a peer may take to describe itself.
const lookTime = 5 * time.Second

// Look asks all peers about themselves. The views have the order of n.Peers.
func (n *Network) Look(ctx context.Context) []View {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()

	views := make([]View, len(n.Peers))
	var asking sync.WaitGroup
	for i, p := range n.Peers {
		asking.Go(func() {
			var err error
			if views[i], err = p.look(ctx); err != nil {
				views[i] = View{Name: p.Name}
			}
		})
	}
	asking.Wait()

	side := 0
	for i, v := range views {
		if v.Answers() && v.Side == 0 {
			side++
			assignSide(views, i, side)
		}
	}
	return views
}

func (p *Peer) look(ctx context.Context) (View, error) {
	v := View{Name: p.Name}
	for member, err := range p.Client.KnownPeers(ctx) {
		if err != nil {
			return v, err
		}
		if member.Connected {
			v.connected = append(v.connected, member.Name)
		}
	}

	all, err := p.Client.Call(ctx, overview.ListItems, overview.ItemQuery{Limit: maxNames})
	if err != nil {
		return v, err
	}
	v.Items = namesOf(all)
	v.unsafe = all.Total - all.Counts[pinset.StateSafe]

	here, err := p.Client.Call(ctx, overview.ListItems, overview.ItemQuery{Limit: maxNames, Here: true})
	if err != nil {
		return v, err
	}
	v.Copies = namesOf(here)

	agreement, err := p.Client.Get(ctx, members.GetAgreement)
	v.Digest = agreement.Digest
	return v, err
}

// assignSide gives a side to a peer, and to all that it reaches directly or through others.
func assignSide(views []View, i, side int) {
	views[i].Side = side
	for j, other := range views {
		if other.Answers() && other.Side == 0 && slices.Contains(views[i].connected, other.Name) {
			assignSide(views, j, side)
		}
	}
}
