package rights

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
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/storage/stored"
	"github.com/pinfold/pinfold/pinset"
)

// The endpoints with which the person at this computer vouches for newcomers.
var (
	ListNewcomers = api.Endpoint[api.None, []NewMember]{Method: "GET", Path: "/newcomers", Scope: pinset.ScopeRead, BeforePinset: true,
		Doc: "List the new members on whose word alone this computer does not give up an older copy yet."}
	Vouch = api.Endpoint[api.Body[[]peer.ID], api.None]{Method: "POST", Path: "/newcomers/vouch", Scope: pinset.ScopeAdmin, BeforePinset: true,
		Doc: "Make this computer rely on these new members from now on. This works only through the unix socket."}
)

// NewMember describes a newcomer for whom the user can vouch.
type NewMember struct {
	ID          peer.ID   `json:"id"`
	Name        string    `json:"name"`
	ConfirmedBy string    `json:"confirmed_by"` // name of the admin who has let it in
	Since       time.Time `json:"since"`        // when this peer heard of that
}

// Newcomers knows on which members this peer does not rely yet. It stores for whom the user has vouched.
type Newcomers struct {
	thisPeer
	arrivals *arrivals
	seed     *KeySeed
	keep     time.Duration // how long a member is new
	stored   stored.Value[[]peer.ID]

	mu      sync.Mutex
	vouched []peer.ID
	of      *identity.Authority // the one for which All has computed list, or nil
	list    []pinset.Newcomer
}

// load reads for whom the user has vouched. If that is damaged, it is nobody.
func (nw *Newcomers) load(ctx context.Context, store ds.Datastore) (err error) {
	nw.stored = stored.CBOR[[]peer.ID](store, ds.NewKey("/vouched"))
	if nw.vouched, err = nw.stored.Load(ctx); err != nil {
		return fmt.Errorf("read for whom you have vouched: %w", err)
	}
	return nil
}

func (nw *Newcomers) vouch(ctx context.Context, ids []peer.ID) error {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	vouched := slices.Concat(nw.vouched, ids)
	slices.Sort(vouched)
	vouched = slices.Compact(vouched)
	if err := nw.stored.SaveAndSync(ctx, vouched); err != nil {
		return err
	}

	nw.vouched = vouched
	nw.of = nil
	return nil
}

// ListNewcomers returns the members that have been newcomers for less than Config.Keep, sorted by name.
func (nw *Newcomers) ListNewcomers(context.Context) ([]NewMember, error) {
	a := nw.state.Authority()
	out := []NewMember{}
	for _, n := range nw.All() {
		if a.IsMember(n.ID) && nw.clock.Monotonic().Sub(n.At) < nw.keep {
			out = append(out, NewMember{ID: n.ID, Name: n.Name, ConfirmedBy: membership.LastName(a, n.By), Since: n.At})
		}
	}
	slices.SortFunc(out, func(x, y NewMember) int { return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.ID, y.ID)) })
	return out, nil
}

// Vouch makes this peer treat some confirmed members like those that it has invited itself. It
// changes nothing for other peers. The caller must know that the person at this computer wants it.
func (nw *Newcomers) Vouch(ctx context.Context, ids []peer.ID) error {
	a := nw.state.Authority()
	for _, id := range ids {
		if !a.IsConfirmed(id) {
			return pinset.NotFound("%s is not a confirmed member", membership.LastName(a, id)).WithHint("to see the members: %s", pinset.DoPeers)
		}
	}

	if err := nw.vouch(ctx, ids); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "store for whom you vouch")
	}
	nw.log.Info("the user has vouched for new members", "peers", ids)
	nw.members.CheckPinsAgain()
	return nil
}

// All returns the peers that other admins have confirmed since this peer's first sync, and
// those who came with a shared secret, because nobody has chosen them. It leaves out those for
// whom the user has vouched, and those who could act as this peer anyway. The caller must not change the slice.
func (nw *Newcomers) All() []pinset.Newcomer {
	a := nw.state.Authority()
	nw.mu.Lock()
	defer nw.mu.Unlock()
	if nw.of == a {
		return nw.list
	}

	first := map[peer.ID]pinset.Newcomer{}
	ownChoice := map[peer.ID]bool{a.Founding().Founder(): true, nw.self: true}
	for _, id := range nw.vouched {
		ownChoice[id] = true
	}
	for _, v := range a.Vouchers() {
		n := pinset.Newcomer{ID: v.Peer, Name: membership.LastName(a, v.Peer), By: v.Author, At: nw.arrivals.timeOf(v.ID, nw.clock.Monotonic())}
		if old, known := first[v.Peer]; !known || n.At.Before(old.At) {
			first[v.Peer] = n
		}
		if v.Author == nw.self && !v.InCharter && !a.CameWithSecret(v.Peer) {
			ownChoice[v.Peer] = true
		}
	}

	nw.of = a
	nw.list = nil
	for id, n := range first {
		if !ownChoice[id] && !n.At.IsZero() && !nw.seed.SharesSeed(id) {
			nw.list = append(nw.list, n)
		}
	}
	return nw.list
}
