package privacy

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// Choices is what a user has chosen for one item. This computer has the working copy, and the cluster a record that
// only her keys open; see choicerecords.go.
type Choices struct {
	Number uint64        `cbor:"number"` // grows with each change of the record
	Item   pinset.ItemID `cbor:"item"`

	Path      []byte        `cbor:"path,omitempty"`   // of its folder; need not be UTF-8
	Source    string        `cbor:"source,omitempty"` // name of the source, if she has followed the folder
	IsPrivate bool          `cbor:"private,omitempty"`
	Ignore    []string      `cbor:"ignore,omitempty"`
	Readers   [][]byte      `cbor:"readers,omitempty"` // the peer IDs of the others
	Answers   guard.Answers `cbor:"answers"`
}

// ReaderIDs returns the other readers.
func (c Choices) ReaderIDs() (ids []peer.ID) {
	for _, id := range c.Readers {
		ids = append(ids, peer.ID(id))
	}
	return ids
}

// maxChoices leaves room in a record for the signature, and for the encryption to several keys. It is in bytes.
const maxChoices = 6 << 10

// encode returns the value of the record. It lacks what only the next scan needs, and then what does not fit.
func (c Choices) encode() []byte {
	c.Answers.Taken = nil
	for _, omit := range []func(){func() {}, func() { c.Answers.Declined = nil }, func() { c.Answers.Edits = nil }} {
		omit()
		if value, _ := cbor.Marshal(c); len(value) <= maxChoices { // cannot fail for these types
			return value
		}
	}
	value, _ := cbor.Marshal(c)
	return value
}

// workingCopy is the file of an item's choices.
type workingCopy struct {
	Choices
	IsRecalled bool      // whether it comes from the record of an earlier computer
	Overruled  time.Time // when a record or a version has last shown that the file was out of date
}

// choiceStore has the choices of this computer's items, and those of earlier computers.
type choiceStore struct {
	dir  string
	turn chan struct{} // has a value while choices change, which can wait for a commit

	mu       sync.Mutex
	local    map[pinset.ItemID]workingCopy
	recorded map[pinset.ItemID]Choices // the highest of her records for each item

	opened map[string]openedRecord // by the ID of the record; belongs to the holder of turn
}

const choicesSuffix = ".choices"

func openChoices(dir string) (*choiceStore, error) {
	st := &choiceStore{dir: dir, turn: make(chan struct{}, 1), local: map[pinset.ItemID]workingCopy{}}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	for _, e := range entries {
		if filepath.Ext(e.Name()) != choicesSuffix {
			continue
		}
		raw, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		var c workingCopy
		if gob.NewDecoder(bytes.NewReader(raw)).Decode(&c) == nil { // the record stands in for a damaged file
			st.local[c.Item] = c
		}
	}
	return st, nil
}

// take waits for the turn.
func take(ctx context.Context, turn chan struct{}) (end func(), err error) {
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// of returns the choices for an item. isLocal is false if they are only in a record, or if there are none.
func (st *choiceStore) of(id pinset.ItemID) (c workingCopy, isLocal bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if c, isLocal = st.local[id]; isLocal {
		return c, true
	}
	recorded, exists := st.recorded[id]
	return workingCopy{Choices: recorded, IsRecalled: exists}, false
}

// all returns the result of of for each item that has choices.
func (st *choiceStore) all() (all []workingCopy) {
	st.mu.Lock()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(st.local)), maps.Keys(st.recorded))
	st.mu.Unlock()

	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		c, _ := st.of(id)
		all = append(all, c)
	}
	return all
}

func (st *choiceStore) put(c workingCopy) error {
	if err := writeFile(filepath.Join(st.dir, c.Item.String()+choicesSuffix), c.encodeFile()); err != nil {
		return err
	}

	st.mu.Lock()
	defer st.mu.Unlock()
	st.local[c.Item] = c
	return nil
}

func (c workingCopy) encodeFile() []byte {
	var raw bytes.Buffer
	_ = gob.NewEncoder(&raw).Encode(c) // cannot fail for these types
	return raw.Bytes()
}

// ChoicesOf returns zero if the user has chosen nothing for an item.
func (s *Service) ChoicesOf(id pinset.ItemID) Choices {
	c, _ := s.choices.of(id)
	return c.Choices
}

// AllChoices returns those of all items, also of earlier computers.
func (s *Service) AllChoices() (all []Choices) {
	for _, c := range s.choices.all() {
		all = append(all, c.Choices)
	}
	return all
}

// Folder is what a job has to say about the folder of an item.
type Folder struct {
	Path    string
	Source  string // "" keeps the name of an earlier one
	Ignore  []string
	Answers guard.Answers

	IsPrivate  bool
	HasOwnName bool // whether the item has another name than the folder
}

func (f Folder) hasChoices() bool {
	return f.IsPrivate || f.HasOwnName || len(f.Ignore) > 0 || !f.Answers.IsZero()
}

// Choose stores what the user has chosen for the folder of an item.
func (s *Service) Choose(ctx context.Context, id pinset.ItemID, name string, f Folder) error {
	if f.IsPrivate {
		if err := s.notePlace(guard.Item{ID: id, Name: name}, f.Path); err != nil {
			return err
		}
	}

	return s.changeChoices(ctx, id, f.hasChoices(), func(c *workingCopy) {
		c.Path = []byte(f.Path)
		c.IsPrivate = f.IsPrivate
		c.Ignore = f.Ignore
		c.Answers = f.Answers
		if f.Source != "" {
			c.Source = f.Source
		}
	})
}

// noteReaders brings the choices of a private item up to date with its readers.
func (s *Service) noteReaders(ctx context.Context, id pinset.ItemID, p Plan) error {
	return s.changeChoices(ctx, id, len(p.Others) > 0 || p.isOverruled, func(c *workingCopy) {
		c.IsPrivate = true
		if p.isOverruled {
			c.Overruled = s.cfg.Clock.Now()
		}
	})
}

// changeChoices also sets the readers. Without mayCreate, it changes only choices that exist.
func (s *Service) changeChoices(ctx context.Context, id pinset.ItemID, mayCreate bool, change func(*workingCopy)) error {
	end, err := take(ctx, s.choices.turn)
	if err != nil {
		return err
	}
	defer end()

	before, isLocal := s.choices.of(id)
	if before.Number == 0 && !mayCreate {
		return nil
	}
	stored, err := s.store.load(id)
	if err != nil {
		return err
	}

	next := before
	next.Item = id
	change(&next)
	if s.store.has(id) {
		next.Readers = nil
		for _, r := range stored.Readers {
			next.Readers = append(next.Readers, []byte(r.Peer))
		}
	}
	if isLocal && bytes.Equal(next.encodeFile(), before.encodeFile()) {
		return nil
	}

	if !bytes.Equal(next.encode(), before.encode()) {
		next.Number++
	}
	if err := s.choices.put(next); err != nil {
		return err
	}
	s.publishChoices(ctx, next.Choices)
	return nil
}
