package items

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/folders"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/features/history"
	"github.com/pinfold/pinfold/pinset"
)

// Sources knows the followed sources, and withdraws from those that this peer watches; see package follow.
type Sources interface {
	SourceNamed(ctx context.Context, name string) string
	ClearSource(ctx context.Context, name string) (isWatched bool, err error)
}

// withdrawing is the plan of a withdrawal.
type withdrawing struct {
	*planner
	item     pinset.Item
	drops    []pinset.Pin
	source   pinset.Keeper
	recorded pinset.Withdrawals // the item's other ones
	next     pinset.Withdrawal
}

func (p *planner) planWithdrawal(ctx context.Context) error {
	w, err := p.beginWithdrawal(ctx)
	if err != nil {
		return err
	}
	removed, err := p.removedVersions(ctx, w.item.Key)
	if err == nil {
		w.drops, err = pinset.FindDrops(ctx, p.cfg.State, w.item.Key)
	}
	if err != nil {
		return err
	}

	// The trash can have other edits of the file, and a restore must leave these out, too.
	versions := slices.Concat(w.drops, w.item.Versions, pinsOf(removed, (*history.Removed).IsStored))
	before := w.next
	read, err := p.cfg.Folders.Fingerprint(ctx, w.next.Knowing(slices.Concat(w.drops, w.item.Versions, pinsOf(removed, nil))), versions)
	if err != nil {
		return err
	}
	w.next = read.Withdrawal
	if read.Unread {
		p.ask(PathOnly, "some of %q cannot be read now, so it would not be recognised under another name", w.next.Path)
	}
	if w.next.OnlyPath {
		p.ask(PathOnly, "%q has more than %d different files, so only its path is remembered, and not their content", w.next.Path, pinset.MaxWithdrawnFiles)
	}

	w.keepCopies(ctx, before)
	having, err := w.askAboutVersions(ctx)
	if err != nil {
		return err
	}
	if len(having)+len(read.Paths) == 0 && !read.Unread && before.At.IsZero() {
		return pinset.NotFound("no version of %q has %q, and neither has the trash", w.item.Name, w.next.Path).WithHint("%s", pinset.DoPinVersions.With(pinset.Name(w.item.Name)))
	}

	links, ends, err := p.cfg.LinksShowing(ctx, w.item, w.isShownBy)
	for _, name := range links {
		p.ask(LinkEnds, "the share link to %q ends", name)
	}
	p.note(w.item, having)
	p.commit = func() ([]Done, error) { return w.commit(ctx, ends) }
	return err
}

// beginWithdrawal finds the item, and checks that this peer and its caller may withdraw from it.
func (p *planner) beginWithdrawal(ctx context.Context) (*withdrawing, error) {
	path, err := folders.PathToChange(cmp.Or(string(p.act.RawPath), p.act.Path))
	switch _, isBound := p.by.Bound(); {
	case isBound || p.by.CannotRead:
		return nil, pinset.Forbidden("%s may not withdraw, because that needs a token that sees all items and links", p.by.Name)
	case err != nil || len(p.act.Items) != 1:
		return nil, cmp.Or[error](err, pinset.Invalid("items: want one to withdraw from"))
	case path == "":
		return nil, pinset.Invalid("path: missing").WithHint("name a file or folder in the item: %s", pinset.DoWithdraw.With("NAME/PATH"))
	}

	found, err := p.find(ctx, p.act.Items[0])
	if len(found) == 0 {
		return nil, cmp.Or[error](err, pinset.NotPinned(p.act.Items[0].Name).WithHint("%s", pinset.DoPinLs))
	}
	w := &withdrawing{planner: p}
	if w.item, err = p.cluster.ItemWith(ctx, found[0]); err != nil {
		return nil, err
	}

	newest := w.item.Newest()
	isPrivate := p.cfg.Privacy.IsPrivate(w.item)
	switch {
	case isPrivate:
		err = p.checkMayOpen(ctx, w.item)
	case newest.Type().Purpose != pinset.PurposeSource:
		whole := newest
		whole.Split = false // its versions stay as they are, but the next one lacks the file
		err = folders.CheckChangeable(whole, p.by.Owner)
	}
	if err != nil {
		return nil, err
	}
	if w.source, err = p.checkFollower(ctx, w.item); err != nil {
		return nil, err
	}
	if err := p.cluster.CheckBackup(ctx, cluster.ItemRemoval{Item: w.item}); err != nil { // its versions go, too
		return nil, err
	}
	if err := p.checkMayChange(w.item.Versions); err != nil {
		return nil, err
	}
	if w.recorded, err = p.cfg.Items.Of(w.item, item.Access{}).Withdrawals(ctx); err != nil {
		return nil, err
	}

	// A member who withdraws a path again adds to its record.
	w.next = pinset.Withdrawal{ID: strings.ToLower(rand.Text()), Item: w.item.Key, Path: path}
	if isPrivate {
		w.recorded = slices.DeleteFunc(w.recorded, func(o pinset.Withdrawal) bool { return !o.IsPrivate() })
		w.next.ID = pinset.PrivateWithdrawal + w.next.ID
	}
	if i := slices.IndexFunc(w.recorded, func(o pinset.Withdrawal) bool { return o.Path == path && p.cfg.Items.Self().Is(o.By) }); i >= 0 {
		w.next = w.recorded[i]
		w.recorded = slices.Delete(w.recorded, i, i+1)
	}
	w.next.Name, w.next.From, w.next.By = newest.Name, newest.AddedFrom(), p.cfg.Self
	return w, nil
}

