package thumbnail

import (
	"compress/zlib"
	"encoding/binary"
	"errors"
	"fmt"
	"image"
	"image/color"
	"io"
	"math"
	"slices"
	"strings"

	"golang.org/x/image/tiff"
	"golang.org/x/image/tiff/lzw"
)

// Tags of TIFF, which EXIF uses too.
const (
	compressionTag  = 259
	stripOffsetsTag = 273
	orientationTag  = 274
	samplesTag      = 277
	stripRowsTag    = 278
	stripBytesTag   = 279
	planesTag       = 284
	tileWidthTag    = 322
	tileHeightTag   = 323
)

// Values of compressionTag, and types of entries.
const (
	uncompressed = 1
	faxGroup3    = 3
	faxGroup4    = 4
	lzwCoded     = 5
	deflated     = 8
	packBits     = 32773
	deflatedOld  = 32946

	byteType  = 1
	shortType = 3
	longType  = 4
)

const entrySize = 12

func isTIFF(beginning []byte) bool {
	return strings.HasPrefix(string(beginning), "II*\x00") || strings.HasPrefix(string(beginning), "MM\x00*")
}

// tiffFile is a TIFF file whose list of tags is in memory, where cutStrip can change it. Only the
// first page is used.
type tiffFile struct {
	io.ReaderAt
	order binary.ByteOrder

	entries   []byte // the list of tags
	entriesAt int64
	tables    []byte // what cutStrip has added behind the file, at tablesAt
}

const tablesAt = math.MaxInt32

// openTIFF reads the header of a TIFF file. It can be anywhere in the file, and is often at its end.
func openTIFF(in *pieceReader) (encoded, error) {
	t, err := readTags(in)
	if err != nil {
		return encoded{}, in.explain(err)
	}

	config, err := tiff.DecodeConfig(t.whole())
	if err != nil {
		return encoded{}, in.explain(err)
	}
	if err := checkSize(config); err != nil {
		return encoded{}, err
	}
	if t.value(planesTag) > 1 && t.value(samplesTag) > 1 { // the decoder would mix the colours up
		return encoded{}, fmt.Errorf("%w: each colour has its own plane", ErrUnusable)
	}
	if t.value(tileWidthTag) < 0 { // memory could not tell tiles from strips
		return encoded{}, fmt.Errorf("%w: the tiles have no single width", ErrUnusable)
	}

	t.cutStrip(config)
	decode := func() (image.Image, error) {
		picture, err := tiff.Decode(t.whole())
		if err != nil {
			return nil, in.explain(err)
		}
		return picture, nil
	}
	return encoded{config, int(t.value(orientationTag)), t.memory(config), decode}, nil
}

func readTags(in io.ReaderAt) (*tiffFile, error) {
	t := &tiffFile{ReaderAt: in, order: binary.BigEndian}
	var b [8]byte
	if _, err := in.ReadAt(b[:], 0); err != nil {
		return nil, err
	}
	if b[0] == 'I' {
		t.order = binary.LittleEndian
	}

	countAt := int64(t.order.Uint32(b[4:]))
	if _, err := in.ReadAt(b[:2], countAt); err != nil {
		return nil, err
	}

	t.entriesAt = countAt + 2
	t.entries = make([]byte, entrySize*int(t.order.Uint16(b[:])))
	_, err := in.ReadAt(t.entries, t.entriesAt)
	return t, err
}

func (t *tiffFile) whole() io.Reader { return io.NewSectionReader(t, 0, math.MaxUint32) }

func (t *tiffFile) ReadAt(p []byte, offset int64) (int, error) {
	if offset == t.entriesAt && len(p) == len(t.entries) {
		return copy(p, t.entries), nil
	}
	if at := offset - tablesAt; at >= 0 && at+int64(len(p)) <= int64(len(t.tables)) {
		return copy(p, t.tables[at:]), nil
	}
	return t.ReaderAt.ReadAt(p, offset)
}

// entry returns the entry of a tag, or nil.
func (t *tiffFile) entry(tag uint16) []byte {
	for rest := t.entries; len(rest) > 0; rest = rest[entrySize:] {
		if t.order.Uint16(rest) == tag {
			return rest[:entrySize]
		}
	}
	return nil
}

// value returns the number that a tag has. It returns 0 if the tag is missing, and -1 if it has
// anything but one number.
func (t *tiffFile) value(tag uint16) int64 {
	e := t.entry(tag)
	if e == nil {
		return 0
	}
	if t.order.Uint32(e[4:]) == 1 {
		switch t.order.Uint16(e[2:]) {
		case byteType:
			return int64(e[8])
		case shortType:
			return int64(t.order.Uint16(e[8:]))
		case longType:
			return int64(t.order.Uint32(e[8:]))
		}
	}
	return -1
}

func (t *tiffFile) set(tag uint16, count, value int64) {
	e := t.entry(tag)
	t.order.PutUint16(e[2:], longType)
	t.order.PutUint32(e[4:], uint32(count))
	t.order.PutUint32(e[8:], uint32(value))
}

