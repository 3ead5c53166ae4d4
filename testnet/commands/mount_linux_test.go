//go:build secondtier

package commands

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestVaultIsTakenOnlyWithMount(t *testing.T) {
	for name, command := range map[string][]string{"add": {"add", "-r"}, "follow": {"follow", "add"}} {
		t.Run(name, func(t *testing.T) {
			work := filepath.Join(t.TempDir(), "Work")
			vault := filepath.Join(work, "vault")
			smallDisk(t, vault)
			if err := os.WriteFile(filepath.Join(vault, "diary"), []byte("dear diary"), 0o600); err != nil {
				t.Fatal(err)
			}
			alice := testnettest.StartPeerWith(t, nil)
			command = slices.Concat(command, []string{work})

			if code, _, problem := alice.Run(command...); code == 0 || !strings.Contains(problem, "--mount") {
				t.Fatalf("exit code %d, want a refusal that names --mount:\n%s", code, problem)
			}
			if code, out, _ := alice.Run("cat", "Work/vault/diary"); code == 0 {
				t.Fatalf("the refused file can be read: %s", out)
			}

			alice.Output(append(command, "--mount", vault)...)
			if got := alice.Output("cat", "Work/vault/diary"); got != "dear diary" {
				t.Errorf("the file in the vault has %q", got)
			}
		})
	}
}
