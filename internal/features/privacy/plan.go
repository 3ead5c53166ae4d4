package privacy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Plan says for whom the next version of a private item is encrypted.
type Plan struct {
	cluster.PrivateAdd
	Others []private.Recipient // the readers besides this computer
	HasNew bool                // whether one of them could not open the last version

	isOverruled bool // whether her newest version lacks a reader whom this computer has
}

// OtherIDs returns the readers besides this computer.
func (p Plan) OtherIDs() (ids []peer.ID) {
	for _, r := range p.Others {
		ids = append(ids, r.Peer)
	}
	return ids
}

// IsPrivate reports whether an item is private. Any writer can change its pins, so this computer's record counts first.
func (s *Service) IsPrivate(item pinset.Item) bool {
	return slices.ContainsFunc(slices.Concat(item.Versions, item.Unfinished), pinset.Pin.IsPrivate) || s.store.has(item.Key.ID)
}

// Plan checks that a private version may be made, and finds its readers. It changes nothing.
func (s *Service) Plan(ctx context.Context, in cluster.PrivateAdd) (Plan, error) {
	p := Plan{PrivateAdd: in}
	pins := slices.Concat(in.Item.Versions, in.Item.Unfinished)
	isKnown := s.store.has(in.Item.Key.ID)
	switch {
	case isKnown || len(pins) == 0:
	case !s.IsPrivate(in.Item):
		return p, pinset.Errorf(pinset.KindConflict, "%q is not private, and its files have reached the members already", in.Name).
			WithHint("for a new, private item, choose another name with --name. Then remove the old one")
	case !s.isOwnPrivate(in.Item):
		return p, pinset.Errorf(pinset.KindConflict, "%q is private, so only the computer that has added it makes its versions", in.Name).
			WithHint("for an item of your own, choose another name with --name")
	}

	before, err := s.store.load(in.Item.Key.ID)
	if err != nil {
		return p, err
	}
	if in.Readers == nil {
		p.Others = s.withoutRemoved(ctx, in.Item, before)
		p.isOverruled = len(p.Others) < len(before.Readers)
	} else if p.Others, err = s.findReaders(*in.Readers); err != nil {
		return p, err
	}

	a := s.members.Authority()
	p.Others = slices.DeleteFunc(slices.Clone(p.Others), func(r private.Recipient) bool {
		return a.EverMember(r.Peer) && !a.IsMember(r.Peer) && !a.MayReturn(r.Peer)
	})
	p.HasNew = slices.ContainsFunc(p.Others, func(r private.Recipient) bool { return !slices.Contains(before.Readers, r) })

	if isFirst := !isKnown && len(in.Item.Versions) == 0; isFirst && len(p.Others) == 0 && !s.keys.existsTwice() {
		return p, pinset.Errorf(pinset.KindRefused, "only this computer could open %q, so it would be lost with this computer", in.Name).WithCause(pinset.ErrOneKey).
			WithHint("print the key: %s\nOr save it on another disk: %s\nOr name a second reader with --readers NAME", pinset.DoKeyPrint, pinset.DoKeySave.With("FILE"))
	}
	return p, nil
}

// CheckWithdrawals returns an error with the cause pinset.ErrClosedWithdrawals if this computer goes on with a private
// item of an earlier one, and cannot read what this user has withdrawn.
func (s *Service) CheckWithdrawals(ctx context.Context, in cluster.PrivateAdd) error {
	if in.WithoutWithdrawals || s.store.has(in.Item.Key.ID) {
		return nil
	}
	namesakes, err := s.itemsNamed(ctx, in.Name)
	isEarlier := func(it pinset.Item) bool { return s.isOwnPrivate(it) && !s.store.has(it.Key.ID) }
	if err != nil || !slices.ContainsFunc(namesakes, isEarlier) {
		return err
	}

	if hasClosed, err := s.cfg.Items.HasClosedWithdrawals(ctx); err != nil || !hasClosed {
		return err
	}
	return pinset.Errorf(pinset.KindConflict, "you have withdrawn private files with a key that this computer lacks, so %q could get them again", in.Name).
		WithCause(pinset.ErrClosedWithdrawals).
		WithHint("give it the sheet or the saved key of your earlier computer: %s\nWithout these, run the command in a terminal, or choose another name with --name", pinset.DoKeyAdd.With("FILE"))
}

