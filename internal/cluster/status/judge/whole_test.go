package judge_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/status/judge"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/pinset"
)

var (
	noon    = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	someCID = pinset.V1(ipfsclienttest.CID(1))

	// atNoon has members that are named after their trouble. All others are well.
	atNoon = judge.Circumstances{
		Now:      noon,
		Offline:  map[peer.ID]time.Time{"asleep": noon.Add(-time.Hour), "gone": noon.Add(-judge.MaxOffline)},
		Silent:   map[peer.ID]time.Time{"silent": noon.Add(-judge.MaxFailing)},
		DiskAway: map[peer.ID]bool{"diskless": true},
		Name:     func(id peer.ID) string { return string(id) },
	}

	holding   = pinset.Local{Status: pinset.StatusPinned}
	searching = pinset.Local{Status: pinset.StatusPinning}
	receiving = pinset.Local{Status: pinset.StatusPinning, Progress: pinset.Progress{Bytes: 1}}
	inVain    = pinset.Local{Status: pinset.StatusWaiting}
	refusing  = pinset.Local{Status: pinset.StatusRefused}
)

type reports = map[peer.ID]pinset.Local

// assignedTo returns the facts about an item that needs a copy on each of some members.
func assignedTo(members reports) *judge.Facts {
	f := &judge.Facts{Summary: pinset.Summary{CID: someCID}}
	for _, id := range slices.Sorted(maps.Keys(members)) {
		f.Holdings = append(f.Holdings, pinset.Holding{Peer: id, Assigned: true, Local: members[id]})
		if members[id].Status == pinset.StatusPinned {
			f.Copies++
		} else {
			f.Short++
		}
	}
	return f
}

func onceHad(f *judge.Facts) *judge.Facts {
	f.Had = true
	return f
}

// outcome is the state of an item, and its missing copies as in "ann full, bob offline".
type outcome struct {
	state   pinset.State
	missing string
}

func (want outcome) check(t *testing.T, name string, got judge.Answer) {
	t.Helper()
	var missing []string
	for _, m := range got.Missing {
		missing = append(missing, strings.TrimSpace(string(m.Peer)+" "+string(m.Cause)))
	}
	same(t, name+": State", got.State, want.state)
	same(t, name+": Missing", strings.Join(missing, ", "), want.missing)
}

func same[T any](t *testing.T, field string, got, want T) {
	t.Helper()
	if !cmp.Equal(got, want) {
		t.Errorf("%s = %v, want %v", field, got, want)
	}
}

func TestWhichCopiesAreExpected(t *testing.T) {
	failing := pinset.Local{Status: pinset.StatusPinError, Since: noon.Add(-59 * time.Minute)}
	noNetwork := pinset.Local{Status: pinset.StatusWaiting, NoNetwork: true}
	absent := assignedTo(reports{"ann": inVain})
	absent.AbsentHolders = []peer.ID{"gone"}
	oneIsEnough := assignedTo(reports{"ann": inVain, "bob": searching})
	oneIsEnough.Short = 1

	for name, tc := range map[string]struct {
		facts *judge.Facts
		want  outcome
	}{
		"offline for three days":         {assignedTo(reports{"ann": holding, "gone": {}}), outcome{pinset.StateShortOfCopies, "gone offline"}},
		"silent for an hour":             {assignedTo(reports{"ann": holding, "silent": {}}), outcome{pinset.StateShortOfCopies, "silent error"}},
		"failing for less":               {assignedTo(reports{"ann": holding, "bob": failing}), outcome{pinset.StateWaiting, "bob error"}},
		"another member gets data":       {assignedTo(reports{"ann": inVain, "bob": receiving}), outcome{pinset.StateFetching, "bob fetching, ann unconfirmed"}},
		"enough members still search":    {oneIsEnough, outcome{pinset.StateFetching, "bob fetching, ann no_provider"}},
		"new data waits for the network": {assignedTo(reports{"ann": noNetwork}), outcome{pinset.StateWaiting, "ann no_network"}},
		"lost data does not":             {onceHad(assignedTo(reports{"ann": noNetwork})), outcome{pinset.StateLost, "ann no_provider"}},
		"a former holder is absent":      {absent, outcome{pinset.StateNoCopyOnline, "gone offline, ann no_provider"}},
		"the only holder's disk is away": {assignedTo(reports{"diskless": {}}), outcome{pinset.StateNoCopyOnline, "diskless disk_away"}},
	} {
		tc.want.check(t, name, judge.Item(tc.facts, atNoon, nil))
	}
}

