package privacy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/cluster/item"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// Any writer can delete a record of choices, or store an older one again. So this peer writes a missing or older one
// anew. A newer one can only be hers, and shows that the data directory has come back from a backup.

// openedRecord spares the next reading of the records their decryption.
type openedRecord struct {
	sum   [sha256.Size]byte
	ring  *private.Keyring
	value []byte // nil unless the record is hers
}

// recordID has a part for her key, because several members can have choices for one item.
func recordID(id pinset.ItemID, key string) string { return id.String() + " " + key }

func (s *Service) publishChoices(ctx context.Context, c Choices) {
	op, err := s.cfg.Items.SealChoices(recordID(c.Item, s.keys.own.ID), c.encode())
	if err == nil {
		_, err = s.cfg.State.Commit(ctx, op)
	}
	if err != nil {
		s.cfg.Log.Debug("cannot store the choices of an item in the cluster, will retry", "err", err)
	}
}

// CatchUp compares this computer's choices with the records. Call it before they are used. It fails while the peer may
// lack some that the user has made.
func (s *Service) CatchUp(ctx context.Context) error {
	end, err := take(ctx, s.choices.turn)
	if err != nil {
		return err
	}
	defer end()

	// If the pause ends later, the records were read too early.
	paused := s.cfg.State.SigningPaused()
	if err := s.readRecords(ctx); err != nil {
		return err
	}

	for _, c := range s.choices.all() {
		if err := s.reconcile(ctx, c.Item, paused == nil); err != nil {
			return err
		}
	}
	if s.hasHadPrivate() || len(s.choices.all()) > 0 {
		return paused
	}
	return nil
}

func (s *Service) readRecords(ctx context.Context) error {
	entries, err := s.cfg.State.Records(ctx, item.ChoiceRecords.Prefix())
	if err != nil {
		return err
	}

	opened := map[string]openedRecord{}
	recorded := map[pinset.ItemID]Choices{}
	var news []guard.Lesson
	for id, encrypted := range item.ChoiceRecords.Decode(entries) {
		r := s.choices.opened[id]
		sum, ring := sha256.Sum256(encrypted), s.keys.Ring()
		isNew := r.sum != sum || r.ring != ring
		if isNew {
			r = openedRecord{sum, ring, s.cfg.Items.OpenChoices(ctx, id, encrypted)}
		}
		opened[id] = r

		var c Choices
		if r.value == nil || cbor.Unmarshal(r.value, &c) != nil {
			continue
		}
		if c.Number > recorded[c.Item].Number {
			recorded[c.Item] = c
		}
		if local, isLocal := s.choices.of(c.Item); isNew && c.IsPrivate && (!isLocal || local.Number < c.Number) {
			news = append(news, s.lessonOf(ctx, c))
		}
	}

	if len(news) > 0 {
		s.earlier.forget()
		if err := s.cfg.Paths.Known.Learn(news...); err != nil {
			return err
		}
	}
	s.choices.opened = opened

	s.choices.mu.Lock()
	defer s.choices.mu.Unlock()
	s.choices.recorded = recorded
	return nil
}

// lessonOf returns the place of a private item that this computer may not know.
func (s *Service) lessonOf(ctx context.Context, c Choices) guard.Lesson {
	it, _ := pinset.FindItem(ctx, s.cfg.State, pinset.ItemKey{ID: c.Item}) // the name is only for messages
	l := guard.Lesson{Item: guard.Item{ID: c.Item, Name: it.Name, Path: c.Path}}
	if len(c.Path) > 0 {
		l.AddPlace(string(c.Path))
	}
	return l
}

// reconcile lets the later of an item's working copy and its record replace the other.
func (s *Service) reconcile(ctx context.Context, id pinset.ItemID, mayWrite bool) error {
	local, isLocal := s.choices.of(id)
	if !isLocal && s.cfg.Follows(local.Choices) { // the backup is older than her first choice for that folder
		return s.overrule(workingCopy{}, local.Choices)
	}
	if !isLocal {
		return nil
	}

	s.choices.mu.Lock()
	recorded := s.choices.recorded[id]
	s.choices.mu.Unlock()

	value := local.encode()
	if recorded.Number >= local.Number && !bytes.Equal(recorded.encode(), value) {
		return s.overrule(local, recorded)
	}
	if mayWrite && !bytes.Equal(s.choices.opened[recordID(id, s.keys.own.ID)].value, value) {
		s.publishChoices(ctx, local.Choices)
	}
	return nil
}

