package follow

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/save"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/text/shell"
	"github.com/pinfold/pinfold/internal/work/progress"
	"github.com/pinfold/pinfold/pinset"
)

// A new computer goes on with the folders of its user's earlier ones. It first fetches what the folder
// lacks. It stores nothing about the source until that is complete, so no pass can see half a folder.

// Earlier describes a folder that an earlier computer of this peer's user has followed.
type Earlier struct {
	Folder  string `json:"folder"`            // name of the source, without that of its member
	Waits   string `json:"waits,omitempty"`   // why this peer cannot go on with it yet
	Keeps   string `json:"keeps"`             // which versions will stay, for people
	Options string `json:"options,omitempty"` // the options with which it goes on, as on the command line
	Warning string `json:"warning,omitempty"` // why these are not the old options
	Ignored int    `json:"ignored,omitempty"` // number of its patterns for files to leave out, which a request must repeat or waive
	Choices string `json:"choices,omitempty"` // her name, patterns and readers for it, if this computer opens their record; only for the scope admin
	Path    string `json:"path,omitempty"`    // of the folder on the earlier computer; likewise

	Versions []SourceVersion `json:"versions,omitempty"` // those to fetch from, the best first
	Doubt    string          `json:"doubt,omitempty"`    // why a person must choose the version

	// These are set when the files are back.
	Fetched   time.Time `json:"fetched,omitzero"`    // date of their version
	Differing []string  `json:"differing,omitempty"` // files that the folder had already, with other content

	pinset.Todo // ends the wait
}

// Continues reports whether a request for a folder goes on with a source of an earlier computer.
func (r SourceRequest) Continues(s Source) bool {
	if s.Earlier == nil {
		return false
	}
	hasItsPath := r.Name == "" && r.Source == s.Earlier.Path
	return hasItsPath || r.names(s.Name, s.Earlier.Folder) || r.names(s.Item, "")
}

// LikelyName returns the beginning of the name that the source gets.
func (r SourceRequest) LikelyName() string {
	kind, _, base, _ := parseSource(r.Source, "") // the request reports the error
	if kind != KindFolder {
		return r.Name
	}
	return cmp.Or(r.Name, shorten(base, maxName/2)) // the name of the member can follow
}

func (r SourceRequest) names(source, folder string) bool {
	kind, _, base, _ := parseSource(r.Source, "") // after an error, there is no kind
	name := cmp.Or(r.Name, shorten(base, maxName))
	return kind == KindFolder && (name == source || r.Name == "" && name == folder)
}

// isEarlier reports whether the source is a folder of an earlier computer, with this key or another.
// If so, waits can say why this peer may not take it over yet.
func (s source) isEarlier() (is bool, waits error) {
	if s.def.kind() != KindFolder {
		return false, nil
	}
	if s.def.Peer == s.cfg.Self {
		return s.local.get(s.name).Kind == "", nil
	}

	old, waits := s.cfg.Predecessors()
	if !slices.Contains(old, s.def.Peer) {
		return false, nil
	}
	return true, waits
}

// isOfFormerKey reports whether this user has followed a folder before she joined again with a new key.
func (s source) isOfFormerKey() bool {
	isHers := s.def.kind() == KindFolder && s.cfg.Items.Self().Is(s.def.Peer)
	isEarlier, _ := s.isEarlier()
	return isHers && !isEarlier && s.def.Peer != s.cfg.Self
}

// mayContinue reports whether this peer may take the source over from an earlier computer now.
func (s source) mayContinue() bool {
	is, waits := s.isEarlier()
	return is && waits == nil
}

// waitsFor returns the new computer of the former member that had the source, unless that is this peer.
// Otherwise it returns "".
func (s source) waitsFor() peer.ID {
	if s.def.Peer == "" || s.members.IsMember(s.def.Peer) {
		return ""
	}

	a := s.members.Authority()
	later := slices.DeleteFunc(membership.Computers(a, s.def.Peer), func(id peer.ID) bool {
		return !a.IsMember(id) || a.JoinHeight(id) < a.JoinHeight(s.def.Peer)
	})
	if len(later) == 0 || slices.Contains(later, s.cfg.Self) {
		return ""
	}
	return later[0]
}

// isByUser reports whether this computer or an earlier one has written the value of a key.
func (f *Follower) isByUser(ctx context.Context, key string) bool {
	author, _, err := f.cfg.State.Origin(ctx, key)
	return err == nil && f.cfg.Items.Self().Is(author)
}

