package follow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/dagwalk"
	"github.com/pinfold/pinfold/pinset"
)

// A withdrawn path is no loss. So the versions are compared, and the high-water marks move, only after all
// versions have been replaced. Each settlement begins with that, also after a crash.
//
// Any writer can change a record. So a follower obeys only the withdrawals of which it has a local copy. It takes one
// of its own, of those of its earlier computers, and of those that an item has when its source begins.

// Folders changes the history of items; see package folders.
type Folders interface {
	Clear(ctx context.Context, all pinset.Withdrawals, isAsked bool) (map[cid.Cid]pinset.Pin, error)
	SearchWithdrawn(ctx context.Context, drop pinset.Pin) (pinset.Withdrawals, error)
}

// withdrawalsFile is in Config.Dir, and has records by their keys.
const withdrawalsFile = "withdrawals"

// changeCopies lets a function change the local copies of records, and stores the result if it returns true.
func (f *Follower) changeCopies(change func(copies map[string][]byte) (bool, error)) error {
	f.copying.Lock()
	defer f.copying.Unlock()
	file := filepath.Join(f.cfg.Dir, withdrawalsFile)
	if f.copies == nil {
		f.copies = map[string][]byte{}
		raw, _ := os.ReadFile(file) // after an error, the records of this peer's user are copied again
		_ = json.Unmarshal(raw, &f.copies)
	}

	hasChanged, err := change(f.copies)
	if hasChanged {
		raw, _ := json.Marshal(f.copies) // cannot fail for bytes
		err = cmp.Or(writeLocal(file, raw), err)
	}
	return err
}

// withdrawals returns those that the source obeys, and writes their records again if others have changed them.
func (s source) withdrawals(ctx context.Context, versions []pinset.Pin) (obeyed pinset.Withdrawals, err error) {
	ctx = s.decrypting(ctx)
	item := pinset.ItemKey{ID: s.itemID(versions)}
	if s.def.kind() == KindName { // all writers watch it
		all, err := pinset.ReadWithdrawals(ctx, s.cfg.State)
		return all.Of(item), err
	}

	err = s.changeCopies(func(copies map[string][]byte) (hasChanged bool, _ error) {
		records, err := s.cfg.State.Records(ctx, pinset.WithdrawalPrefix)
		if err != nil {
			return false, err
		}
		for _, w := range pinset.DecodeWithdrawals(records).Of(item) {
			if w.IsPrivate() != s.isPrivate() {
				continue
			}
			for key, value := range records {
				if !bytes.Equal(copies[key], value) && pinset.WithdrawalOfKey(key) == w.ID && s.mayObey(ctx, key) {
					copies[key], hasChanged = value, true
				}
			}
		}

		obeyed = pinset.DecodeWithdrawals(copies).Of(item)
		for _, w := range obeyed {
			var ops []pinset.Op
			for key, value := range copies {
				if !bytes.Equal(records[key], value) && pinset.WithdrawalOfKey(key) == w.ID {
					ops = append(ops, pinset.Op{Key: key, Value: value})
				}
			}
			if len(ops) > 0 {
				_, _ = s.cfg.State.Commit(ctx, ops...) // the copy counts, and the next call tries again
			}
		}
		return hasChanged, nil
	})
	return obeyed, err
}

func (s source) mayObey(ctx context.Context, key string) bool {
	author, _, err := s.cfg.State.Origin(ctx, key)
	_, _, noSource := s.cfg.State.Origin(ctx, Records.Key(s.name))
	isBeginning := pinset.KindOf(noSource) == pinset.KindNotFound && s.local.get(s.name).Kind == ""
	return err == nil && (isBeginning || s.members.IsOwnComputer(author))
}

// EndWithdrawal forgets the local copy of a withdrawal, and then calls commit, which must remove its records.
func (f *Follower) EndWithdrawal(id string, commit func() error) error {
	return f.changeCopies(func(copies map[string][]byte) (bool, error) {
		before := len(copies)
		maps.DeleteFunc(copies, func(key string, _ []byte) bool { return pinset.WithdrawalOfKey(key) == id })
		return len(copies) < before, commit()
	})
}

// ClearSource is folders.Folders.Clear for a person's request, in the source's turn. It reports false, and does
// nothing, if this peer does not watch the source.
func (f *Follower) ClearSource(ctx context.Context, name string) (isWatched bool, err error) {
	defs, err := f.definitions(ctx)
	if _, exists := defs[name]; !exists || !f.source(name, defs[name]).isWatchedHere() {
		return false, err
	}

	s := f.source(name, defs[name])
	unlock, err := s.lock(ctx)
	if err != nil {
		return true, err
	}
	return true, s.ask(ctx, unlock, func(ctx context.Context) error { return f.source(name, defs[name]).clear(ctx, true) })
}

// clear replaces the versions that have withdrawn content.
func (s source) clear(ctx context.Context, isAsked bool) error {
	ctx = s.decrypting(ctx)
	versions, err := s.pins(ctx)
	if err != nil || len(versions) == 0 {
		return err
	}
	obeyed, err := s.withdrawals(ctx, versions)
	if err != nil || len(obeyed) == 0 {
		return err
	}

	replaced, err := s.cfg.Folders.Clear(ctx, obeyed, isAsked)
	if len(replaced) == 0 {
		return err
	}
	s.settleLater(s.cfg.Clock.Now())
	m := s.local.loadMemory(s.name)
	err = cmp.Or(err, s.moveMarks(ctx, &m, replaced))
	return cmp.Or(s.local.saveMemory(s.name, m), err)
}

// moveMarks lets all that names an old version name its replacement. The high-water marks fall by what was withdrawn.
func (s source) moveMarks(ctx context.Context, m *memory, replaced map[cid.Cid]pinset.Pin) (err error) {
	move := func(root *cid.Cid) {
		if next, ok := replaced[*root]; ok {
			*root = next.CID
		}
	}
	shrink := func(scan *Scan) (by Extent) {
		next, ok := replaced[scan.Root]
		if !ok {
			return by
		}
		extent, countErr := s.count(ctx, next.CID, *scan)
		if countErr != nil { // a mark that stays high only keeps more
			err, extent = countErr, scan.Extent
		}
		if s.judged() == dagwalk.AllFiles {
			extent.Bytes = next.Size
		}
		by = scan.Extent
		*scan = Scan{Root: next.CID, Extent: extent}
		by.Subtract(scan.Extent)
		return by
	}

	marks := &m.HighWaterMarks
	marks.Files.Size -= min(marks.Files.Size, shrink(&marks.Files.Full).Files)
	marks.Bytes.Size -= min(marks.Bytes.Size, shrink(&marks.Bytes.Full).Bytes)
	shrink(&marks.Last)
	shrink(&s.current)
	s.observe(s.watcher, func(o *observation) { move(&o.savedAs) })
	for _, roots := range [][]cid.Cid{marks.ToLock, m.Late} {
		for i := range roots {
			move(&roots[i])
		}
	}

	if _, ok := replaced[s.at.Fetched.Root]; ok {
		move(&s.at.Fetched.Root)
		s.def.Fetched = s.at.Fetched.Root
		err = cmp.Or(s.define(ctx), err)
	}
	return err
}
