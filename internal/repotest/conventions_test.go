package repotest

import (
	"bytes"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDependenciesHaveAReason requires a reason in docs/adr/0006-dependencies.md for
// each module that this one imports.
func TestDependenciesHaveAReason(t *testing.T) {
	mod, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}

	reasons, err := os.ReadFile("docs/adr/0006-dependencies.md")
	if err != nil {
		t.Fatal(err)
	}

	missing := map[string]string{} // module to a file that imports it
	for _, m := range regexp.MustCompile(`(?m)^\t(\S+) v\S+$`).FindAllSubmatch(mod, -1) {
		name := string(m[1])
		for _, s := range sources(t) {
			if slices.ContainsFunc(s.imports(), func(imp string) bool { return imp == name || strings.HasPrefix(imp, name+"/") }) {
				missing[name] = s.path
			}
		}
		if regexp.MustCompile(`[ |]` + regexp.QuoteMeta(name) + `[ ,|]`).Match(reasons) {
			delete(missing, name)
		}
	}

	for name, file := range missing {
		t.Errorf("%s imports %s: give a reason in docs/adr/0006-dependencies.md", file, name)
	}
}

// A comment names the version of a library whose fault the code works around. An upgrade must check that again.
func TestCommentsNameCurrentVersions(t *testing.T) {
	mod, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}

	named := regexp.MustCompile(`([\w/-]+)\s+(v\d+\.\d+\.\d+)`)
	for _, s := range sources(t) {
		for _, comment := range s.tree.Comments {
			for _, m := range named.FindAllStringSubmatch(comment.Text(), -1) {
				required := regexp.MustCompile(`(?im)^\t\S*` + regexp.QuoteMeta(m[1]) + `(/v\d+)? ` + regexp.QuoteMeta(m[2]) + `\b`)
				if !required.Match(mod) {
					t.Errorf("%s:%d: go.mod has no %s %s: check whether the workaround is still needed", s.path, s.line(comment.Pos()), m[1], m[2])
				}
			}
		}
	}
}

// TestTestsDoNotSleep finds sleeping tests in packages that do not use virtual time. They are slow, and
// fail on a busy machine. Wait in the virtual time of testing/synctest, or poll with a deadline.
func TestTestsDoNotSleep(t *testing.T) {
	virtual := map[string]bool{"testnet/peers": true} // its benchmarks measure real time
	for _, s := range sources(t) {
		virtual[s.dir] = virtual[s.dir] || slices.Contains(s.imports(), "testing/synctest")
	}

	for _, s := range sources(t) {
		if !s.test || virtual[s.dir] || bytes.Contains(s.text, []byte("daemontest.Simulated(")) {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			if sel, ok := n.(*ast.SelectorExpr); ok && sel.Sel.Name == "Sleep" {
				if pkg, ok := sel.X.(*ast.Ident); ok && pkg.Name == "time" {
					t.Errorf("%s:%d: time.Sleep in real time", s.path, s.line(n.Pos()))
				}
			}
			return true
		})
	}
}

// contextValues lists the files that may call context.WithValue, each with its reason.
var contextValues = map[string]string{
	"internal/cli/client.go":                 "lets tests run every command against a peer in virtual time",
	"internal/frontend/gateway/access.go":    "who visits the gateway, which passes through boxo's handler",
	"api/endpoint.go":                        "the caller of a request",
	"internal/work/browse/browse.go":         "how long the reads of a request may wait, like its deadline",
	"internal/network/httpserver/reverse.go": "the reverse proxy through which a request has come",
	"internal/network/httpserver/rules.go":   "what the caller of a request may do without a token",
	"internal/network/kuborpc/path.go":       "the linked clusters through which a request has come",
	"internal/dag/private/session.go":        "the keys with which the caller of a request may read, like its rights",
	"internal/dag/private/view.go":           "that a listing wants the content of small files, which passes through ipld.DAGService",
	"internal/work/stall/stall.go":           "the watched work to which a call belongs, like a span in a trace",
	"internal/work/progress/progress.go":     "the shown work to which a call belongs, likewise",
	"internal/work/progress/download.go":     "how long the reads of a command wait, like its deadline",
	"internal/ipfsnode/fetcher.go":           "that a read is offline, which passes through boxo's DAG service",
	"internal/dag/unixfs/file.go":            "that a block is read ahead, which passes through boxo's DAG service",
	"pinset/upload.go":                       "who waits for an upload, which passes through boxo's importer",
	"pinset/uploaded.go":                     "that a fetch asks only members, which passes through boxo's block service",
	"internal/network/httpserver/user.go":    "the connection of a request, which net/http passes on in no other way",
	"internal/frontend/web/session.go":       "the session prefix with which a request has come",
}

// TestContextsCarryNoArguments finds values in contexts. No signature shows such a value, and it
// reaches every call below the one for which it was meant.
func TestContextsCarryNoArguments(t *testing.T) {
	used := map[string]bool{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		for n := range ast.Preorder(s.tree) {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok || sel.Sel.Name != "WithValue" || types.ExprString(sel.X) != "context" {
				continue
			}
			used[s.path] = true
			if contextValues[s.path] == "" {
				t.Errorf("%s:%d: pass this value as an argument, or give a reason in contextValues", s.path, s.line(n.Pos()))
			}
		}
	}

	for path := range contextValues {
		if !used[path] {
			t.Errorf("%s no longer calls context.WithValue: remove it from contextValues", path)
		}
	}
}

