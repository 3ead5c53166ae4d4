package privacy

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/internal/dag/private"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// store has two files for each private item that this computer has added. Only these say who reads the next version.
type store struct {
	dir string
	mu  sync.Mutex // locked while a record changes
}

// record is what must not be lost of an item.
type record struct {
	Readers []private.Recipient `json:"readers,omitempty"` // without this computer
	Removed []peer.ID           `json:"removed,omitempty"` // the earlier readers whom a person at this computer has left out
	Named   time.Time           `json:"named,omitzero"`    // when a person has last named the readers, and never before the versions that existed then
	Signed  time.Time           `json:"signed,omitzero"`   // the time in Index

	// Index is the latest index.age. It is used again while Digest is the same, so that the CID is, too.
	Index  []byte `json:"index,omitempty"`
	Digest []byte `json:"digest,omitempty"`
}

// choose replaces the readers by those whom a person has named. isPresent reports whether the person could have named one.
func (r *record) choose(readers []private.Recipient, isPresent func(peer.ID) bool) {
	for _, old := range r.Readers {
		if isPresent(old.Peer) && !slices.Contains(r.Removed, old.Peer) {
			r.Removed = append(r.Removed, old.Peer)
		}
	}
	r.Removed = slices.DeleteFunc(r.Removed, func(id peer.ID) bool {
		return slices.ContainsFunc(readers, func(named private.Recipient) bool { return named.Peer == id })
	})
	r.Readers = readers
}

func (st *store) recordPath(item pinset.ItemID) string {
	return filepath.Join(st.dir, item.String()+".json")
}

func (st *store) has(item pinset.ItemID) bool { return item != 0 && disk.Exists(st.recordPath(item)) }

// load returns zero if the item has no record.
func (st *store) load(item pinset.ItemID) (r record, err error) {
	raw, err := os.ReadFile(st.recordPath(item))
	if err == nil {
		err = json.Unmarshal(raw, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, pinset.Invalid("read %s: %w", st.recordPath(item), err).WithHint("move the file away, and name the readers again with --readers")
	}
	return r, nil
}

func (st *store) change(item pinset.ItemID, change func(*record)) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	r, err := st.load(item)
	if err != nil {
		return err
	}

	before, _ := json.Marshal(r) // cannot fail for these types
	change(&r)
	after, _ := json.Marshal(r)
	if string(after) == string(before) && st.has(item) {
		return nil
	}
	return writeFile(st.recordPath(item), after)
}

// piecesPath returns the file with one line for each piece of an item. Before its first version, it has only an
// origin. A line that is lost costs a second upload, and one that is wrong is not believed, so the file is never synced.
func (st *store) piecesPath(item pinset.ItemID, origin string) string {
	if item == 0 {
		return filepath.Join(st.dir, fmt.Sprintf("new-%.8x.pieces", sha256.Sum256([]byte(origin))))
	}
	return filepath.Join(st.dir, item.String()+".pieces")
}

func readPieces(path string, found func(private.Piece)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read

	lines := bufio.NewScanner(f)
	for lines.Scan() {
		if p, err := private.ParsePiece(lines.Text()); err == nil {
			found(p)
		}
	}
	return nil
}

func writePieces(path string, all []private.Piece) error {
	return disk.WriteStream(path, func(w io.Writer) error {
		out := bufio.NewWriter(w)
		for _, p := range all {
			fmt.Fprintln(out, p)
		}
		return out.Flush()
	})
}
