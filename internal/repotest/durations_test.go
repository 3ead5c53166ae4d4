//go:build secondtier

package repotest

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// forPrograms marks a line that reads or writes a duration in Go's format on purpose.
const forPrograms = "// in Go's format"

// TestPeopleSeeNoGoDurations finds code that would print a duration as "72h0m0s", or would
// not accept "7d". Logs may use Go's format.
func TestPeopleSeeNoGoDurations(t *testing.T) {
	tiertest.Second(t, "checks the types of the whole program")
	goFormat := regexp.MustCompile(`\b\d+(h\d+m|m)\d+s\b`)
	fset, files, info := checkTypes(t)
	for _, file := range files {
		marked := map[int]bool{}
		for _, group := range file.Comments {
			marked[fset.Position(group.Pos()).Line] = strings.HasPrefix(group.List[0].Text, forPrograms)
		}

		ast.Inspect(file, func(n ast.Node) bool {
			problem := ""
			switch n := n.(type) {
			case *ast.BasicLit:
				if goFormat.MatchString(n.Value) {
					problem = `write "3 days" or 3d`
				}
			case *ast.SelectorExpr:
				problem = misusedName(info, n)
			case *ast.CallExpr:
				if formatsDuration(info, n) {
					problem = "use pinset.FormatDuration or FormatRoughly"
				}
			}

			if problem != "" && !marked[fset.Position(n.Pos()).Line] {
				t.Errorf("%s: %s. If only programs use this text, end the line with %q", fset.Position(n.Pos()), problem, forPrograms)
			}
			return true
		})
	}
}

func misusedName(info *types.Info, name *ast.SelectorExpr) (problem string) {
	if f, ok := info.Uses[name.Sel].(*types.Func); ok {
		return map[string]string{
			"(time.Duration).String": "use pinset.FormatDuration or FormatRoughly",
			"time.ParseDuration":     "use pinset.ParseDuration",
		}[f.FullName()]
	}
	if name.Sel.Name == "DurationFlag" {
		return "use durationFlag"
	}
	return ""
}

// formatsDuration reports whether a call passes a duration to a function such as fmt.Sprintf.
func formatsDuration(info *types.Info, call *ast.CallExpr) bool {
	sig, ok := info.TypeOf(call.Fun).(*types.Signature)
	if !ok || !sig.Variadic() || len(call.Args) < sig.Params().Len() {
		return false
	}
	if name, ok := call.Fun.(*ast.SelectorExpr); ok && info.Uses[name.Sel].Pkg().Path() == "log/slog" {
		return false
	}
	last := sig.Params().Len() - 1
	list, ok := sig.Params().At(last).Type().(*types.Slice)
	return ok && types.IsInterface(list.Elem()) && slices.ContainsFunc(call.Args[last:], func(arg ast.Expr) bool {
		return info.TypeOf(arg).String() == "time.Duration"
	})
}

// checkTypes returns the files of the program that belong to this module, and their types.
func checkTypes(t *testing.T) (fset *token.FileSet, all []*ast.File, info *types.Info) {
	t.Helper()
	const format = "{{.ImportPath}}\t{{.Export}}{{if and .Module .Module.Main}}\t{{.Dir}}{{range .GoFiles}}\t{{.}}{{end}}{{end}}"
	list, err := exec.Command("go", "list", "-export", "-deps", "-f", format, ".").Output()
	if err != nil {
		t.Fatal("go list: ", err)
	}

	fset = token.NewFileSet()
	info = &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
	compiled := map[string]string{}
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", func(pkg string) (io.ReadCloser, error) { return os.Open(compiled[pkg]) })}
	for line := range strings.Lines(string(list)) { // each package follows its imports
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		compiled[fields[0]] = fields[1]
		if len(fields) < 4 {
			continue
		}

		var files []*ast.File
		for _, name := range fields[3:] {
			file, err := parser.ParseFile(fset, filepath.Join(fields[2], name), nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, file)
		}

		if _, err := config.Check(fields[0], fset, files, info); err != nil {
			t.Fatal(err)
		}
		all = append(all, files...)
	}
	return fset, all, info
}
