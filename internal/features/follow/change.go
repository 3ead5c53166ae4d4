package follow

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// AddSource makes the first pass of a source, which stores its definition once the source has proved
// readable. The pass goes on if ctx ends, unless r.Once is set.
//
// If the source exists already, AddSource changes the options that r names. For a folder of an earlier computer, see earlier.go.
func (f *Follower) AddSource(ctx context.Context, r SourceRequest) (Source, error) {
	isPublished := Definition{Source: r.Source}.kind() == KindName
	if check := f.cfg.CheckUpload; check != nil && !isPublished {
		if err := check(api.CallerOf(ctx).Cluster); err != nil {
			return Source{}, err
		}
	}

	if !isPublished {
		if err := f.catchUp(ctx); err != nil {
			return Source{}, err
		}
	}
	r, err := r.withPrivateOption()
	if err != nil {
		return Source{}, err
	}
	s, err := f.newSource(ctx, r)
	if err != nil {
		return Source{}, err
	}
	if s.name, err = s.chooseName(ctx, r); err != nil {
		return Source{}, err
	}
	s.watcher = f.watcherOf(s.name)
	if r, err = s.withRecalledReaders(ctx, r); err != nil {
		return Source{}, err
	}

	known := f.local.get(s.name)
	next, _, err := s.withKnownOptions(ctx, r) // prepare reports the error
	if err == nil && !r.Once && known.Path == s.at.Path && (!known.readsLike(next.at) || r.Readers != nil || r.NoSecrets && slices.Contains(slices.Collect(maps.Values(known.Private)), true)) {
		s.interrupt("the folder was added again with other options")
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return Source{}, err
	}

	s, added, err := s.prepare(ctx, r)
	if err == nil && !r.Once {
		added.Changes, err = s.rename(ctx, r.Name, added.Changes)
	}
	force := r.Force && !s.at.Fetched.Root.Defined() // nobody has seen yet which files differ
	freed := s.watchFreed(ctx, force && err == nil)
	switch {
	case err != nil:
		unlock()
		return Source{}, err
	case r.Once:
		err = s.pass(ctx, force)
		s.forgetUnlessFollowed(ctx)
		unlock()
	default:
		err = s.ask(ctx, unlock, func(ctx context.Context) error {
			if err := s.start(ctx, force); err != nil {
				return err
			}
			if err := s.applyPinOptions(ctx, r.Options); err != nil {
				return err
			}
			_, err := s.rename(ctx, r.Name, nil) // the pass can have made the first version
			return err
		})
	}
	if err != nil {
		return Source{}, fmt.Errorf("follow %q: %w", s.name, err)
	}

	var filesSource string
	if isOn(r.Files) {
		if filesSource, err = s.followFiles(ctx, r); err != nil {
			return Source{}, err
		}
	}

	described, err := s.describe(ctx)
	described.FilesSource = filesSource
	described.OmitsFiles = described.OmitsFiles && filesSource == ""
	described.Freed = freed()
	described.IsFirst = added.IsFirst
	described.Earlier = added.Earlier
	described.Changes = added.Changes
	described.Privacy = added.Privacy
	s.describeGuard(ctx, &described)
	return described, err
}

// chooseName returns the name of the source that a request means.
func (s source) chooseName(ctx context.Context, r SourceRequest) (string, error) {
	known, isRenamed, err := s.knownName(ctx)
	if err != nil || known != "" && r.Name == "" {
		return known, err
	}

	if r.Name == "" {
		if chosen, err := s.chosenName(ctx); chosen != "" || err != nil {
			return chosen, err
		}
	}

	old, err := s.findEarlier(ctx, r)
	switch {
	case old != nil:
		return old.name, err
	case isRenamed && !r.Once:
		return known, err
	case err == nil && r.Name == "" && s.def.Peer != "" && s.def.hasVersions():
		s, err = s.withFreeName(ctx)
	}
	if err != nil || !s.def.hasVersions() {
		return s.name, err
	}
	return s.stoppedName(ctx, r.Name != "")
}

