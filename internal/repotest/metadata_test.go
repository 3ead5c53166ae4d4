package repotest

import (
	"go/ast"
	"slices"
	"testing"
)

// mayReadMetadata lists the files that may look into a field named Metadata.
var mayReadMetadata = []string{
	"internal/cli/advice.go", // the field of the command-line library
	"internal/cli/up.go",     // likewise
}

// Every token and every link can set any metadata, so none may have a meaning for pinfold.
func TestNothingIsReadFromMetadata(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || slices.Contains(mayReadMetadata, s.path) {
			continue
		}
		for n := range ast.Preorder(s.tree) {
			if entry, ok := n.(*ast.IndexExpr); ok && lastName(entry.X) == "Metadata" {
				t.Errorf("%s:%d: this uses an entry of a pin's metadata, which belongs to the user; see pinset.Notes", s.path, s.line(n.Pos()))
			}
		}
	}
}