// checkMayOpen returns an error unless the caller can open a private item, and this user has added it.
func (s *Service) checkMayOpen(ctx context.Context, it pinset.Item) error {
	if private.IsDecrypting(ctx) {
		if _, err := s.cfg.Items.Signed(ctx, it.Newest().CID, item.Access{Who: item.Owner}); err == nil || errors.Is(err, pinset.ErrMissing) {
			return err
		}
	}
	return pinset.Errorf(pinset.KindRefused, "%q is private, so only the computer that has added it withdraws from it", it.Name).
		WithHint("run this command on that computer. If this one has replaced it, give it your sheet: %s", pinset.DoKeyAdd.With("FILE"))
}

// checkFollower returns an error if another member follows an item's source.
func (s *Service) checkFollower(ctx context.Context, item pinset.Item) (pinset.Keeper, error) {
	source, _, err := s.cfg.Items.KeeperOf(ctx, item.Versions...)
	if source.Follower != "" && source.Follower != s.cfg.Self {
		err = pinset.Errorf(pinset.KindRefused, "only %s decides what is withdrawn from %q, because that computer follows its source", s.members.LastNameOf(source.Follower), item.Name).
			WithHint("run this command on that computer")
	}
	return source, err
}

// keepCopies leaves the content out of the record that the item still has at another path, unless the act takes
// that, too. What was recorded before stays.
func (w *withdrawing) keepCopies(ctx context.Context, before pinset.Withdrawal) {
	w.next.Kept = ""
	if w.act.Copies {
		return
	}
	sides := w.item.Sides()
	stays := map[pinset.Fingerprint]bool{}
	var paths []string
	for i, t := range w.cfg.Folders.Search(ctx, pinset.Withdrawals{w.next}, w.item.Versions) {
		for _, trace := range t.Found {
			if (pinset.Item{Versions: sides}).Index(w.item.Versions[i]) >= 0 && !w.next.Covers(trace.Path) && !before.Has(trace.Content) {
				stays[w.next.FingerprintOf(trace.Content)] = true
				paths = append(paths, trace.Path)
			}
		}
	}

	slices.Sort(paths)
	if paths = slices.Compact(paths); len(paths) > 0 {
		w.next.Kept = fmt.Sprintf("%.1000s", pinset.NamePaths(paths, len(paths)))
		w.ask(CopiesStay, "the same content stays in %q as %s", w.item.Name, w.next.Kept)
	}
	w.next.Files = slices.DeleteFunc(slices.Clone(w.next.Files), func(f pinset.Fingerprint) bool { return stays[f] })
}

// askAboutVersions returns the versions that get a replacement.
func (w *withdrawing) askAboutVersions(ctx context.Context) (having []pinset.Pin, err error) {
	for i, t := range w.cfg.Folders.Search(ctx, pinset.Withdrawals{w.next}, w.drops) {
		if len(t.Found) > 0 {
			w.ask(Withdraws, "%q leaves the inbox, where it is in %s", w.next.Path, nameOf(w.drops[i]))
		}
	}

	var numbers, inParts []int
	var others []string
	for i, t := range w.cfg.Folders.Search(ctx, pinset.Withdrawals{w.next}, w.item.Versions) {
		v := w.item.Versions[i]
		if len(t.Found) == 0 || v.ReplacedBy() != "" {
			continue
		}
		if err := folders.CheckReplaceable(w.item, v); err != nil {
			return nil, err
		}

		others = append(others, slices.DeleteFunc(t.Paths(), w.next.Covers)...)
		if v.IsSplit() {
			inParts = append(inParts, v.VersionNumber())
		} else {
			having, numbers = append(having, v), append(numbers, v.VersionNumber())
		}
	}

	name := nameOf(w.item.Newest())
	if len(numbers) > 0 {
		w.ask(Withdraws, "%q leaves %s for good, but no file on your own disk is deleted", w.next.Path, pinset.NameVersions(name, numbers...))
	}
	if len(inParts) > 0 {
		w.ask(Withdraws, "%q stays out of new versions. What is kept in parts cannot be changed, so it stays in %s until you remove that", w.next.Path, pinset.NameVersions(name, inParts...))
	}
	slices.Sort(others)
	if others = slices.Compact(others); len(others) > 0 {
		w.ask(Withdraws, "the same content also goes as %s", pinset.NamePaths(others, len(others)))
	}
	w.askAboutKeys(ctx, having)
	return having, nil
}

