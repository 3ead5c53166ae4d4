package swarm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/fetch/lines"
)

// A story has an event on each line, and after "->" all that the scheduler does then. Blocks are numbers.
var stories = map[string]string{
	"a hole needs a lacks from everybody who has the root": `
		copy a b
		want 1        -> ask a 1
		a lacks 1     -> ask b 1
		b lacks 1     -> search root
		found c       -> ask c 1
		c lacks 1     -> hole 1`,

	"a frozen member causes no hole": `
		copy a b
		want 1        -> ask a 1
		a lacks 1     -> ask b 1
		wait 119s
		wait 2s       -> cancel b; search root
		found         -> unavailable 1`,

	"a frozen member loses its block to another": `
		copy a b
		want 1        -> ask a 1
		wait 2s       -> ask b 1
		b sends 1     -> cancel a`,

	"and to a third, if that one lacks it": `
		copy a b c
		want 1        -> ask a 1
		wait 2s       -> ask b 1
		b lacks 1
		wait 1s       -> ask c 1`,

	"a member that only trickles loses its block to a faster one": `
		copy a b
		want 1        -> ask a 1
		trickle a 2s  -> ask b 1`,

	"any line that carries bytes finishes the job": `
		copy a
		want 1        -> ask a 1
		trickle a 1h
		a sends 1`,

	"a slow disk is no holder's fault": `
		copy a b
		want 1 2 3    -> ask a 1 3; ask b 2
		b sends 2
		a sends 1
		hold a 10m
		a sends 3`,

	"a name is followed": `
		copy a
		want 1        -> ask a 1
		a names b     -> ask named b 1
		b names c     -> ask named c 1
		c sends 1`,

	"a named member only delays a block, and is left out then": `
		copy a
		want 1        -> ask a 1
		a names b     -> ask named b 1
		b lacks 1     -> ask a 1 without b`,

	"a silent named member loses its block": `
		copy a
		want 1        -> ask a 1
		a names b     -> ask named b 1
		wait 5s
		wait 70s      -> cancel b; ask a 1 without b`,

	"names end": `
		copy a
		want 1        -> ask a 1
		a names b     -> ask named b 1
		b names c     -> ask named c 1
		c names b     -> ask named b 1
		b names c     -> ask named c 1
		c names b     -> ask named b 1 without a b c`,

	"a holder that fails is asked again when a search finds it": `
		copy a
		want 1        -> ask a 1
		a fails       -> search root
		found a       -> ask a 1`,

	"a read asks everybody once, and then the holder": `
		read a b
		want 1        -> ask a 1; ask b 1
		a lacks 1
		b sends 1
		want 2        -> ask b 2
		b lacks 2     -> ask a 2
		a lacks 2     -> hole 2`,
}

func TestStories(t *testing.T) {
	for name, story := range stories {
		t.Run(name, func(t *testing.T) {
			s := &storyteller{now: epoch}
			s.SetReach([]peer.ID{"a", "b", "c"})
			for line := range strings.Lines(strings.TrimSpace(story)) {
				event, want, _ := strings.Cut(line, "->")
				s.said = nil
				s.tell(strings.Fields(event))
				s.act()
				if got := strings.Join(s.said, "; "); got != strings.TrimSpace(want) {
					t.Fatalf("%s -> %s", strings.TrimSpace(event), got)
				}
			}
		})
	}
}

type storyteller struct {
	Scheduler
	now      time.Time
	job      Job
	among    map[peer.ID]bool
	requests map[peer.ID]*Request // the latest to each member
	search   Search
	said     []string
}

func (s *storyteller) tell(words []string) {
	var ids []peer.ID
	for _, word := range words[1:] {
		ids = append(ids, peer.ID(word))
	}
	duration, _ := time.ParseDuration(words[len(words)-1])

	switch words[0] {
	case "copy":
		s.job = Job{Class: lines.Copy, Shares: true, Searches: true}
		s.AddHolders(s.now, &s.job, ids)
	case "read":
		s.job = Job{Class: lines.Read}
		s.among = map[peer.ID]bool{ids[0]: true, ids[1]: true}
	case "want":
		for _, word := range words[1:] {
			n, _ := strconv.Atoi(word)
			s.Add(&s.job, &Want{CID: blockCID(n), Size: aBlock, Order: uint64(n), Among: s.among})
		}
	case "found":
		s.Searched(s.now, s.search, ids)
	case "wait":
		s.wait(duration, func() {})
	case "trickle":
		s.wait(duration, func() { s.Progress(s.now, s.requests[ids[0]], 1) })
	case "hold":
		s.Hold(s.now, s.requests[ids[0]], true)
		s.wait(duration, func() {})
		s.Hold(s.now, s.requests[ids[0]], false)
	default:
		s.answer(s.requests[peer.ID(words[0])], words[1], ids[len(ids)-1])
	}
}