// TestIfOnlyPreparesItsCondition finds statements that hide inside an if, as in
// "if c.open--; mode != direct".
func TestIfOnlyPreparesItsCondition(t *testing.T) {
	for _, s := range sources(t) {
		for n := range ast.Preorder(s.tree) {
			if stmt, ok := n.(*ast.IfStmt); ok && stmt.Init != nil && !prepares(stmt.Init, stmt.Cond) {
				t.Errorf("%s:%d: the statement in this if does not prepare its condition; give it a line of its own", s.path, s.line(n.Pos()))
			}
		}
	}
}

// prepares reports whether init is a plain assignment to something that cond reads.
func prepares(init ast.Stmt, cond ast.Expr) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok || assignment.Tok != token.DEFINE && assignment.Tok != token.ASSIGN {
		return false
	}

	assigned := map[string]bool{}
	for _, e := range assignment.Lhs {
		assigned[types.ExprString(e)] = true
	}

	for n := range ast.Preorder(cond) {
		if e, ok := n.(ast.Expr); ok && assigned[types.ExprString(e)] {
			return true
		}
	}
	return false
}

// TestNoMachinePaths finds folders and hosts in committed files that exist only where the
// file was written.
func TestNoMachinePaths(t *testing.T) {
	// The pieces are apart so that this file does not match itself.
	folders := strings.Join([]string{"wor" + "k", "roo" + "t", "tm" + "p", "hom" + "e/[a-z]+"}, "|")
	hosts := strings.Join([]string{"proxy.golang" + `\.org`, "sum.golang" + `\.org`, "registry.npmjs" + `\.org`, "pypi" + `\.org`}, "|")
	pattern := regexp.MustCompile(`(?:^|[^A-Za-z0-9_.~*}\]-])/(?:` + folders + `)(?:/|\b)|(?:` + hosts + `)`)
	files, err := exec.Command("git", "ls-files", "-z").Output()
	if err != nil {
		t.Skip("not a git checkout: ", err)
	}

	for file := range strings.SplitSeq(strings.TrimRight(string(files), "\x00"), "\x00") {
		text, err := os.ReadFile(file)
		if err != nil || file == "go.sum" || bytes.IndexByte(text[:min(len(text), 8000)], 0) >= 0 {
			continue // deleted, written by the go command, or binary
		}
		for i, line := range strings.Split(string(text), "\n") {
			if !strings.Contains(line, "/") && !strings.Contains(line, ".org") {
				continue // the pattern is slow
			}
			if m := pattern.FindString(line); m != "" {
				t.Errorf("%s:%d: %q exists only on one machine", file, i+1, m)
			}
		}
	}
}

// TestLinksInDocuments finds links and pictures that point to a file that does not exist.
func TestLinksInDocuments(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:\s]+)[)#]`)
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		documents, _ := filepath.Glob(pattern) // the patterns are valid
		for _, document := range documents {
			text, err := os.ReadFile(document)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range link.FindAllSubmatch(text, -1) {
				if _, err := os.Stat(filepath.Join(filepath.Dir(document), string(m[1]))); err != nil {
					t.Errorf("%s has a broken link: %v", document, err)
				}
			}
		}
	}
}

// TestDocumentsNameRealTests finds tests that were renamed or moved, although a document relies on them.
// The documents write "`TestA` in `package`", or "`TestA` and `TestB` in `package`".
func TestDocumentsNameRealTests(t *testing.T) {
	testName := regexp.MustCompile("`(Test\\w+)`")
	inPackage := regexp.MustCompile("`\\s+in\\s+`([^`]+)`")
	for _, document := range []string{"docs/architecture.md"} {
		text, err := os.ReadFile(document)
		if err != nil {
			t.Fatal(err)
		}

		for _, at := range testName.FindAllSubmatchIndex(text, -1) {
			name := string(text[at[2]:at[3]])
			next := inPackage.FindSubmatch(text[at[3]:])
			if next == nil {
				t.Errorf("%s does not say in which package %s is", document, name)
			} else if dir := string(next[1]); !hasTest(t, dir, name) {
				t.Errorf("%s names %s, but %s has no such test", document, name, dir)
			}
		}
	}
}

func hasTest(t *testing.T, dir, name string) bool {
	return slices.ContainsFunc(sources(t), func(s source) bool {
		return s.test && s.dir == dir && bytes.Contains(s.text, []byte("\nfunc "+name+"("))
	})
}

// TestDocumentsNameRealPaths finds private packages and files that were moved.
func TestDocumentsNameRealPaths(t *testing.T) {
	private := regexp.MustCompile("(?:[ `]|\\./|pinfold/)(internal/[\\w/]+(?:\\.[a-z]+)*)")
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "Dockerfile", ".goreleaser.yaml", ".github/workflows/*"} {
		documents, _ := filepath.Glob(pattern) // the patterns are valid
		for _, document := range documents {
			text, err := os.ReadFile(document)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range private.FindAllSubmatch(text, -1) {
				if _, err := os.Stat(string(m[1])); err != nil {
					t.Errorf("%s names a path that does not exist: %v", document, err)
				}
			}
		}
	}
}
