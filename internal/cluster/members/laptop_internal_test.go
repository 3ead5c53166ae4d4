package members

import (
	"math/rand/v2"
	"testing"
	"time"
	"unsafe"

	ds "github.com/ipfs/go-datastore"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity/identitytest"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// afterSuspend returns a later time with the same monotonic reading. Package time has no way to make one.
func afterSuspend(t time.Time, d time.Duration) time.Time {
	t = t.Add(d)
	(*[2]int64)(unsafe.Pointer(&t))[1] -= int64(d)
	return t
}

// In each life, a laptop is awake for a few minutes at a time. Its friend is dead, and it has a problem.
func TestLaptopsHearOfWhatIsDue(t *testing.T) {
	const day = 24 * time.Hour
	ids := identitytest.New(t, 2)
	friend := ids.ID(1)
	authority := ids.Authority(0)
	found := []health.Finding{(&health.Kind{Code: "gone", Severity: health.Error, For: health.Day}).Found(nil)}

	for seed := range uint64(20) {
		dice := rand.New(rand.NewPCG(seed, 105))
		now := time.Now()
		states := map[peer.ID]pinset.PeerState{friend: {LastSeen: now}}
		store := ds.NewMapDatastore()
		ms := &Members{clock: func() time.Time { return now }}
		ms.presence, _ = openPresence(t.Context(), store, 10*time.Minute, now)
		problems := new(health.Alerter)
		messages := 0

		for range 7 {
			for step := range 6 * (3 + dice.IntN(6)) {
				now = now.Add(monitorInterval)
				wasSilent := ms.presence.of(friend).isSilent
				ms.presence.tick(ms.clock.Monotonic())
				_ = ms.presence.update(t.Context(), ms.clock.Monotonic(), monitorInterval, pinset.Agreement{Online: 2, Offline: []peer.ID{friend}}, map[peer.ID]bool{}, states, authority)

				m := health.Moment{Now: ms.clock.Now(), Awake: ms.AwakeSince()}
				problems.Observe(m, found)
				news := problems.News(m, problems.Judge(m, found), func(health.Severity, time.Time) bool { return false })
				messages += len(news)
				if step < 11 && (len(news) > 0 || ms.presence.of(friend).isSilent != wasSilent) {
					t.Errorf("seed %d: something has fired in the first two minutes", seed)
				}
			}

			now = afterSuspend(now, 20*day)
			if isSwitchedOff := dice.Uint64N(3) < seed%4; isSwitchedOff {
				saved, _ := problems.MarshalJSON()
				problems = new(health.Alerter)
				_ = problems.UnmarshalJSON(saved)
				ms.presence, _ = openPresence(t.Context(), store, 10*time.Minute, now)
			}
		}

		if p := ms.presence.of(friend); !p.isSilent || messages == 0 || p.offline > time.Hour {
			t.Errorf("seed %d: silent = %t, messages = %d, absence = %s", seed, p.isSilent, messages, p.offline)
		}
	}
}
