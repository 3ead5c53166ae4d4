package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// Nothing waits without a word. This file has the words, for all kinds of sources.

// Kept describes what the cluster keeps although its source no longer has it.
type Kept struct {
	Pins   uint64 `json:"pins"`   // number of items, or of versions
	Bytes  uint64 `json:"bytes"`  // space that one copy takes; for versions that this peer has not compared, the most that it can take
	Detail string `json:"detail"` // says how much is kept, and why
	pinset.Todo
}

// Untold returns the part of s.Kept that s.Detail and s.Todo have not said, or nil.
func (s Source) Untold() *Kept {
	switch {
	case s.Kept == nil || s.State == StateShrunk || s.State == StateWaiting:
		return nil
	case s.State == StateLocked:
		return &Kept{Detail: s.Kept.Detail}
	}
	return s.Kept
}

const nounVersion = "version"

// Surplus adds up the pins that stay beyond their source. In its extents, Files counts pins.
type Surplus struct {
	Noun           string         // "item" or "version"
	HighWaterMarks HighWaterMarks // zero unless this peer watches the source

	lost    Extent  // locked by the anomaly check
	shrunk  Extent  // locked by a high-water mark
	hidden  Extent  // locked because only hidden files were lost
	overdue Extent  // past their end
	ending  Extent  // before their end
	example cid.Cid // one of those that a high-water mark locks

	differing    int  // how many of those in shrunk are locked as Definition.Fetched, which is no alarm
	countsFiles  bool // whether the high-water marks count files, and not the items of a list
	isUpperBound bool // whether some versions count with their whole size
}

// Add counts a pin that the source no longer needs, and that takes some bytes. isOverdue says
// whether more than its time keeps it.
func (s *Surplus) Add(p pinset.Pin, bytes uint64, isOverdue bool) {
	sum := &s.ending
	switch {
	case p.IsLockedForHidden():
		sum = &s.hidden
		s.example = cmp.Or(s.example, p.CID)
	case isLockedByShrinking(p):
		sum = &s.shrunk
		s.example = p.CID
	case isLocked(p):
		sum = &s.lost
	case isOverdue:
		sum = &s.overdue
	}
	sum.Add(Extent{1, bytes})
}

// amount returns a text such as "3 items (12 MB)".
func (s Surplus) amount(e Extent) string {
	size := pinset.FormatSize(e.Bytes)
	if s.isUpperBound {
		size = "up to " + size
	}
	return fmt.Sprintf("%s (%s)", counted(int(e.Files), s.Noun), size)
}

func (s Surplus) total() (sum Extent) {
	for _, e := range []Extent{s.lost, s.shrunk, s.hidden, s.overdue, s.ending} {
		sum.Add(e)
	}
	return sum
}

// Stays returns the end of a title, such as ", so 3 items (12 MB) stay", or "" if nothing does.
func (s Surplus) Stays() string {
	total := s.total()
	if total.Files == 0 {
		return ""
	}
	return ", so " + s.amount(total) + " " + english.PluralWord(int(total.Files), "stays", "stay")
}

// Acceptance says where a person can accept what a source has lost.
type Acceptance struct {
	Source string
	Member string // name of the member that watches the source, if that is another one
}

func (a Acceptance) advice(options ...any) pinset.Todo {
	command := pinset.DoFollowSyncForce.With(append(options, shell.Quote(a.Source))...)
	if a.Member == "" {
		return pinset.Advise("run: %s", command)
	}
	return pinset.Advise("run on %s: %s", a.Member, command.Elsewhere())
}

// Accept returns the end of a sentence with the command that ends the anomaly check's locks.
func (s Surplus) Accept(a Acceptance) pinset.Todo {
	advice := a.advice()
	if s.shrunk.Files > 0 {
		advice = pinset.Advise("%s\nThat also frees %s from before the source shrank", advice, s.amount(s.shrunk))
	}

	n := s.HighWaterMarks.offer()
	if n == 0 {
		return advice
	}
	return pinset.Advise("%s\nIf the source replaces that much on most days, as with nightly dumps, %s", advice, a.advice("--renews", n))
}

