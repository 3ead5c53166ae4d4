package follow

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/pinset"
)

// A request for a source that exists changes only the options that it names.

// Option is an option of `pinfold follow add`.
type Option struct {
	Name  string `json:"name"`            // as on the command line, without the dashes
	Value string `json:"value,omitempty"` // empty for a switch that is on
}

// String returns the option as people type it.
func (o Option) String() string {
	switch name := shell.Word("--" + o.Name); {
	case o.Value == "":
		return name
	case o.Value == "false", strings.HasPrefix(o.Value, "-"):
		return name + "=" + shell.Word(o.Value)
	default:
		return name + " " + shell.Word(o.Value)
	}
}

// Options is a list of options, in which a name can be repeated.
type Options []Option

func (all Options) String() string {
	words := make([]string, len(all))
	for i, o := range all {
		words[i] = o.String()
	}
	return strings.Join(words, " ")
}

// Change is an option that a request has changed.
type Change struct {
	Old string `json:"old"` // as on the command line; empty if the option was not set
	New string `json:"new"` // the same
}

func (c Change) String() string {
	return cmp.Or(c.Old, "not set") + " → " + cmp.Or(c.New, "not set")
}

// ChangesTo compares two lists of options.
func (all Options) ChangesTo(next Options) (changes []Change) {
	named := func(list Options, name string) string {
		return slices.DeleteFunc(slices.Clone(list), func(o Option) bool { return o.Name != name }).String()
	}
	for _, o := range slices.Concat(all, next) {
		if c := (Change{named(all, o.Name), named(next, o.Name)}); c.Old != c.New && !slices.Contains(changes, c) {
			changes = append(changes, c)
		}
	}
	return changes
}

// AsOptions returns the options that give a new source this definition. Those that stay on the watcher's
// computer come from o.
func (d Definition) AsOptions(o FolderOptions) (all Options) {
	add := func(isSet bool, name, value string) {
		if isSet {
			all = append(all, Option{name, value})
		}
	}

	all = d.keepOptions()
	add(d.Hold > 0, "hold", pinset.FormatDuration(d.hold()))
	add(d.Renews > 0, "renews", strconv.Itoa(int(d.Renews)))
	add(d.Every == Never, "every", "never")
	add(d.Every > 0 && d.Every != Never, "every", pinset.FormatDuration(time.Duration(d.Every)*time.Second))
	all = append(all, d.pinOptions()...)

	add(d.Format.Chunker != "", "chunker", d.Format.Chunker)
	add(d.Format.CIDVersion != nil, "cid-version", strconv.Itoa(*cmp.Or(d.Format.CIDVersion, new(0))))
	add(isOn(d.Format.RawLeaves), "raw-leaves", "")
	add(d.Format.RawLeaves != nil && !*d.Format.RawLeaves, "raw-leaves", "false")
	add(d.Format.NoMtime, "preserve-mtime", "false")
	add(d.Format.NoMode, "preserve-mode", "false")

	add(d.Hidden == folder.AllHidden || isOn(o.Hidden), "hidden", "")
	add(d.Hidden == folder.NoHidden, "hidden", "false")
	add(isOn(o.Dereference), "dereference-symlinks", "")
	add(isOn(o.Accept), "accept", "")
	add(isOn(o.IgnoreCtime), "ignore-ctime", "")
	add(isOn(o.IgnoreInode), "ignore-inode", "")
	for _, pattern := range o.Ignore {
		add(true, "ignore", pattern)
	}
	return all
}

func isOn(option *bool) bool { return option != nil && *option }

func (d Definition) pinOptions() (all Options) {
	if _, err := d.Template(); err != nil {
		return nil
	}

	for _, name := range slices.Sorted(maps.Keys(d.Options)) {
		value := d.Options[name]
		switch key, isMeta := strings.CutPrefix(name, "meta-"); {
		case isMeta:
			all = append(all, Option{"meta", key + "=" + value})
		case name == "origins", value == "": // only the API has the first, and the second is no option
		case name == "user-allocations":
			all = append(all, Option{"on", value})
		case (name == "split" || name == privateOption) && value == "true":
			all = append(all, Option{Name: name})
		default:
			all = append(all, Option{name, value})
		}
	}
	return all
}

