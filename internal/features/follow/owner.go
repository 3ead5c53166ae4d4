package follow

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/allocation"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// A source other than a name belongs to the member that watches it. Peers accept any record from a
// writer, so that member's local file decides: its peer writes the record again unless an admin has
// stopped the source, and reports a source that it cannot go on with.

// restoreDefinitions writes the records of this peer's sources again if others have removed or
// changed them, or if they lack Definition.Ignored. It updates defs. f.defining must be held.
func (f *Follower) restoreDefinitions(ctx context.Context, defs map[string]Definition) {
	for name, at := range f.local.all() {
		if at.Unpinned.Defined() || !f.needsRestoring(ctx, name, defs[name], at) {
			continue
		}
		def := at.definition(f.cfg.Self)
		op, err := Records.Set(name, def)
		if err == nil {
			_, err = f.cfg.State.Commit(ctx, op)
		}
		if err != nil {
			f.cfg.Log.Debug("cannot restore the definition of a source, will retry", "source", name, "err", err)
			continue
		}

		if old := defs[name]; old.Source != def.Source || old.StoppedBy != "" {
			f.cfg.Log.Warn("a source of this computer goes on, although another member has removed or changed it", "source", name)
		}
		defs[name] = def
	}
}

func (f *Follower) needsRestoring(ctx context.Context, name string, def Definition, at location) bool {
	switch {
	case f.members.CheckWriter() != nil:
		return false
	case f.source(name, def).mayContinue(): // the files are back, and the first pass was cut off
		return true
	case def.Peer != f.cfg.Self:
		return def.Source == "" // two members must not take a name from each other for ever
	case def.StoppedBy == "":
		return def.Source != at.Kind || def.Ignored == 0 && len(at.Ignore) > 0
	}
	author, _, err := f.cfg.State.Origin(ctx, Records.Key(name))
	return err == nil && f.members.Authority().Role(author) != identity.RoleAdmin
}

// orphans reports this computer's sources that the cluster no longer knows as such.
func (f *Follower) orphans(ctx context.Context) (out []health.Finding) {
	f.defining.Lock()
	defer f.defining.Unlock()
	locations := f.local.all()
	if len(locations) == 0 {
		return nil
	}

	defs, err := f.definitions(ctx)
	if err != nil {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(locations)) {
		at := locations[name]
		def, exists := defs[name]
		why := "another member has removed it"
		switch {
		case def.Peer == f.cfg.Self:
			continue
		case at.Unpinned.Defined():
			if _, err := f.cfg.State.Pin(ctx, at.Unpinned, pinset.FollowOwner+name); err != nil || exists {
				continue
			}
			why = "it was removed, and only its versions were restored"
		case exists:
			why = "a source of another member has taken its name"
		}

		s := source{Follower: f, name: name, def: at.definition(f.cfg.Self), at: at}
		advice := s.reviveAdvice()
		if exists {
			advice = pinset.Advise("forget it on this computer: %s\nUnless that member has taken it over from you, add it again under another name: %s",
				pinset.DoFollowRm.With(shell.Quote(name)), pinset.DoFollowAdd.With("SOURCE", "--name", "NAME"))
		}

		out = append(out, kindStopped.Found(health.Args{"source": name}).About(name).Because(why).WithCure(advice))
	}
	return out
}

// isOthers reports whether the source belongs to another member.
func (s source) isOthers() bool {
	return s.def.Peer != s.cfg.Self && s.members.IsMember(s.def.Peer)
}

// checkMayStop returns an error unless this member may stop the source.
func (s source) checkMayStop() error {
	isOthers := s.isOthers() || s.waitsFor() != ""
	if !isOthers || s.members.Authority().Role(s.cfg.Self) == identity.RoleAdmin {
		return nil
	}
	return pinset.Forbidden("source %q belongs to %s, and only that member or an admin can stop it", s.name, s.members.NameOf(cmp.Or(s.waitsFor(), s.def.Peer))).
		WithHint("ask one of them to run: %s", pinset.DoFollowRm.With(shell.Quote(s.name)).Elsewhere())
}

