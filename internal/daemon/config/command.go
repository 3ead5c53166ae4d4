package config

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/pinfold/pinfold/internal/storage/disk"
)

// CommandKey is the one setting that runs a program. As in ssh, it never comes from a file that others can write.
const CommandKey = "notify.command"

// IgnoresCommand reports whether a configuration file has a command that ReadFile leaves out.
func IgnoresCommand(path string) bool {
	values, _ := readAll(path) // Load reports the error
	return values[CommandKey] != "" && isUntrusted(path)
}

// UncheckedMark returns the path of a file that says that others could write to a configuration file
// before pinfold made it private. The user removes it.
func UncheckedMark(path string) string { return path + ".unchecked" }

func isUntrusted(path string) bool { return OthersCanWrite(path) || disk.Exists(UncheckedMark(path)) }

// OthersCanWrite reports whether other users than its owner can reach a file and write to it.
// On Windows, it returns false, because modes say nothing there.
func OthersCanWrite(path string) bool {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil || runtime.GOOS == "windows" {
		return false
	}

	const write, enter fs.FileMode = 0o022, 0o011
	for needed := write; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil && info.Mode()&needed == 0 {
			return false
		}
		needed = enter
	}
	return true
}