// Over returns the request with those options of a source that it does not name. The source has the
// definition d, and o on its watcher's computer.
func (r SourceRequest) Over(d Definition, o FolderOptions) SourceRequest {
	if r.Keep != 0 || r.Schedule != (Schedule{}) {
		kept := d.retention() // the defaults hold only while no --keep option is set
		d.Keep = uint32(kept.last)
		d.Schedule = kept.Schedule
	}
	r.Keep = cmp.Or(r.Keep, d.Keep)
	r.Schedule = r.Schedule.over(d.Schedule)
	r.Hold = cmp.Or(r.Hold, d.Hold)
	r.Every = cmp.Or(r.Every, d.Every)
	r.Renews = cmp.Or(r.Renews, d.Renews)
	r.Options = pinOptionsOver(r.Options, d)

	f := &r.Folder
	f.Ignore = r.patternChange().over(o.Ignore)
	if d.kind() == KindFolder && d.Hidden != folder.NoSecrets && !f.KeepHidden {
		f.Hidden = cmp.Or(f.Hidden, new(d.Hidden == folder.AllHidden))
	}
	f.KeepHidden = f.KeepHidden || o.KeepHidden
	f.Dereference = cmp.Or(f.Dereference, o.Dereference)
	f.Accept = cmp.Or(f.Accept, o.Accept)
	f.IgnoreCtime = cmp.Or(f.IgnoreCtime, o.IgnoreCtime)
	f.IgnoreInode = cmp.Or(f.IgnoreInode, o.IgnoreInode)

	f.LikeIPFS = f.LikeIPFS || d.kind() == KindFolder && !d.Format.RawContent
	f.Chunker = cmp.Or(f.Chunker, d.Format.Chunker)
	f.CIDVersion = cmp.Or(f.CIDVersion, d.Format.CIDVersion)
	f.RawLeaves = cmp.Or(f.RawLeaves, d.Format.RawLeaves)
	if d.Format.NoMtime {
		f.NoMtime = cmp.Or(f.NoMtime, new(true))
	}
	if d.Format.NoMode {
		f.NoMode = cmp.Or(f.NoMode, new(true))
	}
	return r
}

func (r SourceRequest) patternChange() PatternChange {
	return PatternChange{Ignore: r.Folder.Ignore, Unignore: r.Unignore, UnignoreAll: r.UnignoreAll}
}

// pinOptionsOver changes the options of a source's pins. An empty value removes one.
func pinOptionsOver(given map[string]string, d Definition) map[string]string {
	all := map[string]string{}
	maps.Copy(all, d.Options)
	maps.Copy(all, given)

	// Three options say the same thing, so the old ones only complete the given ones.
	old, _ := d.Template()
	if p, err := (Definition{Source: d.Source, Options: given}).Template(); err == nil && !p.Replication.IsDefault() {
		maps.DeleteFunc(all, func(name, _ string) bool { return strings.HasPrefix(name, "replication") && given[name] == "" })
		if copies := p.Replication.Complete(old.Replication); copies != p.Replication && !old.Replication.IsDefault() {
			all["replication-min"] = strconv.Itoa(copies.Min)
			all["replication-max"] = strconv.Itoa(copies.Max)
		}
	}

	maps.DeleteFunc(all, func(_, value string) bool { return value == "" })
	return all
}

