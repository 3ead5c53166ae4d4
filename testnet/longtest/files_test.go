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

// countKinds counts the result of openFiles. It leaves out the tables of the databases, which grow
// with the history. A table that was deleted or is open twice would be a leak, so it counts.
func countKinds(names []string) (files, sockets float64) {
	for i, name := range names {
		isRepeated := i > 0 && name == names[i-1]
		switch {
		case strings.HasPrefix(name, "socket:"):
			sockets++
		case isRepeated || !strings.HasSuffix(name, ".sst"):
			files++
		}
	}
	return files, sockets
}