// prepare returns the source as it goes on, and the fields IsFirst, Earlier, Changes and Privacy of the answer.
func (s source) prepare(ctx context.Context, r SourceRequest) (_ source, added Source, err error) {
	if err := s.checkNameIsFree(ctx); err != nil {
		return s, added, err
	}
	if s, added.Changes, err = s.withKnownOptions(ctx, r); err != nil {
		return s, added, err
	}
	if s, added.Earlier, err = s.goOn(ctx, r); err != nil {
		return s, added, err
	}
	if added.Earlier == nil && !r.NewVersion {
		if err := s.checkContinues(ctx); err != nil {
			return s, added, err
		}
	}
	if s.def.kind() == KindFolder {
		if s, err = s.withAddedItem(ctx, r.NewVersion); err != nil {
			return s, added, err
		}
	}

	if s.reply, err = replyOf(r, s.at.Path); err != nil {
		return s, added, err
	}
	if added.Earlier == nil {
		if s.isFirst, err = s.isFirstRun(ctx); err != nil {
			return s, added, err
		}
	}

	plan, err := s.planPrivacy(ctx, r)
	if err != nil {
		return s, added, err
	}
	if plan != nil {
		s.at.AskedFor = s.local.get(s.name).AskedFor
		s = s.askedAgain(*plan, &r)
		s.at.AskedFor = plan.OtherIDs()
	}
	if added.Earlier == nil || s.hasNewReader { // otherwise, the user has chosen on that computer
		if s, err = s.settleHidden(ctx, r); err != nil {
			return s, added, err
		}
	}
	if plan != nil {
		added.Privacy = s.cfg.Privacy.Explain(*plan)
		if err = s.cfg.Privacy.UsePaths(s.at.Path); err == nil {
			err = s.cfg.Privacy.Commit(ctx, *plan)
		}
		if err != nil {
			return s, added, err
		}
	}

	before, err := s.pins(ctx)
	added.IsFirst = len(before) == 0
	return s, added, err
}

// ask lets the watcher do some work in the caller's turn, which it ends with unlock. If ctx ends first,
// only the wait ends, so a closed terminal stops no backup.
func (s source) ask(ctx context.Context, unlock func(), work func(context.Context) error) error {
	result := make(chan error, 1)
	s.asked.Go(context.Background(), func(ctx context.Context) {
		err := work(ctx)
		unlock()
		wait.Signal(s.wake)
		result <- err
	})

	select {
	case err := <-result:
		if err == nil || s.asked.Context().Err() == nil {
			return err
		}
	case <-s.asked.Context().Done():
	case <-ctx.Done():
		return ctx.Err()
	}
	return pinset.Errorf(pinset.KindUnavailable, "pinfold was stopped before it had finished").
		WithHint("a source that %q lists goes on after the next start", pinset.DoFollowLs)
}

// goOn returns the source with what it takes over from an earlier computer.
func (s source) goOn(ctx context.Context, r SourceRequest) (source, *Earlier, error) {
	r.Name = s.name
	old, err := s.findEarlier(ctx, r) // another request can have had the turn before
	switch {
	case err != nil:
		return s, nil, err
	case old != nil:
		return old.bringBack(ctx, r)
	case r.From.Defined():
		return s, nil, pinset.Invalid("%q is not a folder of your earlier computer, so there is nothing to bring back", s.name)
	}
	return s, nil, nil
}

// start makes the first pass, and defines the source unless that finds it unreadable.
func (s source) start(ctx context.Context, force bool) error {
	s.isToDefine = true
	defer func() { s.isToDefine = false }()

	if err := s.pass(ctx, force); err != nil {
		return err
	}
	return s.defineIfAsked(ctx)
}

// defineIfAsked stores the definition during a first pass, before the part that can take long.
func (s source) defineIfAsked(ctx context.Context) error {
	if !s.isToDefine {
		return nil
	}
	s.isToDefine = false
	return s.define(ctx)
}

