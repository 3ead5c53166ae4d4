package privacy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/cluster/membership"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/pinset"
)

// Version says who can open a version. It is zero for a plain item.
type Version struct {
	IsPrivate bool     `json:"private,omitempty"`
	Readers   []string `json:"readers,omitempty"`  // names of the members that have one of its keys
	CanRead   bool     `json:"can_read,omitempty"` // whether the caller gets the plain files
	IsClosed  bool     `json:"closed,omitempty"`   // whether it gets the encrypted folder; neither is known while the data is offline

	Signer string    `json:"signer,omitempty"` // name of the member that has made it; only for a reader
	Signed time.Time `json:"signed,omitzero"`

	File       string   `json:"file,omitempty"`       // the true name, if it is a single file; only for a reader
	Unreadable []string `json:"unreadable,omitempty"` // the files that are missing, or as in the version before; likewise

	Text  string `json:"text,omitempty"`  // all of this, for people
	Doubt string `json:"doubt,omitempty"` // why its files may not be the newest ones of the item's owner
	pinset.Todo
}

const (
	openTime   = 20 * time.Second // for the index of a version that nobody may have any more
	dateLayout = "2 Jan 2006, 15:04"
)

func (s *Service) open(ctx context.Context, v pinset.Pin, who item.Who) (private.Signed, error) {
	ctx, cancel := context.WithTimeout(ctx, openTime)
	defer cancel()
	return s.cfg.Items.Signed(ctx, v.CID, item.Access{Who: who, Wait: item.Briefly})
}

// DescribeCID is Describe for a version that may have no pin.
func (s *Service) DescribeCID(ctx context.Context, q VersionQuery) (Version, error) {
	owner, err := api.CallerOf(ctx).OnlyOwner(q.Owner)
	if err != nil {
		return Version{}, err
	}
	if !s.members.Authority().HasPrivate() && len(s.keys.All()) == 1 {
		if pins, err := s.cfg.State.PinsOf(ctx, q.CID); !slices.ContainsFunc(pins, pinset.Pin.IsPrivate) {
			return Version{}, err
		}
	}
	it, v, err := s.cfg.Cluster.FindVersion(ctx, q.CID, owner)
	if pinset.KindOf(err) == pinset.KindNotFound {
		v, err = pinset.Pin{CID: q.CID}, nil
	}

	// An export and the trash lack the field, so the root decides if this computer has it.
	if err == nil && !s.IsPrivate(it) && (len(it.Versions) == 0 || len(s.keys.All()) > 1) && s.cfg.Cluster.HasCopy(ctx, v.CID) {
		if _, notOpened := s.open(ctx, v, item.Caller); notOpened == nil {
			it.Versions = []pinset.Pin{v.AsPrivate(nil)}
		}
	}
	return s.Describe(ctx, it, v), err
}

// Describe opens the versions of an item if ctx decrypts, and compares them.
func (s *Service) Describe(ctx context.Context, it pinset.Item, v pinset.Pin) Version {
	if !s.IsPrivate(it) {
		return Version{}
	}
	d := Version{IsPrivate: true, Readers: s.holdersOf(v.ReadingKeys())}
	if private.IsDecrypting(ctx) {
		ctx = s.keys.Ring().Decrypting(ctx, nil) // this function names the signer itself
	}

	signed, err := s.open(ctx, v, item.Caller)
	d.IsClosed = errors.Is(err, pinset.ErrPrivate)
	switch {
	case err == nil:
		d.CanRead, d.Signer, d.Signed = true, s.members.LastNameOf(signed.Signer), signed.Time
		d.Readers = s.holdersOf(slices.Collect(maps.Keys(signed.Readers)))
		d.File, d.Unreadable = signed.FileName(), signed.Unreadable
		d.Doubt = s.doubt(ctx, it, v, signed)
	case pinset.KindOf(err) == pinset.KindInvalid:
		d.Doubt = pinset.Message(err)
	case d.IsClosed && private.IsDecrypting(ctx) && s.cfg.Items.Self().IsAmong(v.By):
		d.Todo = pinset.Advise("give this computer the sheet or the saved key of your earlier one: %s", pinset.DoKeyAdd.With("FILE"))
		if len(d.Readers) > 0 {
			d.Todo = pinset.Advise("%s\nOr ask %s to get the files for you", d.Todo, english.WordSeries(d.Readers, "or"))
		}
	}
	if v.IsPrivate() && v.ReadingKeys() == nil {
		d.Doubt = "an older pinfold has changed the encrypted folder of this version" + lastReal(it)
	}

	d.Text = "private: no member can open it"
	if len(d.Readers) > 0 {
		d.Text = "private: " + english.WordSeries(d.Readers, "and") + " can open it"
	}
	if d.CanRead {
		d.Text += fmt.Sprintf("; signed by %s on %s", d.Signer, d.Signed.Local().Format(dateLayout))
	}
	return d
}

