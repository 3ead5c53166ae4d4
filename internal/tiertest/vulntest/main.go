// Vulntest reads the answer of govulncheck, and fails for each vulnerability that pinfold's code can reach,
// unless accepted.go has a reason to accept it. govulncheck has no such list. ./check runs it:
//
//	govulncheck -format json ./... | vulntest
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
)

func main() {
	log.SetFlags(0)
	if err := check(os.Stdin, accepted, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

// check prints the accepted vulnerabilities, and returns an error with all others.
func check(answer io.Reader, reasons map[string]string, out io.Writer) error {
	reached, err := reachedIn(answer)
	if err != nil {
		return fmt.Errorf("read the answer of govulncheck: %w", err)
	}

	var problems []error
	for _, id := range slices.Sorted(maps.Keys(reached)) {
		v := reached[id]
		switch {
		case v.fixedIn != "": // also for an accepted one, whose reason was that it had no fix
			problems = append(problems, fmt.Errorf("%s\n  Update %s to %s", v, v.module, v.fixedIn))
		case reasons[id] == "":
			problems = append(problems, fmt.Errorf("%s\n  It has no fix. Avoid the call, or give a reason in internal/tiertest/vulntest/accepted.go and SECURITY.md", v))
		default:
			fmt.Fprintf(out, "%s is accepted: %s\n", id, reasons[id])
		}
	}
	return errors.Join(problems...)
}

// vulnerability is one that pinfold's code can reach.
type vulnerability struct {
	id, summary     string
	module, fixedIn string
	caller          string // one of pinfold's functions that leads to it
}

func (v vulnerability) String() string {
	return fmt.Sprintf("%s: %s\n  %s reaches it. See https://pkg.go.dev/vuln/%[1]s", v.id, v.summary, v.caller)
}

// message is one of the JSON values that govulncheck prints. It has one of these fields, or none.
type message struct {
	Config *struct {
		ScanLevel string `json:"scan_level"`
	}
	OSV     *struct{ ID, Summary string }
	Finding *struct {
		OSV          string
		FixedVersion string `json:"fixed_version"`
		// The trace begins with the vulnerable code. It names no function if that is only required or imported.
		Trace []struct{ Module, Package, Function string }
	}
}

// reachedIn returns the vulnerabilities for which govulncheck itself would fail, by their IDs.
func reachedIn(answer io.Reader) (map[string]vulnerability, error) {
	reached := map[string]vulnerability{}
	summaries := map[string]string{}
	tracesCalls := false
	for decoder := json.NewDecoder(answer); decoder.More(); {
		var m message
		if err := decoder.Decode(&m); err != nil {
			return nil, err
		}

		switch {
		case m.Config != nil:
			tracesCalls = m.Config.ScanLevel == "symbol"
		case m.OSV != nil:
			summaries[m.OSV.ID] = m.OSV.Summary
		case m.Finding != nil && m.Finding.Trace[0].Function != "":
			f := m.Finding
			entry := f.Trace[len(f.Trace)-1]
			reached[f.OSV] = vulnerability{
				id: f.OSV, summary: summaries[f.OSV],
				module: f.Trace[0].Module, fixedIn: f.FixedVersion,
				caller: entry.Package + "." + entry.Function,
			}
		}
	}

	if !tracesCalls {
		return nil, errors.New("it is empty, or does not say which functions are called")
	}
	return reached, nil
}
