package private

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"io"
	"math/bits"

	"filippo.io/age"
	"github.com/ipfs/boxo/files"
	"github.com/ipfs/go-cid"
	ipld "github.com/ipfs/go-ipld-format"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/pinfold/pinfold/internal/dag/unixfs"
	"github.com/pinfold/pinfold/pinset"
)

// MaxPiece is the size at which a file is cut, in bytes.
const MaxPiece = 8 << 20

const (
	minPadded = 256
	blockSize = 256 << 10

	// These are age's.
	chunkSize = 64 << 10
	nonceSize = 16
)

// Sum is the SHA-256 of a plain piece.
type Sum [sha256.Size]byte

// Piece is a part of a file, the target of a link, or some lines of a listing. It has all that is needed to read
// its object, or to compute that again.
type Piece struct {
	Size   int // without padding
	Object cid.Cid
	Key    string // the object's passphrase
	Sum    Sum
	Head   []byte // the object's header and nonce
}

// Object is a piece with what an importer needs to link to it without reading it.
type Object struct {
	Piece
	DAGSize uint64
	Root    []byte // its first block, if it has several
}

// WithLayout returns opts with the only layout that a private folder can have.
func WithLayout(opts pinset.AddOptions) pinset.AddOptions {
	opts.CIDVersion = 1
	opts.RawLeaves = new(true)
	opts.Chunker = "size-262144"
	opts.Layout = pinset.Layout{}
	opts.NodeDefaults = false
	opts.AnyOrder = false
	return opts
}

// padded returns the size of a piece with its zeros, by the Padmé rule (https://lbarman.ch/blog/padme/).
func padded(size int) int {
	size = max(size, minPadded)
	exponent := bits.Len(uint(size)) - 1
	mask := 1<<(exponent-bits.Len(uint(exponent))) - 1
	return (size + mask) &^ mask
}

func withPadding(plain []byte) []byte {
	return append(plain, make([]byte, padded(len(plain))-len(plain))...)
}

// encryptedSize returns the size of a piece's object.
func (p Piece) encryptedSize() int {
	size := padded(p.Size)
	return len(p.Head) + size + (size+chunkSize-1)/chunkSize*chacha20poly1305.Overhead
}

func (p Piece) identity() (age.Identity, error) {
	id, err := age.NewScryptIdentity(p.Key)
	if err != nil {
		return nil, err
	}
	id.SetMaxWorkFactor(1) // a hostile object could otherwise take minutes
	return id, nil
}

// sealed is an object with its data.
type sealed struct {
	Object
	data   []byte
	blocks []ipld.Node // the root comes last
}

// seal encrypts a piece under a new key. It can write behind the end of plain.
func seal(plain []byte, sum Sum) (sealed, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	p := Piece{Size: len(plain), Key: base64.RawStdEncoding.EncodeToString(key[:]), Sum: sum}
	recipient, err := age.NewScryptRecipient(p.Key)
	if err != nil {
		return sealed{}, err
	}
	recipient.SetWorkFactor(1) // a random key needs no stretching

	var out bytes.Buffer
	w, err := age.Encrypt(&out, recipient)
	if err != nil {
		return sealed{}, err
	}
	p.Head = bytes.Clone(out.Bytes())
	out.Grow(p.encryptedSize())
	if _, err := w.Write(withPadding(plain)); err != nil {
		return sealed{}, err
	}
	if err := w.Close(); err != nil {
		return sealed{}, err
	}
	return cut(p, out.Bytes())
}

// reseal computes a known object again, because age is random, and versions, parts and resuming need the same blocks.
//
// Other bytes under the same key and nonce would reveal both contents. So nothing is returned unless the whole result
// has the known CID, whatever the caller believes about plain. It can write behind the end of plain.
func reseal(known Piece, plain []byte) (_ sealed, ok bool) {
	id, err := known.identity()
	if err != nil || len(known.Head) < nonceSize || len(plain) != known.Size {
		return sealed{}, false
	}
	header, nonce := known.Head[:len(known.Head)-nonceSize], known.Head[len(known.Head)-nonceSize:]
	fileKey, err := age.DecryptHeader(header, id)
	if err != nil {
		return sealed{}, false
	}
	key, _ := hkdf.Key(sha256.New, fileKey, nonce, "payload", chacha20poly1305.KeySize) // these sizes are valid
	cipher, _ := chacha20poly1305.New(key)

	out := append(make([]byte, 0, known.encryptedSize()), known.Head...)
	var counter [chacha20poly1305.NonceSize]byte
	for i, rest := uint64(0), withPadding(plain); len(rest) > 0; i++ {
		chunk := rest[:min(len(rest), chunkSize)]
		binary.BigEndian.PutUint64(counter[3:], i)
		rest = rest[len(chunk):]
		if len(rest) == 0 {
			counter[11] = 1 // marks the last chunk
		}
		out = cipher.Seal(out, counter[:], chunk, nil)
	}

	result, err := cut(known, out)
	if err != nil || result.Piece.Object != known.Object {
		return sealed{}, false
	}
	return result, true
}

// cut makes the blocks of an object.
func cut(p Piece, data []byte) (sealed, error) {
	im, err := unixfs.NewImporter(WithLayout(pinset.AddOptions{}), nil)
	if err != nil {
		return sealed{}, err
	}
	s := sealed{data: data}
	keep := unixfs.NewSink(func(nd ipld.Node) error {
		s.blocks = append(s.blocks, nd)
		return nil
	})
	root, err := im.Import(context.Background(), keep, "object", files.NewBytesFile(data))
	if err != nil {
		return sealed{}, err
	}

	p.Object = root.CID
	s.Object = Object{Piece: p, DAGSize: root.Size}
	if len(s.blocks) > 1 {
		s.Root = s.blocks[len(s.blocks)-1].RawData()
	}
	return s, nil
}

// HasContent reports whether a file consists of the given pieces.
func HasContent(file io.Reader, objects []Object) bool {
	for _, o := range objects {
		hash := sha256.New()
		if _, err := io.CopyN(hash, file, int64(o.Size)); err != nil || Sum(hash.Sum(nil)) != o.Sum {
			return false
		}
	}
	_, err := io.ReadFull(file, make([]byte, 1))
	return err == io.EOF
}
