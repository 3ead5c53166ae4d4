package repotest

import (
	"go/ast"
	"iter"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// layers lists the folders of each layer, from the top down. A package is in the first layer with a
// folder that contains it.
var layers = [][]string{
	{".", "packaging", "internal/cli"},
	{"testnet"},
	{"inprocess", "internal/daemon"},
	{"internal/frontend", "httpproxy"},
	{"internal/features"},
	{"internal/cluster"},
	{"internal/tracker", "internal/ipfsnode", "crdtstate", "gossip"},
	{"internal/dag", "ipfsclient"},
	{"internal/network"},
	{"internal/storage", "internal/restclient", "api", "identity", "allocation"},
	{"internal", "pinset", "metrics"},
}

// layerOf returns the number of a package's layer, counted from 1, or 0 if it has none.
func layerOf(dir string) int {
	return 1 + slices.IndexFunc(layers, func(folders []string) bool { return isIn(dir, folders...) })
}

// isIn reports whether a package is one of some folders, or lies below one.
func isIn(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") })
}

// programImports yields each file of the program with each package of this module that it imports.
func programImports(t *testing.T) iter.Seq2[source, string] {
	return func(yield func(source, string) bool) {
		for _, s := range sources(t) {
			if s.test || isTestSupport(s.dir) {
				continue
			}
			for _, imp := range s.imports() {
				if dir, ours := strings.CutPrefix(imp, module+"/"); ours && !yield(s, dir) {
					return
				}
			}
		}
	}
}

const cure = "declare a small interface where it is called, and let package daemon connect the two"

// TestArchitecture lets a package import only its own layer and lower ones.
func TestArchitecture(t *testing.T) {
	for s, imported := range programImports(t) {
		if layerOf(imported) < layerOf(s.dir) {
			t.Errorf("%s imports %s, which is in a higher layer of docs/packages.md: %s", s.path, imported, cure)
		}
	}
}

func TestFrontEndsDoNotKnowEachOther(t *testing.T) {
	const folder = "internal/frontend"
	for s, imported := range programImports(t) {
		if layerOf(s.dir) != layerOf(folder) || layerOf(imported) != layerOf(folder) {
			continue
		}

		isShared := isIn(imported, folder+"/fileview", folder+"/thumbnail")
		callsEndpoints := s.dir == folder+"/web" && isIn(imported, folder+"/gateway", folder+"/dav")
		if !isShared && !callsEndpoints {
			t.Errorf("%s imports the front end %s: %s", s.path, imported, cure)
		}
	}
}

// TestCoreImportsNoFeature is stricter than the layers, because the front ends belong to the core.
func TestCoreImportsNoFeature(t *testing.T) {
	for s, imported := range programImports(t) {
		mayKnow := isIn(s.dir, "internal/features", "internal/daemon", "internal/cli", "internal/frontend/web", "testnet")
		if isIn(imported, "internal/features") && !mayKnow {
			t.Errorf("%s belongs to the core, and imports the feature %s", s.path, imported)
		}
	}
}

func TestEachPackageIsListedInItsLayer(t *testing.T) {
	page, err := os.ReadFile("docs/packages.md")
	if err != nil {
		t.Fatal(err)
	}

	listed := map[string]int{}
	line := regexp.MustCompile("(?m)^\\| `([^`]+)` \\|")
	for layer, section := range strings.Split(string(page), "\n## ") {
		for _, m := range line.FindAllStringSubmatch(section, -1) {
			listed[strings.Replace(m[1], "main.go", ".", 1)] = layer
		}
	}

	want := map[string]int{}
	for _, s := range sources(t) {
		if layerOf(s.dir) == 0 {
			t.Errorf("%s is in no layer: move it below internal/", s.path)
		} else if !isTestSupport(s.dir) || listed[s.dir] > 0 {
			want[s.dir] = layerOf(s.dir)
		}
	}
	if diff := cmp.Diff(want, listed); diff != "" {
		t.Errorf("the layers of the packages (-) differ from the sections of docs/packages.md (+):\n%s", diff)
	}
}

func TestPublicPackagesSayWhoMayRelyOnThem(t *testing.T) {
	says := map[string]bool{}
	for _, s := range sources(t) {
		if !strings.Contains(s.dir, "internal/") && s.tree.Name.Name != "main" && !s.test {
			says[s.dir] = says[s.dir] || path.Base(s.path) == "doc.go" && strings.Contains(s.tree.Doc.Text(), "Other modules")
		}
	}
	for dir, ok := range says {
		if !ok {
			t.Errorf(`%s/doc.go needs a sentence such as "Other modules must not rely on this package."`, dir)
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
				isTesting := imp == "testing" || strings.HasPrefix(imp, "testing/")
				if isTesting || ours && isTestSupport(dir) {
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

// isTestSupport reports whether a package only helps tests.
func isTestSupport(dir string) bool {
	base := path.Base(dir)
	namedForTests := strings.Contains(dir, "/") && strings.HasSuffix(base, "test")
	return namedForTests || strings.HasPrefix(dir, "ipfsclient/kubotest") || dir == "testnet/sim"
}

// TestTrackerPartsKeepTheirOrder holds the code to the picture in internal/tracker/doc.go.
func TestTrackerPartsKeepTheirOrder(t *testing.T) {
	order := []string{
		"retention", "quota", "queue", "ledger",
		"holders", "node", "account", "unsynced", "scheduler", "trash", "planner", "attempt", "reconciler", "reclaimer", "tracker",
	}
	for _, s := range sources(t) {
		if s.test || isTestSupport(s.dir) || !isIn(s.dir, "internal/tracker") {
			continue
		}
		place := slices.Index(order, path.Base(s.dir))
		if place < 0 {
			t.Errorf("%s has no place in the order of the tracker's parts", s.dir)
		}

		for _, imp := range s.imports() {
			if strings.HasPrefix(imp, module+"/internal/tracker") && slices.Index(order, path.Base(imp)) >= place {
				t.Errorf("%s imports %s, which comes later: let the Tracker connect the two", s.path, imp)
			}
		}
	}
}

// With retention.Load, any package could change the state of the trash without an event.
func TestOnlyTheLedgerLoadsARetention(t *testing.T) {
	for _, s := range sources(t) {
		i := slices.Index(s.imports(), module+"/internal/tracker/internal/retention")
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
