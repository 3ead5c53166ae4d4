//go:build secondtier

package inprocess_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// Go lets no other module import an internal package, and ignores the replace directives of a dependency.
func TestExamplesWorkInAnotherModule(t *testing.T) {
	tiertest.Second(t, "links a whole peer")
	const module = "github.com/pinfold/pinfold"
	root, err := filepath.Abs("..")
	noError(t, err)
	dir := t.TempDir()

	copyFile := func(from, to string) {
		text, err := os.ReadFile(filepath.Join(root, from))
		noError(t, err)
		noError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, to)), 0o700))
		noError(t, os.WriteFile(filepath.Join(dir, to), text, 0o600))
	}
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOPROXY=off", "GOWORK=off")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return string(out)
	}

	// With our own requirements, Go finds all modules in its cache.
	copyFile("go.mod", "go.mod")
	copyFile("go.sum", "go.sum")
	run("mod", "edit", "-module=example.org/app", "-require="+module+"@v0.0.0", "-replace="+module+"="+root)
	if text, _ := os.ReadFile(filepath.Join(root, "go.mod")); strings.Contains(string(text), "\nreplace") {
		t.Error("go.mod has a replace directive, which other modules would not get")
	}

	examples := 0
	for _, file := range []string{"inprocess/example_test.go", "api/client/example_test.go", "api/client/example_search_test.go", "api/client/main_test.go"} {
		copyFile(file, file)
		text, err := os.ReadFile(filepath.Join(root, file))
		noError(t, err)
		examples += strings.Count(string(text), "\nfunc Example")
	}

	if out := run("test", "-vet=off", "-v", "./..."); strings.Count(out, "--- PASS: Example") != examples {
		t.Errorf("want %d examples that pass:\n%s", examples, out)
	}
}