// folderName undoes ownName, unless this peer has another source with the plain name.
func (s source) folderName() string {
	member, _ := s.members.Authority().LastRecord(s.def.Peer)
	plain := strings.TrimSuffix(s.name, ownSuffix(member.Name))
	if s.local.get(plain).Kind != "" {
		return s.name
	}
	return plain
}

// findEarlier returns the source that a request continues, or nil. It fails if that has to wait.
func (f *Follower) findEarlier(ctx context.Context, r SourceRequest) (*source, error) {
	defs, err := f.definitions(ctx)
	if err != nil {
		return nil, err
	}

	for _, name := range slices.Sorted(maps.Keys(defs)) {
		s := f.source(name, defs[name])
		if is, waits := s.isEarlier(); is && (r.names(name, s.folderName()) || r.names(s.title(ctx), "")) {
			return &s, waits
		}
	}
	return nil, nil
}

// describeEarlier describes a source of an earlier computer.
func (s source) describeEarlier(ctx context.Context, versions []pinset.Pin) *Earlier {
	e := &Earlier{Folder: s.folderName(), Ignored: int(s.def.Ignored)}
	if _, waits := s.isEarlier(); waits != nil {
		e.Waits = pinset.Message(waits)
		e.Todo = pinset.TodoOf(waits)
	}

	def, isKnown := s.oldOptions(ctx)
	e.showOptions(def, FolderOptions{})
	if !isKnown {
		e.Warning = "its old options do not apply, because another member may have changed them"
	}
	if len(versions) == 0 {
		return e
	}
	if recalled, _ := s.recall(ctx); recalled != nil && api.CallerOf(ctx).Admin { // without it, she repeats her choices
		e.Choices = recalled.Text
		e.Path = string(s.cfg.Privacy.ChoicesOf(s.itemID(versions)).Path)
		e.Ignored = max(0, e.Ignored-len(recalled.Ignore))
	}

	offered := versions[len(versions)-1:]
	if !s.isByUser(ctx, offered[0].Key()) { // any writer could otherwise put files on this disk unasked
		e.Doubt = "another member may have made or changed the newest version"
	}
	if changed := s.cfg.Items.ChangedFiles(ctx, offered[0], item.Caller); len(changed.Paths) > 0 {
		e.Doubt = "the newest version can have a mix of old and new in " + listFiles(changed.Paths) + ", which changed while being read"
	}
	if removed := s.newestRemoved(ctx); removed.Number > offered[0].Number {
		e.Doubt = "a newer version, of " + removed.Created.Local().Format(DateLayout) + ", was removed, and may still be in the trash"
	}
	locked := slices.DeleteFunc(slices.Clone(versions[:len(versions)-1]), func(v pinset.Pin) bool { return !IsLockedByAnomaly(v) })
	if len(locked) > 0 {
		e.Doubt = "the folder has lost much at once, so the newest version may be damaged"
	}
	if s.cfg.Privacy != nil {
		s.addPrivacy(ctx, e, versions)
	}
	for _, v := range slices.Concat(locked, offered) {
		e.Versions = append(e.Versions, SourceVersion{CID: v.CID, Created: v.Created, Size: v.Size, Locked: v.Noted().Locked, LastGood: isLastGood(v)})
	}
	return e
}

// newestRemoved returns the newest version whose removal this peer remembers, or the zero pin.
func (s source) newestRemoved(ctx context.Context) (newest pinset.Pin) {
	for r, err := range s.cfg.Removed(ctx, history.RemovedFilter{PinQuery: pinset.PinQuery{Owner: s.owner(), Owned: true}}) {
		if err == nil && !r.Pin.IsPlaceholder() && r.Pin.Number > newest.Number {
			newest = r.Pin
		}
	}
	return newest
}

func (e *Earlier) showOptions(d Definition, o FolderOptions) {
	e.Keeps = d.retention().String()
	e.Options = d.AsOptions(o).String()
}

// DateLayout shows the date of a version.
const DateLayout = "2 Jan 2006, 15:04"

// Label says what one of Earlier.Versions is, for a person who chooses.
func (v SourceVersion) Label() string {
	what := "the newest version"
	if v.LastGood {
		what = "the last version before the loss"
	} else if v.Locked != "" {
		what = "a version from the time of the loss"
	}
	return what + ", of " + v.Created.Local().Format(DateLayout)
}

