package thumbnail

import (
	"bytes"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"image"
	"image/color"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// marked returns a white picture with a black square at the top left of its middle, and a red one
// at the top right.
func marked() *image.RGBA {
	p := image.NewRGBA(image.Rect(0, 0, 96, 64))
	for y := range 64 {
		for x := range 96 {
			p.Set(x, y, color.White)
			if y < 32 {
				p.Set(x, y, color.RGBA{R: uint8(x / 48 * 255), A: 255})
			}
		}
	}
	return p
}

func jpegFile() []byte {
	var out bytes.Buffer
	_ = jpeg.Encode(&out, marked(), nil)
	return out.Bytes()
}

func withOrientation(order binary.AppendByteOrder, orientation uint16) []byte {
	tiff := order.AppendUint32(order.AppendUint16([]byte(map[string]string{"BigEndian": "MM", "LittleEndian": "II"}[order.String()]), 42), 8)
	tiff = order.AppendUint32(order.AppendUint16(order.AppendUint16(order.AppendUint16(tiff, 1), 0x0112), 3), 1)
	tiff = append(order.AppendUint16(tiff, orientation), 0, 0)
	return slices.Insert(jpegFile(), 2, slices.Concat([]byte{0xff, exifSegment, 0, byte(8 + len(tiff))}, []byte("Exif\x00\x00"), tiff)...)
}

func fileOf(data []byte) File {
	return File{Key: string(data), Size: uint64(len(data)), Open: func(offset int64) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(data[offset:])), nil
	}}
}

func TestThumbnailsAreUpright(t *testing.T) {
	// The corners from the top left to the bottom right: black, red or white.
	for orientation, want := range []string{"brww", "brww", "rbww", "wwrb", "wwbr", "bwrw", "wbwr", "wrwb", "rwbw", "brww"} {
		for _, order := range []binary.AppendByteOrder{binary.BigEndian, binary.LittleEndian} {
			data, err := NewMaker(1<<20).Get(t.Context(), fileOf(withOrientation(order, uint16(orientation))))
			if err != nil {
				t.Fatal(err)
			}

			p, _ := jpeg.Decode(bytes.NewReader(data))
			got := ""
			for corner := range 4 {
				r, g, _, _ := p.At(16+corner%2*32, 16+corner/2*32).RGBA()
				got += string("brw"[r>>15+g>>15])
			}

			if got != want {
				t.Errorf("orientation %d, %v: %s, want %s", orientation, order, got, want)
			}
		}
	}
}

// withChunk returns a PNG file with a further chunk behind its header.
func withChunk(file []byte, kind string, data []byte) []byte {
	const headerEnd = 33
	chunk := slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(len(data))), []byte(kind), data)
	return slices.Insert(file, headerEnd, binary.BigEndian.AppendUint32(chunk, crc32.ChecksumIEEE(chunk[4:]))...)
}

func TestTurnedPNGIsUpright(t *testing.T) {
	var file bytes.Buffer
	_ = png.Encode(&file, marked())
	upsideDown := []byte("MM\x00*\x00\x00\x00\x08\x00\x01\x01\x12\x00\x03\x00\x00\x00\x01\x00\x03\x00\x00")
	turned := withChunk(withChunk(file.Bytes(), "eXIf", upsideDown), "teXt", make([]byte, 10_000))

	data, err := NewMaker(1<<20).Get(t.Context(), fileOf(turned))
	if p := decoded(t, data, err); !isWhite(p, 16, 16) || isWhite(p, 48, 48) {
		t.Error("the thumbnail is not turned")
	}
}

// A page with little text has very many pixels for the size of its file.
func TestBlackAndWhiteScansGetThumbnails(t *testing.T) {
	page := image.NewPaletted(image.Rect(0, 0, 3400, 4400), color.Palette{color.White, color.Black})
	var asPNG, strip bytes.Buffer
	_ = (&png.Encoder{CompressionLevel: png.BestSpeed}).Encode(&asPNG, page)

	packer := zlib.NewWriter(&strip)
	_, _ = packer.Write(make([]byte, 2480/8*3508))
	_ = packer.Close()
	asTIFF := scan{width: 2480, height: 3508, bits: 1, compression: deflated, pixels: strip.Bytes()}.file()

	for format, file := range map[string][]byte{"PNG": asPNG.Bytes(), "TIFF": asTIFF} {
		if _, err := NewMaker(1<<20).Get(t.Context(), fileOf(file)); err != nil {
			t.Errorf("thumbnail of a %s: %v", format, err)
		}
	}
}

