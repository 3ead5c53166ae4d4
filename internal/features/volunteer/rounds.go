package volunteer

import (
	"bytes"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

const (
	firstWeek   = 7 * 24 * time.Hour  // time with a new publisher in which nothing is dropped that has arrived
	arrivalTime = 30 * 24 * time.Hour // time for which a volunteer claims a unit that does not arrive
	maxRounds   = 6                   // requests in one check-in
)

// standing is what a volunteer saves between its check-ins. It begins as the zero value.
type standing struct {
	Publisher peer.ID                       `json:"publisher,omitempty"` // who has answered last
	Met       time.Time                     `json:"met,omitzero"`        // when that publisher first answered
	Answered  time.Time                     `json:"answered,omitzero"`   // when the last check-in succeeded
	Sent      int64                         `json:"sent,omitempty"`      // the time in the last request, in Unix microseconds
	Awaited   map[pinset.PlacementKey]int64 `json:"awaited,omitempty"`   // since when each unit is claimed that has not arrived, in Unix seconds
}

// claims is what a volunteer tells the publisher. The bits follow the list's table of units.
type claims struct {
	time     int64 // in Unix microseconds; it rises with each request
	nickname string
	claim    bitset
	have     bitset // the claimed units that have arrived
}

// negotiate claims, chooses and claims again, until the choice stands. ask sends one request, and
// returns the units that are gaps or of which this volunteer is the first.
//
// The result takes only gaps whose claim the publisher has recorded. With an error, it is the
// choice without an answer.
func (s *standing) negotiate(o offer, publisher peer.ID, now time.Time, ask func(claims) (bitset, error)) (choice, error) {
	chosen := choice{units: newBitset(len(o.units))}
	for i, c := range o.units {
		if c.pinned && c.allowed {
			chosen.units.add(i)
		}
	}

	for round := 1; ; round++ {
		told := s.claimsFor(o, chosen.units, now)
		s.Sent = told.time
		needed, err := ask(told)
		if err != nil {
			return choose(o, needs{}), err
		}
		if s.Publisher != publisher || s.Met.After(now) {
			s.Publisher = publisher
			s.Met = now
		}

		next := choose(o, s.needsFrom(o, told.claim, needed, now))
		isFinal := bytes.Equal(next.units, chosen.units)
		if isFinal || round < maxRounds {
			chosen = next
		}
		if isFinal || round == maxRounds {
			break
		}
	}

	s.Answered = now
	s.await(o, chosen.units, now)
	return chosen, nil
}

func (s *standing) claimsFor(o offer, chosen bitset, now time.Time) claims {
	told := claims{time: max(now.UnixMicro(), s.Sent+1), claim: newBitset(len(o.units)), have: newBitset(len(o.units))}
	for i := range chosen.all() {
		if s.waitedFor(o.units[i], now) <= arrivalTime {
			told.claim.add(i)
		}
		if o.units[i].arrived {
			told.have.add(i)
		}
	}
	return told
}

func (s *standing) needsFrom(o offer, claim, needed bitset, now time.Time) needs {
	n := needs{first: newBitset(len(o.units)), gaps: newBitset(len(o.units)), patient: now.Sub(s.Met) < firstWeek}
	for i := range needed.all() {
		if claim.has(i) {
			n.first.add(i)
		} else if s.waitedFor(o.units[i], now) <= arrivalTime {
			n.gaps.add(i)
		}
	}
	return n
}

// waitedFor returns the time since the volunteer has claimed a unit that has not arrived, or 0.
func (s *standing) waitedFor(c candidate, now time.Time) time.Duration {
	since, ok := s.Awaited[c.placementKey]
	if !ok || c.arrived {
		return 0
	}
	return now.Sub(time.Unix(since, 0))
}

// await notes the chosen units that have not arrived. It remembers those that the volunteer has
// given up for as long again, so that others get their turn.
func (s *standing) await(o offer, chosen bitset, now time.Time) {
	awaited := map[pinset.PlacementKey]int64{}
	for i, c := range o.units {
		waited := s.waitedFor(c, now)
		givenUp := waited > arrivalTime && waited <= 2*arrivalTime
		if givenUp || chosen.has(i) && !c.arrived {
			awaited[c.placementKey] = now.Add(-waited).Unix()
		}
	}
	s.Awaited = awaited
}

// hasNews reports whether so much has arrived since the last check-in that the archive should not
// wait a day for it. That is half of the awaited units, and a twentieth of the share, so it happens
// only a few times.
func (s *standing) hasNews(o offer) bool {
	var share, news int
	for _, c := range o.units {
		if c.pinned {
			share++
		}
		if _, wasAwaited := s.Awaited[c.placementKey]; wasAwaited && c.arrived {
			news++
		}
	}
	return news > 0 && 2*news >= len(s.Awaited) && 20*news >= share
}
