package crdtstate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/internal/system/logs"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/pinset"
)

// A peer must never sign two deltas with the same sequence number. This could happen
// after its directory was restored from a backup, or after its store has lost deltas. At
// its start, the peer detects both cases. It then signs nothing until it has received its
// own earlier deltas from another member.

const pausedMessage = "no changes are possible until this computer reaches another member"

type rollback struct {
	mu     sync.Mutex
	reason string // reason why signing is paused; empty if signing is allowed
	since  time.Time
	signed uint64 // highest sequence number in the SeqFile

	lacksPinset bool // whether the state began new or empty, and has not had its first sync
}

// checkRollback pauses signing if this peer's state may lack some of its own changes.
func (s *State) checkRollback() (err error) {
	var signed uint64
	var moved bool
	if s.cfg.Dir != "" {
		if s.seqFile, signed, moved, err = epoch.OpenSeqFile(s.cfg.Dir); err != nil {
			return err
		}
		s.cfg.PauseSigning = s.cfg.PauseSigning || s.seqFile.Unsynced
	}

	// After a restart, a part of the first sync would look like a whole state.
	isEmpty := s.epoch.Blocks() == 0
	lacksPinset := s.cfg.PauseSigning || signed > s.epoch.Seq(s.self) && isEmpty
	if lacksPinset && isEmpty && s.seqFile != nil {
		if err := s.seqFile.SetUnsynced(signed); err != nil {
			return err
		}
	}

	own := s.epoch.Seq(s.self)
	members := len(s.Authority().Members())
	if s.Authority().IsMember(s.self) {
		members--
	}

	reason := ""
	level := slog.LevelWarn
	switch {
	case s.cfg.PauseSigning:
		level = slog.LevelInfo // every peer pauses at its first start after joining
		reason = "this computer must first download the cluster's items from another member"
	case lacksPinset:
		reason = fmt.Sprintf("the state is empty, but this computer has made %d changes", signed)
	case signed > own:
		reason = fmt.Sprintf("the state is damaged or from an old backup: it has only %d of the %d changes that this computer has made", own, signed)
	case moved && members > 0: // without another member, nobody could end the pause
		reason = "the state directory was restored from a backup, or moved"
	}

	s.rollback.mu.Lock()
	s.rollback.reason = reason
	s.rollback.signed = signed
	s.rollback.lacksPinset = lacksPinset
	s.rollback.since = time.Now()
	s.rollback.mu.Unlock()
	if reason != "" {
		s.log.Log(context.Background(), level, pausedMessage, "reason", reason)
		return nil
	}
	return s.allowSigning()
}

// allowSigning lets this peer sign changes. The next change gets an unused sequence
// number. s.write must be held, except while the state is opened.
func (s *State) allowSigning() error {
	s.rollback.mu.Lock()
	signed := s.rollback.signed
	s.rollback.mu.Unlock()
	if signed > s.epoch.Seq(s.self) {
		if err := s.epoch.RaiseSeq(s.self, signed); err != nil {
			return err
		}
		if err := s.epoch.Sync(); err != nil {
			return err
		}
	}

	s.rollback.mu.Lock()
	defer s.rollback.mu.Unlock()
	s.rollback.reason = ""
	s.rollback.lacksPinset = false
	if s.seqFile == nil {
		return nil
	}
	return s.seqFile.Set(s.epoch.Seq(s.self))
}

// SigningPaused returns an error for the user if this peer may not sign changes now.
func (s *State) SigningPaused() error {
	s.rollback.mu.Lock()
	defer s.rollback.mu.Unlock()
	if s.rollback.reason == "" {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "no changes are possible until this computer reaches another member: %s", s.rollback.reason).
		WithHint("wait until another member is online. %s", s.lastMemberHint())
}

// CheckPinset returns an error of KindUnavailable while a new or empty state waits for its first
// sync. Until then, nothing may tell a client that a pin is absent. Once the result is nil, it stays nil.
//
// A state that was restored, moved or damaged passes, because it may be the last one.
func (s *State) CheckPinset() error {
	s.rollback.mu.Lock()
	defer s.rollback.mu.Unlock()
	if !s.rollback.lacksPinset {
		return nil
	}
	return pinset.Errorf(pinset.KindUnavailable, "the list of items is not available until this computer has downloaded it from another member").
		WithHint("try again when a member who has the list is online. To see what this computer waits for: %s\n%s", pinset.DoHealth, s.lastMemberHint())
}

