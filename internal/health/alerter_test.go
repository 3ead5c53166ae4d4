package health

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

const day = 24 * time.Hour

var (
	held     = &Kind{Code: "held", Severity: Warning, Title: "held"}
	lost     = &Kind{Code: "lost", Severity: Error, Title: "lost"}
	claim    = &Kind{Code: "claim", Severity: Warning, Message: AtOnce, Title: "claim"}
	nodeDown = &Kind{Code: "node", Severity: Error, For: TenMinutes, Title: "node"}
	short    = &Kind{Code: "short", Severity: Warning, For: TenMinutes, CuredBy: Anybody, HiddenBy: []string{"node"}, Title: "short"}
	asleep   = &Kind{Code: "asleep", Severity: Error, For: Day, CuredBy: Anybody, Title: "asleep"}
	unproven = &Kind{Code: "unproven", Severity: Unknown, Title: "unproven"}

	unprovenOnServers = unproven.OnServers()

	bob, _ = peer.Decode("12D3KooWGfiiSyuEtKx2wWj3J6G1yDV12zUuBWEQXEnvh6zcoJHc")
)

// computer drives an Alerter as a peer does.
type computer struct {
	t *testing.T
	*Alerter
	Moment
	judged        []Finding
	sent          []string
	isUnreachable bool // whether messages get lost
}

func newComputer(t *testing.T) *computer {
	start := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	return &computer{t: t, Alerter: new(Alerter), Moment: Moment{Now: start.Add(time.Hour), Awake: start}}
}

// run lets time pass in which the checks return the given findings.
func (c *computer) run(d time.Duration, found ...Finding) *computer {
	for end := c.Now.Add(d); c.Now.Before(end); {
		c.Now = c.Now.Add(30 * time.Second)
		c.Observe(c.Moment, found)
		c.judged = c.Judge(c.Moment, found)
		for _, e := range c.News(c.Moment, c.judged, func(_ Severity, made time.Time) bool { return made.Before(c.Awake) }) {
			if !c.isUnreachable && e.Code != EventMuted && e.Code != EventUnmuted {
				c.sent = append(c.sent, e.Text)
				c.Delivered(e)
			}
		}
	}
	return c
}

// off switches the computer off for some time.
func (c *computer) off(d time.Duration) *computer {
	raw, err := json.Marshal(c.Alerter)
	c.Alerter = new(Alerter)
	if err := errors.Join(err, json.Unmarshal(raw, c.Alerter)); err != nil {
		c.t.Fatal(err)
	}
	c.Now = c.Now.Add(d)
	c.Awake = c.Now
	return c
}

// want checks the state of the last finding, and the messages since the last call.
func (c *computer) want(state State, sent ...string) {
	c.t.Helper()
	if n := len(c.judged); n > 0 {
		f := c.judged[n-1]
		if isAlarm := state == Firing || state == Hidden; f.State != state || isAlarm == (f.Severity == Note) {
			c.t.Errorf("%s is %q with the severity %s, want %q", f.Code, f.State, f.Severity, state)
		}
	}
	if !slices.Equal(c.sent, sent) {
		c.t.Errorf("sent %q, want %q", c.sent, sent)
	}
	c.sent = nil
}

func TestShortProblemIsNoAlarm(t *testing.T) {
	c := newComputer(t)
	for range 3 {
		c.run(9*time.Minute, nodeDown.Found(nil)).want(Pending)
		c.run(10 * time.Minute).want("")
	}
}

func TestFlappingIsOneProblem(t *testing.T) {
	c := newComputer(t)
	for range 20 {
		c.run(5*time.Minute).run(2*time.Minute, nodeDown.Found(nil))
	}
	c.want(Firing, "node")
	c.run(10*time.Minute).want("", "solved: node")
}

func TestMessagesWaitByKind(t *testing.T) {
	c := newComputer(t)
	all := []Finding{claim.Found(nil), held.Found(nil), unproven.Found(nil)}
	c.run(time.Minute, all...).want(Firing, "claim")
	c.run(58*time.Minute, all...).want(Firing, "held")
	c.run(2*time.Minute, all...).want(Firing, "unproven")
}

func TestMessageAboutServersWaitsOnlyTenMinutes(t *testing.T) {
	c := newComputer(t)
	f := unprovenOnServers.Found(nil)
	c.run(9*time.Minute, f).want(Pending)
	c.run(2*time.Minute, f).want(Firing, "unproven")
}

func TestAgeRunsThroughRestarts(t *testing.T) {
	c := newComputer(t)
	f := asleep.Found(nil)
	c.run(time.Hour, f).off(day).run(9*time.Minute, f).want(Pending)
	c.run(3*time.Minute, f).want(Firing, "asleep")
	c.off(29*day).run(time.Hour, f).want(Firing)
	c.off(day).run(time.Hour, f).want(Firing, "asleep")
}

func TestOnlyEvidenceResetsTheAge(t *testing.T) {
	c := newComputer(t)
	c.Unheard = []peer.ID{bob}
	f := asleep.Found(nil).On(bob)
	for range 3 { // bob is heard for a moment each day
		f.LastGood = c.Now
		c.run(20*time.Hour, f).want(Pending)
	}

	c.run(8*time.Hour).run(time.Hour, f).want(Firing, "asleep") // at night, this computer hears nobody
	c.run(8*time.Hour).run(time.Hour, f).want(Firing)
	c.Unheard = nil
	c.run(time.Hour).want("", "solved: asleep")
}