// greyPNG returns the beginning of a file with one byte for each pixel.
func greyPNG(side uint32) []byte {
	data := pngOfSize(side)
	data[25] = 0
	binary.BigEndian.PutUint32(data[29:], crc32.ChecksumIEEE(data[12:29]))
	return data
}

func TestJPEGWithoutItsEnd(t *testing.T) {
	for name, data := range map[string][]byte{"baseline": jpegFile(), "progressive": jpegWithScans(3)} {
		for _, missing := range []int{1, 2, 3} {
			if _, err := NewMaker(1<<20).Get(t.Context(), fileOf(data[:len(data)-missing])); err != nil {
				t.Errorf("%s, without %d bytes: %v", name, missing, err)
			}
		}
	}
}

func TestOnlyHugePicturesAreKeptFromBrowsers(t *testing.T) {
	for name, data := range map[string][]byte{
		"AVIF":            []byte("\x00\x00\x00\x1cftypavif"),
		"BMP of OS/2":     []byte("BM\x1e\x00\x00\x00\x00\x00\x00\x00\x1a\x00\x00\x00\x0c\x00\x00\x00\x01\x00\x01\x00\x01\x00\x18\x00\x00\x00\xff\x00"),
		"arithmetic JPEG": jpegOfSize(0xc9, 64),
		"huge":            jpegOfSize(baselineFrame, 50_000),
	} {
		if got := IsTooLarge(t.Context(), bytes.NewReader(data)); got != (name == "huge") {
			t.Errorf("%s is too large: %t", name, got)
		}
	}
}

func jpegOfSize(marker byte, side uint16) []byte {
	data := jpegFile()
	at := bytes.Index(data, []byte{0xff, baselineFrame})
	data[at+1] = marker
	binary.BigEndian.PutUint32(data[at+5:], uint32(side)<<16|uint32(side))
	return data
}

func pngOfSize(side uint32) []byte {
	var out bytes.Buffer
	_ = png.Encode(&out, marked())
	data := out.Bytes()
	binary.BigEndian.PutUint64(data[16:], uint64(side)<<32|uint64(side))
	binary.BigEndian.PutUint32(data[29:], crc32.ChecksumIEEE(data[12:29]))
	return data
}

// disguisedPNG returns the beginning of a file with 16 bits for each colour, whose first chunk is
// not the header.
func disguisedPNG(side uint32) []byte {
	data := pngOfSize(side)
	data[24] = 16
	binary.BigEndian.PutUint32(data[29:], crc32.ChecksumIEEE(data[12:29]))
	chunk := append([]byte("\x00\x00\x00\x10abCd"), make([]byte, 16)...)
	return slices.Insert(data, 8, binary.BigEndian.AppendUint32(chunk, crc32.ChecksumIEEE(chunk[4:]))...)
}

// jpegWithScans returns a valid progressive file with 8 × 8 grey pixels.
func jpegWithScans(n int) []byte {
	return slices.Concat(
		[]byte{0xff, 0xd8, 0xff, 0xdb, 0, 67, 0}, bytes.Repeat([]byte{1}, 64),
		[]byte{0xff, progressiveFrame, 0, 11, 8, 0, 8, 0, 8, 1, 1, 0x11, 0},
		[]byte{0xff, 0xc4, 0, 20, 0, 1}, make([]byte, 16),
		bytes.Repeat([]byte{0xff, startOfScan, 0, 8, 1, 1, 0, 0, 0, 0, 0x7f}, n), []byte{0xff, 0xd9})
}

