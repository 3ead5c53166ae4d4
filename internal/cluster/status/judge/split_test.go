package judge_test

import (
	"testing"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/pinset"
)

type shares = []pinset.SplitShare

func has(id peer.ID) pinset.SplitShare     { return pinset.SplitShare{Peer: id, Held: 10} }
func lacks(id peer.ID) pinset.SplitShare   { return pinset.SplitShare{Peer: id, Missing: 10} }
func refuses(id peer.ID) pinset.SplitShare { return pinset.SplitShare{Peer: id, Refused: 10} }

// splitItem returns the facts about an item whose worst part is someCID.
func splitItem(s pinset.SplitStatus, members ...pinset.SplitShare) *judge.Facts {
	s.Members = members
	s.Thin = map[cid.Cid]int{someCID: s.Copies}
	return &judge.Facts{Size: 100, Summary: pinset.Summary{Copies: s.Copies, Short: s.Short, Split: &s}}
}

var (
	enoughCopies = pinset.SplitStatus{Complete: true, Copies: 1}
	oneCopyShort = pinset.SplitStatus{Complete: true, Copies: 1, Short: 1}
	outOfReach   = pinset.SplitStatus{Complete: true, Copies: 1, Unreachable: 10}
	partMissing  = pinset.SplitStatus{Complete: true, Short: 1, Unreachable: 10}
	unfinished   = pinset.SplitStatus{Short: 1, Unreachable: 10}
)

func TestStateOfASplitItem(t *testing.T) {
	wholeOn := func(id peer.ID, s pinset.SplitStatus) pinset.SplitStatus {
		s.Whole = []peer.ID{id}
		return s
	}

	for name, tc := range map[string]struct {
		split   pinset.SplitStatus
		members shares
		fetches reports
		want    outcome
	}{
		"all parts have their copies": {enoughCopies, shares{has("ann"), has("asleep"), refuses("bob")}, nil, outcome{pinset.StateSafe, ""}},

		"the only holder is offline":     {outOfReach, shares{has("asleep"), refuses("gone")}, nil, outcome{pinset.StateNoCopyOnline, "asleep offline"}},
		"the last one seen comes first":  {outOfReach, shares{lacks("gone"), has("asleep"), lacks("bob")}, nil, outcome{pinset.StateNoCopyOnline, "asleep offline, gone offline, bob unconfirmed"}},
		"it has half of its share":       {outOfReach, shares{{Peer: "asleep", Held: 5, Missing: 5}}, nil, outcome{pinset.StateNoCopyOnline, "asleep offline"}},
		"a whole copy is online":         {wholeOn("ann", outOfReach), shares{has("asleep")}, nil, outcome{pinset.StateSafe, ""}},
		"the whole copy is offline, too": {wholeOn("asleep", outOfReach), shares{has("asleep")}, nil, outcome{pinset.StateNoCopyOnline, "asleep offline"}},

		"a member fetches":                {oneCopyShort, shares{has("ann"), lacks("bob")}, reports{"bob": receiving}, outcome{pinset.StateFetching, "bob fetching"}},
		"a member has not found the copy": {oneCopyShort, shares{has("ann"), lacks("bob")}, reports{"bob": inVain}, outcome{pinset.StateWaiting, "bob unconfirmed"}},
		"a member sleeps":                 {oneCopyShort, shares{has("ann"), lacks("asleep")}, nil, outcome{pinset.StateWaiting, "asleep offline"}},
		"a member is gone":                {oneCopyShort, shares{has("ann"), lacks("gone")}, nil, outcome{pinset.StateShortOfCopies, "gone offline"}},
		"a member refuses":                {oneCopyShort, shares{has("ann"), refuses("bob")}, nil, outcome{pinset.StateShortOfCopies, "bob full"}},
		"too few members":                 {oneCopyShort, shares{has("ann")}, nil, outcome{pinset.StateShortOfCopies, "too_few"}},

		"a part is not sought yet":    {partMissing, shares{has("ann"), lacks("bob")}, nil, outcome{pinset.StateWaiting, "bob unconfirmed"}},
		"nobody finds a part":         {partMissing, shares{has("ann"), lacks("bob")}, reports{"bob": inVain}, outcome{pinset.StateLost, "bob no_provider"}},
		"a part's disk is away":       {partMissing, shares{has("ann"), lacks("diskless")}, nil, outcome{pinset.StateNoCopyOnline, "diskless disk_away"}},
		"only some parts are refused": {partMissing, shares{has("ann"), refuses("bob")}, nil, outcome{pinset.StateShortOfCopies, "bob full"}},
		"all parts are refused":       {partMissing, shares{refuses("bob")}, nil, outcome{pinset.StateRefused, "bob full"}},

		"it is still being split": {unfinished, shares{has("asleep"), lacks("bob")}, reports{"bob": inVain}, outcome{pinset.StateWaiting, "unfinished, bob unconfirmed"}},
		"the original is offline": {wholeOn("asleep", unfinished), nil, nil, outcome{pinset.StateNoCopyOnline, "asleep offline"}},
	} {
		f := onceHad(splitItem(tc.split, tc.members...))
		tc.want.check(t, name, judge.Item(f, atNoon, judge.Fetches{someCID: tc.fetches}))
	}
}

