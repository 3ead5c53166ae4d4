//go:build secondtier

package longtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/testnet"
)

// openFiles returns what the file descriptors of a peer refer to, sorted.
func openFiles(p *testnet.Peer) (names []string) {
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.PID())) // the pattern is valid
	for _, link := range links {
		if name, err := os.Readlink(link); err == nil { // it can have been closed since
			names = append(names, strings.TrimPrefix(name, p.Dir+"/"))
		}
	}
	slices.Sort(names)
	return names
}

// countTables returns how many of the open files are tables of a database. A table that was deleted
// or is open twice would be a leak, so it is not counted.
func countTables(names []string) (n int) {
	for _, name := range slices.Compact(slices.Clone(names)) {
		if strings.HasSuffix(name, ".sst") {
			n++
		}
	}
	return n
}
