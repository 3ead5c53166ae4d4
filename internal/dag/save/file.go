package save

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"os"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/internal/storage/folder"
	"github.com/pinfold/pinfold/pinset"
)

func (s *saver) saveFile(e *entry) error {
	name, old := e.claim()
	if s.leavesAlone(old) {
		if isRight, _ := s.isSaved(*e, name, old); !isRight { // a file that cannot be compared may differ
			s.noteDiffering(*e)
		}
		return nil
	}
	if e.isCAR && old != nil {
		e.Size = uint64(old.Size()) // the right size is not known, so compare the content
	}

	if old != nil && folder.ModeOf(old).IsRegular() {
		s.keep(e, old, s.Overwrite)
	}

	isRight, err := s.isSaved(*e, name, old)
	if err != nil {
		return err
	}
	if isRight {
		s.advance(int64(e.Size))
	} else if name, err = s.writeFile(*e, name, old); err != nil {
		return err
	}

	if s.bar != nil {
		s.bar.Add(1, 0)
	}
	if e.isCAR {
		_ = e.dir.Remove(e.incompleteCAR()) // there is usually none
	}
	s.setName(e, name)
	if !isRight {
		s.noteCreated(*e)
	}
	s.restoreAttributes(*e)
	if s.bag != nil {
		s.bag.noteFile(*e)
	}
	return nil
}

// isSaved reports whether an existing file has the content of an entry. old can be nil.
func (s *saver) isSaved(e entry, name string, old fs.FileInfo) (bool, error) {
	if old == nil || !folder.ModeOf(old).IsRegular() || uint64(old.Size()) != e.Size {
		return false, nil
	}
	if folder.IsOnlyOnline(old) { // a comparison would download it
		return false, nil
	}

	f, err := e.dir.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	return s.matches(f, e)
}

// matches reports whether a file of the right size has the content of an entry. It reads from
// the source only if the CID does not show that.
func (s *saver) matches(f *os.File, e entry) (bool, error) {
	if id, err := cid.Decode(e.CID); err == nil && !e.hasContent() {
		stored := pinset.Link{CID: id, Size: e.Size, Mode: fs.FileMode(e.Mode), ModTime: e.ModTime}
		if e.InPin {
			stored = pinset.Link{CID: id, Size: e.Size}
		}
		if unixfs.Matches(s.ctx, f, stored) {
			return true, nil
		}
	}
	rest := &comparer{io.NewSectionReader(f, 0, int64(e.Size)), nil}
	n, err := s.copyContent(rest, e, 0)
	if errors.Is(err, ErrDiffers) {
		return false, nil
	}
	return uint64(n) == e.Size, err
}

// comparer fails with ErrDiffers unless what is written is what comes next in a file.
type comparer struct {
	file   io.Reader
	buffer []byte
}

func (c *comparer) Write(p []byte) (int, error) {
	c.buffer = append(c.buffer[:0], p...)
	_, err := io.ReadFull(c.file, c.buffer)
	isShort := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if isShort || !bytes.Equal(c.buffer, p) {
		return 0, ErrDiffers
	}
	return len(p), err
}

func (s *saver) copyContent(to io.Writer, e entry, offset int64) (int64, error) {
	if e.hasContent() {
		return bytes.NewReader(e.Content[offset:]).WriteTo(to)
	}
	if e.isCAR {
		return s.copyCAR(to, e)
	}

	body, err := s.source.ReadEntry(s.ctx, e.from, e.CID, offset)
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.Copy(to, body)
}

// writeFile saves a file in place of old, or as a new file if old is nil. It returns its name.
func (s *saver) writeFile(e entry, name string, old fs.FileInfo) (string, error) {
	if old != nil {
		if err := s.checkReplace(e, old); err != nil {
			return "", err
		}
	}

	if err := e.repeats.admit(e); err != nil {
		return "", err
	}
	release, err := s.room.reserve(e.dir, e.lackingBytes())
	if err != nil {
		return "", err
	}
	defer release()

	part := e.partName()
	f, err := e.openPart()
	if err != nil {
		return "", err
	}

	size, err := s.complete(f, e)
	if err == nil && s.OnlyLacking { // the next run would keep a file that a power cut has emptied
		err = f.Sync()
	}
	closeErr := f.Close()
	if e.isCAR && isLost(err) && size > 0 && closeErr == nil {
		return "", e.keepIncompleteCAR(size, err)
	}
	if err = cmp.Or(err, closeErr); err != nil {
		if size == 0 {
			_ = e.dir.Remove(part) // an empty file does no harm if it stays
		}
		return "", err
	}
	if old != nil {
		return name, e.dir.Rename(part, name)
	}
	return e.dir.create(e.name, func(name string) error { return e.dir.Rename(part, name) })
}

