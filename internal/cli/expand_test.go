package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestOnlyWindowsExpandsHomeAndWildcards(t *testing.T) {
	t.Setenv("HOME", "home")
	t.Setenv("USERPROFILE", "home")
	t.Chdir(t.TempDir())
	if err := os.CopyFS("home", fstest.MapFS{"a.jpg": {}, "B.JPG": {}, ".c.jpg": {}, "[1]/d.jpg": {}}); err != nil {
		t.Fatal(err)
	}

	for arg, want := range map[string]string{
		"~":            "home",
		"--dir=~/x":    "--dir=home/x",
		"~$letter.doc": "~$letter.doc",
		"~/*.jpg":      "home/B.JPG home/a.jpg",
		"~/[1]*/?.jpg": "home/[1]/d.jpg",
		"*.png":        "*.png",
	} {
		for system, want := range map[string]string{"windows": want, "linux": arg} {
			got := expandWildcards(system, expandHome(system, []string{arg}), false)
			if filepath.ToSlash(strings.Join(got, " ")) != want {
				t.Errorf("on %s, %s becomes %q, want %s", system, arg, got, want)
			}
		}
	}
}
