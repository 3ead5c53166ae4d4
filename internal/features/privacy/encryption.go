package privacy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster"
	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/guard"
	"github.com/pinfold/pinfold/pinset"
)

// Encryption makes one version of a private item.
type Encryption struct {
	Plan
	service *Service
	readers []private.Recipient
	pieces  string // path of their file

	turn   chan struct{} // has a value while a goroutine finds a piece; the first one can wait for the network
	mu     sync.Mutex
	known  map[private.Sum]private.Piece // nil until the first piece is needed
	log    *os.File                      // gets the new pieces
	folder *private.Folder
	index  record

	lesson guard.Lesson // has the files of the last attempt
}

// Begin implements cluster.Privacy.
func (s *Service) Begin(ctx context.Context, in cluster.PrivateAdd) (cluster.Encryption, error) {
	if err := s.CatchUp(ctx); err != nil {
		return nil, err
	}
	if in.Item.Key.ID == 0 { // an add in parts that was interrupted has sent plain blocks, too
		namesakes, err := s.itemsNamed(ctx, in.Name)
		for _, it := range namesakes {
			if len(it.Versions) == 0 && !s.IsPrivate(it) && s.cfg.Items.Self().IsAmong(it.Unfinished[0].By) {
				in.Item = it
			}
		}
		if err != nil {
			return nil, err
		}
	}

	p, err := s.Plan(ctx, in)
	if err == nil {
		err = s.CheckWithdrawals(ctx, in)
	}
	if err != nil {
		return nil, err
	}
	return s.NewEncryption(p), s.Commit(ctx, p)
}

// NewEncryption returns the Encryption for a plan that was committed. It holds nothing open until Encrypt is called.
func (s *Service) NewEncryption(p Plan) *Encryption {
	self := private.Recipient{Peer: s.keys.member.ID(), Key: s.keys.own.Public}
	return &Encryption{Plan: p, service: s, readers: append([]private.Recipient{self}, p.Others...), pieces: s.store.piecesPath(p.Item.Key.ID, p.Origin), turn: make(chan struct{}, 1)}
}

// Keys implements cluster.Encryption.
func (e *Encryption) Keys() []string { return keyIDs(e.readers) }

func keyIDs(readers []private.Recipient) (ids []string) {
	for _, r := range readers {
		ids = append(ids, private.KeyID(r.Key))
	}
	return slices.Sorted(slices.Values(ids))
}

// Encrypt implements cluster.Encryption. It can be called again for another attempt.
func (e *Encryption) Encrypt(ctx context.Context, name string, root files.Node, opts private.Options) (_ *private.Folder, end func()) {
	opts.Find = func(sum private.Sum) (private.Piece, bool) { return e.find(ctx, sum) }
	opts.Made = e.note
	e.lesson = guard.Lesson{}
	opts.File = func(pieces []private.Piece) { addFile(&e.lesson, pieces) }
	opts.Index = func(lines []byte, marks private.Marks) ([]byte, error) { return e.sealIndex(ctx, lines, marks) }
	folder := private.Encrypt(ctx, name, root, opts)
	e.folder = folder

	return folder, func() {
		folder.End()
		e.mu.Lock()
		defer e.mu.Unlock()
		if e.log != nil {
			_ = e.log.Close() // see store.piecesPath
			e.log = nil
		}
	}
}

func (e *Encryption) find(ctx context.Context, sum private.Sum) (private.Piece, bool) {
	e.turn <- struct{}{}
	defer func() { <-e.turn }()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.known == nil {
		e.known = map[private.Sum]private.Piece{}
		e.loadPieces(ctx)
	}
	p, ok := e.known[sum]
	return p, ok
}

// loadPieces reads the item's file, or else its newest own version. After an error, files are sent again.
func (e *Encryption) loadPieces(ctx context.Context) {
	if readPieces(e.pieces, func(p private.Piece) { e.known[p.Sum] = p }) == nil {
		return
	}

	s := e.service
	last, signed := s.NewestOwn(ctx, e.Item.Versions)
	if !last.CID.Defined() {
		return
	}
	var all []private.Piece
	_ = s.cfg.Items.Pieces(ctx, last.CID, signed, func(p private.Piece) { e.known[p.Sum], all = p, append(all, p) })
	_ = writePieces(e.pieces, all) // an interrupted add would otherwise find only its own lines there
}

// note lets a later attempt make the same object.
func (e *Encryption) note(p private.Piece) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known[p.Sum] = p
	if e.log == nil {
		e.log, _ = os.OpenFile(e.pieces, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600) // see store.piecesPath
		_, _ = e.log.WriteString("\n")                                               // ends a line that a crash has cut
	}
	_, _ = e.log.WriteString(p.String() + "\n")
}

func (e *Encryption) sealIndex(ctx context.Context, lines []byte, marks private.Marks) ([]byte, error) {
	s := e.service
	signed := fmt.Appendln(slices.Clip(lines), e.Keys())
	if len(marks.Changed)+len(marks.Unreadable) > 0 {
		signed = fmt.Appendf(signed, "%q", marks)
	}
	digest := sha256.Sum256(signed)
	last, err := s.store.load(e.Item.Key.ID)
	before := s.latestSigned(ctx, e.Item)
	isOvertaken := !last.Signed.IsZero() && before.After(last.Signed) // the record has come back from a backup
	if err == nil && (isOvertaken || !bytes.Equal(last.Digest, digest[:])) {
		last.Digest = digest[:]
		last.Signed = s.nextTime(latest(before, last.Named))
		last.Index, err = private.SealIndex(s.keys.member, e.Name, last.Signed, e.readers, lines, marks)
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	e.index = last
	return last.Index, err
}

// Finish implements cluster.Encryption.
func (e *Encryption) Finish(ctx context.Context, item pinset.ItemID, root cid.Cid) error {
	s := e.service
	e.lesson.Item = guard.Item{ID: item, Name: e.Name, Version: root.String()}
	if err := errors.Join(s.Known().Learn(e.lesson), e.store(item)); err != nil {
		return err
	}
	if len(e.Item.Versions) > 0 {
		return nil
	}
	return errors.Join(s.noteReaders(ctx, item, e.Plan), s.searchLater(item))
}

// store keeps what the item's next version needs.
func (e *Encryption) store(item pinset.ItemID) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	st := e.service.store

	isNew := !st.has(item)
	err := st.change(item, func(r *record) {
		r.Index, r.Digest = e.index.Index, e.index.Digest
		r.Signed = e.index.Signed
		if isNew { // otherwise, a later command can have changed them
			r.Readers = e.Others
		}
	})

	// A former reader knows the keys of the older pieces, so only those of this version stay.
	path := st.piecesPath(item, "")
	if path != e.pieces {
		_ = os.Remove(e.pieces) // there is none if no piece was new
	}
	return errors.Join(err, writePieces(path, e.folder.Pieces()))
}