func TestBadPicturesCostLittleMemory(t *testing.T) {
	var hugeGIF bytes.Buffer
	_ = gif.Encode(&hugeGIF, marked(), nil)
	binary.LittleEndian.PutUint32(hugeGIF.Bytes()[6:], 50_000<<16|50_000)
	if _, err := NewMaker(1<<20).Get(t.Context(), fileOf(jpegWithScans(10))); err != nil {
		t.Errorf("a usual progressive JPEG: %v", err)
	}

	for name, data := range map[string][]byte{
		"empty":                       nil,
		"text":                        bytes.Repeat([]byte("no picture "), 1<<20),
		"cut off":                     jpegFile()[:650],
		"huge JPEG":                   jpegOfSize(baselineFrame, 50_000),
		"huge PNG":                    pngOfSize(50_000),
		"huge GIF":                    hugeGIF.Bytes(),
		"small PNG with many pixels":  pngOfSize(6000),
		"grey PNG with transparency":  withChunk(greyPNG(6000), "tRNS", []byte{0, 0}),
		"deep PNG, disguised":         disguisedPNG(3000),
		"progressive JPEG":            jpegOfSize(progressiveFrame, 4000), // as a baseline JPEG, it would be decoded
		"progressive JPEG, disguised": slices.Insert(jpegOfSize(progressiveFrame, 4000), 2, 0xff, 0xff),
		"huge TIFF":                   scan{width: 50_000, height: 50_000}.file(),
		"small TIFF with many pixels": scan{width: 6000, height: 6000}.file(),
		"TIFF with one huge strip":    scan{width: 3000, height: 3000, compression: 8}.file(),
		"TIFF without tags":           []byte("II*\x00\xff\xff\xff\xff"),
		"too many scans":              jpegWithScans(5000),
	} {
		f := fileOf(data)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := NewMaker(1<<20).Get(t.Context(), f)
		runtime.ReadMemStats(&after)
		if used := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrUnusable) || used > 1<<20 {
			t.Errorf("%s: %v, after %d bytes were allocated", name, err, used)
		}
	}
}

func TestCacheKeepsTheLatestThumbnailsAndNoFailedReads(t *testing.T) {
	m := NewMaker(10_000)
	opened := 0
	lost := errors.New("the member is gone")
	get := func(key int, end error) error {
		_, err := m.Get(t.Context(), File{Key: fmt.Sprint(key), Open: func(int64) (io.ReadCloser, error) {
			opened++
			if end != nil {
				return io.NopCloser(io.MultiReader(bytes.NewReader(jpegFile()[:650]), iotest.ErrReader(end))), nil
			}
			return fileOf(jpegFile()).Open(0)
		}})
		return err
	}
	if err := get(0, lost); !errors.Is(err, lost) {
		t.Errorf("a failed read: %v", err)
	}

	for _, key := range []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 15, 14, 0} {
		if err := get(key, nil); err != nil || m.used > m.limit {
			t.Fatalf("%v, with %d bytes in the cache", err, m.used)
		}
	}

	if opened != 18 {
		t.Errorf("%d files were opened, want 18", opened)
	}
}

// stalled is a file of which only the header arrives, until end is closed.
type stalled struct {
	decoding *atomic.Int32
	end      chan struct{}
}

func (s stalled) Read([]byte) (int, error) {
	s.decoding.Add(1)
	<-s.end
	return 0, io.EOF
}

func TestLargePicturesAreDecodedOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMaker(1 << 20)
		rest := stalled{new(atomic.Int32), make(chan struct{})}
		header := pngOfSize(6000)[:41] // up to the pixels; the picture needs more than half of maxMemory
		for i := range 10 {
			go func() {
				_, _ = m.Get(t.Context(), File{Key: fmt.Sprint(i), Size: 20 << 20, Open: func(int64) (io.ReadCloser, error) {
					return io.NopCloser(io.MultiReader(bytes.NewReader(header), rest)), nil
				}})
			}()
		}

		synctest.Wait()
		if n := rest.decoding.Load(); n != 1 {
			t.Errorf("%d pictures are decoded at the same time", n)
		}
		close(rest.end)
	})
}

func FuzzHeader(f *testing.F) {
	f.Add(withOrientation(binary.BigEndian, 6))
	f.Add(pngOfSize(10))
	f.Fuzz(func(t *testing.T, data []byte) {
		if h, err := readHeader(&source{ctx: t.Context(), r: bytes.NewReader(data)}); err == nil && h.memory() <= 0 {
			t.Errorf("a picture needs %d bytes", h.memory())
		}
	})
}

func TestLimitedMakerPausesAfterManyPictures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewLimitedMaker(1 << 20)
		begin := time.Now()
		file := fileOf(jpegFile())
		file.Size = maxFile
		for range 8 {
			if _, err := m.Large(t.Context(), file); err != nil {
				t.Fatal(err)
			}
		}

		if _, err := m.Get(t.Context(), file); err != nil {
			t.Fatal(err)
		}
		paused := time.Since(begin)
		if want := (9*maxFile - workBurst) / workRate * time.Second; paused < want {
			t.Errorf("paused for %v, want %v", paused, want)
		}
		if _, err := m.Get(t.Context(), file); err != nil || time.Since(begin) > paused {
			t.Errorf("a cached thumbnail took %v: %v", time.Since(begin)-paused, err)
		}
	})
}