// lackingBytes returns the size of a file, without what an earlier run has written.
func (e entry) lackingBytes() uint64 {
	if e.Size <= 1<<20 { // not worth a look
		return e.Size
	}
	if old, err := e.dir.Lstat(e.partName()); err == nil {
		return e.Size - min(e.Size, uint64(old.Size()))
	}
	return e.Size
}

// openPart opens the incomplete file of an earlier run, or a new one. Anybody can compute its name,
// so a link with that name is removed, and not followed.
func (e entry) openPart() (*os.File, error) {
	part := e.partName()
	old, err := e.dir.Lstat(part)
	if err != nil || !folder.ModeOf(old).IsRegular() || hasOtherNames(old) {
		if err == nil {
			_ = e.dir.Remove(part) // if the name stays, OpenFile fails
		}
		return e.dir.OpenFile(part, os.O_RDWR|os.O_CREATE|os.O_EXCL, e.perm(0o644)|0o600)
	}

	f, err := e.dir.OpenFile(part, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	if opened, err := f.Stat(); err != nil || !os.SameFile(old, opened) {
		return nil, errors.Join(errOtherKind, err, f.Close())
	}
	return f, nil
}

// complete writes what a file lacks, and returns its new size. What an earlier run has written can
// be wrong after a power cut, so complete checks it, and starts again if necessary.
func (s *saver) complete(f *os.File, e entry) (size int64, err error) {
	had, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return -1, err
	}
	if had == 0 {
		return s.writeFrom(f, e, 0)
	}
	if !e.hasContent() && !e.isCAR && uint64(had) <= e.Size {
		s.advance(had)
		if size, err = s.writeFrom(f, e, had); err != nil {
			return size, err
		}
		if isRight, err := s.matches(f, e); isRight || err != nil {
			return size, err
		}
		s.advance(-size)
	}
	if err := f.Truncate(0); err != nil {
		return had, err
	}
	return s.writeFrom(f, e, 0)
}

// writeFrom appends to a file that has the given size, and returns its new size.
func (s *saver) writeFrom(f *os.File, e entry, size int64) (int64, error) {
	w := &sparseWriter{file: f, offset: size, written: size, advance: s.advance}
	_, err := s.copyContent(w, e, size)
	if w.written < w.offset {
		err = cmp.Or(err, f.Truncate(w.offset))
	}
	return w.offset, err
}

const pageSize = 4096

var zeroPage [pageSize]byte

// sparseWriter appends to a file, and leaves holes in place of zeros.
type sparseWriter struct {
	file    *os.File
	offset  int64 // where the next byte belongs
	written int64 // size of the file, which lacks the zeros at the end
	advance func(bytes int64)
}

func (w *sparseWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n, isZero := w.nextRun(rest)
		if !isZero {
			if _, err := w.file.WriteAt(rest[:n], w.offset); err != nil {
				return len(p) - len(rest), err
			}
			w.written = w.offset + int64(n)
		}
		w.offset += int64(n)
		rest = rest[n:]
	}

	w.advance(int64(len(p)))
	return len(p), nil
}

// nextRun returns the length of the first pages of p that all have only zeros, or all have data.
func (w *sparseWriter) nextRun(p []byte) (n int, isZero bool) {
	for n < len(p) {
		length := min(len(p)-n, pageSize-int((w.offset+int64(n))%pageSize))
		hasOnlyZeros := bytes.Equal(p[n:n+length], zeroPage[:length])
		if n > 0 && hasOnlyZeros != isZero {
			break
		}
		n += length
		isZero = hasOnlyZeros
	}
	return n, isZero
}