// lastMemberHint says how a person ends the wait. Without the history, only the founder can prove that it is a member.
func (s *State) lastMemberHint() pinset.Todo {
	isMember := s.Authority().EverMember(s.self) || s.Authority().Founding().Founder() == s.self
	if isJoining := s.cfg.Invite != nil; isMember && !isJoining {
		return pinset.Advise("If no other member has the list of items, run %q, delete the file %s, and run %q. This computer then continues without the missing changes",
			pinset.DoDown, filepath.Join(s.cfg.Dir, "mark"), pinset.DoUp)
	}
	return pinset.Advise("If no other member has the list of items, run %q, add .old to the name of the folder %s, and create a new cluster with %q. This computer keeps its data",
		pinset.DoDown, filepath.Dir(s.cfg.Dir), pinset.DoInit)
}

// ResumeSigning lets this peer sign changes again if it has received the given heads of
// another member.
func (s *State) ResumeSigning(ctx context.Context, heads []cid.Cid) error {
	if s.SigningPaused() == nil || len(heads) == 0 {
		return nil
	}
	for _, h := range heads {
		if known, err := s.Known(ctx, h); err != nil || !known {
			return err
		}
	}

	s.write.Lock()
	defer s.write.Unlock()
	if s.epoch == nil || s.writeErr != nil {
		return nil // the store cannot be used after a failed write; a later call tries again
	}
	if err := s.keepUnsent(); err != nil {
		return s.writeFailed(err)
	}
	if err := s.allowSigning(); err != nil {
		return s.writeFailed(err)
	}

	if s.cfg.PauseSigning { // that pause is normal, and had no warning
		s.log.Info("changes are possible now")
	} else {
		s.log.Info("changes are possible again", logs.Ends(pausedMessage))
	}
	wait.Signal(s.queue.wake)
	wait.Signal(s.compactor.wake)
	wait.Signal(s.contested.wake)
	return nil
}

// keepUnsent takes the pins that the cluster has never had from the states in Config.Earlier. s.write must be held.
func (s *State) keepUnsent() error {
	for ; len(s.cfg.Earlier) > 0; s.cfg.Earlier = s.cfg.Earlier[1:] {
		dir := s.cfg.Earlier[0]
		old, err := s.openEarlier(dir)
		if err != nil {
			s.log.Warn("cannot read an earlier state, so pins that only it has are missing", "dir", dir, "err", err)
			continue
		}

		if err := s.takeUnsent(old); err != nil {
			return fmt.Errorf("take the unsent items from %s: %w", dir, err)
		}
		if err := os.RemoveAll(dir); err != nil {
			s.log.Warn("cannot delete an earlier state, which is no longer needed", "dir", dir, "err", err)
		}
	}
	return nil
}

// takeUnsent takes the unsent pins from one earlier state, and closes it. s.write must be held.
func (s *State) takeUnsent(old *epoch.Epoch) error {
	s.unsigned = true
	return errors.Join(s.epoch.KeepUnsent(old, s.self), s.epoch.RaiseSeq(s.self, old.Seq(s.self)), s.epoch.Sync(), old.Close())
}

func (s *State) openEarlier(root string) (*epoch.Epoch, error) {
	dir := epoch.Dir{Root: root, Store: s.cfg.Store}
	number, err := dir.Current()
	if err != nil {
		return nil, err
	}

	db, err := dir.Open(number)
	if err != nil {
		return nil, err
	}

	e, err := epoch.Open(db, s.founding())
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return e, nil
}

// recordSeq saves the sequence number of this peer's latest delta in the SeqFile. Call it
// only when the delta is on disk.
func (s *State) recordSeq(seq uint64) {
	if s.seqFile == nil {
		return
	}
	if err := s.seqFile.Set(seq); err != nil {
		s.log.Debug("cannot update the file \"mark\", which helps to detect old backups", "err", err) // an old number does no harm, because the store contains the new one
	}
}
