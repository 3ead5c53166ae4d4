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

	bin, err := tiertest.BuildOnce("kubo-"+Version, name, func(exe string) error {
		module, err := moduleDir()
		if err != nil {
			return err
		}
		return tiertest.GoBuild(module, "-o", exe, pkg)
	})
	if err != nil {
		t.Fatalf("build %s with Kubo %s: %v", pkg, Version, err)
	}
	return bin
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
