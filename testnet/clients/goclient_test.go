//go:build secondtier

package clients

import (
	"os/exec"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// Kubo's Go client adds, lists, reads and pins files and directories with the same results
// as on a plain Kubo. The program in ipfsclient/kubotest/kubo/goclient makes the calls.
func TestKubosGoClient(t *testing.T) {
	program := kubotest.GoClient(t) // the first build would slow down parallel tests
	t.Parallel()
	run := func(t *testing.T, api string) string {
		out, err := exec.CommandContext(t.Context(), program, api).CombinedOutput()
		if err != nil {
			t.Fatalf("the Go client fails: %v\n%s", err, out)
		}
		return string(out)
	}

	want := run(t, kubotest.Start(t).API)
	onBothNodes(t, func(t *testing.T, p *restPeer, _ bool) {
		if diff := cmp.Diff(want, run(t, p.proxy)); diff != "" {
			t.Errorf("-Kubo +proxy:\n%s", diff)
		}
	})
}
