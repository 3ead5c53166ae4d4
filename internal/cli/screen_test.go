package cli

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/urfave/cli/v2"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

var allProofs = judge.Proofs{Counted: judge.Proof{Holds: true}, Heard: judge.Proof{Holds: true}, Reported: judge.Proof{Holds: true}}

// shortScreen returns a screen with a million items that are short of copies, and members m0, m1 and so on.
func shortScreen(members int) *screen {
	const items = 1_000_000
	s := &screen{app: &cli.App{}, now: noon}
	s.overview = overview.Overview{
		Items: items, Reasons: map[pinset.Reason]overview.Affected{},
		Counts: map[pinset.State]int{pinset.StateShortOfCopies: items},
	}
	s.overview.Conclude(allProofs)

	for i := range members {
		name := fmt.Sprint("m", i)
		s.peers = append(s.peers, pinset.Peer{ID: peer.ID(name), Name: name, State: "active", Agrees: true})
	}
	return s
}

func (s *screen) addObstacle(p pinset.Peer, reason pinset.Reason) {
	s.overview.Reasons[reason] = overview.Affected{Items: 7}
	s.overview.Obstacles = append(s.overview.Obstacles, overview.Obstacle{MissingCopy: judge.MissingCopy{Reason: reason, Peer: p.ID, Name: p.Name}})
}

func TestStatusFitsOneScreen(t *testing.T) {
	s := shortScreen(100)
	for i := range s.peers {
		s.peers[i].Name += strings.Repeat("long", 15)
		s.addObstacle(s.peers[i], pinset.Reasons()[i%len(pinset.Reasons())])
		s.findings = append(s.findings, health.Finding{Severity: health.Error, Peer: s.peers[i].ID, Title: "broken", Detail: strings.Repeat("why ", 500)})
	}

	out := s.String()
	contains(t, "status", out, "1,000,000 items are short of copies", "99 more like it", "more; for all problems", "96 more with trouble")
	if strings.Count(out, "\n") > screenLines {
		t.Errorf("too many lines:\n%s", out)
	}
	for line := range strings.SplitSeq(out, "\n") {
		if utf8.RuneCountInString(line) > width {
			t.Errorf("too long: %s", line)
		}
	}
}

func TestStatusNamesEachCauseOnceAndOnlyMembersWithTrouble(t *testing.T) {
	s := shortScreen(100)
	s.findings = []health.Finding{{Code: "copies-missing", Severity: health.Warning, InOverview: true}}
	s.addObstacle(s.peers[1], pinset.ReasonOffline)
	s.addObstacle(s.peers[2], pinset.ReasonOffline)
	s.peers[3].Agrees = false
	s.agreement.Offline = []peer.ID{"m1", "m2"}
	s.agreement.Groups = []pinset.AgreeingGroup{{}, {Members: []peer.ID{"m3"}, Online: true, Since: noon.Add(-time.Hour), Behind: 2}}

	want := `1,000,000 items are short of copies.
To see which: pinfold status --filter short-of-copies

7 items: each of m1 and m2 is offline
  ` + pinset.ReasonOffline.Cure("them").Advice + `

100 members, 98 online
  m1   offline
  m2   offline
  m3   syncing, not in sync since 11:00, 2 changes behind
`
	if got := s.String(); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestBeingAloneIsANextStepOnlyInANewCluster(t *testing.T) {
	s := shortScreen(1)
	s.addObstacle(pinset.Peer{}, pinset.ReasonTooFewMembers)
	s.findings = []health.Finding{{Code: "only-member", Severity: health.Warning, InOverview: true}}
	contains(t, "after the others have left", s.String(), "are short of copies", "pinfold invite")

	s.overview.New = true
	s.overview.Conclude(allProofs)
	contains(t, "new", s.String(), "You have the only copy", "Next, invite")
	for _, word := range []string{"safe", "warning", "attention", "health"} {
		if strings.Contains(s.String(), word) {
			t.Errorf("%q in\n%s", word, s)
		}
	}
}
