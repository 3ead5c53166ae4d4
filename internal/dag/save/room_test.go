package save

import (
	"context"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
)

// bomb is a tree in which the directory with the CID "N" has the one with the CID "N-1" twice.
type bomb struct{ tree }

func (b bomb) ListEntry(ctx context.Context, path, id string) iter.Seq2[api.Link, error] {
	depth, err := strconv.Atoi(id)
	if err != nil {
		return b.tree.ListEntry(ctx, path, id)
	}
	return func(yield func(api.Link, error) bool) {
		below := fmt.Sprint(depth - 1)
		_ = depth > 0 && yield(api.Link{Name: "a", Dir: true, CID: below}, nil) && yield(api.Link{Name: "b", Dir: true, CID: below}, nil)
	}
}

// A row of 20 kB can unfold to more than the disk has, which would leave no room for the other rows.
func TestGetSkipsWhatCannotFit(t *testing.T) {
	huge := file("x/huge", 0)
	huge.Size = 1 << 60
	folders := func(depth int) treeEntry { return at("x/folders", api.Link{Dir: true, CID: fmt.Sprint(depth)}) }

	for name, tc := range map[string]struct {
		entry  treeEntry
		reason string
	}{
		"a huge file":               {huge, "it needs 1.15 EB"},
		"folders that repeat":       {folders(60), "repeats the same data"},
		"folders that repeat a bit": {folders(4), ""},
	} {
		to := filepath.Join(t.TempDir(), "saved")
		r, err := One(t.Context(), bomb{tree{dir("x", 0), tc.entry, file("x/honest", 0)}}, "x", to, Options{})
		if err != nil || !exists(filepath.Join(to, "honest")) || exists(filepath.Join(to, "huge")) {
			t.Errorf("%s: %v, and %s were saved", name, err, namesIn(to))
		}
		switch {
		case len(r.Problems) > 1000:
			t.Errorf("%s: %d problems, want at most 1000", name, len(r.Problems))
		case len(r.Problems) > 0 != (tc.reason != ""):
			t.Errorf("%s: problems = %.300v, want some: %t", name, fmt.Sprint(r.Problems), tc.reason != "")
		case tc.reason != "" && !strings.Contains(r.Problems[0].Reason, tc.reason):
			t.Errorf("%s: reason = %q, want %q in it", name, r.Problems[0].Reason, tc.reason)
		}
	}
}

func TestUmaskLimitsOnlyTheModesOfStrangers(t *testing.T) {
	disktest.NeedSymlinks(t) // such a disk has permissions, too
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no umask")
	}

	for isForeign, want := range map[bool]fs.FileMode{false: 0o777, true: 0o777 &^ umask()} {
		to := filepath.Join(t.TempDir(), "saved")
		r, err := One(t.Context(), tree{dir("x", 0o777), dir("x/d", 0o777), file("x/d/f", 0o777)}, "x", to, Options{IsForeign: isForeign})
		if err != nil || r.Inexact > 0 {
			t.Fatalf("result = %+v, %v; want nothing inexact", r, err)
		}
		for _, name := range []string{"", "d", "d/f"} {
			if st, err := os.Stat(filepath.Join(to, name)); err != nil || st.Mode().Perm() != want {
				t.Errorf("foreign %t: %q has %v, %v; want %v", isForeign, name, st.Mode(), err, want)
			}
		}
	}
}