// cutStrip declares each row as a strip if the picture is a single strip without compression.
// Many scanners write that, and the decoder would hold the whole strip in memory beside the picture.
func (t *tiffFile) cutStrip(c image.Config) {
	rows := int64(c.Height)
	start, size := t.value(stripOffsetsTag), t.value(stripBytesTag)
	isOneStrip := start > 0 && size > 0 && t.value(stripRowsTag) >= rows
	hasEqualRows := rows > 1 && rows <= math.MaxUint16 && size%rows == 0
	if !isOneStrip || !hasEqualRows || t.value(compressionTag) != uncompressed {
		return
	}

	t.tables = make([]byte, 8*rows)
	for row := range rows {
		t.order.PutUint32(t.tables[4*row:], uint32(start+row*(size/rows)))
		t.order.PutUint32(t.tables[4*(rows+row):], uint32(size/rows))
	}

	t.set(stripRowsTag, 1, 1)
	t.set(stripOffsetsTag, rows, tablesAt)
	t.set(stripBytesTag, rows, tablesAt+4*rows)
}

// memory returns how many bytes the decoder needs at most: for the picture, for one strip or
// tile, and for their list.
func (t *tiffFile) memory(c image.Config) int64 {
	const listEntry = 24
	width, height := int64(c.Width), int64(c.Height)
	block := width * height // pixels of a strip or tile
	blocks := height        // their largest number
	if t.value(tileWidthTag) != 0 {
		block = t.tileSide(tileWidthTag, width) * t.tileSide(tileHeightTag, height)
		blocks = (width/8 + 1) * (height/8 + 1)
	} else if rows := t.value(stripRowsTag); rows > 0 {
		block = width * min(rows, height)
	}

	buffer := 2 * 8 * block // the decoder accepts 8 bytes for each pixel, and copies them when its buffer grows
	if kind := t.value(compressionTag); kind == faxGroup3 || kind == faxGroup4 {
		buffer = 2 * (block/8 + height + 1024) // these never yield more than one bit for each pixel
	} else if size, ok := t.largestStrip(); ok {
		buffer = min(buffer, 2*(size+1024))
	}
	return width*height*bytesPerPixel(c.ColorModel) + buffer + blocks*listEntry + cachedPieces*pieceSize
}

// fewStrips is the largest number of strips that largestStrip reads. More strips are small anyway.
const fewStrips = 64

// largestStrip returns the number of bytes in the largest strip. A scan in black and white has 64
// times fewer than the decoder would accept, but only decompressing proves that.
func (t *tiffFile) largestStrip() (largest int64, ok bool) {
	starts, lengths := t.values(stripOffsetsTag), t.values(stripBytesTag)
	if len(starts) == 0 || len(starts) != len(lengths) || t.value(tileWidthTag) != 0 {
		return 0, false
	}

	left := int64(maxMemory) // limits the work for all strips
	for i, start := range starts {
		size, err := t.stripSize(io.NewSectionReader(t, start, lengths[i]), left)
		left -= size
		if err != nil || size == 0 || left <= 0 {
			return 0, false
		}
		largest = max(largest, size)
	}
	return largest, true
}

// stripSize returns how many bytes a strip has at most when it is decompressed. It can stop at the limit.
func (t *tiffFile) stripSize(strip *io.SectionReader, limit int64) (_ int64, err error) {
	var pixels io.Reader
	switch t.value(compressionTag) {
	case uncompressed:
		return strip.Size(), nil
	case packBits:
		return 64 * strip.Size(), nil // two bytes stand for at most 128
	case lzwCoded:
		pixels = lzw.NewReader(strip, lzw.MSB, 8)
	case deflated, deflatedOld:
		pixels, err = zlib.NewReader(strip)
	default:
		err = errors.ErrUnsupported
	}
	if err != nil {
		return 0, err
	}
	return io.Copy(io.Discard, io.LimitReader(pixels, limit))
}

// values is like value for a tag with up to fewStrips numbers. It returns nil for anything else.
func (t *tiffFile) values(tag uint16) (values []int64) {
	e := t.entry(tag)
	if e == nil {
		return nil
	}
	count := t.order.Uint32(e[4:])
	size := map[uint16]uint32{shortType: 2, longType: 4}[t.order.Uint16(e[2:])]
	if count > fewStrips || size == 0 {
		return nil
	}

	list := make([]byte, count*size)
	if len(list) <= 4 { // a short list is in the entry itself
		copy(list, e[8:])
	} else if _, err := t.ReadAt(list, int64(t.order.Uint32(e[8:]))); err != nil {
		return nil
	}

	for number := range slices.Chunk(list, int(size)) {
		if size == 2 {
			values = append(values, int64(t.order.Uint16(number)))
		} else {
			values = append(values, int64(t.order.Uint32(number)))
		}
	}
	return values
}

// tileSide returns the width or height of a tile, or the largest one that the decoder accepts.
func (t *tiffFile) tileSide(tag uint16, pictureSide int64) int64 {
	largest := max(pictureSide+16, 1024)
	if side := t.value(tag); side > 0 {
		return min(side, largest)
	}
	return largest
}

func bytesPerPixel(m color.Model) int64 {
	if _, isPalette := m.(color.Palette); isPalette {
		return 1
	}
	switch m {
	case color.GrayModel:
		return 1
	case color.Gray16Model:
		return 2
	case color.RGBAModel, color.NRGBAModel:
		return 4
	}
	return 8
}
