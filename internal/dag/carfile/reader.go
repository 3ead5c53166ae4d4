package carfile

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"

	"github.com/ipfs/boxo/verifcid"
	blocks "github.com/ipfs/go-block-format"
	"github.com/ipfs/go-cid"
	car "github.com/ipld/go-car/v2"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

const (
	maxBlock = 2 << 20 // size of the largest block that IPFS nodes exchange, in bytes
	maxHead  = 4096    // bytes for the length and the CID before a block

	// Each byte of a damaged file can look like the start of a large block. So a Reader hashes in vain
	// at most freeHashing bytes, and hashingFactor for each byte of the file.
	freeHashing   = 16 * maxBlock
	hashingFactor = 4
)

// Reader reads all blocks of a CAR file whose hash is right. After damage, it searches for the next one.
type Reader struct {
	Roots []cid.Cid

	file    *stickyReader
	in      *bufio.Reader
	offset  uint64            // in the blocks
	inVain  uint64            // bytes that were hashed and did not match
	skipped uint64            // bytes that belong to no good block
	cause   error             // of the first damage
	payload *io.LimitedReader // only for version 2
}

// stickyReader repeats its first error, which a bufio.Reader forgets.
type stickyReader struct {
	io.Reader
	err error
}

func (s *stickyReader) Read(p []byte) (n int, _ error) {
	if s.err == nil {
		n, s.err = s.Reader.Read(p)
	}
	return n, s.err
}

// NewReader reads the header of a CAR file of version 1 or 2.
func NewReader(file io.Reader) (*Reader, error) {
	r := &Reader{file: &stickyReader{Reader: file}}
	start := bufio.NewReader(r.file)
	var data io.Reader = start
	if pragma, _ := start.Peek(car.PragmaSize); bytes.Equal(pragma, car.Pragma) {
		_, _ = start.Discard(car.PragmaSize) // these bytes are in the buffer
		var h car.Header
		if _, err := h.ReadFrom(start); err != nil {
			return nil, err
		}
		if _, err := io.CopyN(io.Discard, start, int64(h.DataOffset)-car.PragmaSize-car.HeaderSize); err != nil {
			return nil, err
		}
		r.payload = &io.LimitedReader{R: start, N: int64(min(h.DataSize, math.MaxInt64))}
		data = r.payload
	}

	r.in = bufio.NewReaderSize(data, maxHead+maxBlock)
	header, err := car.NewBlockReader(r.in)
	if err != nil {
		return nil, err
	}
	r.Roots = header.Roots
	return r, nil
}

// Blocks yields the good blocks. An error means that the file did not arrive; see also Damage.
func (r *Reader) Blocks() iter.Seq2[blocks.Block, error] {
	return func(yield func(blocks.Block, error) bool) {
		var zeros uint64 // they are padding if nothing else follows
		for {
			head, _ := r.in.Peek(maxHead) // r.file keeps the error
			if len(head) == 0 {
				break
			}
			if n := len(head) - len(bytes.TrimLeft(head, "\x00")); n > 0 {
				zeros += uint64(n)
				r.advance(n)
				continue
			}
			r.skipped += zeros
			zeros = 0

			b, length, err := r.blockAt(head)
			if err != nil {
				r.cause = cmp.Or(r.cause, err)
				r.skipped++
				r.advance(1)
				continue
			}
			r.advance(length)
			if !yield(b, nil) {
				return
			}
		}

		if r.file.err != nil && r.file.err != io.EOF {
			yield(nil, r.file.err)
		} else if r.payload != nil && r.payload.N > 0 {
			r.cause = cmp.Or(r.cause, errCutOff)
			r.skipped += uint64(r.payload.N)
		}
	}
}

func (r *Reader) advance(n int) {
	_, _ = r.in.Discard(n) // these bytes are in the buffer
	r.offset += uint64(n)
}

var (
	errNoBlock = errors.New("it is damaged")
	errCutOff  = errors.New("it is cut off")
)

// blockAt returns the block that begins at the present offset, and its length in the file.
func (r *Reader) blockAt(head []byte) (_ blocks.Block, length int, err error) {
	size, n := binary.Uvarint(head)
	if n <= 0 || n == len(head) {
		return nil, 0, errNoBlock
	}
	if first := head[n]; first != 1 && first != multihash.SHA2_256 { // every CID begins with one of them
		return nil, 0, errNoBlock
	}
	cidLength, k, err := cid.CidFromBytes(head[n:])
	if err != nil || size < uint64(cidLength) {
		return nil, 0, errNoBlock
	}

	if err := verifcid.ValidateCid(verifcid.DefaultAllowlist, k); err != nil {
		return nil, 0, fmt.Errorf("block %s: %w", k, err)
	}
	if size-uint64(cidLength) > maxBlock {
		return nil, 0, fmt.Errorf("block %s is larger than %s, so other members could not fetch it", k, pinset.FormatSize(maxBlock))
	}
	if r.inVain > freeHashing+hashingFactor*r.offset {
		return nil, 0, errNoBlock
	}

	section, err := r.in.Peek(n + int(size))
	if err != nil {
		r.inVain += size
		return nil, 0, errCutOff
	}
	data := section[n+cidLength:]
	if sum, err := k.Prefix().Sum(data); err != nil || !sum.Equals(k) {
		r.inVain += size
		return nil, 0, fmt.Errorf("block %s does not match its hash", k)
	}
	b, err := blocks.NewBlockWithCid(bytes.Clone(data), k)
	return b, len(section), err
}

// Damage describes what Blocks has left out, or returns nil.
func (r *Reader) Damage() error {
	if r.skipped == 0 {
		return nil
	}
	return fmt.Errorf("%w (%s cannot be used)", cmp.Or(r.cause, errNoBlock), pinset.FormatSize(r.skipped))
}
