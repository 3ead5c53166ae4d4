package save

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/pinset"
)

func oddTree(t *testing.T) tree {
	if runtime.GOOS != "linux" {
		t.Skip("other systems refuse some of these names")
	}
	return tree{
		dir("top", 0), file("top/-", 0), file("top/100%.txt", 0), file("top/a\nb\r", 0), file(`top/back\slash`, 0), file("top/latin\xe9", 0),
		dir("top/sub", 0), file("top/sub/ *x", 0), symlink("top/link", "../../outside"),
	}
}

func bagOf(t *testing.T, source tree, to string) (Result, error) {
	return Bag(t.Context(), "top", to, Options{}, func(to string, o Options) (Result, error) {
		return One(t.Context(), source, "top", to, o)
	})
}

func TestBagIsWrittenOnlyWhenComplete(t *testing.T) {
	source := oddTree(t)
	to := filepath.Join(t.TempDir(), "bag")
	isBag := func() bool { return exists(to+"/bagit.txt") || exists(to+"/manifest-sha256.txt") }
	source[2].lost = 3
	if r, err := bagOf(t, source, to); err != nil || len(r.Problems) != 1 || isBag() {
		t.Fatalf("with missing data: %+v, %v", r, err)
	}

	source[2].lost = 0
	if err := os.WriteFile(to+"/data/stray", nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := bagOf(t, source, to); err == nil || !strings.Contains(err.Error(), "stray") || isBag() {
		t.Fatalf("with another file: %v", err)
	}
	if err := os.Remove(to + "/data/stray"); err != nil {
		t.Fatal(err)
	}
	if r, err := bagOf(t, source, to); err != nil || len(r.Problems) != 0 || exists(to+"/data/link") {
		t.Fatalf("with all data: %+v, %v", r, err)
	}

	line := func(stored, listed string) string {
		return fmt.Sprintf("%x  data/%s\n", sha256.Sum256([]byte("top/"+stored)), listed)
	}
	for name, want := range map[string]string{
		"bagit.txt": bagDeclaration,
		LinksFile:   `"data/link" -> "../../outside"` + "\n",
		"manifest-sha256.txt": line("-", "-") + line("100%.txt", "100%25.txt") + line("a\nb\r", "a%0Ab%0D") + line(`back\slash`, `back\slash`) +
			line("latin\xe9", otherName("latin\xe9")) + line("sub/ *x", "sub/ *x"),
	} {
		if got, err := os.ReadFile(filepath.Join(to, name)); string(got) != want {
			t.Errorf("%s contains %q, %v; want %q", name, got, err, want)
		}
	}

	if _, err := bagOf(t, source, to); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("over a finished bag: %v", err)
	}
}

func TestSha256sumAcceptsTheList(t *testing.T) {
	source := oddTree(t)
	to := filepath.Join(t.TempDir(), "copy")
	if _, err := One(t.Context(), source, "top", to, Options{}); err != nil {
		t.Fatal(err)
	}

	source[2].lost = 3
	var list, failed string
	l := Lister{Source: source, Recursive: true, Sums: true, List: source.ListEntry, Visit: func(e Listed) error {
		if e.Err != nil {
			failed += e.Path
		} else if e.SHA256 != "" {
			list += ChecksumLine(e.SHA256, e.Path)
		}
		return nil
	}}
	if err := l.Run(t.Context(), "top", "top"); err != nil || failed != "100%.txt" || strings.Count(list, "\n") != 5 {
		t.Fatalf("%v, failed: %q\n%s", err, failed, list)
	}
	if version, _ := exec.Command("sha256sum", "--version").Output(); !strings.Contains(string(version), "(GNU coreutils) 9") {
		t.Skip("needs sha256sum of GNU coreutils 9")
	}

	check := exec.Command("sha256sum", "--check", "--strict")
	check.Dir = to
	check.Stdin = strings.NewReader(list)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("sha256sum --check: %v\n%s", err, out)
	}
}
