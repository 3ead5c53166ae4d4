package repotest

import (
	"go/ast"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestArchitecture holds the code to the tables in docs/packages.md: each package
// has a row, and imports only those packages of this module that its row names.
func TestArchitecture(t *testing.T) {
	rows := readTable(t)
	used := map[string]bool{} // "package import"
	for _, s := range sources(t) {
		if _, ok := rows[s.dir]; !ok && !isTestSupport(s.dir) {
			t.Errorf("docs/packages.md has no row for package %s: say there what it is for", s.dir)
			rows[s.dir] = row{}
		}
		if s.test {
			continue
		}

		owner := ownerOf(s.dir)
		for _, imp := range s.imports() {
			dir, ours := strings.CutPrefix(imp, module+"/")
			target := ownerOf(dir)
			if !ours || target == owner || isTestSupport(s.dir) || isBelow(owner, dir) {
				continue
			}
			used[owner+" "+target] = true
			if !slices.Contains(rows[owner].imports, target) {
				t.Errorf("%s imports %s. docs/packages.md allows package %s to import only %q: "+
					"declare a small interface where it is called and let package daemon connect the two, or change the table",
					s.path, dir, owner, rows[owner].imports)
			}
		}
	}

	for name, r := range rows {
		if _, err := os.Stat(name); err != nil {
			t.Errorf("docs/packages.md has a row for %s, which does not exist", name)
		}
		for _, imp := range r.imports {
			if !used[name+" "+imp] {
				t.Errorf("docs/packages.md allows %s to import %s, which it does not do", name, imp)
			}
		}
	}
}

// TestSupportIsNotLinked keeps packages that only help tests out of the program.
func TestSupportIsNotLinked(t *testing.T) {
	importedBy := map[string]string{".": "main.go"}
	for queue := []string{"."}; len(queue) > 0; queue = queue[1:] {
		for _, s := range sources(t) {
			if s.dir != queue[0] || s.test {
				continue
			}
			for _, imp := range s.imports() {
				dir, ours := strings.CutPrefix(imp, module+"/")
				if imp == "testing" || strings.HasPrefix(imp, "testing/") || ours && isTestSupport(dir) {
					t.Errorf("%s imports %s, and %s links it into the program", s.path, imp, importedBy[s.dir])
				}
				if _, seen := importedBy[dir]; ours && !seen {
					importedBy[dir] = s.path
					queue = append(queue, dir)
				}
			}
		}
	}
}

// TestPackageComments requires that each package says what it is for.
func TestPackageComments(t *testing.T) {
	documented := map[string]bool{}
	for _, s := range sources(t) {
		documented[s.dir] = documented[s.dir] || !s.test && s.tree.Doc != nil
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("package %s has no package comment: say what it is for, what it guarantees, and what it leaves to others", dir)
		}
	}
}

// row is a package in the tables of docs/packages.md.
type row struct {
	imports []string // of this module; a package below internal/ has the rights of its parent
}

var (
	packageRow  = regexp.MustCompile("(?m)^\\| `([^`]+)` \\| [^|]+ \\| ([^|]+) \\|$")
	internalRow = regexp.MustCompile("(?m)^\\| `([^`]+)` \\| [^|]+ \\|$")
)

func readTable(t *testing.T) map[string]row {
	t.Helper()
	page, err := os.ReadFile("docs/packages.md")
	if err != nil {
		t.Fatal(err)
	}

	tables, _, _ := strings.Cut(string(page), "## Calls against the order") // its rows begin with packages, too
	rows := map[string]row{}
	for _, m := range internalRow.FindAllStringSubmatch(tables, -1) {
		rows[m[1]] = row{}
	}

	for _, m := range packageRow.FindAllStringSubmatch(tables, -1) {
		imports := strings.Split(strings.ReplaceAll(strings.TrimSpace(m[2]), "`", ""), ", ")
		if imports[0] == "-" {
			imports = nil
		}
		rows[strings.Replace(m[1], "main.go", ".", 1)] = row{imports}
	}
	return rows
}

// ownerOf returns the package whose row decides about the imports of dir: its parent's
// for a package below internal/ or one that supports tests.
func ownerOf(dir string) string {
	if isTestSupport(dir) {
		dir = path.Dir(dir)
	}
	parent, _, found := strings.Cut(dir, "/internal/")
	if found {
		return parent
	}
	return dir
}

// isTestSupport reports whether a package only helps tests.
func isTestSupport(dir string) bool {
	base := path.Base(dir)
	return strings.Contains(dir, "/") && strings.HasSuffix(base, "test") || strings.HasPrefix(dir, "ipfsclient/kubotest") || dir == "testnet/sim"
}

// TestCoreImportsNoFeature keeps the features on top of the core, whatever the table allows.
func TestCoreImportsNoFeature(t *testing.T) {
	for _, s := range sources(t) {
		top, _, _ := strings.Cut(s.dir, "/")
		if s.test || isTestSupport(s.dir) || slices.Contains([]string{"features", "daemon", "cli", "web", "testnet"}, top) {
			continue
		}

		for _, imp := range s.imports() {
			if dir, _ := strings.CutPrefix(imp, module+"/"); strings.HasPrefix(dir, "internal/features/") {
				t.Errorf("%s belongs to the core, and imports the feature %s", s.path, dir)
			}
		}
	}
}

// isBelow reports whether an internal package serves the given one, because that lies below
// its parent.
func isBelow(dir, internal string) bool {
	parent, _, found := strings.Cut(internal, "/internal/")
	return found && strings.HasPrefix(dir, parent+"/")
}

// TestTrackerPartsKeepTheirOrder holds the code to the picture in internal/tracker/doc.go.
func TestTrackerPartsKeepTheirOrder(t *testing.T) {
	order := []string{
		"retention", "quota", "queue", "ledger",
		"holders", "node", "account", "scheduler", "trash", "planner", "attempt", "reconciler", "reclaimer", "tracker",
	}
	for _, s := range sources(t) {
		if s.test || isTestSupport(s.dir) || ownerOf(s.dir) != "tracker" {
			continue
		}
		place := slices.Index(order, path.Base(s.dir))
		if place < 0 {
			t.Errorf("%s has no place in the order of the tracker's parts", s.dir)
		}

		for _, imp := range s.imports() {
			if strings.HasPrefix(imp, module+"/tracker") && slices.Index(order, path.Base(imp)) >= place {
				t.Errorf("%s imports %s, which comes later: let the Tracker connect the two", s.path, imp)
			}
		}
	}
}

// With retention.Load, any package could change the state of the trash without an event.
func TestOnlyTheLedgerLoadsARetention(t *testing.T) {
	for _, s := range sources(t) {
		i := slices.Index(s.imports(), module+"/tracker/internal/retention")
		if i < 0 || s.test || s.dir == "internal/tracker/internal/ledger" {
			continue
		}
		name := "retention"
		if alias := s.tree.Imports[i].Name; alias != nil {
			name = alias.Name
		}

		for n := range ast.Preorder(s.tree) {
			if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Load" && lastName(sel.X) == name {
				t.Errorf("%s:%d: only the ledger may use retention.Load: apply an event", s.path, s.line(n.Pos()))
			}
		}
	}
}