// fall says how a short source has shrunk.
func (s Surplus) fall() string {
	m := s.HighWaterMarks
	if m.Bytes.isShort() {
		return fmt.Sprintf("the source has shrunk from %s to %s", pinset.FormatSize(m.Bytes.Size), pinset.FormatSize(m.Last.Bytes))
	}
	noun := "item"
	if s.countsFiles {
		noun = "file"
	}
	return fmt.Sprintf("the source has shrunk from %d to %s", m.Files.Size, counted(int(m.Last.Files), noun))
}

// Kept describes the surplus, or returns nil if there is none.
func (s Surplus) Kept(a Acceptance) *Kept {
	total := s.total()
	if total.Files == 0 && !s.HighWaterMarks.IsShort() {
		return nil
	}

	var reasons []string
	if s.lost.Files > 0 {
		reasons = append(reasons, s.amount(s.lost)+" from before the source lost much at once")
	}
	if s.shrunk.Files > 0 {
		reasons = append(reasons, s.amount(s.shrunk)+" from before the source shrank")
	}
	if s.hidden.Files > 0 {
		reasons = append(reasons, s.amount(s.hidden)+" from before the source lost many hidden files")
	}
	rest := s.overdue
	rest.Add(s.ending)
	switch {
	case rest.Files == 0:
	case s.HighWaterMarks.IsShort():
		reasons = append(reasons, s.amount(rest)+" because "+s.fall())
	case s.overdue.Files > 0:
		reasons = append(reasons, s.amount(rest)+" until a scan finds that the new data has arrived")
	default:
		reasons = append(reasons, s.amount(rest)+" that the source no longer has, for the time of --hold, or longer if the new data has not arrived")
	}

	k := &Kept{Pins: total.Files, Bytes: total.Bytes, Detail: "the cluster keeps " + english.OxfordWordSeries(reasons, "and")}
	if len(reasons) == 0 {
		k.Detail = "nothing expires, because " + s.fall()
	}
	if total == s.ending && !s.HighWaterMarks.IsShort() { // these go by themselves
		return k
	}

	k.Todo = pinset.Advise("if you no longer need the old data, %s", a.advice())
	if s.Noun == nounVersion {
		k.Todo = pinset.Advise("%s\nThe old versions then stay only as long as the schedule keeps them", k.Todo)
	}
	return k
}

// Delay describes new data of a source that does not arrive.
type Delay struct {
	Since      time.Time
	Count      int  // number of pins
	LacksSpace bool // whether there is no room for some of them
	names      []string
}

// Add counts a pin that has not arrived.
func (d *Delay) Add(name string) {
	d.Count++
	if len(d.names) < 3 {
		d.names = append(d.names, strconv.Quote(name))
	}
}

func (d Delay) subject() string {
	names := slices.Clone(d.names)
	if more := d.Count - len(names); more > 0 {
		names = append(names, fmt.Sprint(more, " more"))
	}
	return english.WordSeries(names, "and")
}

// Findings reports a source whose new data has not arrived for a day, and one that has shrunk.
func (s Surplus) Findings(a Acceptance, d Delay, now time.Time) (out []health.Finding) {
	kept := s.Kept(a)
	if d.Count > 0 && now.Sub(d.Since) >= day {
		out = append(out, d.finding(a, kept, s.Stays()))
	}

	locks := int(s.shrunk.Files) - s.differing
	kind := kindShrunkLocked
	switch {
	case locks > 0:
	case s.lost.Files > 0: // the anomaly check's warning says it all
		return out
	case s.HighWaterMarks.IsShort():
		kind = kindShrunk
	case s.hidden.Files > 0:
		kind = kindLostHidden
	default:
		return out
	}

	args := health.Args{"source": a.Source, "stays": cmp.Or(s.Stays(), ", so nothing of it expires")}
	return append(out, kind.Found(args).About(a.Source).Counting(max(locks, 0)).Because(kept.Detail).WithCure(kept.Todo))
}

func (d Delay) finding(a Acceptance, kept *Kept, stays string) health.Finding {
	kind := kindWaiting
	if d.LacksSpace {
		kind = kindNoSpace
	}

	f := kind.Found(health.Args{"source": a.Source, "stays": stays, "data": d.subject()}).About(a.Source).From(d.Since)
	if kept != nil {
		f.Detail += ". " + strings.ToUpper(kept.Detail[:1]) + kept.Detail[1:]
		f.Todo = pinset.Advise("%s\nTo let the old data go, even if the new never arrives, %s", f.Todo, a.advice())
	}
	return f
}

