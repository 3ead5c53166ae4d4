package web

import (
	"fmt"
	"html/template"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/cluster/status/overview"
	"github.com/pinfold/pinfold/internal/features/events"
	"github.com/pinfold/pinfold/pinset"
)

const plotHeight = 100 // height of a plot in its own units; the width is 300

type plot struct {
	Title, Now, From string
	SVG              template.HTML
	Scale            []string // labels of the horizontal lines, from top to bottom
}

// top returns a round number for the upper edge of a plot.
func top(most float64) float64 {
	if most <= 0 {
		return 1
	}
	unit := math.Pow(10, math.Floor(math.Log10(most)))
	for _, f := range []float64{1, 2, 4, 5, 8, 10} {
		if f*unit >= most {
			return f * unit
		}
	}
	return 10 * unit
}

func area(class string, values []float64, most float64) string {
	var points strings.Builder
	for i, v := range values {
		fmt.Fprintf(&points, " %.1f,%.1f", 300*float64(i)/float64(max(1, len(values)-1)), plotHeight*(1-v/most))
	}
	return fmt.Sprintf(`<polygon class="%s" points="0,%d%s 300,%d"/><polyline class="%s" points="%s"/>`,
		class, plotHeight, points.String(), plotHeight, class, strings.TrimSpace(points.String()))
}

func bars(class string, values []float64, most float64) string {
	var out strings.Builder
	step := 300 / float64(max(1, len(values)))
	for i, v := range values {
		if height := plotHeight * v / most; height > 0 {
			fmt.Fprintf(&out, `<rect class="%s" x="%.1f" y="%.1f" width="%.1f" height="%.1f"/>`, class, float64(i)*step, plotHeight-height, step*0.8, height)
		}
	}
	return out.String()
}

func svg(shapes string) template.HTML {
	return template.HTML(`<svg viewBox="0 0 300 100" preserveAspectRatio="none" aria-hidden="true">` + shapes + `</svg>`)
}

const plotTime = 30 * 24 * time.Hour

// plots draws how much disk space was in use, and how many items lacked copies, in the
// last 30 days. It returns nothing until the peer has run for some hours.
func (s *Server) plots(r *http.Request, o *overview.Overview, now time.Time) ([]plot, error) {
	samples, err := s.API.Get(r.Context(), events.GetSamples)
	if err != nil || len(samples) < 3 {
		return nil, err
	}

	last := samples[len(samples)-1]

	// Divide the time into 30 steps, normally of one day. From the samples in a step, use the
	// latest disk space and the largest number of items that lack copies.
	first := now.Add(-plotTime)
	if samples[0].Time.After(first) {
		first = samples[0].Time
	}

	steps := 30
	lent := make([]float64, steps)
	used := make([]float64, steps)
	short := make([]float64, steps)
	for _, v := range samples {
		i := int(float64(steps) * float64(v.Time.Sub(first)) / float64(now.Sub(first)+1))
		if i < 0 {
			continue
		}
		i = min(i, steps-1)
		lent[i] = float64(v.Lent)
		used[i] = float64(v.Used)
		short[i] = max(short[i], float64(v.Items-v.Safe))
	}

	for i := 1; i < steps; i++ { // a step without a sample, for example because the peer did not run, gets the disk space of the step before
		if lent[i] == 0 {
			lent[i], used[i] = lent[i-1], used[i-1]
		}
	}

	from := first.Local().Format("2 Jan")
	if daysBetween(first, now) == 0 {
		from = first.Local().Format("15:04")
	}

	disk, items := top(slices.Max(lent)), top(max(4, slices.Max(short)))
	return []plot{
		{"Disk in use", part(last.Used, last.Lent), from, svg(area("lent", lent, disk) + area("used", used, disk)),
			[]string{size(uint64(disk)), size(uint64(disk / 2)), "0"}},
		{"Items that are not safe", count(o.Items - o.Counts[pinset.StateSafe]), from, svg(bars("short", short, items)), []string{count(int(items)), count(int(items / 2)), "0"}},
	}, nil
}