// forgetUnlessFollowed drops what unfinished scans have left, if no further one comes. It needs the turn.
func (s source) forgetUnlessFollowed(ctx context.Context) {
	if at := s.local.get(s.name); at.Kind == "" || at.Unpinned.Defined() {
		s.endImport(ctx)
		s.first.forget()
	}
}

// endPasses interrupts the pass of a source that this peer no longer follows. It does not wait, because a
// disk can hang.
func (s source) endPasses() {
	s.interrupt("the source was removed")
	s.asked.Go(context.Background(), func(ctx context.Context) {
		if unlock, err := s.lock(ctx); err == nil {
			defer unlock()
			s.forgetUnlessFollowed(ctx)
		}
	})
}

func (f *Follower) newSource(ctx context.Context, r SourceRequest) (source, error) {
	text, at, name, err := parseSource(r.Source, f.members.NameOf(f.cfg.Self))
	name = cmp.Or(r.Name, shorten(name, maxName))
	def := Definition{Source: text, Keep: r.Keep, Schedule: r.Schedule.withoutNone(), Hold: r.Hold, Every: r.Every, Options: r.Options, Renews: r.Renews}
	_, optionsErr := def.Template()
	if isOn(r.Private) && def.kind() != KindFolder {
		optionsErr = pinset.Invalid("--private works only for a folder")
	}
	if err := cmp.Or(err, checkName(name), optionsErr, CheckRenews(r.Renews), f.members.CheckWriter()); err != nil {
		return source{}, err
	}
	if at.Kind == KindNode && at.Path == "" && f.cfg.LocalKubo != nil {
		at.Path = f.cfg.LocalKubo(ctx, r.Auth)
	}
	if f.members.Authority().Policy().Isolated && (def.kind() == KindName || def.kind() == KindNode && at.Path != "") {
		return source{}, pinset.Isolated("follow a name or another IPFS node")
	}
	if isOn(r.Folder.Accept) && def.Options[privateOption] != "" {
		return source{}, pinset.Invalid("a private folder has no inbox, so --accept does not work for it")
	}
	if def.kind() != KindFolder && (len(r.Mounts) > 0 || !reflect.ValueOf(r.Folder).IsZero()) {
		return source{}, pinset.Invalid("options such as --hidden, --ignore and --chunker work only for a folder")
	}
	if def.kind() != KindNode && (r.Files != nil || r.Repin != nil) {
		return source{}, pinset.Invalid("--files and --repin work only for a node")
	}
	if def.kind() != KindName {
		def.Peer = f.cfg.Self
	}

	at.API = r.api
	at.NoFiles = r.Files != nil && !*r.Files
	at.Repin.Yes = r.Repin
	at.FolderOptions = r.Folder
	if r.NoSecrets && at.Kind == KindFolder {
		at.Hidden, at.KeepHidden = nil, true
	}
	at.NoSecrets = at.Kind == KindFolder
	at.RawContent = at.Kind == KindFolder && !r.Folder.LikeIPFS
	def.Format = at.format()
	def.Hidden = at.hidden()
	def.Ignored = uint32(len(r.Folder.Ignore))
	at.Auth = r.Auth
	at.Keep = def.Keep
	at.Hold = def.Hold
	at.Every = def.Every
	at.Options = def.Options
	at.Schedule = def.Schedule
	at.Renews = def.Renews
	return source{Follower: f, watcher: f.watcherOf(name), name: name, def: def, at: at}, nil
}