// overrule writes the working copy last, so that the next start repeats what a crash has cut off.
func (s *Service) overrule(local workingCopy, recorded Choices) error {
	if s.store.has(recorded.Item) {
		a := s.members.Authority()
		var readers []private.Recipient
		for _, id := range recorded.ReaderIDs() {
			if member, _ := a.LastRecord(id); member.ReadingKey() != "" {
				readers = append(readers, private.Recipient{Peer: id, Key: member.ReadingKey()})
			}
		}
		if err := s.store.change(recorded.Item, func(r *record) { r.choose(readers, s.members.IsMember) }); err != nil {
			return err
		}
	}
	if err := s.cfg.Overruled(recorded); err != nil {
		return err
	}

	s.cfg.Log.Warn("this data directory had older choices for an item than the cluster, so the newer ones hold")
	local.Choices = recorded
	local.Overruled = s.cfg.Clock.Now()
	return s.choices.put(local)
}

// RunChoices keeps the records of the choices up to date until ctx ends.
func (s *Service) RunChoices(ctx context.Context) error {
	const retryTime = 10 * time.Minute
	for {
		if err := s.CatchUp(ctx); err != nil {
			s.cfg.Log.Debug("cannot compare the choices of the items with the cluster, will retry", "err", err)
		} else if _, err := s.learnEarlier(ctx); err != nil {
			s.cfg.Log.Debug("cannot learn the files of the private items, will retry", "err", err)
		}
		if err := wait.Sleep(ctx, time.Second); err != nil { // a writer who deletes records in a loop must not keep this peer busy
			return err
		}

		limited, cancel := context.WithTimeout(ctx, retryTime)
		_, err := s.cfg.Feed.Next(limited)
		isOver := limited.Err() != nil
		cancel()
		if err != nil && !isOver {
			return err
		}
	}
}

// Recalled is what an earlier computer has chosen for a folder.
type Recalled struct {
	Version pinset.Pin `json:"version"` // the newest one of its item
	Ignore  []string   `json:"ignore,omitempty"`
	Readers []string   `json:"readers,omitempty"` // peer IDs of the others who read a private item
	Text    string     `json:"text"`              // all of this, for people

	IsConfirmed bool `json:"confirmed,omitempty"` // whether this computer has gone on with the item already

	Source string `json:"-"`
}

// RecallAt returns the choices of an earlier computer for the folder at a path, the latest item first.
func (s *Service) RecallAt(ctx context.Context, path string) (all []Recalled, err error) {
	for _, c := range s.choices.all() {
		if !c.IsRecalled || len(c.Path) == 0 || guard.Resolved(string(c.Path)) != guard.Resolved(path) {
			continue
		}
		r, err := s.Recall(ctx, c.Item)
		if err != nil {
			return nil, err
		}
		if r != nil {
			all = append(all, *r)
		}
	}
	slices.SortFunc(all, func(a, b Recalled) int { return b.Version.Created.Compare(a.Version.Created) })
	return all, nil
}

// Recall returns the choices of an earlier computer for an item that exists, or nil.
func (s *Service) Recall(ctx context.Context, id pinset.ItemID) (*Recalled, error) {
	c, isLocal := s.choices.of(id)
	if !c.IsRecalled {
		return nil, nil
	}
	it, err := pinset.FindItem(ctx, s.cfg.State, pinset.ItemKey{ID: id})
	if len(it.Versions) == 0 {
		return nil, err
	}

	r := &Recalled{Version: it.Newest(), Ignore: c.Ignore, IsConfirmed: isLocal, Source: c.Source}
	var names []string
	if !isLocal {
		for _, reader := range s.stillReading(ctx, it, c.ReaderIDs()) {
			r.Readers = append(r.Readers, reader.String())
			names = append(names, s.members.LastNameOf(reader))
		}
	}
	r.Text = describeChoices(it.Name, c.Ignore, names)
	return r, nil
}

// hasClosedChoices reports whether an earlier computer has made choices for an item, whose record this one cannot open.
func (s *Service) hasClosedChoices(ctx context.Context, id pinset.ItemID) bool {
	if s.ChoicesOf(id).Number > 0 {
		return false
	}
	a := s.members.Authority()
	return slices.ContainsFunc(s.cfg.Items.Self().Peers(), func(earlier peer.ID) bool {
		r, _ := a.LastRecord(earlier)
		author, _, err := s.cfg.State.Origin(ctx, item.ChoiceRecords.Key(recordID(id, r.Reading().Key)))
		return err == nil && s.cfg.Items.Self().Is(author)
	})
}
