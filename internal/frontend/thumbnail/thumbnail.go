// Package thumbnail makes small, upright copies of pictures that anybody may have written.
//
// It reads JPEG, PNG, GIF, WebP, BMP and TIFF. It works out from the header how much memory a
// picture needs, and refuses it before that memory is allocated. All pictures that are decoded at
// the same time share one budget. Thumbnails are kept in memory only.
package thumbnail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"image"
	_ "image/gif"
	"image/jpeg"
	_ "image/png"
	"io"
	"math"
	"runtime"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"
	_ "golang.org/x/image/bmp"
	_ "golang.org/x/image/webp"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
)

// Side is the width and height of a thumbnail in pixels. Smaller pictures are not enlarged.
const Side = 320

// largeSide is the largest width and height of a result of Large, in pixels.
const largeSide = 2560

const (
	maxMemory  = 192 << 20 // bytes for all pictures that are decoded at the same time
	maxFile    = 256 << 20 // size of the largest file, in bytes
	maxScans   = 100       // each scan of a progressive JPEG passes over all pixels; usual files have 10
	entryBytes = 200       // memory that an entry of the cache needs besides its data

	// A picture may need freeMemory bytes, and maxGrowth more for each byte of its file. Only a
	// file that was built to do harm grows more.
	freeMemory = 48 << 20
	maxGrowth  = 100
)

// ErrUnusable means that a file is broken, too large, or no picture in a known format.
var ErrUnusable = errors.New("not a usable picture")

var (
	errTooLarge = fmt.Errorf("%w: it is too large", ErrUnusable)
	errTIFF     = errors.New("a TIFF file cannot be read from its beginning to its end")
)

// Maker makes and caches thumbnails. It is safe for concurrent use.
type Maker struct {
	workers, memory *semaphore.Weighted
	work            *rate.Limiter // in bytes; nil if there is no limit

	mu          sync.Mutex
	cache       *simplelru.LRU[string, []byte] // nil stands for an unusable file
	used, limit int                            // size of the cache in bytes
}

// NewMaker returns a Maker whose cache holds at most the given number of bytes.
func NewMaker(cacheBytes int) *Maker {
	m := &Maker{limit: cacheBytes, memory: semaphore.NewWeighted(maxMemory), workers: semaphore.NewWeighted(int64(min(runtime.GOMAXPROCS(0), 4)))}
	m.cache, _ = simplelru.NewLRU(math.MaxInt, func(_ string, data []byte) { m.used -= len(data) + entryBytes }) // fails only for a size below 1
	return m
}

// A limited Maker counts the memory and the file size of each picture as its work.
const (
	workRate  = 32 << 20 // bytes per second; a photo from a phone has about 20 MiB
	workBurst = 1 << 30
	leastWork = 1 << 20 // the cost of scaling and encoding even a small picture
)

// NewLimitedMaker is like NewMaker, for pictures that strangers ask for. The Maker decodes one
// picture at a time, and pauses when it has decoded many.
func NewLimitedMaker(cacheBytes int) *Maker {
	m := NewMaker(cacheBytes)
	m.workers = semaphore.NewWeighted(1)
	m.work = rate.NewLimiter(workRate, workBurst)
	return m
}

// File is a file from which a thumbnail is made.
type File struct {
	Key  string // the same for files with the same content, and only for those
	Size uint64 // in bytes
	Open func(offset int64) (io.ReadCloser, error)
}

// Get returns the middle of a picture as a square JPEG. The caller must not change it. An error
// other than ErrUnusable comes from ctx or from reading the file, so another call may succeed.
func (m *Maker) Get(ctx context.Context, f File) ([]byte, error) {
	data, known := m.cached(f.Key)
	if !known {
		if err := m.workers.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer m.workers.Release(1)
		data, known = m.cached(f.Key)
	}
	if !known {
		var err error
		if data, err = m.make(ctx, f, thumbnailForm); err != nil && !errors.Is(err, ErrUnusable) {
			return nil, err
		}
		m.remember(f.Key, data)
	}
	if data == nil {
		return nil, ErrUnusable
	}
	return data, nil
}

// Large returns a whole picture as a JPEG that fills a screen, for formats that browsers cannot show.
// The result is not cached. The errors are those of Get.
func (m *Maker) Large(ctx context.Context, f File) ([]byte, error) {
	if err := m.workers.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer m.workers.Release(1)
	return m.make(ctx, f, largeForm)
}

