// Reporttest reads files with the output of go test -json. It prints the slowest packages, and then
// the lines of each failure. .ci/run ends with that.
//
//	reporttest FILE...
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	log.SetFlags(0)
	var r report
	for _, path := range os.Args[1:] {
		file, err := os.Open(path)
		if err != nil {
			log.Fatal(err)
		}
		r.read(file)
		file.Close()
	}
	r.print(os.Stdout)
}

type report struct {
	seconds  map[string]float64 // by package
	failures []failure
}

type failure struct {
	name  string
	lines []string
}

// read stops without an error where the output was cut off.
func (r *report) read(events io.Reader) {
	if r.seconds == nil {
		r.seconds = map[string]float64{}
	}

	running := map[string][]string{} // the output of the packages and tests that have not ended
	var failed []string
	for decoder := json.NewDecoder(events); ; {
		var e struct {
			Action, Package, ImportPath, Test, Output string
			Elapsed                                   float64
		}
		if decoder.Decode(&e) != nil {
			return
		}
		pkg := strings.TrimPrefix(cmp.Or(e.Package, e.ImportPath), "github.com/pinfold/pinfold/")
		name := pkg + " " + e.Test

		switch e.Action {
		case "output", "build-output":
			if !strings.HasPrefix(e.Output, "=== ") {
				running[name] = append(running[name], e.Output)
			}
			continue
		case "fail", "build-fail":
			// A test that has panicked or timed out never ends. Its package does.
			for _, other := range slices.Sorted(maps.Keys(running)) {
				if e.Test == "" && other != name && strings.HasPrefix(other, name) {
					r.failures = append(r.failures, failure{other, running[other]})
					delete(running, other)
				}
			}
			isExplained := slices.ContainsFunc(failed, func(inner string) bool { return strings.HasPrefix(inner, name) })
			if !isExplained || len(running[name]) > 3 { // more than the lines that say FAIL
				r.failures = append(r.failures, failure{name, running[name]})
			}
			failed = append(failed, name)
		case "pass", "skip":
		default:
			continue
		}

		delete(running, name)
		if e.Test == "" {
			r.seconds[pkg] += e.Elapsed
		}
	}
}

func (r *report) print(w io.Writer) {
	slowest := slices.SortedFunc(maps.Keys(r.seconds), func(a, b string) int { return cmp.Compare(r.seconds[b], r.seconds[a]) })
	if len(slowest) > 0 {
		fmt.Fprintln(w, "== the slowest packages, in all steps together")
	}
	for _, pkg := range slowest[:min(10, len(slowest))] {
		fmt.Fprintf(w, "%5.0f s  %s\n", r.seconds[pkg], pkg)
	}

	for _, f := range slices.Backward(r.failures) { // the first failure is the likeliest cause
		fmt.Fprintln(w, "== FAILED:", f.name)
		for _, line := range excerpt(f.lines) {
			fmt.Fprintf(w, "%.300s\n", strings.TrimRight(line, "\n"))
		}
	}
}

var namesTheFailure = regexp.MustCompile(`FAIL|panic:|fatal error:|DATA RACE`)

// excerpt shortens long output. A test can have the error before its logs or after them.
func excerpt(lines []string) (kept []string) {
	const atEachEnd = 20
	for i, line := range lines {
		switch {
		case i < atEachEnd || i >= len(lines)-atEachEnd || namesTheFailure.MatchString(line):
			kept = append(kept, line)
		case kept[len(kept)-1] != "...":
			kept = append(kept, "...")
		}
	}
	return kept
}
