package tiertest

import (
	"fmt"
	"iter"
	"os"
)

// SeedsVariable is the name of an environment variable. A value such as 500-509 replaces the
// seeds of every test that calls Seeds.
const SeedsVariable = "PINFOLD_TEST_SEEDS"

// Seeds returns the seeds of a random test: count numbers that begin with first, unless
// SeedsVariable names others. ./test --search finds the tests that call Seeds, and runs them with
// new seeds. Such a test must pass with any seed.
func Seeds[T int | int64 | uint64](first, count T) iter.Seq[T] {
	end := first + count
	if Searching() {
		var last T
		value := os.Getenv(SeedsVariable)
		if _, err := fmt.Sscanf(value, "%d-%d", &first, &last); err != nil || last < first {
			panic(fmt.Sprintf("%s is %q, but must look like 500-509", SeedsVariable, value))
		}
		end = last + 1
	}

	return func(yield func(T) bool) {
		for seed := first; seed < end; seed++ {
			if !yield(seed) {
				return
			}
		}
	}
}

// Searching reports whether SeedsVariable chooses the seeds. There can be just one then, so a
// test cannot expect that its seeds together reach every case.
func Searching() bool { return os.Getenv(SeedsVariable) != "" }
