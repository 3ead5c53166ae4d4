package epoch

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
)

// SeqFile is the file "mark" in the state directory. It contains the highest sequence
// number that this peer has signed. If the store has a lower one, the store has lost
// changes.
//
// The file also contains the inode numbers of itself and its directory. If they differ
// from the real ones, the directory was moved or restored from a backup. Until the first
// sync, both are unsyncedInode.
type SeqFile struct {
	// Unsynced reports whether the file says that the first sync has not ended. Read it before the first Set.
	Unsynced bool

	path     string
	dirInode uint64

	mu    sync.Mutex
	file  *os.File // nil until Set is called
	inode uint64
}

const (
	seqFileFormat = "pinfold mark 1 %020d %020d %020d\n"
	seqFileSize   = len("pinfold mark 1 \n") + 3*20 + 2

	unsyncedInode uint64 = math.MaxUint64 // matches no inode, so a program that does not know it sees a moved directory
)

// OpenSeqFile returns the stored sequence number, or 0. The result moved is true if the
// directory was copied or moved since the file was written.
func OpenSeqFile(dir string) (f *SeqFile, seq uint64, moved bool, err error) {
	f = &SeqFile{path: filepath.Join(dir, "mark")}
	defer func() {
		if err != nil {
			err = fmt.Errorf("read %s: %w", f.path, err)
		}
	}()

	f.dirInode, err = inodeOf(dir)
	if err != nil {
		return f, 0, false, err
	}

	raw, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, 0, false, nil
	}
	if err != nil {
		return f, 0, false, err
	}
	actual, err := inodeOf(f.path)
	if err != nil {
		return f, 0, false, err
	}

	var inode, dirInode uint64
	if n, err := fmt.Sscanf(string(raw), "pinfold mark 1 %d %d %d\n", &inode, &dirInode, &seq); err != nil || n != 3 || len(raw) != seqFileSize {
		return f, 0, false, nil // a crash has interrupted the first write, so nothing was signed yet
	}
	if inode == 0 && dirInode == 0 { // a file from Windows can lack the numbers
		return f, seq, false, nil
	}
	f.Unsynced = inode == unsyncedInode && dirInode == unsyncedInode
	return f, seq, inode != actual || dirInode != f.dirInode, nil
}

// SetUnsynced records that the state waits for its first sync, until the next call of Set.
func (f *SeqFile) SetUnsynced(seq uint64) error {
	file, err := os.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	f.Unsynced = true
	_, err = fmt.Fprintf(file, seqFileFormat, unsyncedInode, unsyncedInode, seq)
	return errors.Join(err, file.Sync(), file.Close())
}

// Set writes the sequence number to the file without syncing it. A crash does no harm,
// because the store contains the number, too.
func (f *SeqFile) Set(seq uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		file, err := os.OpenFile(f.path, os.O_RDWR|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		inode, err := inodeOf(f.path)
		if err != nil {
			return errors.Join(err, file.Close())
		}
		f.file = file
		f.inode = inode
	}

	_, err := f.file.WriteAt(fmt.Appendf(nil, seqFileFormat, f.inode, f.dirInode, seq), 0)
	if err == nil && f.Unsynced { // the store does not know that the first sync has ended
		f.Unsynced = false
		err = f.file.Sync()
	}
	return err
}

// Close closes the file. A later call of Set opens it again.
func (f *SeqFile) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file = nil
	return file.Close()
}
