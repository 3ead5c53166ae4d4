package web

import (
	"fmt"
	"html/template"
	"strings"

	"rsc.io/qr"
)

// qrCode returns a QR code of the text as an SVG element, or "" if the text is too long.
// Callers should avoid lower-case letters, because they make the code larger.
func qrCode(text string) template.HTML {
	code, err := qr.Encode(text, qr.L)
	if err != nil {
		return ""
	}

	var path strings.Builder
	for y := range code.Size {
		for x := range code.Size {
			if code.Black(x, y) {
				fmt.Fprintf(&path, "M%d %dh1v1h-1z", x, y)
			}
		}
	}

	const margin = 4 // width of the white border in modules, as the standard demands
	return template.HTML(fmt.Sprintf(`<svg class="qr" role="img" aria-label="QR code" viewBox="%d %d %[3]d %[3]d" shape-rendering="crispEdges"><path d="%s"/></svg>`,
		-margin, -margin, code.Size+2*margin, path.String()))
}
