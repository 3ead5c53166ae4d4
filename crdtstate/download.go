package crdtstate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate/internal/compaction"
	"github.com/pinfold/pinfold/crdtstate/internal/epoch"
	"github.com/pinfold/pinfold/crdtstate/internal/store"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

// download is a partially downloaded snapshot. It is lost when the process ends.
type download struct {
	snapshot  *compaction.Snapshot
	db        store.DB
	installer *epoch.Installer
}

// NeedsSnapshot reports whether this peer must download a snapshot to begin the given
// epoch. A peer that has acknowledged the snapshot can compute it without a download.
func (s *State) NeedsSnapshot(epoch uint64) bool {
	current := s.Epoch()
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	return epoch > current+1 || epoch == current+1 && s.compactor.frontier == nil
}

// SnapshotProgress returns the root hash of a partially downloaded snapshot, and the
// number of pieces that have arrived. The hash is nil if no download has begun.
func (s *State) SnapshotProgress() (root []byte, pieces int) {
	s.preparing.Lock()
	defer s.preparing.Unlock()
	if s.download == nil {
		return nil, 0
	}
	return s.download.snapshot.Hash(), s.download.installer.Len()
}

// InstallSnapshot downloads the snapshot of a later epoch, and switches to that epoch. It
// calls nextPiece for the root of the snapshot, and then for each missing piece in order.
// After an error, a later call continues the download.
//
// Changes that the snapshot lacks are copied from the previous epoch.
//
// Errors: KindConflict if this peer already has this epoch or a later one, ErrRefused if
// the snapshot is invalid, ErrNotAcknowledged if too few members have acknowledged it,
// identity.ErrOtherSteward if it has the charter of a steward that this peer has not accepted.
func (s *State) InstallSnapshot(ctx context.Context, nextPiece func() ([]byte, error)) error {
	raw, err := nextPiece()
	if err != nil {
		return fmt.Errorf("install snapshot: %w", err)
	}

	snapshot, err := compaction.OpenRoot(raw)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}

	s.preparing.Lock()
	defer s.preparing.Unlock()
	if snapshot.Epoch <= s.Epoch() {
		return pinset.Errorf(pinset.KindConflict, "snapshot %d of the history is not needed, because this peer already has snapshot %d", snapshot.Epoch, s.Epoch())
	}
	if authority := s.Authority(); s.knowsWhomToTrust(authority) && !s.isAcknowledged(snapshot, authority) {
		return fmt.Errorf("install snapshot %s: %w", snapshot.CID(), ErrNotAcknowledged)
	}
	if bytes.Equal(snapshot.Hash(), s.outdated) && !s.isAcknowledgedByAdmin(snapshot) {
		return fmt.Errorf("install snapshot %s: %w", snapshot.CID(), errOutdated)
	}
	if err := s.downloadPieces(ctx, snapshot, nextPiece); err != nil {
		return err
	}
	if err := s.installDownload(ctx); err != nil {
		return err
	}
	return s.activateNext(ctx)
}

// knowsWhomToTrust reports whether this peer can judge a snapshot before it has downloaded it.
func (s *State) knowsWhomToTrust(authority *identity.Authority) bool {
	return len(authority.Members()) > 0 || s.cfg.Invite != nil
}

// isAcknowledged reports whether an admin, or more than half of the other confirmed members, have
// acknowledged a snapshot. One admin is enough, because the admin may have removed all
// other members while this peer was offline.
//
// A newcomer may know the members of any earlier time. Until it has the entry of its invite, it
// trusts only the maker of that invite.
func (s *State) isAcknowledged(snapshot *compaction.Snapshot, authority *identity.Authority) bool {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	by := func(members ...peer.ID) bool {
		return s.compactor.records.Acknowledged(members, snapshot.Epoch, [32]byte(snapshot.Hash()))
	}
	if i := s.cfg.Invite; i != nil && !authority.HasInvite(i.Key, i.Maker) {
		return bytes.Equal(snapshot.Hash(), i.Snapshot) || by(i.Maker)
	}

	var others []peer.ID
	for _, id := range memberIDs(authority) {
		if authority.Role(id) == identity.RoleAdmin && by(id) {
			return true
		}
		if id != s.self && authority.IsConfirmed(id) {
			others = append(others, id)
		}
	}
	return by(others...)
}

