package cli

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/features/audit"
	"github.com/pinfold/pinfold/pinset"
)

var noon = time.Date(2027, 1, 31, 12, 0, 0, 0, time.Local)

// contains fails the test if a text lacks one of the wanted parts.
func contains(t *testing.T, name, text string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(text, w) {
			t.Errorf("%s: no %q in\n%s", name, w, text)
		}
	}
}

func TestTableWrapsItsLastColumn(t *testing.T) {
	var out bytes.Buffer
	table := tableTo(&out, "NAME", "EMPTY", "NOTE")
	table.Row("bob", "", "all dials failed\n  * [/ip4/127.0.0.1/tcp/1] refused, and then some more text follows")
	table.Row("a longer name", "", "")
	table.Flush()
	const want = "NAME           NOTE\n" +
		"bob            all dials failed * [/ip4/127.0.0.1/tcp/1] refused, and then some\n" +
		"               more text follows\n" +
		"a longer name\n"
	if out.String() != want {
		t.Errorf("got\n%s", &out)
	}
}

func TestOnlyFirstRowHasNote(t *testing.T) {
	var out bytes.Buffer
	table := tableTo(&out)
	table.Row("bob", "refused")
	table.Row("carol", "")
	table.Flush()
	contains(t, "table without titles", out.String(), "refused")
}

func TestTablesFitTheTerminal(t *testing.T) {
	for _, wide := range []bool{false, true} {
		var out bytes.Buffer
		table := tableTo(&out, "NAME", "STATE", "USED", "LENDS", "ROLE", "NOTE")
		table.Wide = wide
		table.Row(strings.Repeat("long", 20), "offline since 2027-01-30", "999.9 GB", "1 TB", "admin", "no space left on the disk of this member")
		table.Flush()
		contains(t, "table", out.String(), "long", "offline since", "no space")
		for line := range strings.Lines(out.String()) {
			if n := utf8.RuneCountInString(line) - 1; !wide && n > width {
				t.Errorf("%d columns: %s", n, line)
			}
		}

		if wide != strings.Contains(out.String(), "admin") {
			t.Errorf("wide %t:\n%s", wide, &out)
		}
	}
}

func TestWrapKeepsCommandsOnOneLine(t *testing.T) {
	text := strings.TrimSpace(strings.Repeat("word ", 14))
	for _, tc := range []struct{ in, want string }{
		{text + " and `pinfold peers` too", text + " and\n    `pinfold peers` too"},
		{text + " run: pinfold peers --wide", text + " run:\n    pinfold peers --wide"},
		{"warning: pinfold waits, " + text, "warning: pinfold waits, " + text[:49] + "\n    " + text[50:]},
		{"see: pinfold peers. Or: pinfold gc. Then wait", "see: pinfold peers\n    Or: pinfold gc\n    Then wait"},
		{`see: pinfold status "Dr. No"`, `see: pinfold status "Dr. No"`},
		{"first\n  second", "first\n    second"},
	} {
		if got := wrap(tc.in, 4); got != tc.want {
			t.Errorf("got\n%s", got)
		}
	}
}

func TestTimes(t *testing.T) {
	now := time.Now()
	for _, tc := range []struct{ got, want string }{
		{since(time.Time{}, noon), ""}, {since(noon.Add(-time.Hour), noon), "since 11:00"}, {since(noon.Add(-24*time.Hour), noon), "since 2027-01-30"},
		{ago(time.Time{}), "never"}, {ago(now), "now"}, {ago(now.Add(-3 * time.Hour)), "3 hours ago"}, {ago(now.Add(3*time.Hour + time.Minute)), "3 hours from now"},
		{count(1, "copy"), "1 copy"}, {count(2, "copy"), "2 copies"}, {count(0, "pin"), "0 pins"},
	} {
		if tc.got != tc.want {
			t.Errorf("got %q, want %q", tc.got, tc.want)
		}
	}
}

func holding(name string, assigned bool, l pinset.Local) pinset.Holding {
	return pinset.Holding{Peer: peer.ID(name), Name: name, Assigned: assigned, Local: l}
}

