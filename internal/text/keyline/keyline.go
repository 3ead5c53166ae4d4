// Package keyline writes a member's key as a line that a person can copy by hand, and finds it in what she has typed.
// docs/protocol.md has the format.
//
// A typed line can be in any case, in other groups, on several rows, and can have letters for digits.
package keyline

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"iter"
	"slices"
	"strings"
)

// Prefix begins a line.
const Prefix = "PINFOLD-KEY-2"

// Alphabet is that of Bech32, which the keys of age use, too.
const Alphabet = "QPZRY9X8GF2TVDW0S3JN54KHCE6MUA7L"

// GroupSize is the number of characters between two spaces.
const GroupSize = 6

const (
	seedSize = 32
	length   = 60 // of a line after its prefix; the last 44 bits are the checksum
)

var encoding = base32.NewEncoding(Alphabet).WithPadding(base32.NoPadding)

// Body returns the characters that follow the prefix in the line of an Ed25519 seed.
func Body(seed []byte) string {
	sum := sha256.Sum256(slices.Concat([]byte(Prefix), seed))
	return encoding.EncodeToString(slices.Concat(seed, sum[:6]))[:length]
}

// seedOf is the inverse of Body. It returns nil for a wrong checksum.
func seedOf(body []byte) []byte {
	raw, err := encoding.AppendDecode(nil, body[:min(len(body), 56)]) // whole groups of base32
	if err != nil || len(raw) < seedSize || Body(raw[:seedSize]) != string(body) {
		return nil
	}
	return raw[:seedSize]
}

// InGroups returns a line as it is printed.
func InGroups(prefix, body string) string {
	words := [][]byte{[]byte(prefix)}
	return string(bytes.Join(slices.AppendSeq(words, slices.Chunk([]byte(body), GroupSize)), []byte(" ")))
}

// punctuation stands for each character that cannot be part of a line, and does not separate its groups.
const punctuation = '.'

// normalized maps each byte to what Normalize keeps of it. Without the bytes beyond ASCII and the zeros, UTF-16 is like
// UTF-8, and all kinds of dashes and spaces are alike.
var normalized = func() (table [256]byte) {
	lookalikes := strings.NewReplacer("O", "0", "B", "8", "I", "L", "1", "L") // the alphabet lacks the first of each pair
	for b := byte('!'); b <= '~'; b++ {
		switch char := lookalikes.Replace(strings.ToUpper(string(b))); {
		case strings.Contains(Alphabet, char):
			table[b] = char[0]
		case !strings.Contains("-_#>", char):
			table[b] = punctuation
		}
	}
	return table
}()

// Normalize returns a typed text in the characters of Alphabet, and without what separates groups.
func Normalize(text string) []byte {
	chars, _ := split([]byte(text))
	return chars
}

// split is Normalize, and also says which characters begin a word.
func split(text []byte) (chars []byte, beginsWord []bool) {
	chars, beginsWord = make([]byte, len(text)), make([]bool, len(text)+1)
	beginsWord[0] = true

	n := 0
	for _, b := range text {
		chars[n] = normalized[b]
		endsWord := chars[n] == 0 || chars[n] == punctuation
		if chars[n] != 0 {
			n++
		}
		beginsWord[n] = endsWord
	}
	return chars[:n], beginsWord
}

// After returns what follows each occurrence of a prefix in a typed text, normalized.
func After(prefix, text string) [][]byte { return after(prefix, Normalize(text)) }

func after(prefix string, chars []byte) [][]byte {
	rests := bytes.Split(chars, Normalize(prefix))[1:]
	for i, rest := range rests {
		rests[i] = bytes.TrimLeft(rest, string(punctuation))
	}
	return rests
}

// rarity is 1 for the half of the alphabet that prose hardly uses. Punctuation outweighs a whole line.
var rarity = func() (table [256]int) {
	for _, b := range []byte("023456789JKQVXZ") {
		table[b] = 1
	}
	table[punctuation] = length
	return table
}()

// One line in a hundred million has a rarity outside these limits, and so has nearly all other text.
const minRarity, maxRarity = 8, 50

// exact yields the seed of each line without an error, whether it has its prefix or not. It takes the results of split.
func exact(chars []byte, beginsWord []bool) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		groups := onlyGroups(chars, beginsWord)
		if search(chars, func(start int) bool { return beginsWord[start] }, yield) {
			search(groups, func(start int) bool { return start%GroupSize == 0 }, yield)
		}
	}
}

