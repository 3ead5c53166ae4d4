package sim

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pinfold/pinfold/internal/storage/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
)

var (
	oneSeed = flag.Uint64("seed", 0, "run only this scenario, and show its log")
	seeds   = flag.Uint64("seeds", 0, "run the scenarios up to this one; default 1, or 50 before a release")
	from    = flag.Uint64("from", 1, "run the scenarios from this one on")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !tiertest.RunsBenchmarks() {
		tiertest.CollectRarely()
	}

	disktest.UseMemory()
	os.Exit(m.Run())
}

// seedRange returns the seeds to run: those of the flags, or the first count ones.
func seedRange(count uint64) iter.Seq[uint64] {
	switch {
	case *oneSeed > 0:
		return tiertest.Seeds(*oneSeed, 1)
	case *seeds > 0:
		return tiertest.Seeds(*from, *seeds+1-*from)
	}
	return tiertest.Seeds(*from, count+1-*from)
}

// scenarioLog returns a logger that is silent unless the flag -seed is set.
func scenarioLog() *slog.Logger {
	if *oneSeed == 0 {
		return quiet()
	}
	return slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func quiet() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// TestScenarios runs random scenarios with splits, crashes, joins, pins and unpins. Once
// the network has healed, all peers must agree, and no acknowledged write may be lost.
func TestScenarios(t *testing.T) {
	for seed := range seedRange(tiertest.Pick[uint64](t, 1, 50)) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			s := NewScenario(seed)
			root := t.TempDir()
			defer func() { // a failure in the bubble ends the test
				if t.Failed() {
					writeShrunk(t, s)
				}
			}()

			synctest.Test(t, func(t *testing.T) {
				err := Run(t.Context(), s, func(i int) string { return filepath.Join(root, fmt.Sprint(i)) }, scenarioLog())
				if err != nil {
					t.Errorf("%s\nrun it again: go test ./testnet/sim -run TestScenarios -seed %d", Trace(s, err), seed)
				}
			})
		})
	}
}

var shrinkTries = flag.Int("shrink", 60, "how often to run a failed scenario again to find fewer steps")

// writeShrunk writes a shorter version of a failed scenario into testdata.
func writeShrunk(t *testing.T, s Scenario) {
	root := t.TempDir()
	n := 0
	failure := errors.New("the failure did not happen again: it depends on more than the seed")
	s = Shrink(s, *shrinkTries, func(c Scenario) bool {
		n++
		var err error
		synctest.Test(t, func(t *testing.T) {
			err = Run(t.Context(), c, func(i int) string { return filepath.Join(root, fmt.Sprint(n), fmt.Sprint(i)) }, quiet())
		})
		if err != nil {
			failure = err
		}
		return err != nil
	})

	path := filepath.Join("testdata", fmt.Sprintf("failed-%s.txt", strings.NewReplacer("/", "-", "=", "-").Replace(t.Name())))
	if err := errors.Join(os.MkdirAll("testdata", 0o700), os.WriteFile(path, []byte(Trace(s, failure)), 0o600)); err != nil {
		t.Error(err)
	}
	t.Logf("%d steps are enough to fail: %s", len(s.Steps), path)
}
