package disktest

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// HasPermissions is false on Windows, where a file's mode says only whether it is read-only.
const HasPermissions = runtime.GOOS != "windows"

// IsPrivate reports whether only the owner can read and write a file. Without permissions, it
// reports true.
func IsPrivate(info fs.FileInfo) bool { return !HasPermissions || info.Mode().Perm() == 0o600 }

// HomeVariables are the environment variables that name the home directory on Unix and Windows.
var HomeVariables = []string{"HOME", "USERPROFILE"}

// TempHome gives the test an empty home directory, and returns its path.
func TempHome(t testing.TB) string {
	t.Helper()
	home := t.TempDir()
	for _, name := range HomeVariables {
		t.Setenv(name, home)
	}
	return home
}

// ShortDir is like t.TempDir, but leaves the test's name out of the path. The path of a Unix
// socket has at most 104 bytes on macOS, where the directory for temporary files takes half.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "pf")
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// NeedSymlinks skips the test if it cannot create symbolic links. Windows allows them only to
// administrators and in developer mode.
func NeedSymlinks(t testing.TB) {
	t.Helper()
	if runtime.GOOS != "windows" {
		return
	}

	link := filepath.Join(t.TempDir(), "link")
	err := os.Symlink("target", link)
	if err == nil {
		_, err = os.Readlink(link) // Wine reports success, but creates nothing
	}
	if err != nil {
		t.Skip("needs symbolic links: ", err)
	}
}
