package pinset

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
)

// Withdrawal is the standing fact that some content was taken out of an item. It outlives the item.
type Withdrawal struct {
	ID   string // random; it is also the salt of Files
	Item ItemKey
	Name string // of the item, at that time
	From string // Notes.From of the item, at that time
	Path string
	By   peer.ID
	At   time.Time

	// Seen and Newest describe the versions that its maker knew. Only these lose the path whatever is in it.
	Seen   map[string]uint64
	Newest time.Time

	Kept     string        // names the other paths whose equal content has stayed, and so is not in Files
	Files    []Fingerprint // sorted
	OnlyPath bool          // whether there were more than MaxWithdrawnFiles, so that Files lacks them
}

// MaxWithdrawnFiles is the number of different files whose fingerprints fit into one commit.
const MaxWithdrawnFiles = 15_000

// Fingerprint has a file's size as 8 bytes in big-endian order, and then a salted hash.
type Fingerprint [8 + sha256.Size]byte

// Size returns the size of the file in bytes.
func (f Fingerprint) Size() uint64 { return binary.BigEndian.Uint64(f[:]) }

// CompareFingerprints orders by size first.
func CompareFingerprints(a, b Fingerprint) int { return bytes.Compare(a[:], b[:]) }

// Content is the size and the SHA-256 of a file's bytes.
type Content struct {
	Size uint64
	Sum  [sha256.Size]byte
}

// FingerprintOf salts the hash, and not the bytes, so that a file is read once for all withdrawals.
func (w Withdrawal) FingerprintOf(c Content) (f Fingerprint) {
	binary.BigEndian.PutUint64(f[:], c.Size)
	sum := sha256.Sum256(append([]byte(w.ID), c.Sum[:]...))
	copy(f[8:], sum[:])
	return f
}

// Has reports whether some content was withdrawn.
func (w Withdrawal) Has(c Content) bool {
	_, found := slices.BinarySearchFunc(w.Files, w.FingerprintOf(c), CompareFingerprints)
	return found
}

// Bytes returns the size of the recorded files.
func (w Withdrawal) Bytes() (n uint64) {
	for _, f := range w.Files {
		n += f.Size()
	}
	return n
}

// Covers reports whether a path is the withdrawn one, or below it.
func (w Withdrawal) Covers(path string) bool { return strings.HasPrefix(path+"/", w.Path+"/") }

// Knew reports whether the maker had a version before their eyes, or could have.
func (w Withdrawal) Knew(v Pin) bool {
	for member, n := range v.Seen {
		if w.Seen[member] < n {
			return false
		}
	}
	return !v.Created.After(w.Newest)
}

// Knowing returns w with Seen and Newest for some versions.
func (w Withdrawal) Knowing(versions []Pin) Withdrawal {
	for _, v := range versions {
		w.Seen = MergeSeen(w.Seen, v.Seen)
		if v.Created.After(w.Newest) {
			w.Newest = v.Created
		}
	}
	return w
}

// Withdrawals are judged together.
type Withdrawals []Withdrawal

// Of returns those of an item.
func (all Withdrawals) Of(item ItemKey) Withdrawals {
	return slices.DeleteFunc(slices.Clone(all), func(w Withdrawal) bool { return w.Item != item })
}

// For returns those that apply to a pin.
func (all Withdrawals) For(p Pin) Withdrawals {
	return slices.DeleteFunc(slices.Clone(all), func(w Withdrawal) bool { return !p.BelongsTo(w.Item) })
}

// HasSize reports whether a file is worth hashing.
func (all Withdrawals) HasSize(size uint64) bool {
	for i := range all {
		if _, found := slices.BinarySearchFunc(all[i].Files, size, func(f Fingerprint, size uint64) int { return cmp.Compare(f.Size(), size) }); found {
			return size > 0
		}
	}
	return false
}

// Has reports whether one of them has some content.
func (all Withdrawals) Has(c Content) bool {
	return slices.ContainsFunc(all, func(w Withdrawal) bool { return w.Has(c) })
}

// Covers reports whether one of them covers a path.
func (all Withdrawals) Covers(path string) bool {
	return slices.ContainsFunc(all, func(w Withdrawal) bool { return w.Covers(path) })
}

