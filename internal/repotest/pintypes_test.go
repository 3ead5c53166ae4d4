package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

// typeFiles know how a pin's owner, CID and metadata encode its type.
var typeFiles = []string{"pinset/type.go"}

// lookalikes contains, by file, the texts that equal an owner's prefix but mean something else.
var lookalikes = map[string]string{
	"internal/cli/follow.go":          `"list:"`, // a kind of source
	"internal/cluster/split/spool.go": `"part-"`, // the name of a file
}

// TestOnlyPinsetDecodesTypes lets other code write the marks of a type, but not read them.
func TestOnlyPinsetDecodesTypes(t *testing.T) {
	marks := readTypeMarks(t)
	for _, s := range sources(t) {
		if s.test || slices.Contains(typeFiles, s.path) {
			continue
		}
		for _, n := range marks.readsIn(s.tree) {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Value == lookalikes[s.path] {
				continue
			}
			t.Errorf("%s:%d: this inspects a pin's owner or CID; ask Pin.Type", s.path, s.line(n.Pos()))
		}
	}
}

func TestDecodingOfTypesIsFound(t *testing.T) {
	marks := readTypeMarks(t)
	for code, want := range map[string]bool{
		`strings.HasPrefix(o, pinset.RuleOwner)`: true,
		`strings.Contains(p.Owner, ":")`:         true,
		`_ = o[:5] == "rule:"`:                   true,
		`strings.HasSuffix(k, "pinfold-add")`:    true,
		`_ = p.CID == pinset.AliasCID(a)`:        true,
		`p.CID.Equals(pinset.PlaceholderCID(a))`: true,
		`p.Owner = pinset.RuleOwner + id`:        false,
		`p.CID = pinset.AliasCID(a)`:             false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(marks.readsIn(file)) > 0; got != want {
			t.Errorf("%s: found is %t", code, got)
		}
	}
}

// typeMarks contains the names and the quoted values of the string constants in typeFiles.
type typeMarks map[string]bool

func readTypeMarks(t *testing.T) typeMarks {
	marks := typeMarks{}
	for _, s := range sources(t) {
		if !slices.Contains(typeFiles, s.path) {
			continue
		}
		for n := range ast.Preorder(s.tree) {
			spec, ok := n.(*ast.ValueSpec)
			if !ok {
				continue
			}
			for i, value := range spec.Values {
				if lit, ok := value.(*ast.BasicLit); ok && lit.Kind == token.STRING {
					marks[spec.Names[i].Name] = true
					marks[lit.Value] = true
				}
			}
		}
	}
	return marks
}

// readsIn returns the places that use a mark for anything but making a pin, take an owner apart, or
// compare a CID with that of a row or a placeholder.
func (marks typeMarks) readsIn(file *ast.File) (found []ast.Node) {
	inPinset := file.Name.Name == "pinset"
	writes := map[ast.Node]bool{}
	for n := range ast.Preorder(file) {
		for _, e := range writtenBy(n) {
			writes[e] = true
		}

		reads := false
		switch n := n.(type) {
		case *ast.BasicLit:
			reads = marks[n.Value]
		case *ast.Ident:
			reads = inPinset && marks[n.Name] && !writes[n]
		case *ast.SelectorExpr:
			reads = lastName(n.X) == "pinset" && marks[n.Sel.Name] && !writes[n]
		case *ast.BinaryExpr:
			reads = isForgedCID(n.X) || isForgedCID(n.Y)
		case *ast.CallExpr:
			reads = !inPinset && inspectsOwnerOrCID(n)
		}
		if reads {
			found = append(found, n)
		}
	}
	return found
}

// writtenBy returns the operands that a node can use to build an owner or to change metadata.
func writtenBy(n ast.Node) (operands []ast.Expr) {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return []ast.Expr{n.X}
		}
	case *ast.CompositeLit: // a list of keys that users cannot set
		return slices.DeleteFunc(slices.Clone(n.Elts), func(e ast.Expr) bool { return !strings.HasSuffix(lastName(e), "Metadata") })
	case *ast.KeyValueExpr:
		return []ast.Expr{n.Key}
	case *ast.CallExpr:
		if slices.Contains([]string{"len", "delete", "Sprintf"}, lastName(n.Fun)) {
			return n.Args
		}
	case *ast.AssignStmt:
		for _, e := range n.Lhs {
			if entry, ok := e.(*ast.IndexExpr); ok {
				operands = append(operands, entry.Index)
			}
		}
	}
	return operands
}

func inspectsOwnerOrCID(call *ast.CallExpr) bool {
	f, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) == 0 {
		return false
	}
	switch f.Sel.Name {
	case "HasPrefix", "CutPrefix", "TrimPrefix", "Cut", "Contains", "Index", "Split", "SplitN":
		return strings.EqualFold(lastName(call.Args[0]), "owner")
	case "Equals":
		return isForgedCID(f.X) || isForgedCID(call.Args[0])
	}
	return false
}

func isForgedCID(e ast.Expr) bool {
	call, ok := e.(*ast.CallExpr)
	return ok && slices.Contains([]string{"AliasCID", "PlaceholderCID"}, lastName(call.Fun))
}

// lastName returns "b" for the expressions b and a.b, and "" for others.
func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}
