package repotest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/pinfold/pinfold"

// TestMain runs the tests in the root of the module, where all their paths begin.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

// source is a Go file of this module.
type source struct {
	path string // from the module's root, with slashes
	dir  string
	test bool
	text []byte
	tree *ast.File
}

func (s *source) line(p token.Pos) int {
	return 1 + strings.Count(string(s.text[:int(p-s.tree.FileStart)]), "\n")
}

func (s *source) imports() []string {
	var out []string
	for _, i := range s.tree.Imports {
		out = append(out, strings.Trim(i.Path.Value, `"`))
	}
	return out
}

func sources(t *testing.T) []source {
	t.Helper()
	files, err := readSources()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// readSources parses the module's Go files once. It skips nested modules and test data.
var readSources = sync.OnceValues(func() (out []source, err error) {
	err = filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			_, nested := os.Stat(filepath.Join(file, "go.mod"))
			ignoredByGo := nested == nil || d.Name()[0] == '.' || d.Name() == "testdata"
			if file != "." && ignoredByGo {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(file, ".go") {
			return nil
		}

		s := source{path: filepath.ToSlash(file), test: strings.HasSuffix(file, "_test.go")}
		s.dir = path.Dir(s.path)
		if s.text, err = os.ReadFile(file); err != nil {
			return err
		}

		s.tree, err = parser.ParseFile(token.NewFileSet(), file, s.text, parser.ParseComments)
		out = append(out, s)
		return err
	})
	return out, err
})
