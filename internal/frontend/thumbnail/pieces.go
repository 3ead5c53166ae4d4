package thumbnail

import (
	"context"
	"errors"
	"io"

	"github.com/hashicorp/golang-lru/v2/simplelru"
)

const (
	pieceSize    = 64 << 10
	cachedPieces = 64
	maxPasses    = 4 // how often a file may be read; tiles are decoded in another order than they are stored
)

var errReadAgain = errors.New("the parts of the file overlap, or are in no useful order")

// pieceReader reads a file in any order, and keeps only the latest pieces in memory. It is not safe
// for concurrent use.
type pieceReader struct {
	source
	file   File
	open   io.Closer // the reader of source, or nil
	next   int64     // number of the piece at which that reader is
	pieces *simplelru.LRU[int64, []byte]
	left   int64 // number of pieces that may still be read
}

func newPieceReader(ctx context.Context, f File) *pieceReader {
	pieces, _ := simplelru.NewLRU[int64, []byte](cachedPieces, nil) // fails only for a size below 1
	return &pieceReader{source: source{ctx: ctx}, file: f, pieces: pieces, left: maxPasses*int64(f.Size)/pieceSize + cachedPieces}
}

func (r *pieceReader) ReadAt(p []byte, offset int64) (n int, err error) {
	if err := r.ctx.Err(); err != nil { // ends a decoder that works on cached pieces
		r.err = err
		return 0, err
	}

	for n < len(p) {
		at := offset + int64(n)
		if at >= int64(r.file.Size) {
			return n, io.EOF
		}
		piece, err := r.piece(at / pieceSize)
		if err != nil {
			return n, err
		}
		n += copy(p[n:], piece[at%pieceSize:])
	}
	return n, nil
}

func (r *pieceReader) piece(number int64) ([]byte, error) {
	if piece, found := r.pieces.Get(number); found {
		return piece, nil
	}
	if r.left == 0 {
		return nil, errReadAgain
	}

	r.left--
	if r.open == nil || r.next != number {
		r.close()
		body, err := r.file.Open(number * pieceSize)
		if err != nil {
			r.err = err
			return nil, err
		}
		r.r = body
		r.open = body
	}

	piece := make([]byte, min(pieceSize, int64(r.file.Size)-number*pieceSize))
	if _, err := io.ReadFull(&r.source, piece); err != nil {
		r.close()
		return nil, err
	}

	r.next = number + 1
	r.pieces.Add(number, piece)
	return piece, nil
}

func (r *pieceReader) close() {
	if r.open != nil {
		_ = r.open.Close()
		r.open = nil
	}
}
