//go:build secondtier

package longtest

import (
	"bytes"
	"fmt"
	"math"
)

// The layout of the plot, in pixels.
const (
	plotWidth   = 860
	plotLeft    = 50
	plotRight   = plotWidth - 20
	plotTop     = 66
	panelHeight = 120
	panelStep   = panelHeight + 52
)

var colours = []string{"#0072b2", "#56b4e9", "#d55e00", "#009e73", "#cc79a7"} // readable with colour blindness

// plot returns an SVG picture with one panel for each quantity, and one line for each peer.
func (r results) plot() []byte {
	var b bytes.Buffer
	height := plotTop + len(quantities)*panelStep - 10
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="sans-serif" font-size="12" fill="#222">`+"\n", plotWidth, height)
	fmt.Fprintln(&b, `<rect width="100%" height="100%" fill="#fff"/>`)
	x := plotLeft
	for i, p := range peers {
		fmt.Fprintf(&b, `<path d="M%d 20h18" %s/><text x="%d" y="24">%s</text>`+"\n", x, stroke(i), x+24, p.label())
		x += 50 + 7*len(p.label())
	}

	for i := range quantities {
		fmt.Fprintf(&b, `<g transform="translate(0 %d)">`+"\n", plotTop+i*panelStep)
		r.panel(&b, i)
		fmt.Fprintln(&b, "</g>")
	}

	fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="middle">minutes</text></svg>`+"\n", (plotLeft+plotRight)/2, height-8)
	return b.Bytes()
}

func stroke(peer int) string {
	if peers[peer].restarts {
		return fmt.Sprintf(`fill="none" stroke="%s" stroke-width="0.8"`, colours[peer])
	}
	return fmt.Sprintf(`fill="none" stroke="%s" stroke-width="1.6" stroke-linejoin="round"`, colours[peer])
}

func (r results) panel(b *bytes.Buffer, quantity int) {
	top := 1.0
	for _, all := range r.series {
		for _, p := range all[quantity] {
			top = max(top, p.value)
		}
	}

	step := tickStep(top)
	top = step * math.Ceil(top/step)
	x := func(minute float64) float64 { return plotLeft + (plotRight-plotLeft)*minute/r.minutes }
	y := func(value float64) float64 { return panelHeight * (1 - value/top) }

	fmt.Fprintf(b, `<text x="%d" y="-8" font-weight="bold">%s</text>`+"\n", plotLeft, quantities[quantity].title)
	fmt.Fprintf(b, `<rect x="%d" width="%.0f" height="%d" fill="#f1f1f1"/>`+"\n", plotLeft, x(r.minutes/3)-plotLeft, panelHeight)
	fmt.Fprintf(b, `<text x="%.0f" y="%d" text-anchor="end" fill="#666">warm-up</text>`+"\n", x(r.minutes/3)-6, panelHeight-6)
	for v := 0.0; v <= top; v += step {
		fmt.Fprintf(b, `<path d="M%d %.0fH%d" stroke="#ddd"/><text x="%d" y="%.0f" text-anchor="end">%g</text>`+"\n", plotLeft, y(v), plotRight, plotLeft-6, y(v)+4, v)
	}

	for round := range 7 {
		minute := r.minutes * float64(round) / 6
		fmt.Fprintf(b, `<text x="%.0f" y="%d" text-anchor="middle">%.4g</text>`+"\n", x(minute), panelHeight+16, minute)
	}

	for i, peer := range peers {
		fmt.Fprintf(b, `<polyline %s points="`, stroke(i))
		for _, p := range r.series[peer.name][quantity] {
			fmt.Fprintf(b, "%.0f,%.1f ", x(p.minute), y(p.value))
		}
		fmt.Fprintln(b, `"/>`)
	}
}

// tickStep returns a round distance that divides an axis into at most five parts.
func tickStep(top float64) float64 {
	for power := 1.0; ; power *= 10 {
		for _, step := range []float64{power, 2 * power, 5 * power} {
			if top <= 5*step {
				return step
			}
		}
	}
}