func TestSummary(t *testing.T) {
	id := cid.MustParse("bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi")
	s := pinset.Summary{CID: id, Pins: []pinset.Pin{{Name: "holiday"}}, State: pinset.StateFetching, Copies: 1, Short: 1, Reason: "no space", Holdings: []pinset.Holding{
		holding("ann", true, pinset.Local{Status: pinset.StatusPinned}),
		holding("bob", true, pinset.Local{Status: pinset.StatusPinning, Progress: pinset.Progress{Blocks: 4, Bytes: 34e6}, Size: 94e6, Rate: 2e6}),
		holding("carl", true, pinset.Local{Status: pinset.StatusQueued}), holding("dan", false, pinset.Local{Status: pinset.StatusRemote}),
		holding("eve", true, pinset.Local{}),
	}}

	var out strings.Builder
	writeSummary(&out, s, false)
	want := fmt.Sprintf("holiday: 1 of 2 copies (fetching)\n  %s\n  no space\n  ann   pinned\n  bob   fetching  34 MB fetched, 2 MB/s, 30 seconds left\n  carl  waiting\n  eve   unknown\n", id)
	if out.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &out, want)
	}
	if got := copyProgress(s); got != "1 of 2 copies; bob: 34 MB fetched, 2 MB/s, 30 seconds left; carl: waiting; eve: unknown" {
		t.Errorf("progress = %q, want 1 of 2 copies, with bob fetching, carl waiting and eve unknown", got)
	}
}

func TestHoldingNoteSaysWhenItIsRetried(t *testing.T) {
	for until, want := range map[time.Duration]string{-time.Minute: "attempt 3 now", time.Hour: "attempt 3 at 13:00"} {
		h := holding("a", true, pinset.Local{Status: pinset.StatusWaiting, Attempts: 2, Retry: noon.Add(until)})
		if got := holdingNote(h, noon); got != want {
			t.Errorf("%s from now: %q, want %q", until, got, want)
		}
	}
}

func TestHoldingNoteSaysThatAMemberIsOffline(t *testing.T) {
	h := holding("a", true, pinset.Local{Status: pinset.StatusPinned})
	h.Age = 30 * time.Second
	if got := holdingNote(h, noon); got != "" {
		t.Errorf("online: %q", got)
	}
	h.Offline = true
	if got := holdingNote(h, noon); got != "offline since 11:59" {
		t.Errorf("offline: %q", got)
	}
}

func TestUnknownCID(t *testing.T) {
	remote := pinset.Local{Status: pinset.StatusRemote}
	failed := pinset.Local{Status: pinset.StatusUnpinError}
	for name, tc := range map[string]struct {
		s    pinset.Summary
		want bool
	}{
		"not pinned and not held": {pinset.Summary{Holdings: []pinset.Holding{holding("a", false, remote)}}, true},
		"pinned":                  {pinset.Summary{Pins: []pinset.Pin{{}}, Holdings: []pinset.Holding{holding("a", false, remote)}}, false},
		"a member cannot unpin":   {pinset.Summary{Holdings: []pinset.Holding{holding("a", false, remote), holding("b", false, failed)}}, false},
	} {
		if got := isUnknown(tc.s); got != tc.want {
			t.Errorf("%s: isUnknown = %v, want %v", name, got, tc.want)
		}
	}
}

func TestMemberState(t *testing.T) {
	for _, tc := range []struct {
		p       pinset.Peer
		offline bool
		want    string
	}{
		{pinset.Peer{State: "active", Agrees: true}, false, "online"},
		{pinset.Peer{State: "active", Agrees: true, Self: true}, false, "online (this computer)"},
		{pinset.Peer{State: "active"}, false, "syncing"},
		{pinset.Peer{State: "draining"}, false, "draining"},
		{pinset.Peer{State: "active", LastSeen: noon.Add(-time.Hour)}, true, "offline since 11:00"},
		{pinset.Peer{State: "active"}, true, "offline"},
		{pinset.Peer{State: "active", Agrees: true, Error: "not reached at /ip4/192.0.2.7/tcp/9096"}, false, "not connected"},
	} {
		if got := memberState(tc.p, tc.offline, noon); got != tc.want {
			t.Errorf("%+v: %q, want %q", tc.p, got, tc.want)
		}
	}
}