// onlyGroups leaves out the words that cannot be a group, such as numbers and markup between the groups.
func onlyGroups(chars []byte, beginsWord []bool) (groups []byte) {
	start := 0
	for end := 1; end <= len(chars); end++ {
		if end < len(chars) && !beginsWord[end] {
			continue
		}
		if word := bytes.TrimSuffix(chars[start:end], []byte{punctuation}); len(word) == GroupSize {
			groups = append(groups, word...)
		}
		start = end
	}
	return groups
}

// search yields the seeds of the lines that begin where they may. It returns false if yield does.
func search(chars []byte, mayBegin func(start int) bool, yield func([]byte) bool) bool {
	rare := 0
	for end, char := range chars {
		rare += rarity[char]
		start := end + 1 - length
		if start < 0 {
			continue
		}

		looksRandom := rare >= minRarity && rare <= maxRarity
		if looksRandom && mayBegin(start) {
			if seed := seedOf(chars[start : end+1]); seed != nil && !yield(seed) {
				return false
			}
		}
		rare -= rarity[chars[start]]
	}
	return true
}

// Search reports whether a file has a line without an error. Otherwise, it returns After for Prefix. It mends nothing,
// and so is quick.
func Search(file []byte) (hasLine bool, afterPrefix [][]byte) {
	chars, beginsWord := split(file)
	for range exact(chars, beginsWord) {
		return true, nil
	}
	return false, after(Prefix, chars)
}

// Found is the result of Find.
type Found struct {
	Seeds  [][]byte // each one once
	Mended [][]byte // those of them that had one wrong character
	Bad    int      // number of lines with more errors
}

// Find returns the lines in a typed text. A line with more errors gives a wrong seed by a chance of less than one in a hundred million.
func Find(text string) (f Found) {
	add := func(seed []byte) (isNew bool) {
		isNew = !slices.ContainsFunc(f.Seeds, func(known []byte) bool { return bytes.Equal(known, seed) })
		if isNew {
			f.Seeds = append(f.Seeds, seed)
		}
		return isNew
	}

	for seed := range exact(split([]byte(text))) {
		add(seed)
	}

	lines := After(Prefix, text)
	for _, rest := range lines {
		switch seed, isMended := Mend(rest, length, seedOf); {
		case seed == nil:
			f.Bad++
		case add(seed) && isMended:
			f.Mended = append(f.Mended, seed)
		}
	}
	f.Bad = min(f.Bad, max(0, len(lines)-len(f.Seeds))) // a line with commas is found only by its groups
	return f
}

// Mend returns what parse makes of the first n characters of a normalized text. If that is nil, it tries each text that
// differs by one wrong, missing or extra character, or only by digits in place of S, Z and G.
func Mend(text []byte, n int, parse func([]byte) []byte) (result []byte, isMended bool) {
	try := func(parts ...[]byte) bool {
		if all := slices.Concat(parts...); len(all) >= n {
			result = parse(all[:n])
		}
		return result != nil
	}

	text = text[:min(len(text), n+1)]
	if try(text) {
		return result, false
	}
	for i := range min(len(text)+1, n) {
		before, rest := text[:i], text[min(i+1, len(text)):]
		if try(before, rest) {
			return result, true
		}
		for char := range slices.Chunk([]byte(Alphabet), 1) {
			if try(before, char, rest) || try(before, char, text[i:]) {
				return result, true
			}
		}
	}
	for other := range withDigits(text) {
		if try(other) {
			return result, true
		}
	}
	return nil, false
}

// withDigits yields a text with each choice of digits for the letters that look like one. The alphabet has both.
func withDigits(text []byte) iter.Seq[[]byte] {
	const letters, digits, maxChoices = "SZG", "526", 16

	var at []int
	for i, char := range text {
		if strings.IndexByte(letters, char) >= 0 {
			at = append(at, i)
		}
	}
	at = at[:min(len(at), maxChoices)]

	return func(yield func([]byte) bool) {
		for choice := 1; choice < 1<<len(at); choice++ {
			other := slices.Clone(text)
			for bit, i := range at {
				if choice>>bit&1 == 1 {
					other[i] = digits[strings.IndexByte(letters, text[i])]
				}
			}
			if !yield(other) {
				return
			}
		}
	}
}
