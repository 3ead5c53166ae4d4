package packs

import (
	"io"
	"iter"
	"slices"

	"github.com/multiformats/go-multihash"

	"github.com/pinfold/pinfold/pinset"
)

const (
	sectorSize = 4096
	scanStep   = 1 << 20 // bytes that a scan reads at once

	// A block can be full of heads that claim long sections. So a search may hash only searchCredit bytes
	// in vain, and creditPerByte more for each byte that it passes.
	searchCredit  = 4 * maxBlock
	creditPerByte = 64
)

// scanner finds the intact sections of a pack without an index.
type scanner struct {
	file io.ReaderAt
	size int64

	window   []byte
	start    int64 // offset of the window
	hasHoles bool  // whether a read has failed
	hashed   int64 // bytes of all sections that were tried
}

// sections yields the intact sections from an offset on. It trusts a length only if the hash matches, and
// otherwise searches byte by byte. So it finds the sections of a stored CAR file only inside a damaged block.
func (sc *scanner) sections(from int64) iter.Seq2[multihash.Multihash, section] {
	return func(yield func(multihash.Multihash, section) bool) {
		credit := int64(searchCredit)
		expected := from // where the last head that was not searched for says that the next one is
		for at := from; at < sc.size; {
			s, hash, ok := parseHead(sc.read(at, maxHead), at)
			if ok && s.end() <= sc.size && (at == expected || s.length() <= credit) {
				data := sc.read(at, s.length())[s.head:]
				sc.hashed += s.length()
				if pinset.MatchesHash(hash, data) {
					s.isLeaf = hasOnlyData(data)
					if !yield(hash, s) {
						return
					}
					at, expected = s.end(), s.end()
					continue
				}

				if at == expected {
					expected = s.end()
				} else {
					credit -= s.length()
				}
			}

			at++
			credit += creditPerByte
		}
	}
}

// read returns n bytes, or fewer at the end of the file. The offset must not be less than in the last call.
func (sc *scanner) read(at, n int64) []byte {
	sc.window = sc.window[min(at-sc.start, int64(len(sc.window))):]
	sc.start = at
	n = min(n, sc.size-at)

	if have := int64(len(sc.window)); have < n {
		want := min(max(n, have+scanStep), sc.size-at)
		sc.window = slices.Grow(sc.window, int(want-have))[:want]
		sc.fill(sc.window[have:], at+have)
	}
	return sc.window[:n]
}

// fill reads bytes, with zeros in place of the sectors that cannot be read.
func (sc *scanner) fill(to []byte, at int64) {
	if n, _ := sc.file.ReadAt(to, at); n == len(to) {
		return
	}

	for len(to) > 0 {
		sector := to[:min(int64(len(to)), sectorSize-at%sectorSize)]
		if n, _ := sc.file.ReadAt(sector, at); n < len(sector) {
			clear(sector)
			sc.hasHoles = true
		}
		to = to[len(sector):]
		at += int64(len(sector))
	}
}