func TestDialErrorsNeedWide(t *testing.T) {
	p := pinset.Peer{Error: "not reached at 192.0.2.7:9096 (nothing listens there)"}
	for _, offline := range []bool{false, true} {
		if short, wide := memberNote(p, nil, offline, false), memberNote(p, nil, offline, true); short != "" || wide != p.Error {
			t.Errorf("offline %v: the note is %q, and with --wide %q", offline, short, wide)
		}
	}
}

func TestAudit(t *testing.T) {
	a := audit.Audit{Pins: 1, Members: []audit.AuditedPeer{{Name: "ann", Online: true, Reports: 3, Contradictions: []audit.Contradiction{
		{Seq: 7, Detail: "there are two with the number 7"},
	}}}}
	var out strings.Builder
	printAudit(&out, a, false)
	contains(t, "audit", out.String(), "CONTRADICTION: ann signed status reports that do not agree", "two with the number 7\n")
}

func TestQueue(t *testing.T) {
	var out strings.Builder
	q := pinset.Queue{Delayed: 2, Later: []pinset.QueueItem{{CID: "bafyA", Status: "pinned", Temporary: true}, {CID: "bafyB", Status: "pin_error", Error: "timeout"}}}
	names := func(t pinset.QueueItem) string { return map[string]string{"bafyA": "holiday"}[t.CID] }
	printQueue(&out, q, names, false)
	contains(t, "queue", out.String(), "0 fetching, 0 waiting, 2 to be checked again later\n",
		"holiday  pinned  temporary copy; next check now\n", "bafyB    error   timeout; retry now\n")
}

func TestQueueCountsSearchesSeparately(t *testing.T) {
	var out strings.Builder
	q := pinset.Queue{Running: []pinset.QueueItem{{CID: "bafyA", Status: "pinning"}, {CID: "bafyB", Status: "waiting_for_provider", Error: "no provider found"}}}
	printQueue(&out, q, func(pinset.QueueItem) string { return "" }, false)
	contains(t, "queue", out.String(), "1 fetching, 1 searching for a provider, 0 waiting, ")
}

func TestDraining(t *testing.T) {
	contains(t, "done", draining(pinset.LeaveResult{}, overview.Affected{}), "you can leave now (pinfold leave)")
	contains(t, "with the secret", draining(pinset.LeaveResult{ClosesSecret: true}, overview.Affected{}), "would close the shared secret")
	contains(t, "refused", draining(pinset.LeaveResult{Refusal: "ann is the steward"}, overview.Affected{}), "cannot leave yet: ann is the steward")
	preview := pinset.LeaveResult{Needed: pinset.Amount{Copies: 2, Bytes: 3e9}, Obstacle: pinset.Advise("it waits for bob")}
	contains(t, "not yet", draining(preview, overview.Affected{}), "others still need 2 copies (3 GB) from it; it waits for bob")
}

func TestNextCompaction(t *testing.T) {
	for _, row := range []struct {
		c    pinset.AutoCompaction
		want string
	}{
		{pinset.AutoCompaction{Long: true}, "only when you run `pinfold state compact`"},
		{pinset.AutoCompaction{Auto: true, Long: true, NeedsUpdate: true}, "not until all members have updated"},
		{pinset.AutoCompaction{Auto: true}, "automatic, once the history is much longer than the pinset"},
		{pinset.AutoCompaction{Auto: true, Long: true}, "due; pinfold is starting it"},
	} {
		if got := nextCompaction(row.c); !strings.HasPrefix(got, row.want) {
			t.Errorf("%+v: got %q, want %q", row.c, got, row.want)
		}
	}
}

func TestStateShowsWhoDelaysACompaction(t *testing.T) {
	info := pinset.StateInfo{Epoch: 1, Next: &pinset.NextEpoch{Proposed: []pinset.NamedPeer{{Name: "alice"}}, Waiting: []pinset.NamedPeer{{ID: peer.ID("b").String(), Name: "bob"}}}}
	var out strings.Builder
	printState(&out, info, rights.Steward{ID: "a"})
	contains(t, "state", out.String(), "started; confirmed by 0 members", "waiting for  bob\n")

	steward := rights.Steward{ID: "b", Name: "bob"}
	printState(&out, info, steward)
	contains(t, "state", out.String(), "waiting for  bob, the steward\n")
	contains(t, "compact", compactionNews(steward), "waiting for bob, the steward")
}