// Keeper says who follows a source; see item.Config.
func (f *Follower) Keeper(ctx context.Context, name string) (pinset.Keeper, error) {
	entries, err := f.cfg.State.Records(ctx, Records.Key(name))
	s := source{Follower: f, name: name, def: Records.Decode(entries)[name], at: f.local.get(name)}
	return pinset.Keeper{Name: name, Follower: cmp.Or(s.waitsFor(), s.def.Peer), IsRunning: s.abandoned() == ""}, err
}

// stop ends a source. That of another member keeps its record, so that its owner learns of it.
func (s source) stop(ctx context.Context) error {
	s.defining.Lock()
	defer s.defining.Unlock()
	if s.isOthers() {
		s.def.StoppedBy = s.cfg.Self
		op, err := Records.Set(s.name, s.def)
		if err == nil {
			_, err = s.cfg.State.Commit(ctx, op)
		}
		return err
	}

	if err := s.rememberRemoved(); err != nil {
		return err
	}
	if _, err := s.cfg.State.Commit(ctx, Records.Remove(s.name), saves.Remove(s.name), acceptances.Remove(s.name)); err != nil {
		return err
	}
	return s.local.forget(s.name)
}

// rememberUnpinned notes the newest version of a source that this member has removed with its pins.
// If somebody restores them, the member learns that the source has not come back with them.
func (s source) rememberUnpinned(newest cid.Cid) error {
	if s.at.Kind == "" || !s.def.hasVersions() {
		return nil
	}
	return s.local.set(s.name, location{Kind: s.at.Kind, Keep: s.at.Keep, Schedule: s.at.Schedule, FolderOptions: s.at.FolderOptions, Unpinned: newest})
}

// ownName returns the name that a source of this member gets if another member has the plain one.
func (f *Follower) ownName(name string) string {
	suffix := ownSuffix(f.members.NameOf(f.cfg.Self))
	return shorten(name, maxName-len(suffix)) + suffix
}

func ownSuffix(member string) string { return " (" + shorten(member, maxName/2) + ")" }

// resolveName returns the name of the source that this member means.
func (f *Follower) resolveName(defs map[string]Definition, name string) string {
	if own := f.ownName(name); f.local.get(name).Kind == "" && defs[own].Peer == f.cfg.Self {
		return own
	}
	return name
}

// withFreeName returns the source under ownName if another member has, or has had, its name.
func (s source) withFreeName(ctx context.Context) (source, error) {
	defs, err := s.definitions(ctx)
	if err != nil {
		return s, err
	}

	isTaken, err := s.isNameOfOthers(ctx, defs)
	if err != nil {
		return s, err
	}
	if isTaken || s.resolveName(defs, s.name) != s.name {
		s.name = s.ownName(s.name)
		s.watcher = s.watcherOf(s.name)
	}
	return s, nil
}

func (s source) isNameOfOthers(ctx context.Context, defs map[string]Definition) (bool, error) {
	versions, err := s.pins(ctx)
	if err != nil {
		return false, err
	}
	withdrawn, err := s.cfg.Items.Withdrawals(ctx, item.Owner)
	if err != nil {
		return false, err
	}

	def, exists := defs[s.name]
	last := pinset.Item{Versions: versions}.Newest()
	switch {
	case s.members.IsMember(def.Peer) && !s.cfg.Items.Self().Is(def.Peer):
		return true, nil
	case len(versions) > 0 && slices.ContainsFunc(withdrawn.For(last), s.cfg.Items.MayBeOwn): // a new item would have these files
		return false, nil
	case exists:
		return !s.cfg.Items.Self().Is(def.Peer), nil
	}
	return len(versions) > 0 && !s.wasSavedHere(ctx, last), nil
}

func (s source) wasSavedHere(ctx context.Context, v pinset.Pin) bool {
	author, _, _ := s.cfg.State.Origin(ctx, v.Key()) // after an error, the named members decide
	self := s.cfg.Items.Self()
	return self.Is(author) || slices.ContainsFunc(v.Include, self.Is)
}

