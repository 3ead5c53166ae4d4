package health

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/pinset"
)

// newsAfter looks once after some time, and returns the events. One that was not delivered counts as lost.
func (c *computer) newsAfter(d time.Duration, found ...Finding) []Event {
	c.Now = c.Now.Add(d)
	c.Observe(c.Moment, found)
	return c.News(c.Moment, c.Judge(c.Moment, found), func(Severity, time.Time) bool { return true })
}

func TestWhenTheFirstMessageAfterAStartIsDue(t *testing.T) {
	for kind, delay := range map[*Kind]time.Duration{claim: 2 * time.Second, held: time.Minute, unproven: time.Hour} {
		c := newComputer(t).off(0)
		f := kind.Found(nil)
		c.newsAfter(0, f)
		if got := c.newsAfter(delay-time.Second, f); len(got) > 0 {
			t.Errorf("%s: events before %s = %+v, want none", kind.Code, delay, got)
		}
		if got := c.newsAfter(time.Second, f); len(got) != 1 || got[0].Severity != Warning {
			t.Errorf("%s: events after %s = %+v, want one warning", kind.Code, delay, got)
		}
	}
}

func TestDelayedAlarmIsRepeatedOnlyAfterTenMinutesAwake(t *testing.T) {
	c := newComputer(t)
	f := nodeDown.Found(nil)
	c.run(time.Hour, f).want(Firing, "node")
	c.off(30*day).run(9*time.Minute, f).want(Firing)
	c.run(time.Minute, f).want(Firing, "node")
}

func TestOtherEventsDoNotDeliverAnAlarm(t *testing.T) {
	c := newComputer(t)
	c.isUnreachable = true
	f := held.Found(nil)
	c.run(time.Hour, f).Delivered(Event{Code: EventUnmuted, Problem: f.Code})
	if got := c.newsAfter(time.Minute, f); len(got) != 1 {
		t.Errorf("events = %+v, want the alarm again", got)
	}
}

func TestTwoFindingsOfAProblemCountAsTheWorseOne(t *testing.T) {
	warning := held.Found(nil).Counting(5)
	urgent := held.Found(nil).Counting(1)
	urgent.Severity = Error
	confirmed := urgent
	confirmed.IsConfirmed = true

	for name, tc := range map[string]struct{ milder, worse Finding }{
		"a higher severity":       {warning, urgent},
		"a higher count":          {warning, warning.Counting(6)},
		"nobody has confirmed it": {confirmed, warning},
	} {
		t.Run(name, func(t *testing.T) {
			tc.worse.Title = "worse"
			newComputer(t).run(2*time.Minute, tc.milder, tc.worse).want(Firing, "worse")
			newComputer(t).run(2*time.Minute, tc.worse, tc.milder).want(Firing, "worse")
		})
	}
}

func TestAlarmThatBecomesANoteIsSolved(t *testing.T) {
	c := newComputer(t)
	note := &Kind{Code: held.Code, Severity: Note}
	c.run(time.Hour, held.Found(nil)).want(Firing, "held")
	c.run(time.Hour, note.Found(nil)).want("", "solved: held")
}

func TestBriefProblemDoesNotAgeWhileItsMemberSleeps(t *testing.T) {
	c := newComputer(t)
	f := short.Found(nil).On(bob)
	c.run(time.Minute, f)
	c.Unheard = []peer.ID{bob}
	c.run(time.Hour).run(5*time.Minute, f).want(Pending)
}

func TestProblemWithoutADelayIsNeverPending(t *testing.T) {
	c := newComputer(t)
	c.judged = c.Judge(c.Moment, []Finding{lost.Found(nil)}) // Observe has not seen it yet
	c.want(Firing)
}

func TestOnlyAFiringCauseHides(t *testing.T) {
	c := newComputer(t)
	effect := short.Found(nil)
	cause := nodeDown.Found(nil)
	c.run(5*time.Minute, effect).run(8*time.Minute, effect, cause).want(Pending, "short")

	c = newComputer(t).run(time.Minute, cause)
	c.Mute(cause.Problem(), time.Time{})
	c.run(time.Hour, effect, cause).want(Muted, "short")
}

func TestCauseThatAffectsAllHidesOnOtherComputers(t *testing.T) {
	cause := *nodeDown
	cause.AffectsAll = true
	newComputer(t).run(time.Hour, cause.Found(nil), short.Found(nil).On(bob)).want(Hidden, "node")
}

func TestMuteOutlastsABriefImprovement(t *testing.T) {
	f := lost.Found(nil).Counting(5)
	c := newComputer(t).run(time.Minute, f)
	c.Mute(f.Problem(), time.Time{})
	c.run(time.Hour, f).run(9*time.Minute, f.Counting(1)).run(time.Hour, f).want(Muted)
}

func TestUnmuteWithoutAMuteDoesNothing(t *testing.T) {
	c := newComputer(t)
	f := nodeDown.Found(nil)
	c.Unmute(f.Problem())
	c.run(time.Minute, f).Unmute(f.Problem())
	if got := c.newsAfter(time.Minute, f); len(got) > 0 {
		t.Errorf("events = %+v, want none", got)
	}
}

func TestMutedProblemNoLongerAdvisesAMute(t *testing.T) {
	evict := pinset.DoPeersEvict.With("bob")
	f := lost.Found(nil).WithCure(pinset.Advise("to accept it: %s\nto end it: %s", pinset.DoHealthMute.With("lost"), evict))
	c := newComputer(t).run(time.Minute, f)
	c.Mute(f.Problem(), time.Time{})

	got := c.run(time.Minute, f).judged[0].Todo
	if diff := cmp.Diff(pinset.Advise("to end it: %s", evict), got); diff != "" {
		t.Errorf("advice (-want +got):\n%s", diff)
	}
}

func TestSourceAlarmIsAnAlarmAboutASource(t *testing.T) {
	for kind, want := range map[*Kind]bool{
		{Code: "source-held", Severity: Warning}: true,
		{Code: "source-held", Severity: Note}:    false,
		{Code: "lost", Severity: Error}:          false,
	} {
		if got := kind.Found(nil).IsSourceAlarm(); got != want {
			t.Errorf("%s, %s: IsSourceAlarm = %t, want %t", kind.Code, kind.Severity, got, want)
		}
	}
}
