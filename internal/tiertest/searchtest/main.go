// Searchtest looks for faults that the fixed tests miss. ./test --search runs it.
//
//	go run ./internal/tiertest/searchtest DURATION [PATTERN]
//
// For half of the time it runs the tests that call tiertest.Seeds with new seeds. For the other
// half it fuzzes the Fuzz functions. PATTERN is a regular expression that selects among them, by
// names such as testnet/sim.TestScenarios. The time for compiling is part of DURATION.
//
// When a test fails, the search prints the command that repeats the failure, saves the output in
// build/search, and goes on with the other tests. The exit code is then 1.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:])
	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	length, pattern, err := parseArgs(args)
	if err != nil {
		return fmt.Errorf("%w\nType, for example: ./test --search 30m", err)
	}

	targets, err := findTargets(ctx)
	if err != nil {
		return err
	}
	targets = slices.DeleteFunc(targets, func(t *target) bool { return !pattern.MatchString(t.String()) })
	if len(targets) == 0 {
		return fmt.Errorf("no test matches %q", pattern)
	}

	r, err := newRunner(ctx)
	if err != nil {
		return err
	}
	defer r.close()

	err = search(ctx, r, targets, length)
	return errors.Join(err, report(targets))
}

func parseArgs(args []string) (length time.Duration, pattern *regexp.Regexp, err error) {
	if len(args) == 1 {
		args = append(args, "")
	}
	if len(args) != 2 {
		return 0, nil, errors.New("the search takes a duration and an optional pattern")
	}

	length, err = time.ParseDuration(args[0])
	if err != nil {
		return 0, nil, err
	}
	pattern, err = regexp.Compile(args[1])
	return length, pattern, err
}

// search lets the targets take turns until the time is over. The first turn always happens.
func search(ctx context.Context, r *runner, targets []*target, length time.Duration) error {
	deadline := time.Now().Add(length)
	turn := min(length/time.Duration(2*len(targets)), 20*time.Second)

	// A short search does not reach all targets, so each search begins with different ones.
	rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })

	for t := next(targets); t != nil; t = next(targets) {
		err := r.takeTurn(ctx, t, max(2*time.Second, min(turn, time.Until(deadline))))
		if ctx.Err() != nil {
			return nil // the user has pressed Ctrl-C, and still gets the report
		}
		if err != nil || time.Now().After(deadline) {
			return err
		}
	}
	return nil
}

// next returns the target whose turn it is, or nil if all have failed or were skipped. Fuzzing
// and seeds get the same time. Within each kind, the targets get the same number of turns.
func next(targets []*target) *target {
	var fuzzed, seeded []*target
	var fuzzLead time.Duration
	for _, t := range targets {
		if t.fuzz {
			fuzzed = append(fuzzed, t)
			fuzzLead += t.spent
		} else {
			seeded = append(seeded, t)
			fuzzLead -= t.spent
		}
	}

	if fuzzLead < 0 {
		return cmp.Or(fewestTurns(fuzzed), fewestTurns(seeded))
	}
	return cmp.Or(fewestTurns(seeded), fewestTurns(fuzzed))
}

func fewestTurns(targets []*target) (best *target) {
	for _, t := range targets {
		if t.repeat != "" || t.skipped {
			continue
		}
		if best == nil || t.turns < best.turns {
			best = t
		}
	}
	return best
}

// report prints a summary. It returns an error with the commands that repeat the failures.
func report(targets []*target) error {
	var tried, seeds int
	var commands string
	for _, t := range targets {
		if t.turns > 0 && !t.skipped {
			tried++
			seeds += t.seeds
		}
		if t.repeat != "" {
			commands += "\n    " + t.repeat
		}
	}

	fmt.Printf("\nTried %d of %d tests, with %d new seeds.\n", tried, len(targets), seeds)
	if commands != "" {
		return fmt.Errorf("FAILED. The output is in %s. To repeat the failures, type:%s", logDir, commands)
	}
	fmt.Println("No test failed.")
	return nil
}