func (s *storyteller) answer(r *Request, verb string, named peer.ID) {
	switch verb {
	case "sends":
		s.Progress(s.now, r, aBlock)
		s.Received(s.now, r)
	case "lacks":
		s.Lacks(s.now, r)
	case "names":
		s.Named(s.now, r, named)
	}
	if verb == "fails" || len(r.rest) == 0 {
		s.End(s.now, r)
		delete(s.requests, r.To)
	}
}

func (s *storyteller) wait(d time.Duration, each func()) {
	for end := s.now.Add(d); s.now.Before(end) && len(s.said) == 0; {
		s.now = s.now.Add(TickInterval)
		each()
		s.Tick(s.now)
		s.act()
	}
}

// act does what is ready. The searches that run from time to time find nobody, and are not told.
func (s *storyteller) act() {
	ready := s.Ready(s.now)
	for _, r := range ready.Cancel {
		if s.requests[r.To] == r {
			s.said = append(s.said, "cancel "+string(r.To))
			s.End(s.now, r)
		}
	}
	for _, r := range ready.Send {
		if s.requests == nil {
			s.requests = map[peer.ID]*Request{}
		}
		s.requests[r.To] = r
		s.said = append(s.said, s.describe(r))
	}
	for _, search := range ready.Search {
		s.search = search
		if search.ForRoot {
			s.said = append(s.said, "search root")
		} else {
			s.Searched(s.now, search, nil)
		}
	}
	for _, w := range ready.Failed {
		s.said = append(s.said, fmt.Sprint(map[bool]string{false: "hole ", true: "unavailable "}[w.IsUnavailable], w.Order))
	}
}

func (s *storyteller) describe(r *Request) string {
	text := map[bool]string{false: "ask ", true: "ask named "}[r.IsNamed] + string(r.To)
	for _, w := range r.Wants {
		text += fmt.Sprint(" ", w.Order)
	}
	if r.Job.Shares && len(r.Reach) < len(s.reach) {
		text += " without"
		for _, id := range s.reach {
			if !slices.Contains(r.Reach, id) {
				text += " " + string(id)
			}
		}
	}
	return text
}

func TestWhomASenderNames(t *testing.T) {
	all := []peer.ID{"bob", "carol"}
	for _, row := range []struct {
		name       string
		firstReach []peer.ID // of bob, who asks first
		pause      time.Duration
		ask        Ask
		want       peer.ID
	}{
		{"the first holder sends once", all, 0, Ask{From: "carol", Reach: all}, "bob"},
		{"the data is still in the buffers", all, busyTime / 2, Ask{From: "carol", Reach: all}, "bob"},
		{"an idle holder sends again", all, busyTime, Ask{From: "carol", Reach: all}, ""},
		{"the asker takes no names", all, 0, Ask{From: "carol"}, ""},
		{"the asker does not reach bob", all, 0, Ask{From: "carol", Reach: []peer.ID{"dave"}}, ""},
		{"bob passes nothing on", nil, 0, Ask{From: "carol", Reach: all}, ""},
		{"bob asks again", all, 0, Ask{From: "bob", Reach: all}, ""},
		{"a named member sends again if its line is free soon", all, ShareTime / 2, Ask{From: "carol", Reach: all, IsNamed: true}, ""},
		{"a named member with a busy line names", all, ShareTime, Ask{From: "carol", Reach: all, IsNamed: true}, "bob"},
	} {
		n := NewNamer()
		n.Send(epoch, Ask{Block: blockCID(1), From: "bob", Reach: row.firstReach})(epoch)
		row.ask.Block, row.ask.Since = blockCID(1), epoch
		if got := n.Name(epoch.Add(row.pause), row.ask); got != row.want {
			t.Errorf("%s: named %q, want %q", row.name, string(got), string(row.want))
		}
	}
}