// oldOptions returns the definition if the user has written it, and otherwise the defaults.
func (s source) oldOptions(ctx context.Context) (def Definition, isKnown bool) {
	if !s.isByUser(ctx, Records.Key(s.name)) {
		return Definition{Source: KindFolder, Format: Format{RawContent: s.def.Format.RawContent}}, false
	}

	const on = "user-allocations"
	holders := slices.DeleteFunc(strings.Split(s.def.Options[on], ","), func(text string) bool {
		id, err := peer.Decode(text)
		return err != nil || !s.members.IsMember(id)
	})
	def = s.def
	def.Options = maps.Clone(def.Options)
	delete(def.Options, on)
	if len(holders) > 0 {
		def.Options[on] = strings.Join(holders, ",")
	}
	return def, true
}

// bringBack fetches what the folder of a request lacks. It returns the source that goes on with s.
func (s source) bringBack(ctx context.Context, r SourceRequest) (next source, e *Earlier, err error) {
	versions, err := s.pins(ctx)
	if err != nil {
		return next, nil, err
	}
	e = s.describeEarlier(ctx, versions)

	old, isKnown := s.oldOptions(ctx)
	if next, err = s.newSource(ctx, r.Over(old, FolderOptions{Ignore: s.patternsAt(r.Source, s.itemID(versions))})); err != nil {
		return next, nil, err
	}
	e.showOptions(next.def, next.at.FolderOptions)
	next.isFirst = !isKnown // otherwise, her own record says what the folder is

	plan, err := next.planPrivacy(ctx, r)
	switch {
	case err != nil || len(versions) == 0:
		return next, e, err
	case e.Waits != "":
		return next, nil, pinset.Errorf(pinset.KindConflict, "%q cannot be brought back: %s", s.name, e.Waits).WithHint("%s", e.Todo)
	case plan != nil:
		if err := s.cfg.Privacy.UsePaths(next.at.Path); err != nil {
			return next, nil, err
		}
	}

	version, err := e.choose(r.From, versions)
	if err != nil {
		return next, nil, err
	}
	root := version.CID
	differing, hasHidden, err := next.fetchLacking(ctx, root)
	if err == nil {
		err = next.checkNameIsFree(ctx) // hours can have passed
	}
	if err == nil && len(differing) > 0 {
		next.at.Fetched = fetched{root, next.nameFiles(differing)}
		next.def.Fetched = root
		err = s.lockFetched(ctx, version)
	}
	if err != nil {
		return next, nil, err
	}

	e.Fetched = version.Created
	e.Differing = differing
	next.at.CIDVersion = cmp.Or(next.at.CIDVersion, new(int(root.Version()))) // the IPFS node can have another default
	if hasHidden && old.Hidden == "" && r.Folder.Hidden == nil {
		next.at.Hidden = nil
		if isKnown { // such a record has all hidden files or none
			next.at.Hidden = new(true)
		}
		next.def.Hidden = next.at.hidden()
	}
	e.showOptions(next.def, next.at.FolderOptions)
	return next, e, nil
}

// fetched is a version that was brought back into a folder which had some of its files with other content.
type fetched struct {
	Root  cid.Cid `json:"root"`
	Files string  `json:"files"` // names them, for people
}

func listFiles(names []string) string {
	const shown = 10
	var quoted []string
	for _, name := range names[:min(len(names), shown)] {
		quoted = append(quoted, strconv.Quote(name))
	}
	if len(names) > shown {
		quoted = append(quoted, strconv.Itoa(len(names)-shown)+" more")
	}
	return english.WordSeries(quoted, "and")
}

// lockFetched keeps a version until the folder has all its files, or a person accepts the loss.
// The files may just have been edited, so the retention lock is that of a high-water mark, which raises no alarm.
func (s source) lockFetched(ctx context.Context, v pinset.Pin) error {
	return s.cfg.Pins.ChangePins(ctx, []pinset.Pin{v}, func(_ int, current pinset.Pin, exists bool) (pinset.Pin, bool) {
		current.ExpireAt = time.Time{}
		return withRetentionLock(current, HasShrunk), exists && !isLockedForGood(current)
	})
}

// fetchedVersion returns the version in Definition.Fetched, as long as it is locked.
func (s source) fetchedVersion(ctx context.Context) (_ pinset.Pin, ok bool) {
	if !s.def.Fetched.Defined() {
		return pinset.Pin{}, false
	}
	v, err := s.cfg.State.Pin(ctx, s.def.Fetched, s.owner())
	return v, err == nil && isLocked(v)
}

