package unixfs

import (
	"io"
	"sync"

	chunk "github.com/ipfs/boxo/chunker"
)

// minOverlap is the size in bytes from which hashing a chunk takes long enough to read the next one meanwhile.
const minOverlap = 256 << 10

// lookahead is a chunker that reads the next chunk while its user hashes the last one. It can also tell
// whether a file has only one chunk. Its user must wait for reading before it touches the file again.
type lookahead struct {
	chunk.Splitter
	reading sync.WaitGroup // guards the next fields
	chunks  [][]byte       // read, but not taken yet
	err     error          // what came after them
}

func (l *lookahead) read() {
	var next []byte
	if next, l.err = l.Splitter.NextBytes(); l.err == nil {
		l.chunks = append(l.chunks, next)
	}
}

// onlyChunk must be called before NextBytes.
func (l *lookahead) onlyChunk() (content []byte, isAll bool) {
	for len(l.chunks) < 2 && l.err == nil {
		l.read()
	}
	if len(l.chunks) != 1 || l.err != io.EOF {
		return nil, false
	}
	return l.chunks[0], true
}

func (l *lookahead) NextBytes() ([]byte, error) {
	l.reading.Wait()
	if len(l.chunks) == 0 && l.err == nil {
		l.read()
	}
	if len(l.chunks) == 0 {
		err := l.err
		l.err = nil // Kubo reports progress again for each read at the end
		return nil, err
	}

	next := l.chunks[0]
	l.chunks = l.chunks[1:]
	if len(l.chunks) == 0 && l.err == nil && len(next) >= minOverlap {
		l.reading.Go(l.read)
	}
	return next, nil
}
