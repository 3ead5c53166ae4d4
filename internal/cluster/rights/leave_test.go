package rights_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, 3)
		isLeft := func(p *member) bool {
			select {
			case <-p.Departure.Left():
				return true
			default:
				return false
			}
		}

		leave := func(name string, p *member, atLeast, atMost time.Duration) {
			t.Helper()
			began := time.Now()
			if err := p.Departure.Leave(t.Context()); err != nil || !isLeft(p) || r.Shared.Current.IsMember(p.ID()) {
				t.Errorf("%s: %v, left %v", name, err, isLeft(p))
			}
			if took := time.Since(began); took < atLeast || took > atMost {
				t.Errorf("%s: took %s", name, took)
			}
		}
		if err := r.Peers[0].Departure.Leave(t.Context()); pinset.KindOf(err) != pinset.KindConflict || isLeft(r.Peers[0]) || !r.Shared.Current.IsMember(r.Peers[0].ID()) {
			t.Errorf("the only admin: %v", err)
		}

		r.Shared.Fail = errors.New("disk full")
		if err := r.Peers[2].Departure.Leave(t.Context()); err == nil || isLeft(r.Peers[2]) {
			t.Errorf("not on disk: %v", err)
		}

		r.Shared.Fail = nil
		leave("others hear it", r.Peers[2], 0, 100*time.Millisecond)
		leave("again", r.Peers[2], 0, 0)
		r.Peers[1].Net.Said[0] = pinset.PeerState{Connected: true, Digest: [32]byte{1}}
		r.Peers[1].Net.Said[2] = pinset.PeerState{}
		leave("nobody hears it", r.Peers[1], 10*time.Second, 10*time.Second)
		if err := r.Peers[0].Departure.Leave(t.Context()); pinset.KindOf(err) != pinset.KindConflict || isLeft(r.Peers[0]) || pinset.HintOf(err) == "" {
			t.Errorf("the last member: %v", err)
		}
	})
}

func TestRemove(t *testing.T) {
	for _, tc := range []struct {
		name     string
		by, whom int
		kind     pinset.Kind
		ok       bool
	}{
		{"an admin removes", 0, 1, 0, true},
		{"a member removes", 1, 2, pinset.KindForbidden, false},
		{"removing a peer that is not a member", 0, -1, pinset.KindNotFound, false},
	} {
		r := newRig(t, 3)
		id := peer.ID("stranger")
		if tc.whom >= 0 {
			id = r.IDs.ID(tc.whom)
		}
		err := r.Peers[tc.by].Departure.Remove(t.Context(), id)
		switch {
		case (err == nil) != tc.ok:
			t.Errorf("%s: error = %v, want success: %t", tc.name, err, tc.ok)
		case !tc.ok && pinset.KindOf(err) != tc.kind:
			t.Errorf("%s: error = %v, want kind %v", tc.name, err, tc.kind)
		case tc.ok && r.Shared.Current.IsMember(id):
			t.Errorf("%s: %s is still a member", tc.name, id)
		}
	}
}
