// Package tiertest says when a test runs.
//
// The first tier is go test ./... . It needs only Go, and is quick. The second tier is
// ./test --all, which sets the build tag secondtier. It adds the tests that are slow, need
// another program or need root. ./test --release also sets the tag release. It adds the slowest
// tests, and runs all with more random seeds and larger sizes.
//
// A file that has no test of the first tier gets the tag secondtier, so that the first tier does
// not compile it. In other files, the tests call Second or Release.
package tiertest

import (
	"flag"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

// The build tags that add tests.
const (
	Tag        = "secondtier"
	ReleaseTag = "release" // it needs Tag, too
)

// Hang is the deadline for whatever usually takes seconds of real time. It only keeps a test from waiting for ever.
const Hang = 3 * time.Minute

// The tags are read from the program, and not from files that have them. Otherwise Go would compile
// this package, and so every test, once for each set of tags.
var (
	isSecond  = hasTag(Tag)
	isRelease = hasTag(ReleaseTag)
)

func hasTag(tag string) bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), tag)
	})
}

func init() {
	if testing.Testing() && !isSecond {
		CollectRarely()
	}
}

// CollectRarely is for tests with small heaps and much garbage. With Go's default, collecting it takes a tenth of the time.
// The first tier does so by itself. Benchmarks must not, because they measure what users get.
func CollectRarely() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400)
		debug.SetMemoryLimit(3 << 30) // a few tests have large heaps
	}
}

// RunsBenchmarks reports whether the command line selects benchmarks. Call flag.Parse first.
func RunsBenchmarks() bool { return flag.Lookup("test.bench").Value.String() != "" }

// All reports whether the tests run before a release, for a test that does more then.
func All(testing.TB) bool { return isRelease }

// Pick returns small, or before a release, all.
func Pick[T any](t testing.TB, small, all T) T {
	if All(t) {
		return all
	}
	return small
}

// Second puts a test into the second tier. The reason says what the test needs, or why it is slow.
func Second(t testing.TB, reason string) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); !isBenchmark && !isSecond {
		t.Skip("second tier: " + reason)
	}
}

// Release lets a test run only before a release. The reason says why it is slow. Another test of the
// same feature must run earlier.
func Release(t testing.TB, reason string) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); !isBenchmark && !isRelease {
		t.Skip("before a release: " + reason)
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
