package web

import (
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

// concluded returns the overview that the peer would give for one item in the state o.State.
func concluded(o overview.Overview) *overview.Overview {
	o.Items = 1
	o.Counts = map[pinset.State]int{o.State: 1}
	p := judge.Proofs{Counted: judge.Proof{Holds: true}, Heard: judge.Proof{Holds: !o.CutOff}, Reported: judge.Proof{Holds: true}}
	if o.Counting {
		p.Counted = judge.Lapsed(time.Minute)
	}
	o.Conclude(p)
	return &o
}

func TestAnswerPromisesNoMoreThanIsTrue(t *testing.T) {
	safe := pinset.StateSafe
	short := pinset.StateShortOfCopies
	noDisk := []overview.Obstacle{{MissingCopy: judge.MissingCopy{Cause: judge.CauseDiskAway, Reason: pinset.ReasonNodeDown, Name: "fay"}}}
	for want, o := range map[string]overview.Overview{
		"It has 3 copies. If any 2 members lose their disks, nothing is lost.":             {State: safe, Fewest: 3, FewestOnline: 3},
		"It survives the loss of 2 members.":                                               {State: safe, Fewest: 3, FewestOnline: 3, Coded: true},
		"It survives the loss of 2 members, and 1 is offline now.":                         {State: safe, Fewest: 3, FewestOnline: 2, Coded: true},
		"It has 2 copies, with 1 of them online.":                                          {State: safe, Fewest: 2, FewestOnline: 1},
		"Nothing is lost: it still has 2 copies.":                                          {State: short, Fewest: 2, FewestOnline: 2},
		"Nothing is lost. Right now, the item at most risk survives the loss of 1 member.": {State: short, Fewest: 2, FewestOnline: 2, Coded: true},
		"Nothing is lost: it still has 2 copies, with 1 online.":                           {State: short, Fewest: 2, FewestOnline: 1},
		"It depends on a single member.":                                                   {State: safe, Fewest: 1, FewestOnline: 1, Coded: true},
		"does not work. To do there: start the IPFS node.":                                 {State: short, Fewest: 1, FewestOnline: 1, Obstacles: noDisk},
		"does not work.":                                {State: pinset.StateNoCopyOnline, Obstacles: noDisk},
		"This page updates itself.":                     {State: pinset.StateUnknown, Counting: true},
		"Either they are offline, or this computer is.": {State: pinset.StateUnknown, CutOff: true},
		"Some data has no confirmed copy at all.":       {State: short},
	} {
		if got := answerTo(concluded(o), time.Now(), false).Text; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShardsAreNotCalledCopies(t *testing.T) {
	for copies, want := range map[int]string{3: "Coded 4+2", 2: "4+2, incomplete"} {
		it := overview.Item{Answer: judge.Answer{Copies: copies, Want: 3, Split: &pinset.SplitStatus{Raid: pinset.UsualRaid}}}
		if got := newCopiesBar(&it).Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestBarSaysHowManyAreOnline(t *testing.T) {
	coded := &pinset.SplitStatus{Raid: 2<<8 | 1, Members: []pinset.SplitShare{{Held: 1}, {Held: 1}, {Held: 1, Offline: true}, {}}}
	for want, a := range map[string]judge.Answer{
		"":              {Copies: 2, Online: 2},
		"1 online":      {Copies: 2, Online: 1},
		"2 online":      {Remnant: &pinset.Remnant{Copies: 3, Online: 2}},
		"2 of 3 online": {Copies: 2, Online: 1, Split: coded},
	} {
		if got := newCopiesBar(&overview.Item{Answer: a}).Online; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOthersTakeOverOnlyIfThereAreEnough(t *testing.T) {
	all := make([]memberBar, 6)
	all[0].Offline = true
	all[0].Peer.Name = "attic"
	for needed, want := range map[int]string{5: "You do not need to do anything", 6: "Too few members are online"} {
		if got := ifOffline(all, &overview.Overview{MembersNeeded: needed}); !strings.HasPrefix(got, want) {
			t.Errorf("an item needs %d members: got %q, want %q", needed, got, want)
		}
	}
}

// The old versions of a folder that is no longer saved still have their copies, but the page must not say "safe".
func TestStoppedBackupIsNotGreen(t *testing.T) {
	answerWith := func(f health.Finding) (tone, string) {
		o := concluded(overview.Overview{State: pinset.StateSafe, Fewest: 2, FewestOnline: 2, Findings: []health.Finding{f}})
		return tones[o.Verdict], answerTo(o, time.Now(), false).withSources(o, nil, time.Now()).Title
	}

	for _, code := range []string{"source-stopped", "source-inactive", "source-failed", "source-overdue", "source-held", "source-incomplete"} {
		f := health.Finding{Code: code, Severity: health.Warning, Title: `source "Photos" is no longer saved`}
		if tone, title := answerWith(f); tone != toneShort || title != `Source "Photos" is no longer saved` {
			t.Errorf("%s: tone %s, title %q; want %s and the finding's title, capitalised", code, tone, title, toneShort)
		}
		f.Peer = "bob"
		f.Severity = health.Note
		if tone, title := answerWith(f); tone != toneSafe || title != "Your item is safe" {
			t.Errorf("%s at another member: %s, %q", code, tone, title)
		}
	}
}

func TestAloneInANewArchiveIsNeitherAnAlarmNorSafe(t *testing.T) {
	o := concluded(overview.Overview{State: pinset.StateShortOfCopies, New: true})
	if a := answerTo(o, time.Now(), false); a.Tone != toneBusy || a.Actions[0] != inviteSomeone {
		t.Errorf("tone %s, actions %+v; want %s, and first to invite someone", a.Tone, a.Actions, toneBusy)
	}
}

func TestReasonCallsTheClusterAnArchive(t *testing.T) {
	got := reasonAndCure(judge.MissingCopy{Reason: pinset.ReasonTooFewMembers})
	if want := "The cluster has too few members. Invite a friend."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDataThatCannotBeReadIsNeitherGreenNorBlue(t *testing.T) {
	for _, verdict := range []pinset.Verdict{pinset.VerdictNoted, pinset.VerdictBusy} {
		for _, state := range []pinset.State{pinset.StateNotFound, pinset.StatePartlyFound, pinset.StateNoCopyOnline, pinset.StateLost} {
			o := concluded(overview.Overview{State: state})
			o.Verdict = verdict
			if got := toneOf(o); got == toneSafe || got == toneBusy {
				t.Errorf("%q with the verdict %s has the colour of %s", o.Title, verdict, got)
			}
		}
	}
}
