package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/pinset"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// formatOf returns the mark of a directory, or "" if it has none.
func formatOf(dir Dir) string {
	raw, _ := os.ReadFile(dir.Path(formatFile))
	return strings.TrimSpace(string(raw))
}

func TestNewDirectoryGetsTheLatestFormat(t *testing.T) {
	empty := Dir(t.TempDir())
	fail := func(Dir) error { return errors.New("a new directory needs no steps") }
	noError(t, empty.upgrade([]func(Dir) error{fail}))
	if formatOf(empty) != "2" {
		t.Errorf("a new directory has the format %q", formatOf(empty))
	}
}

func TestInterruptedUpgradeCanBeRepeated(t *testing.T) {
	for _, c := range []struct {
		stopIn int
		want   []int
	}{{2, []int{2, 2, 3}}, {3, []int{2, 3, 3}}} {
		dir := Dir(t.TempDir())
		noError(t, os.Mkdir(filepath.Join(string(dir), "clusters"), 0o700))
		var ran []int
		stop := c.stopIn
		stepTo := func(format int) func(Dir) error {
			return func(Dir) error {
				ran = append(ran, format)
				if format == stop {
					panic("power cut")
				}
				return nil
			}
		}

		steps := []func(Dir) error{stepTo(2), stepTo(3)}
		func() {
			defer func() { _ = recover() }()
			t.Errorf("the upgrade was not interrupted: %v", dir.upgrade(steps))
		}()
		if err := dir.upgrade(steps[:stop-2]); !errors.Is(err, identity.ErrNewer) {
			t.Errorf("the version before opens half of step %d: %v", stop, err)
		}

		full := func(Dir) error { return pinset.ErrDiskFull }
		if err := dir.upgrade([]func(Dir) error{full, full}); !errors.Is(err, pinset.ErrDiskFull) || pinset.HintOf(err) == "" {
			t.Errorf("a step fails: %v", err)
		}

		stop = 0
		noError(t, dir.upgrade(steps))
		noError(t, dir.upgrade(steps))
		if !slices.Equal(ran, c.want) || formatOf(dir) != "3" {
			t.Errorf("steps %v and format %q, want %v and 3", ran, formatOf(dir), c.want)
		}
	}
}