// Unrecorded returns some versions with only those paths in Pin.Withdrawn for which there is no record.
func (all Withdrawals) Unrecorded(versions []Pin) []Pin {
	versions = slices.Clone(versions)
	for i, v := range versions {
		versions[i] = v.WithoutWithdrawn(all.Covers)
	}
	return versions
}

// The ID of a record is that of its withdrawal, a space and a number. Record 0 has all fields but Files.
type withdrawalRecord struct {
	User     string            `cbor:"user,omitempty"`
	Item     ItemID            `cbor:"item,omitempty"`
	Name     string            `cbor:"name,omitempty"`
	From     string            `cbor:"from,omitempty"`
	Path     []byte            `cbor:"path,omitempty"`
	By       []byte            `cbor:"by,omitempty"`
	At       int64             `cbor:"at,omitempty"`
	Seen     map[string]uint64 `cbor:"seen,omitempty"`
	Newest   int64             `cbor:"newest,omitempty"`
	OnlyPath bool              `cbor:"only_path,omitempty"`
	Kept     string            `cbor:"kept,omitempty"`

	Files []byte `cbor:"files,omitempty"`
}

const withdrawalRecords RecordKind[withdrawalRecord] = "withdrawal"

const (
	filesPerRecord = 400
	filesPerSealed = 300 // leaves room for the encryption
)

// WithdrawalPrefix is the beginning of the keys of all records of withdrawals.
const WithdrawalPrefix = RecordPrefix + string(withdrawalRecords) + "/"

// Records returns the changes that store a withdrawal.
func (w Withdrawal) Records() ([]Op, error) {
	records := []withdrawalRecord{{User: w.Item.User, Item: w.Item.ID, Name: w.Name, From: w.From, Path: []byte(w.Path), By: []byte(w.By),
		At: w.At.Unix(), Seen: w.Seen, Newest: w.Newest.Unix(), OnlyPath: w.OnlyPath, Kept: w.Kept}}
	perRecord := filesPerRecord
	if w.IsPrivate() {
		perRecord = filesPerSealed
	}
	for part := range slices.Chunk(w.Files, perRecord) {
		var r withdrawalRecord
		for _, f := range part {
			r.Files = append(r.Files, f[:]...)
		}
		records = append(records, r)
	}

	ops := make([]Op, len(records))
	for i, r := range records {
		var err error
		if ops[i], err = withdrawalRecords.Set(fmt.Sprint(w.ID, " ", i), r); err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// FirstKey returns the key of the record with all fields but Files.
func (w Withdrawal) FirstKey() string { return withdrawalRecords.Key(w.ID + " 0") }

// WithdrawalOfKey returns the ID of the withdrawal to which a record belongs.
func WithdrawalOfKey(key string) string {
	_, id, _ := ParseRecordKey(key) // another key belongs to none
	id, _, _ = strings.Cut(id, " ")
	return id
}

// DecodeWithdrawals returns the withdrawals in some records, the oldest first. Package item knows which are in force.
func DecodeWithdrawals(entries map[string][]byte) (all Withdrawals) {
	records := withdrawalRecords.Decode(entries)
	files := map[string][]Fingerprint{}
	for _, name := range slices.Sorted(maps.Keys(records)) {
		r := records[name]
		id, number, _ := strings.Cut(name, " ")
		for raw := r.Files; len(raw) >= len(Fingerprint{}); raw = raw[len(Fingerprint{}):] {
			files[id] = append(files[id], Fingerprint(raw))
		}
		if number == "0" && len(r.Path) > 0 && r.Item != 0 {
			all = append(all, Withdrawal{ID: id, Item: ItemKey{r.User, r.Item}, Name: r.Name, From: r.From, Path: string(r.Path), By: peer.ID(r.By),
				At: time.Unix(r.At, 0).UTC(), Seen: r.Seen, Newest: time.Unix(r.Newest, 0).UTC(), OnlyPath: r.OnlyPath, Kept: r.Kept})
		}
	}

	for i, w := range all {
		slices.SortFunc(files[w.ID], CompareFingerprints)
		all[i].Files = files[w.ID]
	}
	slices.SortStableFunc(all, func(a, b Withdrawal) int { return a.At.Compare(b.At) })
	return all
}

// NameLeftOut says that an add, a merge or a restore has left out some paths, or returns "" for none.
func NameLeftOut(paths []string) string {
	if len(paths) == 0 {
		return ""
	}
	return "left out what was withdrawn from this item: " + NamePaths(paths, len(paths))
}