func (m *Maker) cached(key string) ([]byte, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cache.Get(key)
}

func (m *Maker) remember(key string, data []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cache.Remove(key)
	m.cache.Add(key, data)
	for m.used += len(data) + entryBytes; m.used > m.limit; {
		m.cache.RemoveOldest()
	}
}

// form is a kind of copy of a picture.
type form struct {
	scale  func(image.Image) *image.RGBA
	memory func(image.Config) int64 // bytes for the scaled copies, if they are large
}

var (
	thumbnailForm = form{shrink, func(image.Config) int64 { return 0 }}
	largeForm     = form{reduce, reducedMemory}
)

// encoded is a picture of which only the header has been read.
type encoded struct {
	image.Config
	orientation int   // as in EXIF, or 0
	memory      int64 // number of bytes that decode needs at most
	decode      func() (image.Image, error)
}

func (m *Maker) make(ctx context.Context, f File, to form) (_ []byte, err error) {
	if f.Size > maxFile {
		return nil, errTooLarge
	}
	defer func() {
		if p := recover(); p != nil { // a fault in a decoder
			err = fmt.Errorf("%w: %v", ErrUnusable, p)
		}
	}()

	file, err := f.Open(0)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	e, err := openStream(&source{ctx: ctx, r: io.LimitReader(file, maxFile)}, f.Size)
	if err == errTIFF {
		pieces := newPieceReader(ctx, f)
		defer pieces.close()
		e, err = openTIFF(pieces)
	}
	if err != nil {
		return nil, err
	}

	memory := e.memory + to.memory(e.Config)
	if memory > maxMemory || e.memory > freeMemory+maxGrowth*int64(f.Size) {
		return nil, errTooLarge
	}
	if m.work != nil {
		if err := m.work.WaitN(ctx, int(max(leastWork, memory+int64(f.Size)))); err != nil {
			return nil, err
		}
	}
	if err := m.memory.Acquire(ctx, memory); err != nil {
		return nil, err
	}
	defer m.memory.Release(memory)

	picture, err := e.decode()
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	err = jpeg.Encode(&out, upright(to.scale(picture), e.orientation), &jpeg.Options{Quality: 80})
	return bytes.Clone(out.Bytes()), err
}

// openStream reads the header of a file that is decoded from its beginning to its end.
func openStream(in *source, size uint64) (encoded, error) {
	h, err := readHeader(in)
	if err != nil {
		return encoded{}, err
	}

	whole := io.MultiReader(bytes.NewReader(h.raw), in)
	if h.format == "jpeg" {
		whole = withEnd(&scanLimit{r: whole, skip: len(h.raw)}, size)
	}

	decode := func() (image.Image, error) {
		picture, _, err := image.Decode(whole)
		if err != nil {
			return nil, in.explain(err)
		}
		return picture, nil
	}
	return encoded{h.Config, h.orientation, h.memory(), decode}, nil
}

// withEnd completes a JPEG file that lacks its end mark, or its last rows. Browsers show such files,
// but the decoder does not. It never reads the addition of a complete file.
func withEnd(file io.Reader, size uint64) io.Reader {
	return io.MultiReader(file, io.LimitReader(zeros{}, int64(size)), bytes.NewReader([]byte{0xff, endOfImage}))
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// source remembers whether reading has failed, because decoders do not tell that from a broken file.
type source struct {
	ctx context.Context
	r   io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	if s.err = errors.Join(s.err, s.ctx.Err()); s.err != nil {
		return 0, s.err
	}
	n, err := s.r.Read(p)
	if err != io.EOF {
		s.err = err
	}
	return n, err
}

// explain returns the cause of a decoder's error.
func (s *source) explain(err error) error {
	if s.err != nil {
		return s.err
	}
	return fmt.Errorf("%w: %v", ErrUnusable, err)
}

// scanLimit fails after maxScans scans of a JPEG file.
type scanLimit struct {
	r     io.Reader
	skip  int // number of bytes at the beginning that do not count
	scans int
	last  byte
}

func (s *scanLimit) Read(p []byte) (int, error) {
	n, err := s.r.Read(p)
	skipped := min(n, s.skip)
	s.skip -= skipped
	for _, b := range p[skipped:n] {
		if s.last == 0xff && b == startOfScan {
			s.scans++
		}
		s.last = b
	}

	if s.scans > maxScans {
		return 0, errors.New("too many scans")
	}
	return n, err
}
