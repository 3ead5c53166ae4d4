package guard

import (
	"crypto/sha256"
	"hash"
	"math"

	"github.com/pinfold/pinfold/pinset"
)

// PieceSize is that of the pieces into which a private item cuts its files, in bytes.
const PieceSize = 8 << 20

// Sum is a SHA-256.
type Sum = [sha256.Size]byte

// Content identifies the bytes of a file.
type Content struct {
	pinset.Content       // as a withdrawal knows them
	Pieces         []Sum // as a private item knows them
}

// Hasher is a writer that computes a Content.
type Hasher struct {
	size   uint64
	whole  hash.Hash
	piece  hash.Hash // nil during the first piece, for which whole stands in
	pieces []Sum     // those that have ended
}

// NewHasher returns a Hasher for one file.
func NewHasher() *Hasher { return &Hasher{whole: sha256.New()} }

// Write never fails.
func (h *Hasher) Write(data []byte) (int, error) {
	for rest := data; len(rest) > 0; {
		if h.size > 0 && h.size%PieceSize == 0 {
			h.pieces = append(h.pieces, h.lastPiece())
			h.piece = sha256.New()
		}

		part := rest[:min(uint64(len(rest)), PieceSize-h.size%PieceSize)]
		h.whole.Write(part)
		if h.piece != nil {
			h.piece.Write(part)
		}
		h.size += uint64(len(part))
		rest = rest[len(part):]
	}
	return len(data), nil
}

func (h *Hasher) lastPiece() Sum {
	if h.piece == nil {
		return Sum(h.whole.Sum(nil))
	}
	return Sum(h.piece.Sum(nil))
}

// Content describes what was written so far.
func (h *Hasher) Content() Content {
	whole := pinset.Content{Size: h.size, Sum: Sum(h.whole.Sum(nil))}
	return Content{whole, append(h.pieces[:len(h.pieces):len(h.pieces)], h.lastPiece())}
}

// anyLargeSize stands for the size in the key of a large file's first piece. An upload tells its size only at its end.
const anyLargeSize = math.MaxUint64