func TestSplitItemWithGapsTakesTheStateOfWhatExists(t *testing.T) {
	refusedGap := enoughCopies
	refusedGap.Lacking = []pinset.PartGap{{Refusers: []peer.ID{"ann"}, Reasons: []pinset.Reason{pinset.ReasonLentSpace}}}

	for name, tc := range map[string]struct {
		facts *judge.Facts
		want  outcome
	}{
		"what exists is safe":        {splitItem(enoughCopies, has("ann")), outcome{pinset.StatePartlyFound, ""}},
		"what exists is short":       {splitItem(oneCopyShort, has("ann")), outcome{pinset.StateShortOfCopies, "too_few"}},
		"a member has had the rest":  {onceHad(splitItem(enoughCopies, has("ann"))), outcome{pinset.StateLost, "no_provider"}},
		"the holder is only offline": {onceHad(splitItem(outOfReach, has("asleep"))), outcome{pinset.StateNoCopyOnline, "asleep offline"}},
		"no space to search":         {onceHad(splitItem(refusedGap, has("ann"))), outcome{pinset.StateShortOfCopies, "ann full"}},
	} {
		tc.facts.Remnant = &pinset.Remnant{Copies: tc.facts.Copies, Short: tc.facts.Short}
		got := judge.Item(tc.facts, atNoon, nil)
		tc.want.check(t, name, got)
		same(t, name+": Copies", got.Copies, 0)
	}
}

func TestFiguresOfASplitItem(t *testing.T) {
	f := splitItem(oneCopyShort, has("ann"), has("bob"), has("cat"), lacks("dan"))
	f.Want.Min = 2
	f.Split.Whole = []peer.ID{"ann"}

	got := judge.Item(f, atNoon, nil)
	same(t, "Holders", got.Holders, []peer.ID{"ann", "bob", "cat"})
	same(t, "Want", got.Want, 2)
	same(t, "Progress", got.Missing[0].Progress.Bytes, 75)
	same(t, "MembersNeeded", got.MembersNeeded, 2)

	f.Split.Raid = pinset.UsualRaid
	same(t, "MembersNeeded for 4+2", judge.Item(f, atNoon, nil).MembersNeeded, 6)
}

func TestSplitItemOfKnownSizeIsMoreThanItsRemnant(t *testing.T) {
	f := splitItem(unfinished)
	f.Remnant = &pinset.Remnant{CID: someCID.String()}
	f.Remnants = []*judge.Facts{assignedTo(reports{"ann": holding})}
	same(t, "State", judge.Item(f, atNoon, nil).State, pinset.StateWaiting)

	f.Size = 0
	same(t, "State without a size", judge.Item(f, atNoon, nil).State, pinset.StatePartlyFound)
}