// differingNote names the files that were not brought back from a version. Only the watcher knows their names.
func (s source) differingNote(v pinset.Pin) health.Finding {
	args := health.Args{"source": s.name, "files": s.at.Fetched.Files, "date": v.Created.Local().Format(DateLayout), "cid": v.CID.String()}
	return kindDiffering.Found(args)
}

// choose returns the version to fetch from. asked can be undefined.
func (e *Earlier) choose(asked cid.Cid, versions []pinset.Pin) (pinset.Pin, error) {
	if !asked.Defined() && e.Doubt == "" {
		asked = e.Versions[0].CID
	}
	if i := slices.IndexFunc(versions, func(v pinset.Pin) bool { return isRoot(v, asked) }); i >= 0 {
		return versions[i], nil
	}

	why := e.Doubt
	if asked.Defined() {
		why = "the folder has no such version"
	}
	var choices []string
	for _, v := range e.Versions {
		choices = append(choices, "for "+v.Label()+", add --from "+v.CID.String())
	}
	return pinset.Pin{}, pinset.Errorf(pinset.KindConflict, "choose which files to bring back: %s", why).WithHint("%s", strings.Join(choices, "\n"))
}

// fetchLacking saves the entries of a version that the folder lacks, and fails unless it then has all.
// It returns the files that the folder has with other content, and whether the version has hidden entries.
func (s source) fetchLacking(ctx context.Context, root cid.Cid) (differing []string, hasHidden bool, err error) {
	if _, err := os.Stat(filepath.Dir(s.at.Path)); err != nil {
		return nil, false, pinset.NotFound("cannot find the folder %s", filepath.Dir(s.at.Path)).WithHint(mountHint)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	version := &hiddenFinder{Source: save.FromDAG(s.reader(ctx, root))}
	top, err := version.Stat(ctx, root.String())
	switch {
	case errors.Is(err, pinset.ErrMissing):
		return nil, false, pinset.NotFound("no member that is online has the files of %q", s.name).WithHint("%s", s.retryAdvice(true))
	case err != nil:
		return nil, false, err
	case !top.Dir:
		return nil, false, pinset.Invalid("that version is not a folder").WithHint("choose another one with --from")
	}

	ctx, end := s.cfg.Work.Begin(ctx, pinset.WorkScan, s.name)
	defer end()
	newBar := func(total int64) save.Bar {
		progress.Step(ctx, StepFetching, 0, uint64(total))
		return fetchBar{ctx}
	}

	result, err := save.One(ctx, version, root.String(), s.at.Path, save.Options{IntoExisting: true, OnlyLacking: true, NewBar: newBar})
	for _, path := range result.Differing {
		differing = append(differing, strings.TrimPrefix(filepath.Clean(path), s.at.Path+string(filepath.Separator)))
	}
	if err != nil || len(result.Problems) == 0 {
		return differing, version.found.Load(), err
	}

	first := result.Problems[0]
	if first.IsLost() {
		first.Reason = "no member that is online has it"
	}
	return nil, false, pinset.Errorf(pinset.KindConflict, "%s did not come back, so the folder is not followed yet; the first is %q: %s",
		english.Plural(len(result.Problems), "file or folder", "files or folders"), first.Path, first.Reason).WithHint("%s", s.retryAdvice(first.IsLost()))
}

// fetchBar is a save.Bar that counts for the work of a context.
type fetchBar struct{ ctx context.Context }

func (fetchBar) Clear() {}

func (b fetchBar) Add(files int, bytes int64) {
	progress.Bytes(b.ctx, bytes)
	for range files {
		progress.File(b.ctx)
	}
}

// retryAdvice says what to do about files that did not come back. isMissing says that no member has sent them.
func (s source) retryAdvice(isMissing bool) pinset.Todo {
	if isMissing && len(s.members.Offline()) > 0 {
		return pinset.Advise("try again when the other members are online. What has arrived stays")
	}
	return pinset.Advise("try again when the cause is gone. What has arrived stays\n"+
		"To go on without the rest, first stop following it, and then follow it under the same name: %s", pinset.DoFollowRm.With(shell.Quote(s.name)))
}

// hiddenFinder notes whether a listed name begins with a dot.
type hiddenFinder struct {
	save.Source
	found atomic.Bool
}

func (h *hiddenFinder) ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error] {
	return func(yield func(api.Link, error) bool) {
		for l, err := range h.Source.ListEntry(ctx, path, id) {
			if strings.HasPrefix(l.Name, ".") {
				h.found.Store(true)
			}
			if !yield(l, err) {
				return
			}
		}
	}
}
