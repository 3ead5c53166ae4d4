package thumbnail

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"image"
	"image/jpeg"
	"io"
	"testing"

	"golang.org/x/image/tiff"
)

// scan is a grey TIFF file with one strip, and with its tags at the end.
type scan struct {
	width, height, bits, compression, orientation uint32
	pixels                                        []byte
}

func (s scan) file() []byte {
	order := binary.BigEndian
	tags := [][2]uint32{{256, s.width}, {257, s.height}, {258, cmp.Or(s.bits, 8)}, {compressionTag, cmp.Or(s.compression, uncompressed)}, {262, 1},
		{stripOffsetsTag, 8}, {orientationTag, s.orientation}, {stripRowsTag, s.height}, {stripBytesTag, uint32(len(s.pixels))}}
	out := append(order.AppendUint32([]byte("MM\x00*"), uint32(8+len(s.pixels))), s.pixels...)
	out = order.AppendUint16(out, uint16(len(tags)))
	for _, tag := range tags {
		out = order.AppendUint16(order.AppendUint16(out, uint16(tag[0])), longType)
		out = order.AppendUint32(order.AppendUint32(out, 1), tag[1])
	}
	return order.AppendUint32(out, 0)
}

func decoded(t *testing.T, data []byte, err error) image.Image {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	p, err := jpeg.Decode(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func isWhite(p image.Image, x, y int) bool {
	_, g, _, _ := p.At(x, y).RGBA()
	return g > 0x8000
}

func TestTIFFGetsAThumbnail(t *testing.T) {
	for _, compression := range []tiff.CompressionType{tiff.Uncompressed, tiff.Deflate} {
		var file bytes.Buffer
		_ = tiff.Encode(&file, marked(), &tiff.Options{Compression: compression})
		data, err := NewMaker(1<<20).Get(t.Context(), fileOf(file.Bytes()))
		if p := decoded(t, data, err); p.Bounds().Dx() != 64 || isWhite(p, 16, 16) || !isWhite(p, 16, 48) {
			t.Errorf("compression %d: another picture", compression)
		}
	}
}

// As one strip, this scan would need more than maxMemory.
func TestLargeScanBecomesAnUprightPicture(t *testing.T) {
	const width, height = 6000, 2400
	s := scan{width: width, height: height, orientation: 6, pixels: make([]byte, width*height)}
	copy(s.pixels, bytes.Repeat([]byte{0xff}, width*height/2)) // the top, which becomes the right
	f := fileOf(s.file())
	opened := 0
	open := f.Open
	f.Open = func(offset int64) (io.ReadCloser, error) {
		opened++
		return open(offset)
	}
	data, err := NewMaker(1<<20).Large(t.Context(), f)
	p := decoded(t, data, err)
	if size := p.Bounds().Size(); size != image.Pt(800, 2000) || isWhite(p, 390, 1999) || !isWhite(p, 410, 0) {
		t.Errorf("another picture, of size %v", size)
	}
	if opened > 4 {
		t.Errorf("the file was opened %d times", opened)
	}
}

func TestTIFFThatCannotBeReadIsTriedAgain(t *testing.T) {
	f := fileOf(scan{width: 400, height: 400, pixels: make([]byte, 400*400)}.file())
	lost := errors.New("the member is gone")
	open := f.Open
	f.Open = func(offset int64) (io.ReadCloser, error) {
		if offset > 0 {
			return nil, lost
		}
		return open(offset)
	}
	if _, err := NewMaker(1<<20).Get(t.Context(), f); !errors.Is(err, lost) {
		t.Errorf("error = %v, want %v", err, lost)
	}
}

func TestAFileIsNotReadAgainAndAgain(t *testing.T) {
	const pieces = 2 * cachedPieces
	r := newPieceReader(t.Context(), fileOf(make([]byte, pieces*pieceSize)))
	var err error
	for i := int64(0); i < (maxPasses+1)*pieces && err == nil; i++ {
		_, err = r.ReadAt(make([]byte, 1), i%pieces*pieceSize)
	}
	if err != errReadAgain {
		t.Errorf("error = %v, want %v", err, errReadAgain)
	}
}

func FuzzTIFF(f *testing.F) {
	f.Add(scan{width: 4, height: 4, pixels: make([]byte, 16)}.file())
	f.Fuzz(func(t *testing.T, data []byte) {
		if e, err := openTIFF(newPieceReader(t.Context(), fileOf(data))); err == nil && e.memory <= 0 {
			t.Errorf("a picture needs %d bytes", e.memory)
		}
	})
}
