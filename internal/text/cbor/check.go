package cbor

import (
	"encoding/binary"
	"fmt"
	"unicode/utf8"
)

// Limits for encoded values; Check returns an error if a value exceeds them.
const (
	maxNested = 16
	maxArray  = 65536
	maxPairs  = 4096
)

// Major types of CBOR (RFC 8949, section 3.1), and the bytes that encode false, true and
// null.
const (
	majorUint  = 0
	majorInt   = 1
	majorBytes = 2
	majorText  = 3
	majorArray = 4
	majorMap   = 5
	majorTag   = 6

	simpleFalse = 0xf4
	simpleTrue  = 0xf5
	simpleNull  = 0xf6
)

// Check returns an error that wraps ErrNotCanonical if b is not the canonical encoding of
// a value. It does not allocate memory, because it runs for every pin.
func Check(b []byte) error {
	s := scanner{b: b}
	if err := s.value(0); err != nil {
		return err
	}
	if len(s.b) > 0 {
		return fmt.Errorf("%w: %d bytes after the value", ErrNotCanonical, len(s.b))
	}
	return nil
}

// scanner reads encoded values one after the other. Its field b contains the rest.
type scanner struct{ b []byte }

// head reads the first bytes of a value. They contain its major type and a number, such
// as an integer's value or the length of a text.
func (s *scanner) head() (major byte, arg uint64, err error) {
	if len(s.b) == 0 {
		return 0, 0, fmt.Errorf("%w: unexpected end", ErrNotCanonical)
	}
	major, info := s.b[0]>>5, s.b[0]&31
	s.b = s.b[1:]
	if info < 24 {
		return major, uint64(info), nil
	}

	size := 0
	least := uint64(0)
	switch info {
	case 24:
		size = 1
		least = 24
	case 25:
		size = 2
		least = 1 << 8
	case 26:
		size = 4
		least = 1 << 16
	case 27:
		size = 8
		least = 1 << 32
	default:
		return 0, 0, fmt.Errorf("%w: indefinite length", ErrNotCanonical)
	}

	if len(s.b) < size {
		return 0, 0, fmt.Errorf("%w: unexpected end", ErrNotCanonical)
	}
	var wide [8]byte
	copy(wide[8-size:], s.b[:size])
	s.b = s.b[size:]
	if arg = binary.BigEndian.Uint64(wide[:]); arg < least {
		return 0, 0, fmt.Errorf("%w: %d encoded in %d bytes", ErrNotCanonical, arg, size)
	}
	return major, arg, nil
}

func (s *scanner) take(n uint64) ([]byte, error) {
	if n > uint64(len(s.b)) {
		return nil, fmt.Errorf("%w: unexpected end", ErrNotCanonical)
	}
	out := s.b[:n]
	s.b = s.b[n:]
	return out, nil
}

// value reads one value, which is nested in the given number of arrays and maps.
func (s *scanner) value(depth int) error {
	first := byte(0)
	if len(s.b) > 0 {
		first = s.b[0]
	}

	major, arg, err := s.head()
	if err != nil {
		return err
	}

	switch major {
	case majorUint:
	case majorInt:
		if arg > 1<<63-1 {
			return fmt.Errorf("%w: negative integer of more than 64 bits", ErrNotCanonical)
		}
	case majorBytes:
		_, err = s.take(arg)
	case majorText:
		_, err = s.text(arg)
	case majorArray:
		err = s.array(arg, depth+1)
	case majorMap:
		err = s.pairs(arg, depth+1)
	case majorTag:
		err = fmt.Errorf("%w: tag %d", ErrNotCanonical, arg)
	default:
		if first != simpleNull && first != simpleFalse && first != simpleTrue {
			err = fmt.Errorf("%w: float or simple value %#x", ErrNotCanonical, first)
		}
	}
	return err
}

func (s *scanner) text(n uint64) ([]byte, error) {
	b, err := s.take(n)
	if err == nil && !utf8.Valid(b) {
		err = fmt.Errorf("%w: invalid UTF-8", ErrNotCanonical)
	}
	return b, err
}

func (s *scanner) array(n uint64, depth int) error {
	if depth > maxNested || n > maxArray {
		return fmt.Errorf("%w: array of %d values at depth %d", ErrNotCanonical, n, depth)
	}
	for range n {
		if err := s.value(depth); err != nil {
			return err
		}
	}
	return nil
}

func (s *scanner) pairs(n uint64, depth int) error {
	if depth > maxNested || n > maxPairs {
		return fmt.Errorf("%w: map of %d pairs at depth %d", ErrNotCanonical, n, depth)
	}
	var last []byte
	for i := range n {
		key, err := s.key()
		if err != nil {
			return err
		}
		if i > 0 && !keyLess(last, key) {
			return fmt.Errorf("%w: key %.40q after %.40q", ErrNotCanonical, key, last)
		}
		last = key
		if err := s.value(depth); err != nil {
			return err
		}
	}
	return nil
}

func (s *scanner) key() ([]byte, error) {
	major, n, err := s.head()
	if err == nil && major != majorText {
		err = fmt.Errorf("%w: map key that is not a string", ErrNotCanonical)
	}
	if err != nil {
		return nil, err
	}
	return s.text(n)
}

func keyLess(a, b []byte) bool {
	if len(a) != len(b) {
		return len(a) < len(b)
	}
	return string(a) < string(b)
}

// Uint decodes an unsigned integer. It returns false if the encoding is not canonical.
func Uint(b []byte) (uint64, bool) {
	s := scanner{b: b}
	major, n, err := s.head()
	return n, err == nil && major == majorUint && len(s.b) == 0
}
