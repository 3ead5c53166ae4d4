package repotest

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"
)

// processWide matches what changes or uses the whole process, and not just one peer.
var processWide = regexp.MustCompile(`^(signal\.\w+|os\.(Exit|Setenv|Unsetenv|Chdir|Stdin|Stdout|Stderr|Args)|fmt\.Print\w*|` +
	`debug\.(SetGCPercent|SetMemoryLimit|FreeOSMemory)|memlimit\.Set|(syscall|unix)\.Setrlimit|desktop\.Session|` +
	`slog\.(SetDefault|Default)|logging\.Set\w+|log\.(SetOutput|Print\w*|Fatal\w*)|libp2p\.DisableMetrics|prometheus\.(DefaultRegisterer|MustRegister|Register))$`)

// processOwners lists the files below the command line that may do so, each with its reason.
var processOwners = map[string]string{
	"internal/daemon/program/program.go":        "Up owns the process",
	"internal/daemon/program/memory.go":         "only Up calls it",
	"internal/daemon/memory.go":                 "only Up calls it",
	"internal/daemon/collector.go":              "only Up hands it to the peers",
	"internal/daemon/config/secretvariables.go": "only the command line takes the secrets",
}

// TestPeerLeavesTheProcessAlone keeps the promise of package inprocess, also in code that its tests do not reach.
func TestPeerLeavesTheProcessAlone(t *testing.T) {
	for _, s := range sources(t) {
		if s.test || isTestSupport(s.dir) || layerOf(s.dir) < layerOf("inprocess") || processOwners[s.path] != "" {
			continue
		}

		ast.Inspect(s.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && processWide.MatchString(pkg.Name+"."+n.Sel.Name) {
					t.Errorf("%s:%d: %s.%s belongs to the process: leave it to the command line, or see daemon.Process and p2pmetrics.Off", s.path, s.line(n.Pos()), pkg.Name, n.Sel.Name)
				}
			case *ast.CallExpr:
				call := string(s.text[n.Pos()-s.tree.FileStart : n.End()-s.tree.FileStart])
				readsVariable := strings.HasPrefix(call, "os.Getenv(") || strings.HasPrefix(call, "os.LookupEnv(")
				if readsVariable && !othersVariable.MatchString(call) {
					t.Errorf("%s:%d: read pinfold's variables with config.Getenv", s.path, s.line(n.Pos()))
				}
			}
			return true
		})
	}
}

// othersVariable matches a call that names a variable of another program.
var othersVariable = regexp.MustCompile(`\("(IPFS|DBUS)_\w+"\)`)
