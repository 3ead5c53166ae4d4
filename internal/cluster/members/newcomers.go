package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints with which the person at this computer vouches for newcomers.
var (
	ListNewcomers = api.Endpoint[api.None, []NewMember]{Method: "GET", Path: "/newcomers", Scope: pinset.ScopeRead,
		Doc: "List the new members on whose word alone this computer does not give up an older copy yet."}
	Vouch = api.Endpoint[api.Body[[]peer.ID], api.None]{Method: "POST", Path: "/newcomers/vouch", Scope: pinset.ScopeAdmin,
		Doc: "Make this computer rely on these new members from now on. This works only through the unix socket."}
)

// NewMember describes a newcomer for whom the user can vouch.
type NewMember struct {
	ID          peer.ID   `json:"id"`
	Name        string    `json:"name"`
	ConfirmedBy string    `json:"confirmed_by"` // name of the admin who has let it in
	Since       time.Time `json:"since"`        // when this peer heard of that
}

// newcomers contains the peers for whom the user has vouched, and caches the result of Newcomers.
type newcomers struct {
	stored stored.Value[[]peer.ID]

	mu      sync.Mutex
	vouched []peer.ID
	of      *identity.Authority // the one for which list was computed, or nil
	list    []pinset.Newcomer
}

// openNewcomers reads for whom the user has vouched. If that is damaged, it is nobody.
func openNewcomers(ctx context.Context, store ds.Datastore) (_ *newcomers, err error) {
	c := &newcomers{stored: stored.CBOR[[]peer.ID](store, ds.NewKey("/vouched"))}
	if c.vouched, err = c.stored.Load(ctx); err != nil {
		return nil, fmt.Errorf("read for whom you have vouched: %w", err)
	}
	return c, nil
}

func (c *newcomers) vouch(ctx context.Context, ids []peer.ID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	vouched := slices.Concat(c.vouched, ids)
	slices.Sort(vouched)
	vouched = slices.Compact(vouched)
	if err := c.stored.SaveAndSync(ctx, vouched); err != nil {
		return err
	}

	c.vouched = vouched
	c.of = nil
	return nil
}

// ListNewcomers returns the members that have been newcomers for less than Config.Keep, sorted by name.
func (ms *Members) ListNewcomers(context.Context) ([]NewMember, error) {
	a := ms.state.Authority()
	out := []NewMember{}
	for _, n := range ms.Newcomers() {
		if a.IsMember(n.ID) && ms.Monotonic().Sub(n.At) < ms.cfg.Keep {
			out = append(out, NewMember{ID: n.ID, Name: n.Name, ConfirmedBy: lastName(a, n.By), Since: n.At})
		}
	}
	slices.SortFunc(out, func(x, y NewMember) int { return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.ID, y.ID)) })
	return out, nil
}

// Vouch makes this peer treat some confirmed members like those that it has invited itself. It
// changes nothing for other peers. The caller must know that the person at this computer wants it.
func (ms *Members) Vouch(ctx context.Context, ids []peer.ID) error {
	a := ms.state.Authority()
	for _, id := range ids {
		if !a.IsConfirmed(id) {
			return pinset.NotFound("%s is not a confirmed member", lastName(a, id)).WithHint("to see the members: %s", pinset.DoPeers)
		}
	}

	if err := ms.newcomers.vouch(ctx, ids); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "store for whom you vouch")
	}
	ms.cfg.Log.Info("the user has vouched for new members", "peers", ids)
	ms.presence.checkAgain()
	return nil
}

// Newcomers returns the peers that other admins have confirmed since this peer's first sync, and
// those who came with a shared secret, because nobody has chosen them. It leaves out those for
// whom the user has vouched, and those who could act as this peer anyway. The caller must not change the slice.
func (ms *Members) Newcomers() []pinset.Newcomer {
	a := ms.state.Authority()
	c := ms.newcomers
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == a {
		return c.list
	}

	first := map[peer.ID]pinset.Newcomer{}
	ownChoice := map[peer.ID]bool{a.Founding().Founder(): true, ms.self: true}
	for _, id := range c.vouched {
		ownChoice[id] = true
	}
	for _, v := range a.Vouchers() {
		n := pinset.Newcomer{ID: v.Peer, Name: lastName(a, v.Peer), By: v.Author, At: ms.arrivals.timeOf(v.ID, ms.Monotonic())}
		if old, known := first[v.Peer]; !known || n.At.Before(old.At) {
			first[v.Peer] = n
		}
		if v.Author == ms.self && !v.InCharter && !a.CameWithSecret(v.Peer) {
			ownChoice[v.Peer] = true
		}
	}

	c.of = a
	c.list = nil
	for id, n := range first {
		if !ownChoice[id] && !n.At.IsZero() && !ms.SharesSeed(id) {
			c.list = append(c.list, n)
		}
	}
	return c.list
}

// timeOf returns when an entry has arrived, or zero if it came with the first sync.
func (ar *arrivals) timeOf(id identity.EntryID, now time.Time) time.Time {
	ar.mu.Lock()
	defer ar.mu.Unlock()
	switch at, known := ar.at[id]; {
	case !known && ar.first != 0:
		return now
	case at != 0:
		return time.UnixMilli(at)
	}
	return time.Time{}
}