// noteSurplus counts the pins of the source for its health checks. After an error, the last figures stay.
func (s source) noteSurplus(ctx context.Context) {
	if pins, err := s.pins(ctx); err == nil {
		_, _ = s.describeKept(ctx, pins)
	}
}

// currentSurplus returns the last count. It counts again if somebody has ended a high-water mark's lock since.
func (s source) currentSurplus(ctx context.Context) Surplus {
	if k := s.observed().surplus.example; k.Defined() {
		if p, err := s.cfg.State.Pin(ctx, k, s.owner()); err != nil || !isLockedByShrinking(p) {
			s.noteSurplus(ctx)
		}
	}
	return s.observed().surplus
}

// surplusOf adds up what the pins of a source have beyond it. It reads no data.
func (s source) surplusOf(ctx context.Context, pins []pinset.Pin) (Surplus, error) {
	surplus := Surplus{Noun: "item", countsFiles: true}
	if s.isWatchedHere() {
		surplus.HighWaterMarks = s.local.loadMemory(s.name).HighWaterMarks
	}

	facts := &pinFacts{source: s, ctx: ctx}
	if s.def.hasVersions() {
		s.addVersions(&surplus, pins, facts)
	} else {
		r := s.goodPass(false)
		for _, p := range pins {
			if !endOf(p).IsZero() {
				surplus.Add(p, facts.size(p), r.IsOverdue(p))
			}
		}
	}
	return surplus, facts.err
}

// isSurplusVersion reports whether a version stays for another reason than the retention.
func isSurplusVersion(v pinset.Pin, r Pass, m *HighWaterMarks) bool {
	return isLocked(v) || r.IsOverdue(v) || slices.ContainsFunc(m.awaited(), func(root cid.Cid) bool { return isRoot(v, root) })
}

// addVersions counts the versions that stay for another reason than the retention.
func (s source) addVersions(surplus *Surplus, versions []pinset.Pin, facts arrivals) {
	surplus.Noun = nounVersion
	if len(versions) == 0 {
		return
	}

	r := s.goodPass(false)
	measured := s.observed().own
	for _, v := range versions[:len(versions)-1] {
		if !isSurplusVersion(v, r, &surplus.HighWaterMarks) {
			continue
		}
		own, isMeasured := measured[v.CID]
		if !isMeasured {
			own.Bytes = cmp.Or(v.Size, facts.size(v))
			surplus.isUpperBound = true
		}
		surplus.Add(v, own.Bytes, true)
	}
}

// Freed is a version or an item that an acceptance has left to expire.
type Freed struct {
	CID     cid.Cid   `json:"cid"`
	Name    string    `json:"name,omitempty"`
	Created time.Time `json:"created"`
}

// FreedBy compares the pins of a source before and after an acceptance. highWater is from before.
func FreedBy(before, after []pinset.Pin, highWater HighWaterMarks) (freed []Freed) {
	old := map[string]pinset.Pin{}
	for _, p := range before {
		old[p.Key()] = p
	}

	for _, p := range after {
		was := old[p.Key()]
		isFreed := !endOf(p).IsZero() && (isLocked(was) || p.Noted().Compared && !was.Noted().Compared)
		if highWater.Last.Root.Defined() { // a version has no end while the retention keeps it
			isFreed = isSurplusVersion(was, Pass{}, &highWater) && p.CID != after[len(after)-1].CID
		}
		if isFreed && !isLocked(p) {
			freed = append(freed, Freed{p.CID, p.Name, p.Created})
		}
	}
	return freed
}

// watchFreed returns a function that names what a pass with force has freed since this call.
func (s source) watchFreed(ctx context.Context, force bool) func() []Freed {
	if !force {
		return func() []Freed { return nil }
	}

	before, _ := s.pins(ctx) // the pass reports the error
	highWater := s.local.loadMemory(s.name).HighWaterMarks
	return func() []Freed {
		after, _ := s.pins(ctx)
		return FreedBy(before, after, highWater)
	}
}

// DescribeFreed returns a line for each one, after a line that says what happens to them.
func DescribeFreed(all []Freed) string {
	lines := []string{"These no longer wait for you, and expire unless a rule keeps them:"}
	for _, f := range all {
		lines = append(lines, fmt.Sprintf("  %s  %s  %q", f.Created.Local().Format("2006-01-02 15:04"), f.CID, f.Name))
	}
	return strings.Join(lines, "\n")
}
