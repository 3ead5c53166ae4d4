package kubotest

import (
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// Version is the Kubo version in kubo/go.mod.
const Version = "v0.43.2"

// BinaryVariable is the name of an environment variable. If it contains the absolute path of an
// ipfs program, tests use this program instead of the one with Version.
const BinaryVariable = "PINFOLD_TEST_KUBO"

// Binary returns the path of the ipfs program. It builds the program if that has not been
// done yet. It puts the test into the second tier.
func Binary(t testing.TB) string {
	t.Helper()
	tiertest.Second(t, "needs Kubo")
	if bin := os.Getenv(BinaryVariable); bin != "" {
		return bin
	}
	return model(t)
}

func model(t testing.TB) string {
	t.Helper()
	return build(t, "ipfs", "github.com/ipfs/kubo/cmd/ipfs")
}

// GoClient is like Binary, but returns the program in kubo/goclient, which uses Kubo's Go
// client.
func GoClient(t testing.TB) string {
	t.Helper()
	dir, err := moduleDir()
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(filepath.Join(dir, "goclient", "main.go"))
	if err != nil {
		t.Fatal(err)
	}
	return build(t, fmt.Sprintf("goclient-%08x", crc32.ChecksumIEEE(source)), "./goclient") // a changed program gets a new name
}

// build builds a package of the module kubo/, unless the cache has a program with this name.
func build(t testing.TB, name, pkg string) string {
	t.Helper()
	tiertest.Second(t, "needs Kubo")

	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatalf("find cache directory: %v", err)
	}

	goVersion, _, _ := strings.Cut(runtime.Version(), " ") // remove additions from the version, as in "go1.26.4 X:…"
	dir := filepath.Join(cache, "pinfold-test", "kubo-"+Version+"-"+goVersion)
	bin := filepath.Join(dir, name)
	if runtime.GOOS == "windows" {
		bin += ".exe"
	}
	if err := buildOnce(dir, bin, pkg); err != nil {
		t.Fatalf("build %s with Kubo %s: %v", pkg, Version, err)
	}
	return bin
}

func buildOnce(dir, bin, pkg string) error {
	if _, err := os.Stat(bin); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}

	lock := flock.New(filepath.Join(dir, "lock"))
	if err := lock.Lock(); err != nil {
		return fmt.Errorf("lock %s: %w", dir, err)
	}
	defer lock.Unlock()

	if _, err := os.Stat(bin); err == nil {
		return nil // another test process has built the program in the meantime
	}
	src, err := moduleDir()
	if err != nil {
		return err
	}

	temp := bin + ".part"

	// Flags for the compiler, such as -trimpath, would keep the build from reusing the packages
	// that go test has already compiled.
	cmd := exec.Command("go", "build", "-C", src, "-ldflags=-s -w", "-o", temp, pkg)
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOFLAGS=-mod=readonly")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return os.Rename(temp, bin)
}

// moduleDir returns the directory of the Go module kubo/. It also works if the tests were
// built with -trimpath.
func moduleDir() (string, error) {
	_, file, _, _ := runtime.Caller(0)
	dir := filepath.Join(filepath.Dir(file), "kubo")
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
		return dir, nil
	}
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("find module: %w", err)
	}
	return filepath.Join(filepath.Dir(strings.TrimSpace(string(out))), "ipfsclient", "kubotest", "kubo"), nil
}
