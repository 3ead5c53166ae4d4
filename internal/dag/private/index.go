package private

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/ipfs/boxo/ipld/merkledag"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/dag/dagblock"
	"github.com/pinfold/pinfold/internal/text/cbor"
	"github.com/pinfold/pinfold/pinset"
)

// The entries of a private folder.
const (
	readmeName = "README.txt"
	dataName   = "data"
	indexName  = "index.age"

	listingsName = "listings"
	scriptName   = "restore.sh"
)

// Readme explains the format. Its CID marks a private folder, so it must never change.
//
//go:embed README.txt
var Readme string

// Script restores the files with stock age. It replaces the one in Readme, which reports no loss.
//
//go:embed restore.sh
var Script string

var readmeCID = merkledag.NewRawNode([]byte(Readme)).Cid()

// IsFolder reports whether a block is the root of a private folder.
func IsFolder(root ipld.Node) bool {
	return root.Cid().Type() == cid.DagProtobuf && linkNamed(root, readmeName) == readmeCID
}

// MinSize is less than the size of any private folder, in bytes.
const MinSize = 4 << 10

// IsFolderBlock is IsFolder for the data of a block.
func IsFolderBlock(data []byte) bool {
	root, err := dagblock.Protobuf(data)
	return err == nil && IsFolder(root)
}

func linkNamed(dir ipld.Node, name string) cid.Cid {
	if l, _, err := dir.ResolveLink([]string{name}); err == nil && l != nil {
		return l.Cid
	}
	return cid.Undef
}

// Recipient is a reader as the adding computer knows it.
type Recipient struct {
	Peer peer.ID `json:"peer"`
	Key  string  `json:"key"` // the public one
}

// Signed is what the maker of a version says about it.
type Signed struct {
	Signer  peer.ID
	Name    string // of the item, at that time
	Time    time.Time
	Readers map[string]peer.ID // by the IDs of their keys

	Marks

	top entry
}

// FileName returns the name that a single file has had on its owner's disk. It is "" for a folder, and for a file without a name.
func (s Signed) FileName() string {
	if len(s.top) == 0 || s.top[0].kind == kindDir {
		return ""
	}
	if name := s.top[0].name; name != unnamedFile && isValidName(name) {
		return name
	}
	return ""
}

// Marks has the paths of those files of a version that may differ from what the disk had.
type Marks struct {
	Changed    []string // while they were read; see pinset.Changed
	Unreadable []string // these are missing, or as in the version before
}

// maxMarks limits each list of paths in an index, in bytes. The pin counts all files.
const maxMarks = 64 << 10

func encodePaths(paths []string) (raw [][]byte) {
	size := 0
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		size += len(path) + 1
		if size <= maxMarks {
			raw = append(raw, []byte(path))
		}
	}
	return raw
}

func decodePaths(raw [][]byte) (paths []string) {
	for _, path := range raw {
		paths = append(paths, string(path))
	}
	return paths
}

// statement is the payload of the signature. The cluster is no part of it, so it outlives that.
type statement struct {
	Name    string            `cbor:"name"`
	Time    int64             `cbor:"time"` // in Unix nanoseconds
	Readers map[string][]byte `cbor:"readers"`
	Lines   []byte            `cbor:"lines"` // their SHA-256

	Changed    [][]byte `cbor:"changed,omitempty"`
	Unreadable [][]byte `cbor:"unreadable,omitempty"`
}

const (
	signatureKind = "private"
	signatureLine = "# signature "
	maxIndex      = 64 << 20 // enough for a single file of a terabyte
)

// SealIndex signs the lines of the top entry, and encrypts them for the readers.
func SealIndex(signer identity.Key, name string, at time.Time, readers []Recipient, lines []byte, marks Marks) ([]byte, error) {
	sum := sha256.Sum256(lines)
	s := statement{Name: name, Time: at.UnixNano(), Readers: map[string][]byte{}, Lines: sum[:]}
	s.Changed, s.Unreadable = encodePaths(marks.Changed), encodePaths(marks.Unreadable)
	for _, r := range readers {
		s.Readers[KeyID(r.Key)] = []byte(r.Peer)
	}
	payload, err := cbor.Marshal(s)
	if err != nil {
		return nil, err
	}
	signature, err := identity.Seal(signer, signatureKind, "", payload)
	if err != nil {
		return nil, err
	}

	text := slices.Concat(lines, []byte(signatureLine), base64.RawStdEncoding.AppendEncode(nil, signature))
	text = append(text, bytes.Repeat([]byte(" "), padded(max(len(text)+1, 2<<10))-len(text)-1)...) // hides the length of a file's name
	return EncryptFor(readers, append(text, '\n'))
}

// EncryptFor returns an age file for some readers.
func EncryptFor(readers []Recipient, plain []byte) ([]byte, error) {
	var recipients []age.Recipient
	for _, r := range readers {
		recipient, err := age.ParseHybridRecipient(r.Key)
		if err != nil {
			return nil, pinset.Invalid("the reading key of %s is not valid", r.Peer)
		}
		recipients = append(recipients, recipient)
	}

	encrypted, err := age.EncryptReader(bytes.NewReader(plain), recipients...)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(encrypted)
}

// Decrypt opens a result of EncryptFor, and returns the key that fits. If none does, the error wraps pinset.ErrPrivate.
func Decrypt(keys []Key, encrypted []byte) (plain []byte, _ Key, err error) {
	for _, key := range keys {
		r, err := age.Decrypt(bytes.NewReader(encrypted), key.secret)
		if errors.Is(err, age.ErrIncorrectIdentity) {
			continue
		}
		if err == nil {
			plain, err = io.ReadAll(r)
		}
		return plain, key, pinset.Wrap(pinset.KindInvalid, err, "decrypt")
	}
	return nil, Key{}, errNoKey
}

var errNoKey = pinset.Forbidden("it is private, and this computer has no key for it").WithCause(pinset.ErrPrivate)

var errForged = pinset.Invalid("this version of a private item has no valid signature, so its files may be anybody's")

func openIndex(keys []Key, encrypted []byte) (Signed, error) {
	text, key, err := Decrypt(keys, encrypted)
	if err != nil {
		return Signed{}, err
	}
	lines, encoded, _ := strings.Cut(string(text), signatureLine) // a name has no spaces
	signature, _ := base64.RawStdEncoding.DecodeString(strings.TrimSpace(encoded))

	var s statement
	signer, payload, err := identity.Unseal(signatureKind, "", signature)
	if err != nil || cbor.Unmarshal(payload, &s) != nil {
		return Signed{}, errForged
	}
	// A reader could otherwise pass a signed index on to somebody for whom it was not made.
	if sum := sha256.Sum256([]byte(lines)); !bytes.Equal(s.Lines, sum[:]) || s.Readers[key.ID] == nil {
		return Signed{}, errForged
	}

	entries, err := parseListing(lines, true)
	if err != nil {
		return Signed{}, err
	}
	out := Signed{Signer: signer, Name: s.Name, Time: time.Unix(0, s.Time), Readers: map[string]peer.ID{}, top: entries[0]}
	out.Marks = Marks{decodePaths(s.Changed), decodePaths(s.Unreadable)}
	for id, reader := range s.Readers {
		out.Readers[id] = peer.ID(reader)
	}
	return out, nil
}