func lastReal(it pinset.Item) string {
	for _, v := range slices.Backward(it.Versions) {
		if v.ReadingKeys() != nil {
			return fmt.Sprint(". The last one from its owner is version ", v.VersionNumber())
		}
	}
	return ""
}

// doubt compares the signatures of an item. Any writer can pin a version of its own, an old one, or one of another item.
func (s *Service) doubt(ctx context.Context, it pinset.Item, v pinset.Pin, signed private.Signed) string {
	a := s.members.Authority()
	name := s.members.LastNameOf(signed.Signer)
	if s.store.has(it.Key.ID) && !s.cfg.Items.Self().Is(signed.Signer) {
		return name + " has signed this version, and not you"
	}

	isNewest := pinset.SameCID(it.Newest().CID, v.CID)
	for _, other := range it.Versions {
		earlier, err := s.open(ctx, other, item.Caller)
		isSamePerson := earlier.Signer == signed.Signer || slices.Contains(membership.Computers(a, earlier.Signer), signed.Signer)
		switch {
		case err != nil:
		case !isSamePerson && !s.cfg.Items.Self().Is(signed.Signer):
			return fmt.Sprintf("%s has signed this version, but %s has signed version %d", name, s.members.LastNameOf(earlier.Signer), other.VersionNumber())
		case isSamePerson && isNewest && earlier.Time.After(signed.Time):
			return fmt.Sprintf("version %d was signed later than this one, on %s", other.VersionNumber(), earlier.Time.Local().Format(dateLayout))
		}
	}
	return ""
}

// SignedName returns the name that the maker of a version has signed, or "".
func (s *Service) SignedName(ctx context.Context, v pinset.Pin) string {
	signed, _ := s.open(ctx, v, item.Owner)
	return signed.Name
}

// holdersOf names the members that have one of some keys.
func (s *Service) holdersOf(keys []string) (names []string) {
	a := s.members.Authority()
	for _, m := range slices.Concat(a.Members(), a.Absentees()) {
		if slices.ContainsFunc(m.Reading().Keys(), func(id string) bool { return slices.Contains(keys, id) }) {
			names = append(names, s.members.LastNameOf(m.Peer))
		}
	}
	return slices.Sorted(slices.Values(names))
}

// KeyLoss warns of the items that no member can open without some, and whose key then exists at most on a sheet. It returns "" if there are none.
func KeyLoss(ctx context.Context, state cluster.State, leavers []peer.ID) string {
	a := state.Authority()
	if len(leavers) == 0 || !a.HasPrivate() {
		return ""
	}
	before := a.KeyPlaces(nil)
	after := a.KeyPlaces(func(id peer.ID) bool { return slices.Contains(leavers, id) })

	var names []string
	onlyHere := false
	for item, err := range pinset.Items(state.QueryPins(ctx, pinset.PinQuery{})) {
		if err != nil {
			return "pinfold cannot check whether a private item would lose its last reader: " + pinset.Message(err)
		}
		if newest := item.Newest(); newest.KeyCopies(before) > 0 && newest.KeyCopies(after) == 0 {
			names = append(names, item.Name)
			onlyHere = onlyHere || newest.KeyCopies(before) == 1
		}
	}

	switch which := pinset.NamePaths(names, len(names)); {
	case len(names) == 0:
		return ""
	case onlyHere:
		return "no other member can open the private " + which + ", and the key is on no sheet. Print it on that computer, or the files are lost with it"
	default:
		return "no other member can open the private " + which + ". Keep the sheet or the saved key"
	}
}
