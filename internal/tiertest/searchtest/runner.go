package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// logDir is where the output of failed tests is saved.
const logDir = "build/search"

// maxSeeds limits a turn, so that the fast tests leave most of the time to the simulations.
const maxSeeds = 500

// lateStop matches a false alarm. Go's fuzzer sometimes reports the end of its time as a failure.
var lateStop = regexp.MustCompile(`--- FAIL: \w+ \(\S+\)\n +context deadline exceeded\n`)

// runner compiles each package's tests once, and runs them.
type runner struct {
	binaries string // temporary directory
	corpus   string // where go test -fuzz keeps the inputs that reached new code
}

func newRunner(ctx context.Context) (*runner, error) {
	cache, err := goCommand(ctx, "env", "GOCACHE")
	if err != nil {
		return nil, err
	}

	binaries, err := os.MkdirTemp("", "pinfold-search")
	if err != nil {
		return nil, err
	}
	return &runner{binaries: binaries, corpus: filepath.Join(cache, "fuzz", module)}, nil
}

func (r *runner) close() { _ = os.RemoveAll(r.binaries) }

func (r *runner) compile(ctx context.Context, p *testPackage) error {
	if p.binary != "" {
		return nil
	}
	fmt.Println("compile", p.path)

	// Windows needs the ending .exe, and other systems do not mind it.
	binary := filepath.Join(r.binaries, strings.ReplaceAll(p.path, "/", "-")+".test.exe")
	args := []string{"test", "-c", "-tags", tags, "-vet=off", "-o", binary}
	if p.fuzz {
		// go test -fuzz would pass this flag for all dependencies too, and compile them again.
		args = append(args, "-gcflags="+module+"/...=-d=libfuzzer")
	}

	if _, err := goCommand(ctx, append(args, p.dir)...); err != nil {
		return err
	}
	p.binary = binary
	return nil
}

// takeTurn runs t for about the given time, and records the result in t. A test that fails is
// not an error.
func (r *runner) takeTurn(ctx context.Context, t *target, length time.Duration) error {
	if err := r.compile(ctx, t.pkg); err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, t.pkg.binary, "-test.v", "-test.run=^"+t.name+"$", "-test.timeout=10m")
	cmd.Dir = t.pkg.dir
	cmd.WaitDelay = 10 * time.Second // a test that crashes can leave a peer behind

	what := "fuzzed"
	var env []string
	if t.fuzz {
		cmd.Args = append(cmd.Args, r.fuzzFlags(t, length)...)
	} else {
		seeds := t.newSeeds(length)
		what = "seeds " + seeds
		env = []string{tiertest.SeedsVariable + "=" + seeds}
	}
	cmd.Env = append(cmd.Environ(), env...)

	began := time.Now()
	raw, err := cmd.CombinedOutput()
	took := time.Since(began)
	t.turns++
	t.spent += took

	out := string(raw)
	_, hasFailed := errors.AsType[*exec.ExitError](err)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case t.fuzz && lateStop.MatchString(out):
		fmt.Printf("ok      %s: fuzzed until the deadline\n", t)
	case hasFailed:
		fmt.Printf("FAIL    %s: %s\n", t, what)
		t.repeat = repeatCommand(t, env, out)
		return saveFailure(t, out)
	case err != nil:
		return fmt.Errorf("run %s: %w", t, err)
	case strings.Contains(out, "--- SKIP: "+t.name+" "):
		fmt.Printf("skip    %s\n", t)
		t.skipped = true
	default:
		fmt.Printf("ok      %s: %s in %.1f s\n", t, what, took.Seconds())
	}
	return nil
}

func (r *runner) fuzzFlags(t *target, length time.Duration) []string {
	return []string{
		"-test.fuzz=^" + t.name + "$",
		"-test.fuzztime=" + length.String(),
		"-test.fuzzminimizetime=1s", // the default is longer than a turn
		"-test.fuzzcachedir=" + filepath.Join(r.corpus, t.pkg.path),
	}
}

// newSeeds returns a random range of as many seeds as fit into a turn, and counts them as tried.
// The first turn has one seed, which shows how long a seed takes.
func (t *target) newSeeds(length time.Duration) string {
	count := 1
	if t.spent > 0 {
		fit := float64(t.seeds) * length.Seconds() / t.spent.Seconds()
		count = int(max(1, min(fit, maxSeeds)))
	}
	t.seeds += count

	first := 1_000_000 + rand.IntN(1_000_000_000) // above the fixed seeds, and within 32 bits
	return fmt.Sprintf("%d-%d", first, first+count-1)
}

var failingInput = regexp.MustCompile(`Failing input written to \S+[/\\](\w+)`)

// repeatCommand returns the command that repeats a failure, given the failed test's output.
func repeatCommand(t *target, env []string, out string) string {
	pattern := "^" + t.name + "$"
	if m := failingInput.FindStringSubmatch(out); m != nil {
		pattern += "/" + m[1]
	}

	command := fmt.Sprintf("go test -tags %s ./%s -run '%s'", tags, t.pkg.path, pattern)
	return strings.Join(append(env, command), " ")
}

// saveFailure prints the end of a failed test's output, and writes all of it into logDir.
func saveFailure(t *target, out string) error {
	lines := strings.Split(strings.TrimSpace(out), "\n")
	for _, line := range lines[max(0, len(lines)-30):] {
		fmt.Println("        " + line)
	}
	fmt.Println("        To repeat it, type:", t.repeat)

	if err := os.MkdirAll(logDir, 0o755); err != nil {
		return err
	}
	name := strings.ReplaceAll(t.String(), "/", "-") + ".log"
	return os.WriteFile(filepath.Join(logDir, name), []byte(t.repeat+"\n\n"+out), 0o644)
}

// tags make the search use the largest sizes.
const tags = tiertest.Tag + "," + tiertest.ReleaseTag
