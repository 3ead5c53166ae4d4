package web

import (
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/features/overview"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/pinset"
)

func TestAnswerPromisesNoMoreThanIsTrue(t *testing.T) {
	safe, short := overview.SafetySafe, overview.SafetyShort
	noDisk := []overview.Obstacle{{MissingCopy: overview.MissingCopy{Cause: overview.CauseDiskAway, Reason: pinset.ReasonNodeDown, Name: "fay"}}}
	for want, o := range map[string]overview.Overview{
		"It has 3 copies. If any 2 members lose their disks, nothing is lost.":     {State: safe, Fewest: 3, FewestOnline: 3},
		"It survives the loss of 2 members.":                                       {State: safe, Fewest: 3, FewestOnline: 3, Coded: true},
		"it survives the loss of 1 more member. It survives 2 when all are back.":  {State: safe, Fewest: 3, FewestOnline: 2, Coded: true},
		"it does not survive the loss of another member. It survives 1 when all":   {State: safe, Fewest: 2, FewestOnline: 1},
		"Nothing is lost: it still has 2 copies.":                                  {State: short, Fewest: 2, FewestOnline: 2},
		"Nothing is lost. The least safe item survives the loss of 1 more member.": {State: short, Fewest: 2, FewestOnline: 2, Coded: true},
		"It depends on a single member.":                                           {State: safe, Fewest: 1, FewestOnline: 1, Coded: true},
		"does not work. To do there: start the IPFS node.":                         {State: short, Fewest: 1, FewestOnline: 1, Obstacles: noDisk},
		"does not work.":                                {State: overview.SafetyLost, Obstacles: noDisk},
		"This page updates itself.":                     {State: overview.SafetyUnknown, Counting: true},
		"Either they are offline, or this computer is.": {State: overview.SafetyUnknown},
		"Some data has no confirmed copy at all.":       {State: short},
	} {
		o.Items = 1
		if got := answerTo(&o, time.Now(), false).Text; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestShardsAreNotCalledCopies(t *testing.T) {
	for copies, want := range map[int]string{3: "Coded 4+2", 2: "4+2, incomplete"} {
		it := overview.Item{Copies: copies, Want: 3, Split: &pinset.SplitStatus{Raid: pinset.UsualRaid}}
		if got := newCopiesBar(&it).Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOthersTakeOverOnlyIfThereAreEnough(t *testing.T) {
	all := make([]memberBar, 6)
	all[0].Offline = true
	for needed, want := range map[int]string{5: "You do not need to do anything", 6: "Too few members are online"} {
		if got := ifOffline(all, &overview.Overview{MembersNeeded: needed}); !strings.HasPrefix(got, want) {
			t.Errorf("an item needs %d members: got %q, want %q", needed, got, want)
		}
	}
}

func TestStoppedBackupIsNotGreen(t *testing.T) {
	safe := answerTo(&overview.Overview{State: overview.SafetySafe, Items: 1, Fewest: 2, FewestOnline: 2}, time.Now(), false)
	for _, code := range []string{"source-stopped", "source-inactive", "source-failed", "source-overdue", "source-held", "source-incomplete"} {
		f := health.Finding{Code: code, Title: `source "Photos" is no longer saved`}
		if a := safe.withSources([]health.Finding{f}, nil, time.Now()); a.State == overview.SafetySafe || a.Title != `Source "Photos" is no longer saved` {
			t.Errorf("%s: %+v", code, a)
		}
		f.Peer = "bob"
		if a := safe.withSources([]health.Finding{f}, nil, time.Now()); a.State != overview.SafetySafe {
			t.Errorf("%s at another member: %+v", code, a)
		}
	}
}

func TestAloneInANewArchiveIsNeitherAnAlarmNorSafe(t *testing.T) {
	o := overview.Overview{State: overview.SafetyShort, New: true, Items: 1,
		Counts: map[overview.ItemState]int{overview.ItemShort: 1}, Words: map[overview.Word]int{overview.ShortOfCopies: 1}}
	if a := answerTo(&o, time.Now(), false); a.State != overview.SafetyBusy || a.Actions[0] != inviteSomeone {
		t.Errorf("%+v", a)
	}
}

func TestReasonCallsTheClusterAnArchive(t *testing.T) {
	got := reasonAndCure(overview.MissingCopy{Reason: pinset.ReasonTooFewMembers})
	if want := "The archive has too few members. Invite a friend."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
