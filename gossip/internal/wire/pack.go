package wire

import (
	"bytes"
	"crypto/sha256"
	"fmt"

	"github.com/ipfs/go-cid"
	"github.com/klauspost/compress/zstd"
	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/internal/text/cbor"
)

// Packer encodes messages for the topic and decodes received ones. It is safe for
// concurrent use.
type Packer struct {
	enc *zstd.Encoder
	dec *zstd.Decoder
}

// These are the possible values of the first byte of a topic message. This byte
// determines how the rest of the message is encoded.
const (
	packPlain   = 0
	packZstd    = 1
	minCompress = 512 // messages up to this length in bytes are not compressed, because that would not make them smaller
)

// NewPacker returns a Packer that compresses messages with zstd.
func NewPacker() (*Packer, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(128<<10))
	if err != nil {
		return nil, fmt.Errorf("create encoder: %w", err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(2), zstd.WithDecoderMaxMemory(maxUnpacked))
	if err != nil {
		return nil, fmt.Errorf("create decoder: %w", err)
	}
	return &Packer{enc: enc, dec: dec}, nil
}

// Pack encodes and compresses a message.
func (p *Packer) Pack(m *Message) ([]byte, error) {
	short := *m
	if len(m.Heads) == 1 && bytes.Equal(m.Heads[0], headOf(m.Blocks)) {
		short.Heads = nil
	}

	b, err := cbor.Marshal(short)
	if err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	if len(b) > minCompress {
		if packed := p.enc.EncodeAll(b, []byte{packZstd}); len(packed) < len(b) {
			return packed, nil
		}
	}
	return append([]byte{packPlain}, b...), nil
}

// headOf returns the CID of the last of the given deltas, or nil if there are none.
func headOf(blocks [][]byte) []byte {
	if len(blocks) == 0 {
		return nil
	}
	hash := sha256.Sum256(blocks[len(blocks)-1])
	return append([]byte{1, cid.DagProtobuf, multihash.SHA2_256, sha256.Size}, hash[:]...)
}

// Unpack decodes a message.
func (p *Packer) Unpack(b []byte) (*Message, error) {
	if len(b) == 0 || len(b) > MaxMessage {
		return nil, ErrForm
	}
	body := b[1:]
	var err error
	switch b[0] {
	case packPlain:
	case packZstd:
		if body, err = p.dec.DecodeAll(body, nil); err != nil {
			return nil, fmt.Errorf("%w: %v", ErrForm, err)
		}
	default:
		return nil, fmt.Errorf("%w: unknown encoding %d", ErrForm, b[0])
	}

	m, err := decode[Message](body)
	if err != nil {
		return nil, err
	}
	if len(m.Heads) == 0 && len(m.Blocks) > 0 {
		m.Heads = [][]byte{headOf(m.Blocks)}
	}
	return m, nil
}