// checkNameIsFree returns an error if another source has the name. A source of the same kind
// that no member watches can be taken over.
func (s source) checkNameIsFree(ctx context.Context) error {
	defs, err := s.definitions(ctx)
	if err != nil {
		return err
	}

	taken := pinset.Errorf(pinset.KindConflict, "another source has the name %q", s.name)
	def, exists := defs[s.name]
	other := s.source(s.name, def)
	switch isSame := def.Peer == s.def.Peer && other.at.Path == s.at.Path; {
	case def.Source == s.def.Source && other.mayContinue(): // also while the old computer drains
	case other.isOthers() && def.Source != s.def.Source: // stopping it would not free the name
		return taken.WithHint("choose another name with --name")
	case other.isOthers() && other.abandoned() == "", other.waitsFor() != "":
		return taken.WithHint("choose another name with --name\n%s", other.takeOverAdvice())
	case exists && (def.Source != s.def.Source || !isSame && other.abandoned() == ""):
		return taken.WithHint("choose another name with --name, or first run: %s", pinset.DoFollowRm.With(shell.Quote(s.name)))
	case !exists && len(defs) >= maxSources:
		return pinset.Errorf(pinset.KindRefused, "a cluster can follow at most %d sources", maxSources)
	}

	// The pins of a removed source go on as those of the new one. But the pins of a node are not
	// versions, and versions are not the pins of a node.
	pins, err := s.pins(ctx)
	if len(pins) > 0 && (pins[0].PlacementKey == 0) == s.def.hasVersions() {
		return taken.WithHint("choose another name with --name, or remove its items: %s", pinset.DoFollowRmUnpin.With(shell.Quote(s.name)))
	}
	return err
}

// define stores both parts of a source.
func (s source) define(ctx context.Context) error {
	op, err := Records.Set(s.name, s.def)
	if err != nil {
		return err
	}

	s.defining.Lock()
	defer s.defining.Unlock()
	if s.def.kind() != KindName {
		err := s.local.set(s.name, s.at)
		if err == nil && s.def.kind() == KindFolder {
			err = s.rememberPatterns(s.at.Path, s.at.Ignore)
		}
		if err != nil {
			return fmt.Errorf("save the location of %q: %w", s.name, err)
		}
	}

	_, err = s.cfg.State.Commit(ctx, op)
	return err
}

// CheckRenews returns an error unless a number is a valid value of Definition.Renews.
func CheckRenews[N int | uint32](n N) error {
	if n < 0 || n > MaxRenews {
		return pinset.Invalid("--renews %d: want a number from 1 to %d", n, MaxRenews)
	}
	return nil
}

// Check returns an error if the parameters do not fit together.
func (q SyncQuery) Check() error {
	if q.Renews > 0 && !q.Force {
		return pinset.Invalid("--renews also accepts what the source has lost, so it needs --force").
			WithHint("%s", pinset.DoFollowSyncForce.With("--renews", q.Renews, shell.Quote(q.Name)))
	}
	return CheckRenews(q.Renews)
}

func errUnknown(name string) error {
	return pinset.NotFound("no source has the name %q", name).WithHint("%s", pinset.DoFollowLs)
}

// named returns the source that has a name, or whose item has it.
func (f *Follower) named(ctx context.Context, name string) (source, error) {
	defs, err := f.definitions(ctx)
	name = f.sourceNamed(ctx, defs, name)
	def, exists := defs[name]
	if !exists {
		return source{}, cmp.Or(err, errUnknown(name))
	}
	return f.source(name, def), nil
}

// checkWatchedHere returns an error unless this peer may do something that needs a pass.
func (s source) checkWatchedHere(verb string) error {
	switch why := s.abandoned(); {
	case why != "":
		return pinset.Errorf(pinset.KindConflict, "source %q is inactive: %s", s.name, why).WithHint("%s", s.reviveAdvice())
	case s.def.kind() != KindName && !s.isWatchedHere():
		return pinset.Errorf(pinset.KindConflict, "only %s can %s source %q", s.members.NameOf(s.def.Peer), verb, s.name).
			WithHint("run this command on that computer\n%s", s.takeOverAdvice())
	}
	return s.members.CheckWriter()
}

// SyncSource makes a pass now.
func (f *Follower) SyncSource(ctx context.Context, q SyncQuery) (Source, error) {
	if err := f.catchUp(ctx); err != nil {
		return Source{}, err
	}
	s, err := f.named(ctx, q.Name)
	if err != nil {
		return Source{}, err
	}
	q.Name = s.name
	if err := cmp.Or(s.checkWatchedHere("scan"), q.Check()); err != nil {
		return Source{}, err
	}
	unlock, err := s.lock(ctx)
	if err != nil {
		return Source{}, err
	}

	if q.Renews > 0 {
		s.def.Renews = uint32(q.Renews)
		s.at.Renews = s.def.Renews
	}
	freed := s.watchFreed(ctx, q.Force)
	if err := s.ask(ctx, unlock, func(ctx context.Context) error { return s.sync(ctx, q) }); err != nil {
		if all := freed(); len(all) > 0 {
			err = fmt.Errorf("%w. %s", err, DescribeFreed(all))
		}
		return Source{}, fmt.Errorf("scan %q: %w", s.name, err)
	}

	described, err := s.describe(ctx)
	described.Freed = freed()
	return described, err
}