// errOutdated means that a snapshot lacks the current steward's term. Members may have
// acknowledged it while they obeyed a thief, and it would hide which pins the thief has removed.
var errOutdated = fmt.Errorf("it was made under an earlier steward: %w", ErrNotAcknowledged)

func (s *State) isAcknowledgedByAdmin(snapshot *compaction.Snapshot) bool {
	s.compactor.mu.Lock()
	defer s.compactor.mu.Unlock()
	return slices.ContainsFunc(s.Authority().Admins(), func(id peer.ID) bool {
		return s.compactor.records.Acknowledged([]peer.ID{id}, snapshot.Epoch, [32]byte(snapshot.Hash()))
	})
}

func (s *State) downloadPieces(ctx context.Context, snapshot *compaction.Snapshot, next func() ([]byte, error)) error {
	if d := s.download; d != nil && d.snapshot.CID() != snapshot.CID() {
		s.dropDownload()
	}
	if s.download == nil {
		if err := s.beginDownload(ctx, snapshot); err != nil {
			return err
		}
	}

	d := s.download
	for n := d.installer.Len(); n < snapshot.Pieces(); n++ {
		raw, err := next()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err == nil {
			err = ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("got only %d of %d pieces of the snapshot, will fetch the others later: %w", n, snapshot.Pieces(), err)
		}
		if err := s.checkSpace(); err != nil {
			return err
		}
		if err := snapshot.CheckPiece(n, raw); err != nil {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
		if err := d.installer.Put(n < len(snapshot.Counts), raw); err != nil {
			s.dropDownload()
			return err
		}
	}
	return nil
}

func (s *State) beginDownload(ctx context.Context, snapshot *compaction.Snapshot) error {
	if err := s.Sync(ctx); err != nil {
		return err
	}
	s.dropNext()
	db, err := s.newStore(snapshot.Epoch)
	if err != nil {
		return err
	}

	installer, err := epoch.NewInstaller(db, s.cfg.Founding.ID())
	if err != nil {
		return errors.Join(err, db.Close())
	}

	s.download = &download{snapshot, db, installer}
	return nil
}

func (s *State) dropDownload() {
	if s.download == nil {
		return
	}
	err := s.download.db.Close()
	s.download = nil
	if err := errors.Join(err, s.cfg.Disk.RemoveOthers(s.Epoch())); err != nil {
		s.log.Warn("cannot remove a partially downloaded snapshot", "err", err)
	}
}

func (s *State) installDownload(ctx context.Context) error {
	d := s.download
	if err := d.installer.Install(ctx, d.snapshot); err != nil {
		s.dropDownload()
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if err := s.checkStewards(d.installer.ControlEntries()); err != nil {
		s.dropDownload()
		return fmt.Errorf("install snapshot %s: %w", d.snapshot.CID(), err)
	}
	if s.founding().With(d.installer.ControlEntries()...).Term() < s.Authority().Term() && !s.isAcknowledgedByAdmin(d.snapshot) {
		s.dropDownload()
		s.outdated = d.snapshot.Hash()
		return fmt.Errorf("install snapshot %s: %w", d.snapshot.CID(), errOutdated)
	}

	e, err := epoch.Open(d.db, s.founding())
	if err != nil {
		s.dropDownload()
		return err
	}

	s.download = nil
	s.next = &nextEpoch{
		number: d.snapshot.Epoch, epoch: e, root: [32]byte(d.snapshot.Hash()), downloaded: true,
		skipped: d.snapshot.Epoch - s.Epoch() - 1,
	}
	if s.knowsWhomToTrust(s.Authority()) {
		return nil // the acknowledgements were already checked before the download
	}

	// A peer that has lost its state learns from the snapshot who the members are. So it cannot check their
	// acknowledgements before the download.
	authority, err := e.Authority()
	if err == nil && !s.isAcknowledged(d.snapshot, authority) {
		err = fmt.Errorf("install snapshot %s: %w", d.snapshot.CID(), ErrNotAcknowledged)
	}
	if err != nil {
		s.dropNext()
	}
	return err
}
