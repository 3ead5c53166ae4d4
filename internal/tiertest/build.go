package tiertest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/gofrs/flock"
)

// BuildOnce returns the path of a program in the user's cache directory. If it is not there yet, build must write
// it to the path that it gets. The source names what the program is built from, with its version.
func BuildOnce(source, name string, build func(exe string) error) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}

	goVersion, _, _ := strings.Cut(runtime.Version(), " ") // remove additions from the version, as in "go1.26.4 X:…"
	dir := filepath.Join(cache, "pinfold-test", source+"-"+goVersion)
	exe := filepath.Join(dir, name)
	if runtime.GOOS == "windows" {
		exe += ".exe"
	}
	if _, err := os.Stat(exe); err == nil {
		return exe, nil
	}

	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	if err := lock.Lock(); err != nil {
		return "", fmt.Errorf("lock %s: %w", dir, err)
	}
	defer func() { _ = lock.Unlock() }() // the end of the process unlocks it, too

	if _, err := os.Stat(exe); err == nil {
		return exe, nil // another test has built the program in the meantime
	}
	if err := build(exe + ".part"); err != nil {
		return "", err
	}
	return exe, os.Rename(exe+".part", exe)
}

// GoBuild runs go build in another module, with the versions that this module names.
//
// Flags for the compiler, such as -trimpath, would keep the build from reusing the packages that go test has already compiled.
func GoBuild(module string, args ...string) error {
	cmd := exec.Command("go", append([]string{"build", "-C", module, "-buildvcs=false", "-ldflags=-s -w"}, args...)...)
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-mod=readonly")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go build: %w\n%s", err, out)
	}
	return nil
}