func (s source) sync(ctx context.Context, q SyncQuery) error {
	if s.def.kind() != KindName && s.local.get(s.name).Kind == "" { // it was removed during the wait for the turn
		return errUnknown(s.name)
	}
	s.reread = q.Reread
	defer func() { s.reread = false }()

	if err := s.pass(ctx, q.Force); err != nil || q.Renews == 0 {
		return err
	}
	return s.setRenews(ctx)
}

// setRenews stores s.def.Renews, unless somebody has removed or stopped the source during the pass.
func (s source) setRenews(ctx context.Context) error {
	defs, err := s.definitions(ctx)
	if def := defs[s.name]; err != nil || def.Source != s.def.Source || def.StoppedBy != "" {
		return err
	}
	return s.define(ctx)
}

// RemoveSource removes the definition of a source, and with q.Unpin also its pins.
func (f *Follower) RemoveSource(ctx context.Context, q RemoveQuery) error {
	defs, err := f.definitions(ctx)
	if err := cmp.Or(err, checkName(q.Name)); err != nil {
		return err
	}

	q.Name = f.sourceNamed(ctx, defs, q.Name)
	def, exists := defs[q.Name]
	if at := f.local.get(q.Name); at.Kind != "" && def.Peer != f.cfg.Self { // see orphans
		defer f.source(q.Name, def).endPasses()
		if err := f.local.forget(q.Name); err != nil || exists || !q.Unpin {
			return err
		}
	}

	s := f.source(q.Name, def)
	pins, unfinished, err := s.allPins(ctx)
	if err := cmp.Or(err, f.members.CheckWriter(), s.checkMayStop()); err != nil {
		return err
	}

	pins = append(unfinished, pins...)
	q.Unpin = q.Unpin && len(pins) > 0
	if !exists && !q.Unpin {
		return errUnknown(q.Name)
	}
	if q.Unpin && !q.Force { // a refusal must leave the source running
		removals, err := f.cfg.Pins.RemovalsOf(ctx, pins)
		if err == nil {
			err = f.cfg.Pins.CheckMassRemoval(removals)
		}
		for _, r := range removals {
			r.Gone = r.Gone[len(r.Gone)-1:] // the other side of a conflict can be another member's
			err = cmp.Or(err, r.CheckNoConflict())
		}
		if err != nil {
			return pinset.Errorf(pinset.KindOf(err), "%v", err).WithHint("to remove them anyway, add --force")
		}
	}
	if exists {
		if err := s.stop(ctx); err != nil {
			return err
		}
		s.endPasses()
	}
	if _, err := f.reload(ctx); err != nil || !q.Unpin {
		return err
	}
	if err := s.unpinAll(ctx, q.Drops); err != nil {
		return err
	}
	s.local.forgetMemory(s.name)
	return s.rememberUnpinned(pins[len(pins)-1].CID)
}

// unpinAll removes the pins of the source, after a running pass has ended.
func (s source) unpinAll(ctx context.Context, withDrops bool) error {
	unlock, err := s.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()

	pins, unfinished, err := s.allPins(ctx)
	if err != nil {
		return err
	}
	var drops []pinset.Pin
	if withDrops && len(pins) > 0 {
		if drops, err = pinset.FindDrops(ctx, s.cfg.State, pins[len(pins)-1].ItemKey()); err != nil {
			return err
		}
	}
	return s.cfg.Pins.UnpinAll(ctx, slices.Concat(pins, unfinished, drops), true)
}
