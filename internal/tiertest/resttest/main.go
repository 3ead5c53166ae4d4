// Resttest runs a test program of the second tier without the tests that the first tier has
// already run. .ci/run uses it like this:
//
//	go test -json ./... >FIRST.json
//	./test --all -exec "resttest FIRST.json"
//
// Both paths must be absolute, because go test runs each program in its package's directory.
package main

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 3 {
		log.Fatal("usage: resttest FIRST.json PROGRAM [ARG...]")
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		log.Fatal(err)
	}
}

func run(firstTier, program string, args []string) error {
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		return err
	}

	events, err := os.Open(firstTier)
	if err != nil {
		return err
	}
	defer events.Close()

	done, err := finished(events, strings.TrimSuffix(info.Path, ".test"))
	if err != nil {
		return fmt.Errorf("read %s: %w", firstTier, err)
	}

	cmd := exec.Command(program, append(args, "-test.skip="+pattern(done))...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// finished reads the output of go test -json, and returns the tests and subtests of a package
// that have passed, and of which nothing was skipped. It leaves out their subtests.
func finished(events io.Reader, pkg string) (done []string, err error) {
	var passed, open []string
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e struct{ Action, Package, Test string }
		if err := decoder.Decode(&e); err != nil {
			return nil, err
		}

		switch {
		case e.Package != pkg || e.Test == "":
		case e.Action == "pass":
			passed = append(passed, e.Test)
		case e.Action == "skip":
			open = append(open, e.Test)
		}
	}

	slices.Sort(passed) // a test comes before its subtests
	for _, test := range passed {
		related := func(other string) bool { return contains(test, other) || contains(other, test) }
		if !slices.ContainsFunc(open, related) && !slices.ContainsFunc(done, related) {
			done = append(done, test)
		}
	}
	return done, nil
}

// contains reports whether inner is the test outer, or one of its subtests.
func contains(outer, inner string) bool { return strings.HasPrefix(inner+"/", outer+"/") }

// pattern returns the value of -skip that matches exactly the given tests.
func pattern(tests []string) string {
	var each []string
	for _, test := range tests {
		each = append(each, "^"+strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^")+"$")
	}
	return strings.Join(each, "|")
}
