package repotest

import (
	"flag"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var updateStable = flag.Bool("update-stable", false, "write "+stableFile)

const stableFile = "api/stable.txt"

// stableLines has one line for each exported name of the packages on which other modules may rely.
func stableLines(t *testing.T) (lines []string) {
	for _, s := range sources(t) {
		if s.test || s.dir != "api/client" && s.dir != "inprocess" {
			continue
		}
		for _, d := range s.tree.Decls {
			for _, line := range describeDecl(d) {
				lines = append(lines, fmt.Sprintf("pkg %s, %s\n", path.Base(s.dir), line))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func describeDecl(d ast.Decl) (lines []string) {
	f, isFunc := d.(*ast.FuncDecl)
	switch {
	case !isFunc:
		for _, spec := range d.(*ast.GenDecl).Specs {
			lines = append(lines, describeSpec(d.(*ast.GenDecl).Tok, spec)...)
		}
		return lines
	case !f.Name.IsExported():
		return nil
	}

	signature := f.Name.Name + strings.TrimPrefix(types.ExprString(f.Type), "func")
	if f.Recv == nil {
		return []string{"func " + signature}
	}
	if receiver := types.ExprString(f.Recv.List[0].Type); token.IsExported(strings.TrimPrefix(receiver, "*")) {
		return []string{fmt.Sprintf("method (%s) %s", receiver, signature)}
	}
	return nil
}

func describeSpec(kind token.Token, spec ast.Spec) (lines []string) {
	switch spec := spec.(type) {
	case *ast.ValueSpec:
		for i, name := range spec.Names {
			switch {
			case !name.IsExported():
			case kind == token.VAR:
				lines = append(lines, "var "+name.Name)
			case spec.Type == nil:
				lines = append(lines, fmt.Sprintf("const %s = %s", name, types.ExprString(spec.Values[i])))
			default:
				lines = append(lines, fmt.Sprintf("const %s %s = %s", name, types.ExprString(spec.Type), types.ExprString(spec.Values[i])))
			}
		}
	case *ast.TypeSpec:
		if spec.Name.IsExported() {
			return describeType(spec)
		}
	}
	return lines
}

func describeType(spec *ast.TypeSpec) []string {
	structure, isStruct := spec.Type.(*ast.StructType)
	if !isStruct {
		return []string{fmt.Sprintf("type %s %s", spec.Name, types.ExprString(spec.Type))}
	}

	head := fmt.Sprintf("type %s struct", spec.Name)
	lines := []string{head}
	for _, field := range structure.Fields.List {
		if len(field.Names) == 0 {
			lines = append(lines, head+", embedded "+types.ExprString(field.Type))
		}
		for _, name := range field.Names {
			if name.IsExported() {
				lines = append(lines, fmt.Sprintf("%s, %s %s", head, name, types.ExprString(field.Type)))
			}
		}
	}
	return lines
}

func TestStableAPIDoesNotChangeUnnoticed(t *testing.T) {
	got := strings.Join(stableLines(t), "")
	if *updateStable {
		if err := os.WriteFile(stableFile, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(stableFile)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-) differs from the code (+). A line may come, but none may go or change its types. To add lines: go test ./internal/repotest -update-stable\n%s", stableFile, diff)
	}
}

func TestStableAPINamesOnlyStableTypes(t *testing.T) {
	stable := []string{"cid", "client", "context", "fs", "io", "iter", "net", "slog", "time"}
	for _, line := range stableLines(t) {
		for _, m := range regexp.MustCompile(`(\w+)\.[A-Z]`).FindAllStringSubmatch(line, -1) {
			if !slices.Contains(stable, m[1]) {
				t.Errorf("package %s is in %s", m[1], line)
			}
		}
	}
}

func TestEachFunctionOfTheClientHasAnExample(t *testing.T) {
	examples, err := os.ReadFile("api/client/example_test.go")
	if err != nil {
		t.Fatal(err)
	}

	function := regexp.MustCompile(`^pkg client, (?:func|method \(\*?(\w+)\)) (\w+)`)
	for _, line := range stableLines(t) {
		if m := function.FindStringSubmatch(line); m != nil {
			if name := "Example" + strings.TrimPrefix(m[1]+"_"+m[2], "_"); !strings.Contains(string(examples), "func "+name+"()") {
				t.Errorf("%s is missing", name)
			}
		}
	}
}
