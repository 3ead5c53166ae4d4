// Package tiertest divides the tests into two tiers.
//
// The first tier is go test ./... . It needs only Go, and takes a few minutes. The second tier
// is ./test --all. It adds the tests that are slow, need another program or need root, and it
// tries more random seeds and larger sizes.
package tiertest

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Variable is the name of an environment variable. If it is set, both tiers run. It is not a
// flag, because go test ./... accepts only flags that every package knows.
const Variable = "PINFOLD_TEST_ALL"

// All reports whether both tiers run.
func All() bool { return os.Getenv(Variable) != "" }

// Pick returns first in the first tier, and all if both tiers run.
func Pick[T any](first, all T) T {
	if All() {
		return all
	}
	return first
}

// Second puts a test into the second tier. The reason says what the test needs, or why it is slow.
func Second(t testing.TB, reason string) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); !isBenchmark && !All() {
		t.Skip("second tier: " + reason)
	}
}

// Program puts a test into the second tier, and returns the path of the first of the named
// programs that is installed. If none is, it skips the test.
func Program(t testing.TB, names ...string) string {
	t.Helper()
	needs := "needs " + strings.Join(names, " or ")
	Second(t, needs)

	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip(needs)
	return ""
}

// Chromium is Program for the names under which Chromium and Chrome are installed.
func Chromium(t testing.TB) string {
	t.Helper()
	return Program(t, "chromium", "chromium-browser", "google-chrome", "chrome")
}

// Root puts a test into the second tier, and skips it unless it runs as root. The purpose
// continues the words "needs root". .ci/run looks for these words, and repeats the test as root.
func Root(t testing.TB, purpose string) {
	t.Helper()
	needs := "needs root " + purpose
	Second(t, needs)

	if os.Geteuid() != 0 {
		t.Skip(needs)
	}
}