// withAddedItem returns a folder whose versions form one item with those that `pinfold add` makes of the same
// path, earlier or later. With continues, a new source also takes an added item of its name from elsewhere.
func (s source) withAddedItem(ctx context.Context, continues bool) (source, error) {
	from, last, err := s.cfg.Pins.AddedFrom(ctx, s.name, s.at.Path)
	if err != nil {
		return s, err
	}
	s.at.From = from

	versions, err := s.pins(ctx)
	if len(versions) > 0 {
		s.at.PlacementKey = versions[len(versions)-1].PlacementKey
		return s, err
	}
	if err == nil && !last.CID.Defined() {
		last, err = s.addedElsewhere(ctx, continues)
	}
	if last.CID.Defined() {
		s.at.PlacementKey = allocation.PlacementKeyOf(last)
		s.at.Item = last.ID()
	}
	return s, err
}

// addedElsewhere returns the newest version of the added item with the source's name if the user continues that,
// and otherwise zero. She must decide if she may have withdrawn from it, because a new item would have these files.
func (s source) addedElsewhere(ctx context.Context, continues bool) (pinset.Pin, error) {
	namesakes, err := s.cfg.Pins.NameConflicts(ctx, "", []cluster.NewName{cluster.NameAt(s.name, s.at.Path)})
	if err != nil || len(namesakes) == 0 || namesakes[0].IsFollowedFolder() {
		return pinset.Pin{}, err
	}
	if continues {
		return namesakes[0], nil
	}

	all, err := s.cfg.Items.Withdrawals(ctx, item.Owner)
	if !slices.ContainsFunc(all.For(namesakes[0]), s.cfg.Items.MayBeOwn) {
		return pinset.Pin{}, err
	}
	return pinset.Pin{}, pinset.Errorf(pinset.KindConflict, "files were withdrawn from the item %q, and a new item with this name would not leave them out", s.name).
		WithCause(pinset.ErrOtherFolder).WithHint("to continue that item with this folder, add --new-version. For a new item, choose another name with --name")
}

// saves contains the time of the last good pass of each source that belongs to a member, in Unix
// seconds. Versions alone do not show whether a folder is unchanged or forgotten.
const saves pinset.RecordKind[int64] = "saved"

// savedInterval is the least time between two updates of a record in saves. Other members see a
// time that is up to this much too old, so it must be well below overdueAfter.
const savedInterval = 6 * time.Hour

// publishedSave returns the time in saves, or zero.
func (s source) publishedSave(ctx context.Context) time.Time {
	entries, _ := s.cfg.State.Records(ctx, saves.Prefix()) // after an error, the time is unknown
	seconds := saves.Decode(entries)[s.name]
	if seconds <= 0 || seconds > s.cfg.Clock.Now().Add(24*time.Hour).Unix() {
		return time.Time{}
	}
	return time.Unix(seconds, 0).UTC()
}

// noteSaved tells the members of a good pass, unless they know of a recent one.
func (s source) noteSaved(ctx context.Context, newest pinset.Pin) {
	now := s.cfg.Clock.Now()
	s.observe(s.watcher, func(o *observation) { o.saved, o.savedAs = now, newest.CID })
	if now.Sub(newest.Created).Abs() < savedInterval || now.Sub(s.publishedSave(ctx)) < savedInterval {
		return
	}
	op, err := saves.Set(s.name, now.Unix())
	if err == nil {
		_, err = s.cfg.State.Commit(ctx, op)
	}
	if err != nil {
		s.cfg.Log.Debug("cannot tell the members of a pass, will retry", "source", s.name, "err", err)
	}
}

// lastSaved returns when the source was last known to be the same as its newest version.
func (s source) lastSaved(ctx context.Context, newest pinset.Pin) time.Time {
	if newest.Created.After(s.cfg.Clock.Now().Add(24 * time.Hour)) { // the clock was wrong
		newest.Created = time.Time{}
	}
	return slices.MaxFunc([]time.Time{newest.Created, s.publishedSave(ctx), s.observed().saved}, time.Time.Compare)
}