func TestWrongClocksPostponeNothing(t *testing.T) {
	c := newComputer(t)
	f := asleep.Found(nil)
	f.LastGood = c.Now.Add(1000 * day)
	c.off(365*day).run(time.Minute, f).off(-365*day).run(25*time.Hour, f).want(Firing, "asleep")
}

func TestStandingAlarmDoesNotSilenceTheNext(t *testing.T) {
	c := newComputer(t)
	dumps := held.Found(nil).About("Dumps")
	c.run(time.Hour, dumps).want(Firing, "held")
	c.run(time.Hour, dumps, held.Found(nil).About("Photos")).want(Firing, "held")
}

func TestCauseHidesOnlyOnItsComputer(t *testing.T) {
	c := newComputer(t)
	c.run(time.Hour, short.Found(nil), nodeDown.Found(nil)).want(Hidden, "node")
	c.run(time.Hour, short.Found(nil), nodeDown.Found(nil), short.Found(nil).On(bob)).want(Hidden, "short")
	c.run(5*time.Minute, short.Found(nil), short.Found(nil).On(bob)).want(Hidden)
	c.run(time.Hour, short.Found(nil), short.Found(nil).On(bob)).want(Firing, "solved: node", "short")
}

func TestOnlyWhoCanCureGetsAnAlarm(t *testing.T) {
	c := newComputer(t)
	c.run(time.Hour, held.Found(nil).On(bob)).want("")
	c.IsAdmin = true
	c.run(time.Hour, held.Found(nil).On(bob)).want(Firing, "held")
}

func TestWorseIsNews(t *testing.T) {
	for name, tc := range map[string]struct {
		kind               *Kind
		first, same, worse int
	}{
		"a small count must rise by 20": {held, 1, 20, 21},
		"a large count must double":     {held, 100, 199, 200},
		"each rise of an error counts":  {lost, 5, 5, 6},
		"each further removal counts":   {&Kind{Severity: Warning, CountsLosses: true}, 16, 16, 17},
	} {
		t.Run(name, func(t *testing.T) {
			c := newComputer(t)
			f := tc.kind.Found(nil)
			c.run(time.Hour, f.Counting(tc.first)).want(Firing, f.Title)
			c.off(day).run(time.Hour, f.Counting(tc.same)).want(Firing)
			c.run(time.Hour, f.Counting(tc.worse)).want(Firing, f.Title)
			c.run(time.Hour, f.Counting(1000)).want(Firing)
			c.off(day).run(time.Hour, f.Counting(1000)).want(Firing, f.Title)
		})
	}
}

func TestNewLossBelowTheOldPeakIsNews(t *testing.T) {
	c := newComputer(t)
	f := lost.Found(nil)
	c.run(day, f.Counting(5)).want(Firing, "lost")
	c.run(time.Hour, f.Counting(1)).run(time.Hour, f.Counting(3)).want(Firing, "lost")

	c.Mute(f.Problem(), time.Time{})
	c.Unheard = []peer.ID{bob}
	c.run(time.Hour, f.Counting(1)).run(time.Hour, f.Counting(3)).want(Muted)
	c.Unheard = nil
	c.run(time.Hour, f.Counting(1)).run(time.Hour, f.Counting(2)).want(Firing, "lost")
}

func TestLostMessageIsSentAgain(t *testing.T) {
	c := newComputer(t)
	c.isUnreachable = true
	c.run(time.Hour, held.Found(nil)).want(Firing)
	c.isUnreachable = false
	c.off(time.Hour).run(time.Hour, held.Found(nil)).want(Firing, "held")
	c.off(time.Hour).run(time.Hour, held.Found(nil)).want(Firing)
}

func TestMuteEnds(t *testing.T) {
	f := lost.Found(nil).Counting(1)
	for name, end := range map[string]func(*computer){
		"when it gets worse":    func(c *computer) { c.run(time.Minute, f.Counting(2)) },
		"when it is solved":     func(c *computer) { c.run(time.Hour) },
		"when the time is over": func(c *computer) { c.off(50 * day) },
		"on request":            func(c *computer) { c.Unmute(f.Problem()) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newComputer(t).run(time.Minute, f)
			c.Mute(f.Problem(), c.Now.Add(50*day))
			c.off(40*day).run(time.Hour, f).want(Muted)
			end(c)
			c.run(time.Hour, f).want(Firing, "lost")
		})
	}
}

func TestCommandMutesOnlyWhatItHasCaused(t *testing.T) {
	c := newComputer(t)
	f := held.Found(nil)
	f.IsConfirmed = true
	c.run(time.Hour, f.Counting(3)).run(time.Hour, f.Counting(500)).want(Muted)
	c.run(time.Hour, held.Found(nil).Counting(510)).want(Firing, "held")
}

func TestArgumentsAreFilledOnceAndQuoted(t *testing.T) {
	k := Kind{Title: `{member} has "{item}"`, Cure: pinset.Advise("ask {member}: %s", pinset.DoPeersEvict.With("{member}"))}
	const name = "{item};touch RAN"
	f := k.Found(Args{"member": name, "item": "a\nb"})
	if want := name + ` has "a\nb"`; f.Title != want {
		t.Errorf("title = %s, want %s", f.Title, want)
	}
	if want := pinset.Advise("ask %s: %s", name, pinset.DoPeersEvict.With(name)); f.Advice != want.Advice {
		t.Errorf("advice = %s, want %s", f.Advice, want.Advice)
	}
}
