//go:build secondtier && unix

package pinset

import (
	"os"
	"os/exec"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestActionsPassHostileNamesThroughARealShell(t *testing.T) {
	names := []string{
		"bob", "bob;touch RAN", "$(touch RAN)", "`touch RAN`", "a && touch RAN", "a | touch RAN", "a > RAN", "*", "~", "#bob", "{a,b}",
		`a" ; touch RAN ; "`, `a' ; touch RAN ; '`, `a\`, `$\'; touch RAN`, "two  spaces", "Zoë (laptop)", "!!", "=ls",
	}
	for _, shell := range []string{"sh", "bash", "zsh"} {
		t.Run(shell, func(t *testing.T) {
			program := tiertest.Program(t, shell)
			for _, name := range names {
				command := DoPeersConfirm.With(name).String()
				cmd := exec.Command(program, "-c", `pinfold() { printf '%s|' "$@"; }; `+command)
				cmd.Dir = t.TempDir()
				out, err := cmd.CombinedOutput()
				if want := "peers|confirm|" + name + "|"; err != nil || string(out) != want {
					t.Errorf("%s passes %q (%v), want %q", command, out, err, want)
				}
				if made, _ := os.ReadDir(cmd.Dir); len(made) > 0 {
					t.Errorf("%s has made the file %s", command, made[0].Name())
				}
			}
		})
	}
}
