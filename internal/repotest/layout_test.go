package repotest

import (
	"go/ast"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// If a package has tests inside it, Go compiles it again for them. If they import a rig that
// depends on the package, Go also compiles everything in between again.
func TestNoPackageIsCompiledAgainForAnother(t *testing.T) {
	tiertest.Second(t, "lists the dependencies of all tests")
	out, err := exec.Command("go", "list", "-tags", tiertest.Tag, "-test", "-deps", "-f", "{{if .ForTest}}{{.ForTest}} {{.ImportPath}}{{end}}", "./...").Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}

	for line := range strings.Lines(strings.ReplaceAll(string(out), module+"/", "")) {
		fields := strings.Fields(line)
		tested, compiled := fields[0], fields[1]
		if compiled != tested && !isTestSupport(compiled) && compiled != tested+"_test" {
			t.Errorf("%s is compiled again for the tests of %s: move those that need it to a package above both", compiled, tested)
		}
	}
}

// Each test program with whole peers contains all of pinfold, and takes seconds to link.
func TestWholePeersAreTestedBelowTestnet(t *testing.T) {
	for _, s := range sources(t) {
		for _, rig := range []string{"internal/daemon/daemontest", "testnet/testnettest"} {
			if slices.Contains(s.imports(), module+"/"+rig) && !strings.HasPrefix(s.path, "testnet/") {
				t.Errorf("%s imports %s: move its tests to a package below testnet", s.path, rig)
			}
		}
	}
}

func TestMainIsTheOnlyGoFileAtTheTop(t *testing.T) {
	for _, s := range sources(t) {
		if s.dir == "." && s.path != "main.go" {
			t.Errorf("%s belongs in a package; tests of the whole repository are in internal/repotest", s.path)
		}
	}
}

func TestFilesOfTheSecondTierHaveTheTag(t *testing.T) {
	tagged := regexp.MustCompile(`^//go:build .*` + tiertest.Tag)
	for _, s := range sources(t) {
		if !s.test || tagged.Match(s.text) {
			continue
		}

		first, second := countTests(s)
		if second > 0 && first == 0 || slices.Contains(s.imports(), `github.com/chromedp/chromedp`) {
			t.Errorf("only the second tier needs %s: begin it with //go:build %s", s.path, tiertest.Tag)
		}
	}
}

var (
	testFunction = regexp.MustCompile(`^(Test|Fuzz|Example)`)

	// skipsFirstTier matches a call that is in no condition and no subtest.
	skipsFirstTier = regexp.MustCompile(`(?m)^\t([\w, ]+:= )?(tiertest\.(Second|Release|Program|Chromium|Root)|kubotest\.Start)\(`)
)

// countTests counts the tests of each tier in a file. Benchmarks belong to the second.
func countTests(s source) (first, second int) {
	for _, decl := range s.tree.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}

		text := s.text[f.Pos()-s.tree.FileStart : f.End()-s.tree.FileStart]
		isTest := testFunction.MatchString(f.Name.Name)
		switch {
		case strings.HasPrefix(f.Name.Name, "Benchmark"), isTest && skipsFirstTier.Match(text):
			second++
		case isTest:
			first++
		}
	}
	return first, second
}