// askAboutKeys asks if the replacements of private versions would not open for all who open these.
func (w *withdrawing) askAboutKeys(ctx context.Context, versions []pinset.Pin) {
	var names []string
	for _, v := range versions {
		if v.IsPrivate() {
			lost, _ := w.cfg.Privacy.KeysLostIn(ctx, v) // after an error, it gets no replacement either
			names = append(names, lost...)
		}
	}

	slices.Sort(names)
	if names = slices.Compact(names); len(names) > 0 {
		w.ask(KeysLost, "this computer does not know the key of %s, which will then no longer open the other files of these versions", english.WordSeries(names, "and"))
	}
}

// isShownBy reports whether a link to some data, which it has taken from a path, shows what is withdrawn.
func (w *withdrawing) isShownBy(ctx context.Context, data cid.Cid, path string) (bool, error) {
	if w.next.Covers(path) {
		return true, nil
	}
	shown := []pinset.Pin{{CID: data}}
	t := w.cfg.Folders.Search(ctx, pinset.Withdrawals{w.next}, shown)[0]
	below, isAbove := strings.CutPrefix("/"+w.next.Path, strings.TrimSuffix("/"+path, "/")+"/")
	if len(t.Found) > 0 || !isAbove {
		return len(t.Found) > 0, t.Err
	}
	entry, err := w.cfg.Folders.EntryIn(ctx, shown[0], below)
	return entry.Defined(), cmp.Or(err, t.Err)
}

// commit stores the fact first. If the rest is interrupted, the members finish it.
func (w *withdrawing) commit(ctx context.Context, linkEnds []pinset.Op) (done []Done, err error) {
	w.next.At = cmp.Or(w.next.At, w.cfg.Clock.Now().UTC().Truncate(time.Second))
	if err := w.cfg.Items.Record(ctx, w.next, linkEnds...); err != nil {
		return nil, err
	}

	all := append(w.recorded, w.next)
	isWatched, err := w.cfg.Sources.ClearSource(ctx, w.source.Name)
	if !isWatched && err == nil && w.item.Newest().Type().Purpose != pinset.PurposeSource {
		err = w.cfg.Folders.RemoveFromNewest(ctx, all, w.item)
	}
	if !isWatched && err == nil {
		_, err = w.cfg.Folders.Clear(ctx, all, true)
	}

	for _, v := range w.changed {
		done = append(done, Done{Pin: api.Pin{Pin: v}, ItemStayed: true})
	}
	if err != nil {
		return nil, pinset.Wrap(pinset.KindOf(err), err, "%q is withdrawn, but not yet out of all versions", w.next.Path)
	}
	return done, nil
}

// WithdrawPath is the act Withdraw in one request, with yes to all its questions.
func (s *Service) WithdrawPath(ctx context.Context, at api.FolderChange) (Left, error) {
	act := Act{Action: Withdraw, Items: []Ref{{Name: at.CID.String(), Owner: &at.Owner}}, RawPath: []byte(at.Path)}
	act.Yes = []pinset.QuestionCode{Withdraws, CopiesStay, PathOnly, LinkEnds, KeysLost}
	p, err := s.prepare(ctx, act)
	if err != nil {
		return Left{}, err
	}
	item, _, err := s.cluster.FindVersion(ctx, at.CID, &at.Owner)
	if err != nil {
		return Left{}, err
	}

	act.Answer = p.plan.Answer
	if _, err := s.do(ctx, act); err != nil && !errors.Is(err, errChanged) { // the answer then shows what is left
		return Left{}, err
	}
	return s.leftAt(ctx, item.Key, at.Path)
}

// removedVersions returns the removed versions of an item, and who has their data.
func (s *Service) removedVersions(ctx context.Context, key pinset.ItemKey) (all []history.Removed, err error) {
	for r, err := range s.cfg.History.WithData(ctx, s.cfg.History.Removed(ctx, history.RemovedFilter{PinQuery: pinset.PinQuery{Item: key.ID}})) {
		if err != nil {
			return nil, err
		}
		if r.WasRemoved() && (key.ID == 0 || r.Pin.ItemKey() == key) && !r.Pin.IsPlaceholder() {
			all = append(all, r)
		}
	}
	return all, nil
}

// pinsOf returns the pins that a function selects, or all if it is nil.
func pinsOf(removed []history.Removed, selects func(*history.Removed) bool) (pins []pinset.Pin) {
	for _, r := range removed {
		if selects == nil || selects(&r) {
			pins = append(pins, r.Pin)
		}
	}
	return pins
}
