package guard

import (
	"bytes"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/internal/text/keyline"
)

// The sizes of a file that can be a key, in bytes.
const (
	minKeyFile = 60
	MaxKeyFile = 64 << 10
)

// MayBeKey reports whether a file of some size is worth giving to HasKey.
func MayBeKey(size uint64) bool { return size >= minKeyFile && size <= MaxKeyFile }

// keyMarks has both halves of each prefix, so that one of them survives a typing error. rest is the length of what follows in the prefix.
var keyMarks = []struct {
	text string
	rest int
}{
	{"AGESECRE", len("TKEYPQ1")},
	{"TKEYPQ", len("1")},
	{"PINFOLDKEY1", 0},
	{"KEY1CAES", 0}, // the encoding of each Ed25519 key begins in the same way
}

// classicAgeKey begins a key of age that pinfold does not use.
const classicAgeKey = "AGESECRETKEY1"

// HasKey reports whether a file has a sheet or a saved key, in any encoding, case and grouping, also with a typing error.
func HasKey(file []byte) bool {
	if hasLine, afterPrefix := keyline.Search(file); hasLine || slices.ContainsFunc(afterPrefix, isRandom) {
		return true
	}

	text := compact(file)
	for _, mark := range keyMarks {
		for rest := text; ; rest = rest[1:] {
			at := bytes.Index(rest, []byte(mark.text))
			if at < 0 {
				break
			}

			rest = rest[at:]
			if bytes.HasPrefix(rest, []byte(classicAgeKey)) {
				continue
			}
			if isRandom(rest[min(len(mark.text)+mark.rest, len(rest)):]) {
				return true
			}
		}
	}
	return false
}

// punctuation stands for each character that ends a key.
const punctuation = '.'

// compacted maps each byte to what compact keeps of it. Without the bytes beyond ASCII and the zeros, UTF-16 is like
// UTF-8, and all kinds of dashes and spaces are alike.
var compacted = func() (table [256]byte) {
	for b := byte('!'); b <= '~'; b++ {
		switch upper := strings.ToUpper(string(b))[0]; {
		case upper >= 'A' && upper <= 'Z', b >= '0' && b <= '9':
			table[b] = upper
		case !strings.ContainsRune("-_#>+/=", rune(b)):
			table[b] = punctuation
		}
	}
	return table
}()

func compact(file []byte) []byte {
	text := make([]byte, len(file))
	n := 0
	for _, b := range file {
		text[n] = compacted[b]
		if text[n] != 0 {
			n++
		}
	}
	return text[:n]
}

// isRandom reports whether a text begins like the characters of a key. A manual has the same prefixes, but words follow
// there. Over a third of a key's characters are digits and rare letters, and a fiftieth of those in prose.
func isRandom(text []byte) bool {
	const minLength, maxLength, minRare, maxStray = 48, 86, 10, 2

	var length, rare, stray int
	for _, b := range text[:min(len(text), maxLength)] {
		if b == punctuation {
			stray++
		}
		if stray > maxStray {
			break
		}

		length++
		if strings.IndexByte("0123456789JKQVXZ", b) >= 0 {
			rare++
		}
	}
	return length >= minLength && rare >= minRare
}
