package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriteFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	for _, content := range []string{"old and longer", "new"} {
		if err := WriteFile(path, []byte(content)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != content {
			t.Errorf("%q, %v, want %q", got, err, content)
		}
	}

	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v, want 0600", info.Mode(), err)
	}
	subdir := filepath.Join(dir, "subdir")
	if err := os.MkdirAll(filepath.Join(subdir, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := WriteFile(subdir, nil); err == nil {
		t.Error("replaced a directory")
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
		t.Errorf("temporary files left behind: %v, %v", files, err)
	}
	if err := WriteFile(filepath.Join(dir, "missing", "f"), nil); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("in a missing directory: %v", err)
	}
}

func TestFree(t *testing.T) {
	dir := t.TempDir()
	free, err := Free(dir)
	if err != nil || free < 1<<20 || free > 1<<60 {
		t.Errorf("%d bytes free, %v", free, err)
	}
	if _, err := Free(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of a missing directory: %v", err)
	}
}

func TestWindowsWaitsForAReader(t *testing.T) {
	const denied = syscall.Errno(5)
	for _, tc := range []struct {
		system string
		open   time.Duration
		want   error
	}{
		{"windows", 500 * time.Millisecond, nil},
		{"windows", time.Minute, ErrInUse},
		{"linux", time.Millisecond, denied},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := retryWhileInUse(tc.system, func() error {
				if time.Since(began) < tc.open {
					return denied
				}
				return nil
			})
			if !errors.Is(err, tc.want) {
				t.Errorf("%s, open for %v: %v, want %v", tc.system, tc.open, err, tc.want)
			}
		})
	}
}
