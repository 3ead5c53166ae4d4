package httpproxy

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/internal/network/httpserver"
	"github.com/pinfold/pinfold/pinset"
)

// kept is a pinset of one owner. All pins have all their copies.
type kept struct {
	Cluster
	pins    map[string]pinset.Pin
	members map[peer.ID]bool
}

func (k kept) ChangePin(ctx context.Context, c cid.Cid, owner string, edit func(pinset.Pin, bool) (pinset.Pin, error)) (pinset.Pin, pinset.ChangeID, error) {
	current, err := k.PinOf(ctx, c, owner)
	p, err := edit(current, err == nil)
	if err != nil {
		return p, pinset.ChangeID{}, err
	}
	return k.Pin(ctx, p)
}

func (k kept) NextVersion(_ context.Context, old pinset.Pin, to cid.Cid) (pinset.Pin, error) {
	return allocation.NextVersion(old, to, nil, "", time.Now()), nil
}

func (k kept) PinOf(_ context.Context, c cid.Cid, _ string) (pinset.Pin, error) {
	if p, ok := k.pins[c.String()]; ok {
		return p, nil
	}
	return pinset.Pin{}, pinset.NotFound("no pin")
}

// Pin checks the same rules as the cluster.
func (k kept) Pin(_ context.Context, p pinset.Pin) (pinset.Pin, pinset.ChangeID, error) {
	if p.Expired(time.Now()) {
		return p, pinset.ChangeID{}, pinset.Invalid("pin %s: it expires in the past", p.CID)
	}
	for _, id := range p.Include {
		if _, there := k.pins[p.CID.String()]; !there && !k.members[id] {
			return p, pinset.ChangeID{}, pinset.Invalid("%s is no member", id)
		}
	}
	k.pins[p.CID.String()] = p
	return p, pinset.ChangeID{}, nil
}

func (k kept) Unpin(_ context.Context, r pinset.Removal) (pinset.Pin, pinset.ChangeID, error) {
	p, ok := k.pins[r.CID.String()]
	if !ok {
		return p, pinset.ChangeID{}, pinset.NotFound("no pin")
	}
	delete(k.pins, r.CID.String())
	return p, pinset.ChangeID{}, nil
}

func (k kept) IsMember(id peer.ID) bool { return k.members[id] }

// Kubo's RPC has no expiry. Pinning an expired CID again creates a permanent pin.
func TestExpiredPinCountsAsRemoved(t *testing.T) {
	other := cid.MustParse("bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy")
	past, future := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	here := peer.ID("here")
	gone := peer.ID("gone")
	both := []peer.ID{gone, here}
	for _, tc := range []struct {
		name, path string
		prefix     string // of the token
		old        pinset.Pin
		want       map[string]pinset.Pin
		code       int
	}{
		{"what has time left keeps it", "pin/add?name=b&arg=" + held.String(), "", pinset.Pin{Name: "a", ExpireAt: future, Include: both},
			map[string]pinset.Pin{held.String(): {CID: held, Name: "b", ExpireAt: future, Include: both, Rescued: true}}, 200},
		{"what is over is pinned for good", "pin/add?arg=" + held.String(), "", pinset.Pin{Name: "a", ExpireAt: past, Include: both, Priority: pinset.PriorityHigh},
			map[string]pinset.Pin{held.String(): {CID: held, Rescued: true}}, 200},
		{"directly, too", "pin/add?recursive=false&arg=" + held.String(), "", pinset.Pin{ExpireAt: past},
			map[string]pinset.Pin{held.String(): {CID: held, Mode: pinset.Direct, Rescued: true}}, 200},
		{"not directly while it lasts", "pin/add?recursive=false&arg=" + held.String(), "", pinset.Pin{ExpireAt: future},
			map[string]pinset.Pin{held.String(): {CID: held, ExpireAt: future}}, 500},
		{"a prefix holds for it", "pin/add?name=x-b&arg=" + held.String(), "x-", pinset.Pin{Name: "a", ExpireAt: past},
			map[string]pinset.Pin{held.String(): {CID: held, Name: "a", ExpireAt: past}}, 403},
		{"what is over moves nowhere", "pin/update?arg=" + held.String() + "&arg=" + other.String(), "", pinset.Pin{ExpireAt: past},
			map[string]pinset.Pin{held.String(): {CID: held, ExpireAt: past}}, 500},
		{"a member that is gone is not named anew", "pin/update?arg=" + held.String() + "&arg=" + other.String(), "", pinset.Pin{Name: "a", ExpireAt: future, Include: both},
			map[string]pinset.Pin{other.String(): {CID: other, Name: "a", ExpireAt: future, Include: []peer.ID{here}, PlacementKey: allocation.PlacementKeyOf(pinset.Pin{CID: held}), Item: pinset.Pin{CID: held}.ID(), Number: 1, Rescued: true}}, 200},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.old.CID = held
			k := kept{pins: map[string]pinset.Pin{held.String(): tc.old}, members: map[peer.ID]bool{here: true}}
			s := &Server{log: discard()}
			s.deps = Deps{Cluster: k, Authorise: func(context.Context, string) (httpserver.Grant, error) {
				return httpserver.Grant{User: "u", Scopes: []pinset.Scope{pinset.ScopePin}, NamePrefix: tc.prefix}, nil
			}}
			s.commands = s.commandTable()
			r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1:9095/api/v0/"+tc.path+"&pinfold-wait=accepted", nil)
			r.Header.Set("Authorization", "Bearer t")
			w := httptest.NewRecorder()
			handler{s, httpserver.Rules{Port: "9095"}}.ServeHTTP(w, r)
			if w.Code != tc.code {
				t.Errorf("answered %d %s, want %d", w.Code, w.Body, tc.code)
			}
			if diff := cmp.Diff(tc.want, k.pins, cmpopts.IgnoreUnexported(pinset.Pin{}), cmpopts.IgnoreFields(pinset.Pin{}, "Created"), cmp.Comparer(cid.Cid.Equals)); diff != "" {
				t.Errorf("pins (- want, + got):\n%s", diff)
			}
		})
	}
}