// findReaders resolves what a person has typed. It leaves out this computer, which always reads.
func (s *Service) findReaders(names []string) (readers []private.Recipient, _ error) {
	for _, name := range names {
		m, err := membership.Find(s.members.Authority(), name)
		switch r := (private.Recipient{Peer: m.Peer, Key: m.ReadingKey()}); {
		case err != nil:
			return nil, err
		case m.Peer == s.keys.member.ID() || slices.Contains(readers, r):
		case r.Key == "":
			return nil, pinset.Errorf(pinset.KindConflict, "%s cannot be a reader, because that computer has published no key for private items", s.members.NameOf(m.Peer)).
				WithHint("ask its owner to install the latest pinfold, and to start it")
		default:
			readers = append(readers, r)
		}
	}
	slices.SortFunc(readers, func(a, b private.Recipient) int { return cmp.Compare(a.Peer, b.Peer) })
	return readers, nil
}

// Explain says who can open the next version, in sentences without the last full stop.
func (s *Service) Explain(p Plan) string {
	names := []string{"you"}
	for _, r := range p.Others {
		names = append(names, fmt.Sprintf("%s (%s)", s.members.LastNameOf(r.Peer), r.Peer))
	}
	if len(names) == 1 {
		names[0] = "only you"
	}
	text := fmt.Sprintf("%q is private: %s can open it. All members see its name and size", p.Name, english.WordSeries(names, "and"))

	var removed []string
	before, _ := s.store.load(p.Item.Key.ID) // Plan has read it
	for _, r := range before.Readers {
		if !slices.Contains(p.Others, r) {
			removed = append(removed, s.members.LastNameOf(r.Peer))
		}
	}
	if len(removed) > 0 {
		text += ". " + english.WordSeries(removed, "and") + " can still open the older versions"
	}
	if p.HasNew && len(p.Item.Versions) > 0 {
		text += ". A new reader cannot open the older versions"
	}
	return text
}

// Commit stores the readers of a plan, and tells the members that this one has private items. It comes before any
// data leaves, so that no crash can bring back a reader, or let a new computer go on in plain.
func (s *Service) Commit(ctx context.Context, p Plan) error {
	if err := s.noteHasPrivate(); err != nil {
		return err
	}

	if id := p.Item.Key.ID; id != 0 {
		var named time.Time
		if p.Readers != nil {
			named = s.nextTime(s.latestSigned(ctx, p.Item))
		}
		err := s.store.change(id, func(r *record) {
			r.choose(p.Others, s.members.IsMember)
			r.Named = latest(r.Named, named)
		})
		if err == nil {
			err = s.noteReaders(ctx, id, p)
		}
		if err != nil {
			return err
		}
	}
	return s.Publish(ctx)
}

func (s *Service) noteHasPrivate() error {
	if path := s.keys.path(addedFile); !disk.Exists(path) {
		return writeFile(path, nil)
	}
	return nil
}

// NoteImport implements cluster.Privacy. The importer can be the owner, whose files this computer does not know.
func (s *Service) NoteImport(ctx context.Context) error {
	s.earlier.forget()
	if disk.Exists(s.keys.path(addedFile)) {
		return nil
	}
	return cmp.Or(s.noteHasPrivate(), s.Publish(ctx))
}

func errMayBePrivate(format string, args ...any) error {
	return pinset.Errorf(pinset.KindConflict, format, args...).WithCause(pinset.ErrMayBePrivate).
		WithHint("add --private. For another item, which all members may read, add --private=false")
}

// CheckPlain implements cluster.Privacy.
func (s *Service) CheckPlain(ctx context.Context, name string) error {
	if name == "" || !s.members.Authority().HasPrivate() {
		return nil
	}
	items, err := s.itemsNamed(ctx, name)
	if slices.ContainsFunc(items, s.isOwnPrivate) {
		return errMayBePrivate("you have a private item with the name %q", name)
	}
	return err
}

// isOwnPrivate reports whether an item is private, and this computer or an earlier one has added it.
func (s *Service) isOwnPrivate(item pinset.Item) bool {
	isAddedHere := func(v pinset.Pin) bool { return s.cfg.Items.Self().IsAmong(v.By) }
	return s.store.has(item.Key.ID) || s.IsPrivate(item) && slices.ContainsFunc(slices.Concat(item.Versions, item.Unfinished), isAddedHere)
}

func (s *Service) itemsNamed(ctx context.Context, name string) ([]pinset.Item, error) {
	items, err := pinset.FindItems(ctx, s.cfg.State, pinset.PinQuery{Name: name})
	return slices.DeleteFunc(items, func(it pinset.Item) bool { return strings.HasSuffix(name, "*") && it.Name != name }), err // a star matches others, too
}
