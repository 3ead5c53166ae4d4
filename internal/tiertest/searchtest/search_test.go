//go:build secondtier

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func TestFindsFuzzFunctionsAndSeededTests(t *testing.T) {
	const source = `package p
func FuzzParse(f *testing.F)     {}
func TestDirect(t *testing.T)    { tiertest.Seeds[uint64](0, 5) }
func TestIndirect(t *testing.T)  { cases() }
func TestRecursive(t *testing.T) { TestRecursive(t) }
func cases()                     { tiertest.Seeds(0, 5) }
`
	p := &testPackage{dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(p.dir, "p_test.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}

	targets, err := p.targets([]string{"p_test.go"})
	var names []string
	for _, target := range targets {
		names = append(names, target.name)
	}
	slices.Sort(names)

	if want := []string{"FuzzParse", "TestDirect", "TestIndirect"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("found %v, %v; want %v", names, err, want)
	}
}

func TestSearchGoesOnAfterFailure(t *testing.T) {
	failed := &target{name: "TestFailed", repeat: "go test"}
	seeded := &target{name: "TestSeeded", turns: 3, spent: time.Second}
	fuzzed := &target{name: "FuzzParse", fuzz: true, turns: 1, spent: time.Minute}

	if got := next([]*target{failed, fuzzed, seeded}); got != seeded {
		t.Error("the next turn does not go to the seeded test, which has had less time")
	}
	if got := next([]*target{failed, fuzzed}); got != fuzzed {
		t.Error("the next turn does not go to the only target that has not failed")
	}
}
