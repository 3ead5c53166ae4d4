//go:build secondtier

package web_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFollowFolderFromTheEmptyOverview(t *testing.T) {
	home := t.TempDir()
	for _, dir := range []string{".ssh", "Documents", "Pictures/2019 & <b>", "Pictures/Wedding"} {
		if err := os.MkdirAll(filepath.Join(home, dir), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	a := harbourStreet()
	a.items = nil
	b := open(t, a, "/", desktop)
	t.Setenv("HOME", home) // after Chromium has started
	t.Setenv("USERPROFILE", home)

	b.press("Follow a folder")
	b.sees("Documents")
	if strings.Contains(b.text("main"), ".ssh") {
		t.Error("the chooser lists a hidden folder")
	}
	if strings.Contains(b.text("main"), "Follow this folder") {
		t.Error("one click gives the whole home folder to all members")
	}
	b.press("Pictures")
	b.sees("2019 & <b>")
	b.views("follow")
	b.enter("[name=name]", "Photos")
	b.press("Follow this folder")
	b.sees("Stop following")
	b.sees(filepath.Join(home, "Pictures"))

	b.press("Follow a folder")
	b.press("Pictures")
	b.sees("The cluster follows this folder as Photos")
}
