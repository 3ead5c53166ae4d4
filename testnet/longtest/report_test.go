//go:build secondtier

package longtest

import (
	"encoding/csv"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var again = flag.String("long.report", "", "directory with the samples of an earlier run, to judge and plot them again")

func TestReportAgain(t *testing.T) {
	if *again == "" {
		t.Skip("runs only with the samples of a run: -long.report DIR")
	}
	report(t, *again)
}

// series contains the samples of one quantity at one peer, in the order of time.
type series []point

type point struct{ minute, value float64 }

// results contains the samples of a run.
type results struct {
	minutes float64
	series  map[string][]series // by the name of the peer, in the order of quantities
}

func readResults(path string) (results, error) {
	out := results{series: map[string][]series{}}
	raw, err := os.ReadFile(path)
	if err != nil {
		return out, err
	}

	rows, err := csv.NewReader(strings.NewReader(string(raw))).ReadAll()
	if err != nil || len(rows) < 2 || len(rows[0]) != 2+len(quantities) {
		return out, fmt.Errorf("%s contains no samples: %v", path, err)
	}

	for _, p := range peers {
		out.series[p.name] = make([]series, len(quantities))
	}
	for _, row := range rows[1:] {
		second, err := strconv.Atoi(row[0])
		if err != nil {
			return out, err
		}
		out.minutes = float64((second + 30) / 60)
		for i, s := range out.series[row[1]] {
			value, err := strconv.ParseFloat(row[2+i], 64)
			if err != nil {
				return out, err
			}
			out.series[row[1]][i] = append(s, point{float64(second) / 60, value / quantities[i].unit})
		}
	}
	return out, nil
}

// median returns the median between two times, or 0 if there are no samples.
func (s series) median(from, to float64) float64 {
	var values []float64
	for _, p := range s {
		if from <= p.minute && p.minute < to {
			values = append(values, p.value)
		}
	}
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// judge compares the first round of faults after the warm-up with the last one. It returns a
// table in Markdown, and the rules that were broken.
func (r results) judge() (table string, broken []string) {
	table = "| peer |"
	for _, q := range quantities {
		table += " " + q.title + " |"
	}

	table += "\n" + strings.Repeat("|---", 1+len(quantities)) + "|\n"
	round := r.minutes / 6
	for _, p := range peers {
		table += "| " + p.label() + " |"
		for i, q := range quantities {
			s := r.series[p.name][i]
			first, last := s.median(2*round, 3*round), s.median(5*round, 6*round)
			table += fmt.Sprintf(" %.0f → %.0f (%+.0f %%) |", first, last, 100*(last-first)/first)
			if first == 0 || last == 0 {
				broken = append(broken, fmt.Sprintf("%s: %s: no samples", p.name, q.title))
			} else if q.allowed != nil && !p.restarts && last-first >= q.allowed(first) {
				broken = append(broken, fmt.Sprintf("%s: %s: %.1f has grown to %.1f", p.name, q.title, first, last))
			}
		}
		table += "\n"
	}
	return table, broken
}

// report plots the samples in a directory, and fails the test if they break a rule.
func report(t *testing.T, dir string) {
	r, err := readResults(filepath.Join(dir, samplesFile))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "long-run.svg"), r.plot(), 0o644); err != nil {
		t.Error(err)
	}
	table, broken := r.judge()
	t.Logf("the samples and the plot are in %s\n%s", dir, table)
	for _, rule := range broken {
		t.Error(rule)
	}
}

func TestRulesFindLeaks(t *testing.T) {
	for name, c := range map[string]struct {
		value func(minute float64) float64
		want  int // broken rules for each peer that is never restarted
	}{
		"growth in the warm-up": {func(m float64) float64 { return 100 + 10*min(m, 20) }, 0},
		"peaks during faults":   {func(m float64) float64 { return 100 + 50*float64(int(m)%10/9) }, 0},
		"slow leak":             {func(m float64) float64 { return 100 + m/4 }, 2},
		"fast leak":             {func(m float64) float64 { return 100 + m }, 5},
		"missing metrics":       {func(float64) float64 { return 0 }, len(quantities)},
	} {
		var s series
		for minute := range 60 {
			s = append(s, point{float64(minute), c.value(float64(minute))})
		}

		r := results{minutes: 60, series: map[string][]series{}}
		for _, p := range peers {
			r.series[p.name] = slices.Repeat([]series{s}, len(quantities))
		}

		_, broken := r.judge()
		broken = slices.DeleteFunc(broken, func(rule string) bool { return !strings.HasPrefix(rule, "p1:") })
		if len(broken) != c.want {
			t.Errorf("%s breaks %q, want %d rules", name, broken, c.want)
		}
	}
}