// withKnownOptions applies a request to the source that has the name of s, if the user has one.
// It also returns what that changes.
func (s source) withKnownOptions(ctx context.Context, r SourceRequest) (_ source, changes []Change, err error) {
	defs, err := s.definitions(ctx)
	if err != nil {
		return s, nil, err
	}

	known := s.source(s.name, defs[s.name])
	if removed := s.former.get(s.name); known.at.Kind == "" && removed.Kind != "" {
		versions, err := s.pins(ctx)
		if err != nil {
			return s, nil, err
		}
		if len(versions) > 0 { // its item goes on
			known.at = removed
		}
	}
	if known.at.Kind != "" { // it counts even if others have removed or stopped the record
		known.def = known.at.definition(s.cfg.Self)
	}

	isKnown := known.def.Source == s.def.Source && (known.at.Kind != "" || s.def.kind() == KindName)
	if !isKnown && s.def.kind() == KindFolder {
		patterns, _, err := s.patternsFor(ctx, PatternChange{Name: s.name, Path: s.at.Path})
		if err != nil {
			return s, nil, err
		}
		versions, err := s.pins(ctx)
		if err != nil {
			return s, nil, err
		}
		if len(versions) > 0 { // its item goes on
			patterns = PatternChange{Ignore: patterns}.over(s.patternsAt(s.at.Path, s.itemID(versions)))
		}
		r.Folder.Ignore = r.patternChange().over(patterns)
		if err := cmp.Or(r.patternChange().check(patterns), known.checkHasPatterns(r)); err != nil {
			return s, nil, err
		}
		r.Name = s.name
		if known.isOfFormerKey() {
			old, _ := known.oldOptions(ctx)
			r = r.Over(old, FolderOptions{})
		}
		if known.def.kind() == KindFolder && !known.def.Format.RawContent { // a folder that is taken over keeps its CIDs
			r.Folder.LikeIPFS = true
		}
		s, err = s.newSource(ctx, r)
		return s, nil, err
	}
	if err := r.patternChange().check(known.at.Ignore); err != nil || !isKnown {
		return s, nil, err
	}

	r.Name = s.name
	if known.at.NoFiles {
		r.Files = cmp.Or(r.Files, new(false))
	}
	if known.at.Path == s.at.Path && known.at.API == s.at.API { // another address must not get the secret
		r.Auth = cmp.Or(r.Auth, known.at.Auth)
	}
	next, err := s.newSource(ctx, r.Over(known.def, known.at.FolderOptions))
	if r.Repin == nil {
		next.at.Repin = known.at.Repin
	}
	if err != nil || r.Once {
		return next, nil, err
	}
	return next, known.fullOptions().ChangesTo(next.fullOptions()), nil
}

// fullOptions also has the default times and --keep options, so that a change shows the true old value.
func (s source) fullOptions() Options {
	kept := s.def.retention()
	s.def.Keep = uint32(kept.last)
	s.def.Schedule = kept.Schedule
	s.def.Hold = uint32(s.def.hold() / time.Second)
	s.def.Every = uint32(s.def.every() / time.Second)
	return s.def.AsOptions(s.at.FolderOptions)
}

// checkHasPatterns returns an error if a request lacks patterns that only another computer knows. s is the source of that computer.
func (s source) checkHasPatterns(r SourceRequest) error {
	had := max(s.def.Ignored, s.former.get(s.name).Lacking, s.former.get(r.LikelyName()).Lacking)
	if r.UnignoreAll || len(r.Folder.Ignore) >= int(had) {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "%q had %s for files to leave out, and you have given %d. Only its earlier computer knows them, and all members could read those files",
		s.name, english.Plural(int(had), "pattern", ""), len(r.Folder.Ignore)).
		WithHint("give each again with --ignore PATTERN, or do without the others: --unignore-all")
}

// knownName returns the name under which the user follows the same thing already, or "".
// isRenamed says that s has a free name instead, which then is a new one for the item.
func (s source) knownName(ctx context.Context) (name string, isRenamed bool, err error) {
	defs, err := s.definitions(ctx)
	locations := s.local.all()
	isSame := func(name string) bool {
		if s.def.kind() == KindName {
			return defs[name].Source == s.def.Source
		}
		at := locations[name]
		return at.Kind == s.at.Kind && at.Path == s.at.Path && at.API == s.at.API && !at.Unpinned.Defined()
	}

	names := slices.Concat([]string{s.name}, slices.Sorted(maps.Keys(locations)), slices.Sorted(maps.Keys(defs)))
	if i := slices.IndexFunc(names, isSame); i >= 0 {
		_, isTaken := defs[s.name]
		return names[i], i > 0 && !isTaken && s.def.hasVersions(), err
	}
	return "", false, err
}
