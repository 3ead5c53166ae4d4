//go:build secondtier

package allocation

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// target is a CPU type on which the test vectors must give the same results.
type target struct {
	name string
	env  []string
	flag string // CPU flag in /proc/cpuinfo that is needed to run the binary here
	// runners are programs that can execute the binary if this machine cannot. The test uses
	// the first one that is installed.
	runners []string
}

func targets() []target {
	return []target{
		{name: "amd64/v3", env: []string{"GOOS=linux", "GOARCH=amd64", "GOAMD64=v3"}, flag: " fma "},
		{name: "386", env: []string{"GOOS=linux", "GOARCH=386"}},
		{name: "arm64", env: []string{"GOOS=linux", "GOARCH=arm64"}, runners: []string{"qemu-aarch64-static", "qemu-aarch64"}},
	}
}

// TestVectorsOnOtherTargets builds this package's tests for other CPUs and runs
// TestVectors and TestSum there. arm64 needs qemu-user (on Debian: qemu-user-static), and
// is skipped without it. Compilers fuse floating-point operations for arm64 and amd64/v3,
// but not for 386.
func TestVectorsOnOtherTargets(t *testing.T) {
	tiertest.Release(t, "builds the tests for other processors")
	if runtime.GOOS != "linux" {
		t.Skip("runs other targets on Linux only")
	}

	native, err := exec.Command(os.Args[0], sumArgs()...).CombinedOutput()
	want := sums(native)
	if err != nil || len(want) == 0 {
		t.Fatalf("run here: %v\n%s", err, native)
	}

	for _, tg := range targets() {
		t.Run(tg.name, func(t *testing.T) {
			run := tg.command(t)
			bin := filepath.Join(t.TempDir(), "vectors.test")
			build := exec.Command("go", "test", "-tags", "secondtier,release", "-c", "-o", bin, ".") // the tags set the size of TestSum
			build.Env = append(append(os.Environ(), "CGO_ENABLED=0"), tg.env...)
			if out, err := build.CombinedOutput(); err != nil {
				t.Fatalf("build: %v\n%s", err, out)
			}

			line := slices.Concat(run, []string{bin}, sumArgs())
			out, err := exec.Command(line[0], line[1:]...).CombinedOutput()
			if err != nil && isNative(tg) && strings.Contains(err.Error(), "exec format error") {
				t.Skip("this kernel does not run it")
			}
			if err != nil || !bytes.Contains(out, []byte("--- PASS: TestVectors")) {
				t.Fatalf("run: %v\n%s", err, out)
			}
			if got := sums(out); !slices.Equal(got, want) {
				t.Errorf("sums %q, here %q", got, want)
			}
		})
	}
}

func sumArgs() []string {
	return []string{"-test.run=^(TestVectors|TestSum)$", "-test.v", fmt.Sprintf("-full=%v", *full)}
}

// sums extracts the results of TestSum from the output of a test.
func sums(out []byte) []string {
	return regexp.MustCompile(`sum of .*`).FindAllString(string(out), -1)
}

func isNative(tg target) bool { return len(tg.runners) == 0 }

// command returns the command that runs the target's binary, or nil if the binary runs by
// itself. If there is no way to run it, command skips the test.
func (tg target) command(t *testing.T) []string {
	t.Helper()
	if tg.name == runtime.GOARCH {
		return nil
	}
	if isNative(tg) {
		if runtime.GOARCH != "amd64" {
			t.Skipf("runs on an amd64 machine only, this is %s", runtime.GOARCH)
		}
		info, _ := os.ReadFile("/proc/cpuinfo")
		if tg.flag != "" && !strings.Contains(string(info), tg.flag) {
			t.Skipf("this CPU lacks%s", tg.flag)
		}
		return nil
	}

	for _, name := range tg.runners {
		if path, err := exec.LookPath(name); err == nil {
			return []string{path}
		}
	}

	t.Skipf("no %s here", tg.runners[0])
	return nil
}