func TestLeft(t *testing.T) {
	for _, tc := range []struct {
		name string
		w    pinset.LeaveResult
		how  leaveReply
		want []string
		not  []string
	}{
		{"nothing was pinned", pinset.LeaveResult{Announced: true}, leaveReply{Ended: true}, []string{"You have left the cluster.\n", "pinfold up"}, []string{"- "}},
		{"some of each", pinset.LeaveResult{Unpinned: pinset.Amount{Copies: 12, Bytes: 3e9}, Needed: pinset.Amount{Copies: 2, Bytes: 4e7}, Claimed: pinset.Amount{Copies: 1, Bytes: 5},
			Owned: 3, Examples: []string{"bafyA"}, Todo: pinset.Todo{Advice: "ipfs pin rm"}, Announced: true}, leaveReply{Ended: true},
			[]string{"12 copies (3 GB) removed", "2 copies (40 MB) kept", "bafyA\n    and 1 more", "anyway: ipfs pin rm", "1 copy (5 B) kept", "3 pins of your own"}, []string{"not available"}},
		{"no IPFS node", pinset.LeaveResult{Unpinned: pinset.Amount{Copies: 1}, NodeError: "refused"}, leaveReply{},
			[]string{"no other member was online", "The IPFS node is not available", "(refused)", "will stop after that"}, nil},
		{"evicted before", pinset.LeaveResult{Announced: true}, leaveReply{Ended: true}, []string{"already removed this computer", "it gets a new key"}, nil},
	} {
		var out strings.Builder
		tc.how.LeaveResult = tc.w
		printLeft(&out, tc.how, tc.name == "evicted before")
		contains(t, tc.name, out.String(), tc.want...)
		for _, not := range tc.not {
			if strings.Contains(out.String(), not) {
				t.Errorf("%s: %q in\n%s", tc.name, not, &out)
			}
		}
	}
}

func TestUpPrintsAddressesOnlyIfVerbose(t *testing.T) {
	info := daemon.StartInfo{Web: "the-page", Peer: "detail", Cluster: "detail", Addresses: []string{"detail"}, Proxy: []string{"http://127.0.0.1:9095"}}
	for verbose, want := range map[bool]int{false: 0, true: 6} {
		var out strings.Builder
		printGreeting(&out, "dir", info, verbose)
		printOnline(&out, "dir", info, true, verbose)
		if strings.Count(out.String(), "detail") != want || strings.Count(out.String(), "the-page") != 2 {
			t.Errorf("verbose %v:\n%s", verbose, &out)
		}
		if strings.Count(out.String(), "ipfs --api /ip4/127.0.0.1/tcp/9095") != 2 {
			t.Errorf("the proxy is missing:\n%s", &out)
		}
	}
}

func TestItemWithARuleIsNamedOnce(t *testing.T) {
	if got := summaryName(pinset.Summary{Pins: []pinset.Pin{{Name: "h5"}, {Name: "h5"}}}); got != "h5" {
		t.Errorf("name = %q, want h5", got)
	}
}

func TestTableInPartsFitsAndLosesNothing(t *testing.T) {
	var out bytes.Buffer
	id := strings.Repeat("x", 52)
	table := tableTo(&out, "NAME", "STATE", "REGION", "PEER ID", "VERSION", "NOTE")
	table.Row("bob", "offline since 2027-01-30", "", id, "1.0.0", strings.Repeat("word ", 30)+"end")
	table.FlushInParts(width)

	contains(t, "table", out.String(), "bob   offline since 2027-01-30\n\n", "bob   "+id+"  1.0.0\n", "bob   word", "end\n")
	for line := range strings.SplitSeq(out.String(), "\n") {
		if len(line) > width {
			t.Errorf("%d columns, want at most %d: %s", len(line), width, line)
		}
	}
}
