//go:build secondtier

package testnet_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/go-analyze/charts"
)

// figure is one measurement. Less is better.
type figure struct {
	title, unit string
	value       float64
}

// comparison collects the runs of a benchmark, and shows them as a table and a chart.
type comparison struct {
	benchmark string   // its name marks the place of the table in benchmarks.md
	picture   string   // the name of the chart's file
	notes     []string // lines below the chart

	contenders []string
	rows       []comparisonRow
}

type comparisonRow struct {
	title, unit string
	runs        map[string][]float64 // by contender
}

// add records one run.
func (c *comparison) add(contender string, run []figure) {
	if !slices.Contains(c.contenders, contender) {
		c.contenders = append(c.contenders, contender)
	}
	for _, f := range run {
		i := slices.IndexFunc(c.rows, func(r comparisonRow) bool { return r.title == f.title })
		if i < 0 {
			i = len(c.rows)
			c.rows = append(c.rows, comparisonRow{f.title, f.unit, map[string][]float64{}})
		}
		c.rows[i].runs[contender] = append(c.rows[i].runs[contender], f.value)
	}
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// cell returns a text such as "2.1 s (1.9–2.4)".
func (r comparisonRow) cell(contender string) string {
	number := func(v float64) string {
		if r.unit == "s" || r.unit == "×" {
			return fmt.Sprintf("%.1f", v)
		}
		return humanize.Commaf(math.Round(v))
	}
	runs := r.runs[contender]
	if len(runs) == 0 {
		return "–"
	}
	if len(runs) == 1 {
		return number(runs[0]) + " " + r.unit
	}
	return fmt.Sprintf("%s %s (%s–%s)", number(median(runs)), r.unit, number(slices.Min(runs)), number(slices.Max(runs)))
}

func caption(figures string) string {
	runs := fmt.Sprintf("%s of %d runs", figures, *realRuns)
	if *realRuns == 1 {
		runs = "One run"
	}
	return fmt.Sprintf("Less is better. %s on %s, with all members on one machine with %d cores.", runs, time.Now().Format(time.DateOnly), runtime.NumCPU())
}

func (c *comparison) markdown() string {
	var text strings.Builder
	fmt.Fprintf(&text, "| measure | %s |\n", strings.Join(c.contenders, " | "))
	fmt.Fprintf(&text, "|---|%s\n", strings.Repeat("--:|", len(c.contenders)))
	for _, row := range c.rows {
		cells := []string{row.title}
		for _, who := range c.contenders {
			cells = append(cells, row.cell(who))
		}
		fmt.Fprintf(&text, "| %s |\n", strings.Join(cells, " | "))
	}
	fmt.Fprintf(&text, "\n%s\n", caption("Median and range"))
	return text.String()
}

// publish prints the table, and writes the documents if -real.docs asks for that.
func (c *comparison) publish(b *testing.B) {
	fmt.Print("\n", c.markdown(), "\n")
	if *realDocs != "" && !b.Failed() {
		c.write(b, *realDocs)
	}
}

// write replaces the chart and the table in the folder of the documents.
func (c *comparison) write(b *testing.B, docs string) {
	must(b, os.WriteFile(filepath.Join(docs, "pictures", c.picture), c.chart(b), 0o644))
	writeTable(b, docs, c.benchmark, c.markdown())
}

// writeTable replaces the table of a benchmark in benchmarks.md.
func writeTable(b *testing.B, docs, benchmark, table string) {
	begin, end := "<!-- "+benchmark+" begins -->\n", "<!-- "+benchmark+" ends -->\n"
	file := filepath.Join(docs, "benchmarks.md")
	old, err := os.ReadFile(file)
	must(b, err)
	before, rest, _ := strings.Cut(string(old), begin)
	_, after, found := strings.Cut(rest, end)
	if !found {
		b.Fatalf("%s lacks the lines %q and %q", file, begin, end)
	}

	page := strings.Join([]string{before + begin, table, end + after}, "\n")
	must(b, os.WriteFile(file, []byte(page), 0o644))
}

// chart draws a panel for each row, as SVG. It has its own background, so that it can be read on dark pages.
func (c *comparison) chart(b *testing.B) []byte {
	const panelWidth, legend, lineHeight = 440, 36, 18
	lines := append([]string{caption("Median and range")}, c.notes...)
	footer := 20 + lineHeight*len(lines)
	panelHeight := 56 + 24*len(c.rows[0].runs)
	bottom := legend + (len(c.rows)+1)/2*panelHeight
	p := charts.NewPainter(charts.PainterOptions{OutputFormat: charts.ChartOutputSVG, Width: 2 * panelWidth, Height: bottom + footer})
	p.FilledRect(0, 0, p.Width(), p.Height(), charts.ColorWhite, charts.ColorWhite, 0)

	for i, who := range c.contenders {
		left := 16 + 170*i
		color := chartTheme.GetSeriesColor(i)
		p.FilledRect(left, 16, left+14, 30, color, color, 0)
		p.Text(who, left+20, 28, 0, chartFont(11))
	}

	for i, row := range c.rows {
		left := i % 2 * panelWidth
		top := legend + i/2*panelHeight
		box := charts.NewBox(left, top, left+panelWidth, top+panelHeight)
		must(b, p.Child(charts.PainterBoxOption(box)).BarChart(c.panel(row)))
	}
	for i, line := range lines {
		p.Text(line, 16, bottom+22+i*lineHeight, 0, chartFont(9.5))
	}

	svg, err := p.Bytes()
	must(b, err)
	return svg
}

func (c *comparison) panel(row comparisonRow) charts.BarChartOption {
	var bars charts.BarSeriesList
	var longest float64
	var colors []charts.Color
	for i, who := range c.contenders {
		if len(row.runs[who]) == 0 {
			continue
		}
		colors = append(colors, chartTheme.GetSeriesColor(i))
		value := median(row.runs[who])
		longest = max(longest, value)
		label := charts.SeriesLabel{Show: new(true), FontStyle: chartFont(10), ValueFormatter: func(float64) string { return row.cell(who) }}
		bars = append(bars, charts.BarSeries{Values: []float64{value}, Label: label})
	}

	if row.unit == "×" { // multiples can be compared across the panels
		for _, other := range c.rows {
			for _, runs := range other.runs {
				longest = max(longest, median(runs))
			}
		}
	}

	return charts.BarChartOption{
		SeriesList:   bars,
		Horizontal:   true,
		Theme:        chartTheme.WithSeriesColors(colors),
		Padding:      charts.NewBox(16, 16, 8, 0),
		Title:        charts.TitleOption{Text: strings.ReplaceAll(row.title, "`", ""), FontStyle: chartFont(12)},
		CategoryAxis: charts.CategoryAxisOption{Show: new(false)},
		ValueAxis:    []charts.ValueAxisOption{{Show: new(false), Min: new(0.0), Max: new(1.7 * longest)}}, // with room for a label
	}
}

var chartTheme = charts.GetDefaultTheme().WithSeriesColors([]charts.Color{
	charts.ColorFromHex("#0b5cad"), charts.ColorFromHex("#6cb4ee"), charts.ColorFromHex("#e69f00"),
	charts.ColorFromHex("#009e73"), charts.ColorFromHex("#8c959f"),
})

func chartFont(size float64) charts.FontStyle {
	return charts.FontStyle{FontSize: size, FontColor: charts.ColorFromHex("#1f2328")}
}
