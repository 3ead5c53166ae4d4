package main

import (
	"bytes"
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

const module = "github.com/pinfold/pinfold"

// target is a Fuzz function, or a test that calls tiertest.Seeds.
type target struct {
	pkg  *testPackage
	name string
	fuzz bool

	turns   int
	seeds   int           // number of seeds that were tried
	spent   time.Duration // without the time for compiling
	skipped bool
	repeat  string // command that repeats the failure; empty if the target has not failed
}

func (t *target) String() string { return t.pkg.path + "." + t.name }

type testPackage struct {
	path   string // from the module's root, with slashes
	dir    string
	fuzz   bool   // whether the package has a Fuzz function
	binary string // empty until the tests are compiled
}

// findTargets reads the test files that are compiled on this system.
func findTargets(ctx context.Context) ([]*target, error) {
	const format = "{{.ImportPath}}\t{{.Dir}}{{range .TestGoFiles}}\t{{.}}{{end}}{{range .XTestGoFiles}}\t{{.}}{{end}}"
	list, err := goCommand(ctx, "list", "-tags", tiertest.Tag, "-f", format, module+"/...")
	if err != nil {
		return nil, err
	}

	var targets []*target
	for line := range strings.SplitSeq(list, "\n") {
		fields := strings.Split(line, "\t")
		pkg := &testPackage{path: path.Clean("." + strings.TrimPrefix(fields[0], module)), dir: fields[1]}

		found, err := pkg.targets(fields[2:])
		if err != nil {
			return nil, err
		}
		targets = append(targets, found...)
	}
	return targets, nil
}

// targets returns the targets in the named test files of p.
func (p *testPackage) targets(files []string) ([]*target, error) {
	calls := map[string][]string{}
	for _, file := range files {
		tree, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.dir, file), nil, 0)
		if err != nil {
			return nil, err
		}
		for _, decl := range tree.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil {
				calls[f.Name.Name] = callsIn(f)
			}
		}
	}

	var targets []*target
	for name := range calls {
		switch {
		case strings.HasPrefix(name, "Fuzz"):
			p.fuzz = true
			targets = append(targets, &target{pkg: p, name: name, fuzz: true})
		case strings.HasPrefix(name, "Test") && callsSeeds(name, calls, map[string]bool{}):
			targets = append(targets, &target{pkg: p, name: name})
		}
	}
	return targets, nil
}

// callsIn returns the names of the functions that f calls, such as "play" and "tiertest.Seeds".
func callsIn(f *ast.FuncDecl) (names []string) {
	for node := range ast.Preorder(f) {
		if call, ok := node.(*ast.CallExpr); ok {
			name, _, _ := strings.Cut(types.ExprString(call.Fun), "[") // without type arguments
			names = append(names, name)
		}
	}
	return names
}

// callsSeeds reports whether a function calls tiertest.Seeds, directly or through other functions.
func callsSeeds(name string, calls map[string][]string, seen map[string]bool) bool {
	if name == "tiertest.Seeds" {
		return true
	}
	if seen[name] {
		return false
	}

	seen[name] = true
	return slices.ContainsFunc(calls[name], func(callee string) bool { return callsSeeds(callee, calls, seen) })
}

// goCommand runs the go command, and returns its output without the last line break.
func goCommand(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Stderr = os.Stderr

	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("run go %s: %w", args[0], err)
	}
	return string(bytes.TrimSpace(out)), nil
}
