package thumbnail

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"image"
	"image/color"
	"io"
)

const (
	maxHeader = 4 << 20 // number of bytes within which a file must state the size of its picture
	maxPixels = 1 << 28 // browsers show no larger pictures
)

// Markers of JPEG.
const (
	baselineFrame    = 0xc0
	progressiveFrame = 0xc2
	endOfImage       = 0xd9
	startOfScan      = 0xda
	exifSegment      = 0xe1
)

// header is what the beginning of a file says about its picture.
type header struct {
	image.Config
	format      string
	raw         []byte // the bytes that were read
	orientation int    // as in EXIF, or 0
	frame       []byte // the segment of a JPEG file that describes the picture, with its marker and length; nil if it was not found
	isOpaque    bool   // whether a PNG file is known to have no chunk that makes a colour transparent
}

// IsTooLarge reads the header of a picture, and reports whether a browser should not try to show
// it. It says nothing about other faults, because browsers read many files that this package cannot.
func IsTooLarge(ctx context.Context, r io.Reader) bool {
	_, err := readHeader(&source{ctx: ctx, r: r})
	return errors.Is(err, errTooLarge)
}

func checkSize(c image.Config) error {
	if c.Width <= 0 || c.Height <= 0 {
		return ErrUnusable
	}
	if c.Width > maxPixels/c.Height {
		return errTooLarge
	}
	return nil
}

// readHeader reads the header of any file but a TIFF file, for which it returns errTIFF.
func readHeader(in *source) (h header, err error) {
	var raw bytes.Buffer
	r := bufio.NewReader(io.TeeReader(io.LimitReader(in, maxHeader), &raw))
	if beginning, _ := r.Peek(4); isTIFF(beginning) {
		return h, errTIFF
	}
	if h.Config, h.format, err = image.DecodeConfig(r); err != nil {
		return h, in.explain(err)
	}
	if err := checkSize(h.Config); err != nil {
		return h, err
	}

	switch h.raw = raw.Bytes(); {
	case h.format == "jpeg":
		h.readSegments()
	case h.format == "png" && string(h.raw[12:16]) != "IHDR": // the decoder skips unknown chunks, but memory reads fixed positions
		return h, ErrUnusable
	case h.format == "png":
		h.readChunks(r, &raw)
		h.raw = raw.Bytes()
	}
	return h, nil
}

// readChunks reads a PNG file up to its pixels, and sets the fields orientation and isOpaque. Browsers
// also ignore an orientation that comes later. All that is read from r is appended to raw.
func (h *header) readChunks(r io.Reader, raw *bytes.Buffer) {
	const signature, head, checksum = 8, 8, 4
	readUpTo := func(end int64) bool {
		for int64(raw.Len()) < end {
			if _, err := io.CopyN(io.Discard, r, end-int64(raw.Len())); err != nil {
				break
			}
		}
		return int64(raw.Len()) >= end
	}

	isOpaque := true
	for at := int64(signature); readUpTo(at + head); {
		size := int64(binary.BigEndian.Uint32(raw.Bytes()[at:]))
		kind := string(raw.Bytes()[at+4 : at+head])
		at += head
		switch {
		case kind == "IDAT":
			h.isOpaque = isOpaque
			return
		case kind == "tRNS":
			isOpaque = false
		case kind == "eXIf" && readUpTo(at+size):
			h.orientation = orientationIn(raw.Bytes()[at : at+size])
		}
		at += size + checksum
	}
}

// readSegments sets the fields frame and orientation. It stops at anything unusual, so that it
// never finds another frame than the decoder.
func (h *header) readSegments() {
	for rest := h.raw[2:]; len(rest) >= 4 && rest[0] == 0xff; {
		marker := rest[1]
		end := 2 + int(binary.BigEndian.Uint16(rest[2:]))
		if end < 4 || end > len(rest) || marker < baselineFrame || marker >= 0xd0 && marker <= startOfScan || marker == 0xff {
			return
		}
		if marker <= progressiveFrame {
			h.frame = rest[:end]
			return
		}
		if tiff, ok := bytes.CutPrefix(rest[4:end], []byte("Exif\x00\x00")); ok && marker == exifSegment && h.orientation == 0 {
			h.orientation = orientationIn(tiff)
		}
		rest = rest[end:]
	}
}

// orientationIn returns the orientation in EXIF data, or 0.
func orientationIn(tiff []byte) int {
	if len(tiff) < 8 {
		return 0
	}
	var order binary.ByteOrder = binary.BigEndian
	if tiff[0] == 'I' {
		order = binary.LittleEndian
	}

	start := uint64(order.Uint32(tiff[4:]))
	if start+2 > uint64(len(tiff)) {
		return 0
	}

	entries := tiff[start+2:]
	for n := order.Uint16(tiff[start:]); n > 0 && len(entries) >= entrySize; n, entries = n-1, entries[entrySize:] {
		if order.Uint16(entries) == orientationTag {
			return int(order.Uint16(entries[8:]))
		}
	}
	return 0
}

// memory returns how many bytes the decoder needs at most.
func (h *header) memory() int64 {
	const depthAt, interlaceAt = 24, 28              // positions in a PNG file
	pixels := int64(h.Width+32) * int64(h.Height+32) // decoders round up to whole blocks, and keep some rows
	switch h.format {
	case "jpeg":
		return pixels * h.jpegQuarters() / 4
	case "png":
		each := int64(4)
		if h.raw[depthAt] == 16 {
			each = 8
		}
		if h.isOpaque { // otherwise grey becomes colour
			each = min(each, bytesPerPixel(h.ColorModel))
		}
		if h.raw[interlaceAt] != 0 { // each pass is a picture of its own
			each *= 2
		}
		return pixels * each
	case "webp":
		return pixels * 8
	case "gif":
		return pixels * 2 // an interlaced picture is copied
	}
	return pixels * bytesPerPixel(h.ColorModel)
}

// jpegQuarters returns the memory for four pixels of a JPEG file, in bytes.
func (h *header) jpegQuarters() int64 {
	const componentsAt = 10
	samples := int64(16)
	isProgressive := true
	if len(h.frame) > componentsAt {
		var all, most int64
		for c := h.frame[componentsAt:]; len(c) >= 3; c = c[3:] {
			n := int64(c[1]>>4) * int64(c[1]&15)
			all += n
			most = max(most, n)
		}
		samples = 4 * int64(len(h.frame)-componentsAt) / 3
		isProgressive = h.frame[1] == progressiveFrame
		if c := h.frame[componentsAt:]; len(c) == 9 && c[4] == 0x11 && c[7] == 0x11 && (c[1] == 0x22 || c[1] == 0x21 || c[1] == 0x12) { // the usual ways to store less colour
			samples = 4 * all / most
		}
	}
	if isProgressive { // the decoder also keeps four bytes for each sample until the last scan
		samples *= 5
	}
	if h.ColorModel != color.YCbCrModel && h.ColorModel != color.GrayModel { // the decoder converts the picture
		samples += 16
	}
	return samples
}
