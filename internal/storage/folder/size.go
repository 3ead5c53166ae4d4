package folder

import (
	"bytes"
	"hash/crc32"
	"os"
	"syscall"
)

// LargeFile is the size in bytes from which a file or folder can matter for the members' space.
const LargeFile = 1 << 20

const (
	chunkSize   = 256 << 10 // of the default chunker
	sampleEvery = 16 << 20  // bytes of a file for each sample
	maxSamples  = 128       // of one file
)

// extent is a range of bytes in a file.
type extent struct{ start, size int64 }

// fingerprint tells large files apart without reading all of them.
type fingerprint struct {
	size, data int64  // with and without the holes
	sum        uint32 // of the samples
}

// Size estimates how many bytes the files take when they are stored. Files that are probably equal,
// as hard links are, count once. Holes and long runs of zeros do not count, because their blocks
// are equal. Size reads a few small samples of large files.
func (t *Tree) Size() (total uint64) {
	var large []*entry
	sizes := map[int64]int{}
	for e := range t.all() {
		switch {
		case !e.isFile() || e.err != nil:
		case e.info.Size() < LargeFile:
			total += uint64(e.info.Size())
		default:
			large = append(large, e)
			sizes[e.info.Size()]++
		}
	}

	seen := map[fingerprint]bool{}
	for _, e := range large {
		size, id := estimate(t.onDisk(e.path), e.info.Size(), sizes[e.info.Size()] > 1)
		if !seen[id] {
			total += uint64(size)
		}
		seen[id] = id != fingerprint{}
	}
	return total
}

// estimate returns how many bytes of a file are not in long runs of zeros. The fingerprint is zero
// if the file cannot be read.
func estimate(path string, size int64, mayRepeat bool) (int64, fingerprint) {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return size, fingerprint{} // the import reports the error
	}
	defer f.Close()

	id := fingerprint{size: size}
	extents := extentsOf(f, size)
	for _, x := range extents {
		id.data += x.size
	}

	samples := min(id.data/sampleEvery, maxSamples)
	if mayRepeat {
		samples = max(samples, 1)
	}

	stored := id.data
	piece := make([]byte, 4096)
	for i := range samples {
		step := id.data / samples
		at := offsetIn(extents, i*step+step/2)
		n, _ := f.ReadAt(piece, at) // the import reports errors
		id.sum = crc32.Update(id.sum, crc32.IEEETable, piece[:n])
		if isZero(piece[:n]) && isZeroChunk(f, at) {
			stored -= step
		}
	}
	return stored, id
}

// offsetIn returns where the nth byte of the extents is in their file.
func offsetIn(extents []extent, n int64) int64 {
	for _, x := range extents {
		if n < x.size {
			return x.start + n
		}
		n -= x.size
	}
	return 0
}

func isZeroChunk(f *os.File, at int64) bool {
	chunk := make([]byte, chunkSize)
	_, err := f.ReadAt(chunk, at-at%chunkSize)
	return err == nil && isZero(chunk)
}

func isZero(data []byte) bool { return bytes.Count(data, []byte{0}) == len(data) }
