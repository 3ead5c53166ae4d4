// Package tiertest divides the tests into two tiers.
//
// The first tier is go test ./... . It needs only Go, and is quick. The second tier is
// ./test --all, which sets the build tag secondtier. It adds the tests that are slow, need
// another program or need root, and it tries more random seeds and larger sizes.
//
// A file that has only such tests and benchmarks gets the build tag, so that the first tier does
// not compile it. In a file with tests of both tiers, those of the second call Second.
package tiertest

import (
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"testing"
)

// Tag is the build tag that adds the second tier.
const Tag = "secondtier"

// SizeAttribute marks, in the output of go test -json, a test that does more in the second tier.
// Package resttest uses it to run no test twice at the same size.
const SizeAttribute = "sized-by-tier"

// The first tier has small heaps and much garbage. With Go's default, collecting it takes a tenth of the time.
func init() {
	if testing.Testing() && !Tagged && os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
	}
}

// All reports whether both tiers run, for a test that does more then.
func All(t testing.TB) bool {
	t.Attr(SizeAttribute, "true")
	return Tagged
}

// Pick returns first in the first tier, and all if both tiers run.
func Pick[T any](t testing.TB, first, all T) T {
	if All(t) {
		return all
	}
	return first
}

// Second puts a test into the second tier. The reason says what the test needs, or why it is slow.
func Second(t testing.TB, reason string) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); !isBenchmark && !Tagged {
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