func TestFetchesAreNewerThanReports(t *testing.T) {
	for name, tc := range map[string]struct {
		reported pinset.Local // by ann
		fetches  reports
		want     outcome
	}{
		"a fetch has begun":         {pinset.Local{}, reports{"ann": searching}, outcome{pinset.StateFetching, "ann fetching"}},
		"another member helps":      {refusing, reports{"bob": receiving}, outcome{pinset.StateFetching, "bob fetching, ann full"}},
		"a reported copy stays":     {holding, reports{"ann": receiving}, outcome{pinset.StateSafe, ""}},
		"another search is no news": {inVain, reports{"ann": searching}, outcome{pinset.StateNotFound, "ann no_provider"}},
		"data that arrives is news": {inVain, reports{"ann": receiving}, outcome{pinset.StateFetching, "ann fetching"}},
	} {
		f := assignedTo(reports{"ann": tc.reported})
		tc.want.check(t, name, judge.Item(f, atNoon, judge.Fetches{someCID: tc.fetches}))
		same(t, name+": the status in the facts", f.Holdings[0].Status, tc.reported.Status)
	}

	same(t, "SearchesAgain with a complete copy", judge.SearchesAgain(pinset.StatusWaiting, holding), false)
	same(t, "Busy", judge.Fetches{someCID: {"ann": receiving, "bob": inVain}}.Busy(), map[peer.ID]bool{"ann": true})
}

func TestTemporaryCopiesHaveAReason(t *testing.T) {
	f := assignedTo(reports{
		"ann": {Status: pinset.StatusPinned, Temporary: true, Reason: pinset.ReasonGrace},
		"bob": {Status: pinset.StatusPinned, Temporary: true},
		"cat": {Status: pinset.StatusQueued, Temporary: true, Reason: pinset.ReasonQueued},
	})
	same(t, "Temporary", judge.Item(f, atNoon, nil).Temporary, []judge.TemporaryCopy{{Peer: "ann", Reason: pinset.ReasonGrace}})
}

func TestItemThatNobodyHasHadTakesTheStateOfItsRemnant(t *testing.T) {
	sought := reports{"ann": inVain}
	refused := reports{"ann": refusing}
	kept := reports{"bob": holding}

	for name, tc := range map[string]struct {
		item    *judge.Facts
		remnant reports
		want    outcome
	}{
		"the remnant is safe":     {assignedTo(sought), kept, outcome{pinset.StatePartlyFound, ""}},
		"the remnant is short":    {assignedTo(sought), reports{"bob": holding, "cat": refusing}, outcome{pinset.StateShortOfCopies, "cat full"}},
		"a member has had it all": {onceHad(assignedTo(sought)), kept, outcome{pinset.StateLost, "ann no_provider"}},
		"the searcher is gone":    {assignedTo(reports{"gone": {}}), kept, outcome{pinset.StatePartlyFound, ""}},
		"no space for the rest":   {assignedTo(refused), kept, outcome{pinset.StateShortOfCopies, "ann full"}},
		"nor for the remnant":     {assignedTo(refused), reports{"bob": holding, "cat": refusing}, outcome{pinset.StateShortOfCopies, "cat full"}},
	} {
		tc.item.Size = 100
		tc.item.Remnant = &pinset.Remnant{CID: someCID.String()}
		tc.item.Remnants = []*judge.Facts{assignedTo(tc.remnant)}

		got := judge.Item(tc.item, atNoon, nil)
		tc.want.check(t, name, got)
		same(t, name+": RemnantHolders", got.RemnantHolders, []peer.ID{"bob"})
		same(t, name+": HasMinimum", got.HasMinimum(), false)
	}
}

func TestPathTakesTheWorstStateOfItsTargetAndFolders(t *testing.T) {
	safe := assignedTo(reports{"ann": holding})
	asleep := assignedTo(reports{"asleep": holding})
	gone := assignedTo(reports{"gone": holding})
	dead := assignedTo(reports{"ann": inVain})

	for name, tc := range map[string]struct {
		pins  []*judge.Facts // the target, and then its folders
		short int
		wrong string
		want  outcome
	}{
		"the path is wrong":          {wrong: "no such file", want: outcome{pinset.StateNotFound, "no_provider"}},
		"nothing is resolved":        {short: 1, want: outcome{pinset.StateWaiting, ""}},
		"only a folder is resolved":  {pins: []*judge.Facts{safe}, short: 1, want: outcome{pinset.StateWaiting, ""}},
		"all are safe":               {pins: []*judge.Facts{safe, safe}, want: outcome{pinset.StateSafe, ""}},
		"a folder is offline":        {pins: []*judge.Facts{safe, asleep, safe}, want: outcome{pinset.StateNoCopyOnline, "asleep offline"}},
		"the target is offline, too": {pins: []*judge.Facts{gone, asleep}, want: outcome{pinset.StateNoCopyOnline, "gone offline"}},
		"folders without their file": {pins: []*judge.Facts{dead, asleep}, short: 1, want: outcome{pinset.StateNotFound, "ann no_provider"}},
	} {
		f := judge.Facts{Summary: pinset.Summary{Short: tc.short, Path: &pinset.PathStatus{Wrong: tc.wrong}}, PathPins: tc.pins}
		tc.want.check(t, name, judge.Item(&f, atNoon, nil))
	}
}
