package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/metrics"
	"github.com/pinfold/pinfold/pinset"
)

// Sources describes all sources, sorted by name.
func (f *Follower) Sources(ctx context.Context) ([]Source, error) {
	defs, err := f.definitions(ctx)
	if err != nil {
		return nil, err
	}
	out := make([]Source, len(defs))
	for i, name := range slices.Sorted(maps.Keys(defs)) {
		if out[i], err = f.source(name, defs[name]).describe(ctx); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (s source) observed() observation {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen
}

func (s source) describe(ctx context.Context) (Source, error) {
	pins, err := s.pins(ctx)
	if err != nil {
		return Source{}, err
	}

	d := Source{Name: s.name, Kind: s.def.kind(), Source: s.def.Source, Peer: s.def.Peer, Pins: len(pins), Scanned: s.observed().scanned}
	if s.members.IsMember(d.Peer) {
		d.Source += " at " + s.members.NameOf(d.Peer)
	}
	d.Options = s.def.AsOptions(FolderOptions{})
	d.Ignored = s.def.Ignored
	if api.CallerOf(ctx).Local && d.Kind != KindNode {
		d.Path = s.at.Path
		d.Options = s.def.AsOptions(s.at.FolderOptions)
	}
	if len(pins) > 0 {
		last := pins[len(pins)-1]
		if !s.def.hasVersions() {
			last = slices.MaxFunc(pins, func(a, b pinset.Pin) int { return a.Created.Compare(b.Created) })
		}
		d.Changed = last.Created
		d.RecordEnds = recordEnd(last)
	}
	if len(pins) > 0 && d.Peer != "" && s.def.hasVersions() {
		d.Saved = s.lastSaved(ctx, pins[len(pins)-1])
	}

	if s.isPrivate() && len(pins) > 0 {
		d.IsPrivate, d.Readers = true, s.cfg.Privacy.ReadersOf(pins[len(pins)-1], d.Peer)
	}
	if is, _ := s.isEarlier(); is {
		d.Earlier = s.describeEarlier(ctx, pins)
	}

	in, err := s.findInbox(ctx)
	if err != nil {
		return Source{}, err
	}

	d.Inbox = in.describe()
	d.OmitsFiles = s.omitsFiles()
	d.WaitsFor = s.waitsFor()
	d.Omitted = s.omittedFor(api.CallerOf(ctx))
	if private.IsDecrypting(ctx) && s.isWatchedHere() {
		d.Omitted = s.observed().omitted
	}
	d.Renews = s.def.Renews
	d.OnRequest = s.def.Every == Never
	d.ReadsAll = s.observed().readsAll
	if s.def.hasVersions() {
		if name := s.itemName(pins); name != s.name {
			d.Item = name
		}
		d.Keep = s.def.retention().last
		d.Keeps = s.def.retention().String()
		good := slices.IndexFunc(pins, isLastGood)
		for i, v := range slices.Backward(pins) {
			measured, err := s.cfg.State.Size(ctx, v.CID) // the version of a name is pinned before its size is known
			if err != nil {
				return Source{}, err
			}
			d.Versions = append(d.Versions, SourceVersion{CID: v.CID, Created: v.Created, Size: max(v.Size, measured), Expires: s.expiryOf(v), Locked: v.Noted().Locked, LastGood: i == good})
		}
	}
	if d.Kept, err = s.describeKept(ctx, pins); err != nil {
		return Source{}, err
	}
	if problems := s.problems(ctx); len(problems) > 0 {
		d.State = StateOf(problems[0])
		d.Detail = problems[0].Detail
		d.Todo = problems[0].Todo
		return d, nil
	}

	d.State, d.Detail, err = s.progress(ctx, pins)
	return d, err
}

// describeKept counts what is kept beyond the source anew, so that the problems are current, too.
func (s source) describeKept(ctx context.Context, pins []pinset.Pin) (*Kept, error) {
	surplus, err := s.surplusOf(ctx, pins)
	if err != nil {
		return nil, err
	}
	s.observe(s.watcher, func(o *observation) { o.surplus = surplus })
	return surplus.Kept(s.acceptance()), nil
}

// acceptance returns how a person accepts what the source has lost.
func (s source) acceptance() Acceptance {
	a := Acceptance{Source: s.name}
	if s.isOthers() {
		a.Member = s.members.NameOf(s.def.Peer)
	}
	return a
}

// expiryOf returns when a version will go, or zero.
func (s source) expiryOf(v pinset.Pin) time.Time {
	if !v.ExpireAt.IsZero() || s.abandoned() != "" {
		return v.ExpireAt
	}
	return endOf(v)
}

// overdueAfter is how long after a pass was due other members stop calling a source safe.
const overdueAfter = 48 * time.Hour

// progress returns the state of a source that has no problem.
func (s source) progress(ctx context.Context, pins []pinset.Pin) (SourceState, string, error) {
	switch scan := s.runningScan(); {
	case scan != nil:
		return StateScanning, scan.String(), nil
	case slices.Contains(s.members.Offline(), s.def.Peer), s.abandoned() != "":
		return StateOffline, "changes arrive when " + s.members.LastNameOf(s.def.Peer) + " is online again", nil
	case !s.def.hasVersions():
		return StateFollowed, "", nil
	case len(pins) == 0 && s.def.Every == Never:
		return StateCopying, "it has no version yet, and is scanned only on request", nil
	case len(pins) == 0 && s.def.kind() == KindFolder:
		return StateScanning, "it has no version yet", nil
	case len(pins) == 0:
		return StateCopying, "it has no version yet", nil
	case s.isOthers() && s.cfg.Clock.Now().Sub(s.lastSaved(ctx, pins[len(pins)-1])) > s.def.every()+overdueAfter:
		return StateOverdue, s.members.NameOf(s.def.Peer) + " has not saved it for days; the list of problems on that computer says why", nil
	}

	switch newest, err := s.cfg.Answer(ctx, pins[len(pins)-1].CID, false); {
	case err != nil:
		return "", "", err
	case newest.State == pinset.StateSafe:
		return StateSafe, "", nil
	case newest.State == pinset.StateUnknown:
		return StateUnknown, "this computer hears no other member", nil
	case newest.State == pinset.StateShortOfCopies && newest.Shortage != pinset.NoReason:
		return StateShort, "the cluster has too few members for all copies", nil
	case newest.State == pinset.StateOneKey:
		return StateShort, "the newest version has its copies, but its key exists only once", nil
	case newest.State == pinset.StateNoKey:
		return StateShort, "the newest version has its copies, but no member has its key", nil
	case newest.State.IsAlarm():
		return StateShort, "the state of the newest version is: " + newest.State.Words(), nil
	case newest.Copies > 0, s.def.Peer != "": // the member that has read the source has the data before it reports its copy
		return StateCopying, "the newest version has not reached all its holders", nil
	}
	return StateCopying, "no member has the newest version yet", nil
}

// StateOf returns the state that a finding gives to its source.
func StateOf(f health.Finding) SourceState {
	return SourceState(strings.TrimPrefix(f.Code, health.SourceCode))
}

func (s source) reviveAdvice() pinset.Todo {
	remove := pinset.DoFollowRm.With(shell.Quote(s.name))
	if s.def.kind() == KindName {
		return pinset.Advise("%s", remove)
	}
	if id := s.waitsFor(); id != "" {
		return pinset.Advise("ask %s to do that; the list of problems on that computer says how", s.members.NameOf(id))
	}

	advice := pinset.Advise("run %q on the computer that has the source", s.addAgain())
	if s.mayContinue() {
		advice = pinset.Advise("bring its files back, and go on with it: %s", pinset.DoFollowAdd.With("FOLDER", "--name", shell.Quote(s.name)))
		return pinset.Advise("%s\nOr remove it: %s", advice, remove)
	}
	if s.def.kind() == KindNode {
		advice = pinset.Advise("%s (for another Kubo than the one that pinfold uses, write node:ADDRESS)", advice)
	}
	if s.checkMayStop() != nil {
		return advice
	}
	return pinset.Advise("%s, or remove it: %s", advice, remove)
}

// addAgain returns the command that goes on with the source under its name.
func (s source) addAgain() pinset.Action {
	what := cmp.Or(map[string]string{KindFolder: "FOLDER", KindMFS: "mfs:/PATH", KindNode: "node"}[s.def.kind()], "SOURCE")
	options := strings.TrimRight(" "+s.def.AsOptions(s.at.FolderOptions).String(), " ")
	return pinset.DoFollowAdd.With(what, "--name", shell.Quote(s.name)+shell.Text(options))
}

// takeOverAdvice says how this member, with its role, can go on with the source of another one.
func (s source) takeOverAdvice() pinset.Todo {
	stop := pinset.DoFollowRm.With(shell.Quote(s.name))
	first := pinset.Advise("first stop it: %s", stop)
	if s.members.CheckWriter() != nil {
		first = pinset.Advise("ask an admin to make you a writer, and to run: %s", stop.Elsewhere())
	} else if s.checkMayStop() != nil {
		first = pinset.Advise("ask an admin to run: %s", stop.Elsewhere())
	}
	return pinset.Advise("To take the source over from %s, %s\nIts versions stay. Then add it here, and repeat --ignore and --hidden if it had them: %s",
		s.members.NameOf(cmp.Or(s.waitsFor(), s.def.Peer)), first, s.addAgain())
}

// problems returns what is wrong with a source, the most urgent problem first.
func (s source) problems(ctx context.Context) []health.Finding {
	return slices.DeleteFunc(s.findings(ctx), func(f health.Finding) bool {
		return f.Kind == kindShrunk || f.Kind == kindLostHidden || f.Kind == kindDiffering || f.Kind.IsWork
	})
}

// findings is like problems. It also has the note about a source that has shrunk, which does not change its state.
func (s source) findings(ctx context.Context) (out []health.Finding) {
	add := func(f health.Finding) {
		f = f.About(s.name)
		if s.isOthers() {
			f = f.On(s.def.Peer)
		}
		out = append(out, f)
	}

	seen := s.observed()
	args := health.Args{"source": s.name, "stays": seen.surplus.Stays()}
	why := s.abandoned()
	stalled := s.work.Findings()
	isOnHoliday := slices.ContainsFunc(s.members.Authority().Absentees(), func(m identity.Record) bool {
		return m.Peer == s.def.Peer && m.Peer != s.cfg.Self
	})
	switch {
	case s.def.StoppedBy != "" && s.isOthers():
		add(kindStoppedElsewhere.Found(args).Because(why))
	case s.def.StoppedBy != "":
		add(kindStopped.Found(args).Because(why).WithCure(s.reviveAdvice()))
	case why != "" && (!isOnHoliday || s.mayContinue()):
		add(kindInactive.Found(args).Because(why).WithCure(s.reviveAdvice()))
	case len(stalled) > 0:
		add(stalled[0])
	case seen.err != nil && s.isWatchedHere():
		f := ProblemFailed.Found(args).From(seen.failing).Because(pinset.Message(s.errorWithoutNames(seen.err))).WithCure(pinset.TodoOf(s.errorWithoutNames(seen.err)))
		f.LastGood = seen.saved
		add(f)
	case s.wasRemoved(ctx, seen.savedAs):
		add(kindVersionRemoved.Found(args))
	default:
		if saved, isLongAgo := s.unsavedSince(ctx); isLongAgo {
			args["member"] = s.members.LastNameOf(s.def.Peer)
			add(kindUnsaved.Found(args).From(saved))
		}
	}

	if f, found := s.scanFinding(ctx); found && (len(out) == 0 || f.Kind.IsWork) {
		add(f)
	}
	if detail, advice := s.describeLoss(ctx, seen.locked); detail != "" {
		add(ProblemLocked.Found(args).Counting(len(seen.locked)).Because(detail).WithCure(advice))
	}
	if !s.isWatchedHere() {
		seen.delay = Delay{}
	}
	surplus := s.currentSurplus(ctx)
	if v, differs := s.fetchedVersion(ctx); differs {
		surplus.differing = 1
		if s.at.Fetched.Root.Defined() {
			add(s.differingNote(v))
		}
	}
	for _, f := range surplus.Findings(s.acceptance(), seen.delay, s.cfg.Clock.Now()) {
		add(f)
	}

	if detail, advice := s.describeOmitted(ctx); detail != "" {
		kind := kindChanging
		if slices.ContainsFunc(s.omitted(), func(o folder.Omission) bool { return o.Reason == folder.Unreadable }) {
			kind = kindIncomplete
		}
		add(kind.Found(args).Because(detail).WithCure(advice))
	}
	return out
}

// maxUnsaved is how long the source of another member may go without being saved, as during a holiday.
const maxUnsaved = 14 * day

// unsavedSince returns when another member has last saved its source, and whether that is too long ago.
func (s source) unsavedSince(ctx context.Context) (saved time.Time, isLongAgo bool) {
	if s.def.Peer == "" || s.def.Peer == s.cfg.Self || s.def.Every == Never {
		return saved, false
	}

	saved = s.members.LastSeen(s.def.Peer) // without versions, its member publishes no times
	if s.def.hasVersions() {
		if versions, _ := s.pins(ctx); len(versions) > 0 { // other checks report a state that cannot be read
			saved = s.lastSaved(ctx, versions[len(versions)-1])
		}
	}
	return saved, !saved.IsZero() && s.cfg.Clock.Now().Sub(saved) > max(maxUnsaved, s.def.every()+overdueAfter)
}

// describeOmitted says what the newest version lacks, and what to do. The texts are empty if it lacks
// nothing. All members know the number of entries, but only the pass knows their names.
func (s source) describeOmitted(ctx context.Context) (detail string, advice pinset.Todo) {
	if s.def.kind() != KindFolder {
		return "", advice
	}
	if i := slices.IndexFunc(s.omitted(), folder.Omission.IsFault); i >= 0 {
		return s.omitted()[i].Text, s.omitted()[i].Todo
	}

	versions, _ := s.pins(ctx) // other checks report a state that cannot be read
	if len(versions) == 0 || versions[len(versions)-1].Omitted() == 0 {
		return "", advice
	}

	sync := pinset.DoFollowSync.With(shell.Quote(s.name))
	sync.Remote = s.isOthers()
	detail = english.Plural(versions[len(versions)-1].Omitted(), "entry", "entries") + " of the folder could not be read properly"
	return detail, pinset.Advise("to see which, and to try again, run on %s: %s", s.members.NameOf(s.def.Peer), sync)
}

// describeLoss says what a source has lost, and what to do. locked contains the pins that were locked
// at the last count. The texts are empty if somebody has dealt with all of them since then.
func (s source) describeLoss(ctx context.Context, locked []cid.Cid) (detail string, advice pinset.Todo) {
	surplus := s.observed().surplus
	for _, k := range locked {
		p, err := s.cfg.State.Pin(ctx, k, s.owner())
		if err != nil || !IsLockedByAnomaly(p) {
			continue
		}
		if !s.def.hasVersions() {
			detail = p.Noted().Locked + "; the cluster keeps what was lost"
			return detail, pinset.Advise("this ends when the source has it again. If the loss was intended, %s", surplus.Accept(s.acceptance()))
		}

		versions, _ := s.pins(ctx) // after an error, p stands for the locked versions
		detail, advice = describeLocked(p, versions)
		return detail, pinset.Advise("%s\nIf you have all that you need, or the change was intended, %s", advice, surplus.Accept(s.acceptance()))
	}
	return "", pinset.Todo{}
}

// describeLocked names the last good version, and says how to get its files. If none of the versions
// is locked as such, it describes the locked version p, and does not advise restoring it.
func describeLocked(p pinset.Pin, versions []pinset.Pin) (detail string, advice pinset.Todo) {
	const minute = "2 Jan 15:04"
	advice = pinset.Advise("to list the removed files: %s", pinset.DoPinDeleted.With(shell.Quote(p.Name)))
	listAll := pinset.DoPinVersions.With(shell.Quote(p.Name))
	good := slices.IndexFunc(versions, isLastGood)
	if good < 0 {
		detail = fmt.Sprintf("%s; the version of %s stays until you accept that, but may itself be damaged", p.Noted().Locked, p.Created.Local().Format(minute))
		return detail, pinset.Advise("%s\nTo list the versions: %s", advice, listAll)
	}

	p = versions[good]
	detail = fmt.Sprintf("%s; the version of %s stays until you accept that", p.Noted().Locked, p.Created.Local().Format(minute))
	advice = pinset.Advise("%s\nTo get the files back: %s", advice, pinset.DoGet.With(p.CID))
	if slices.ContainsFunc(versions[good+1:], IsLockedByAnomaly) {
		advice = pinset.Advise("%s\nLater versions stay, too. They have newer files, but can be damaged: %s", advice, listAll)
	}
	return detail, advice
}

// omitted returns what the last good pass has left out, if this peer has made it since its start.
func (s source) omitted() []folder.Omission { return s.omittedFor(api.Caller{}) }

func (s source) omittedFor(caller api.Caller) []folder.Omission {
	if s.def.kind() != KindFolder || !s.isWatchedHere() {
		return nil
	}
	return s.withoutNames(slices.Clone(s.observed().omitted), caller.Admin)
}

// leftOut returns a note for each kind of entry that a folder's rules leave out, unless the user
// has asked for that. It also names the private entries that the folder takes unasked.
func (s source) leftOut() (out []health.Finding) {
	if paths := s.observed().unasked; len(paths) > 0 && s.isWatchedHere() {
		args := health.Args{"source": s.name, "files": cmp.Or(strings.TrimPrefix(listFiles(paths), `""`), "the whole folder"), "folder": s.at.Path}
		out = append(out, kindTakesSecrets.Found(args).About(s.name))
	}
	if s.omitsFiles() && s.isWatchedHere() {
		out = append(out, s.omittedFilesNote())
	}
	for _, o := range s.omitted() {
		if o.Reason.IsKeptBack() {
			cure := pinset.Advise("to see which: %s\n%s", pinset.DoFollowLs, o.Todo)
			out = append(out, kindKeptBack.Found(health.Args{"source": s.name, "what": o.Text}).About(s.name).WithCure(cure))
		}
		if kind := kindsOmitted[o.Reason]; kind != nil {
			out = append(out, kind.Found(health.Args{"source": s.name}).About(s.name).Because(o.Text).WithCure(o.Todo))
		}
	}
	return out
}

// wasRemoved reports whether a version that this peer has saved is no longer pinned.
func (s source) wasRemoved(ctx context.Context, version cid.Cid) bool {
	if !version.Defined() || !s.isWatchedHere() {
		return false
	}
	_, err := s.cfg.State.Pin(ctx, version, s.owner())
	return err != nil && pinset.KindOf(err) == pinset.KindNotFound
}

var problemStates = []SourceState{StateInactive, StateStopped, StateFailed, StateOverdue, StateLocked, StateWaiting, StateShrunk, StateIncomplete}

// defined returns the sources, sorted by name. It reads the state, because Run can be behind a
// command that has returned.
func (f *Follower) defined() (out []source) {
	defs, _ := f.definitions(context.Background()) // Run reports the error
	names := slices.Sorted(maps.Keys(defs))
	for _, name := range names[:min(len(names), maxSources)] {
		out = append(out, f.source(name, defs[name]))
	}
	return out
}

// Health returns the problems of all sources.
func (f *Follower) Health() (out []health.Finding) {
	for _, s := range f.defined() {
		out = append(out, s.findings(context.Background())...)
		out = append(out, s.leftOut()...)
		out = append(out, s.inboxFindings(context.Background())...)
		if old := s.observed().old; old.bytes > 0 && s.isWatchedHere() {
			out = append(out, old.finding(s.title(context.Background())))
		}
	}
	return append(out, f.orphans(context.Background())...)
}

// Count is what the metrics say about one source.
type Count struct {
	Problem SourceState // the most urgent one, or ""
	Pins    int
}

// Metrics returns the metrics about sources. further returns those that another package follows.
func (f *Follower) Metrics(further func() []Count) []metrics.Metric {
	return []metrics.Metric{
		{Name: "sources", Help: "Followed sources, by their most urgent problem on this computer.", Labels: []string{"problem"},
			Read: func(add metrics.Add) {
				count := map[SourceState]uint64{}
				for _, s := range f.defined() {
					state := SourceState("none")
					if all := s.problems(context.Background()); len(all) > 0 {
						state = StateOf(all[0])
					}
					count[state]++
				}
				for _, c := range further() {
					count[cmp.Or(c.Problem, "none")]++
				}
				for _, state := range append([]SourceState{"none"}, problemStates...) {
					add(count[state], string(state))
				}
			}},
		{Name: "source_pins", Help: "Items of followed sources, at the last count.",
			Read: func(add metrics.Add) {
				var pins uint64
				for _, s := range f.defined() {
					pins += uint64(s.observed().pins)
				}
				for _, c := range further() {
					pins += uint64(c.Pins)
				}
				add(pins)
			}},
	}
}
