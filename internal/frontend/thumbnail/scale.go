package thumbnail

import (
	"image"
	"image/color"

	"golang.org/x/image/draw"
)

// shrink returns the square in the middle of a picture, on white.
func shrink(picture image.Image) *image.RGBA {
	size := picture.Bounds().Size()
	side := min(size.X, size.Y)
	square := image.Rect(0, 0, side, side).Add(picture.Bounds().Min).Add(size.Sub(image.Pt(side, side)).Div(2))
	if side > 3*Side { // the exact method alone would take longer than decoding
		rough := image.NewRGBA(image.Rect(0, 0, 3*Side, 3*Side))
		draw.ApproxBiLinear.Scale(rough, rough.Rect, picture, square, draw.Src, nil)
		picture = rough
		square = rough.Rect
	}
	out := image.NewRGBA(image.Rect(0, 0, min(side, Side), min(side, Side)))
	draw.Draw(out, out.Rect, image.White, image.Point{}, draw.Src)
	draw.BiLinear.Scale(out, out.Rect, picture, square, draw.Over, nil)
	return out
}

// reduction returns the size to which reduce brings a picture, and how many pixels in each direction
// become one.
func reduction(size image.Point) (reduced image.Point, factor int) {
	factor = (max(size.X, size.Y) + largeSide - 1) / largeSide
	return size.Add(image.Pt(factor-1, factor-1)).Div(factor), factor
}

// reducedMemory returns how many bytes the result of reduce and its upright copy need.
func reducedMemory(c image.Config) int64 {
	size, _ := reduction(image.Pt(c.Width, c.Height))
	return 2 * 4 * int64(size.X) * int64(size.Y)
}

// reduce returns a whole picture on white, with at most largeSide pixels in each direction. The exact
// scalers of package draw would need more memory than the picture, and the others lose thin lines.
func reduce(picture image.Image) *image.RGBA {
	from := picture.(image.RGBA64Image) // all decoders return one
	bounds := from.Bounds()
	size, factor := reduction(bounds.Size())
	out := image.NewRGBA(image.Rectangle{Max: size})
	for y := range size.Y {
		for x := range size.X {
			square := image.Rect(x*factor, y*factor, (x+1)*factor, (y+1)*factor)
			out.SetRGBA(x, y, average(from, square.Add(bounds.Min).Intersect(bounds)))
		}
	}
	return out
}

// average returns the colour of an area, on white.
func average(picture image.RGBA64Image, area image.Rectangle) color.RGBA {
	var r, g, b uint64
	for y := area.Min.Y; y < area.Max.Y; y++ {
		for x := area.Min.X; x < area.Max.X; x++ {
			c := picture.RGBA64At(x, y)
			white := 0xffff - uint64(c.A)
			r += uint64(c.R) + white
			g += uint64(c.G) + white
			b += uint64(c.B) + white
		}
	}
	n := uint64(area.Dx()*area.Dy()) << 8
	return color.RGBA{uint8(r / n), uint8(g / n), uint8(b / n), 0xff}
}

// upright turns and mirrors a picture as an EXIF orientation from 1 to 8 demands.
func upright(picture *image.RGBA, orientation int) *image.RGBA {
	if orientation < 2 || orientation > 8 {
		return picture
	}
	size := picture.Rect.Size()
	right, bottom := size.X-1, size.Y-1
	if orientation >= 5 {
		size.X, size.Y = size.Y, size.X
	}

	out := image.NewRGBA(image.Rectangle{Max: size})
	for y := range size.Y {
		for x := range size.X {
			from := [...]image.Point{2: {right - x, y}, 3: {right - x, bottom - y}, 4: {x, bottom - y}, 5: {y, x}, 6: {y, bottom - x}, 7: {right - y, bottom - x}, 8: {right - y, x}}[orientation]
			out.SetRGBA(x, y, picture.RGBAAt(from.X, from.Y))
		}
	}
	return out
}
