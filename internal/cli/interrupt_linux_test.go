package cli

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// No context ends the opening of a named pipe that nobody writes.
func TestSecondSignalEndsAnyCommand(t *testing.T) {
	const variable = "PINFOLD_TEST_PIPE"
	if pipe := os.Getenv(variable); pipe != "" {
		os.Args = []string{"pinfold", "audit", "verify", pipe}
		os.Exit(Main())
	}

	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}

	// A signal that comes before Main has begun kills the process, and proves nothing.
	for pause := 50 * time.Millisecond; ; pause *= 2 {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), variable+"="+pipe, "TMPDIR="+t.TempDir())
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- cmd.Wait() }()

		for signals, hasEnded := 0, false; !hasEnded; signals++ {
			select {
			case <-done:
				hasEnded = true
			case <-time.After(pause):
				if signals == 20 {
					t.Fatal("the command still runs after 20 signals")
				}
				_ = cmd.Process.Signal(syscall.SIGTERM) // it may just have ended
			}
		}
		if code := cmd.ProcessState.ExitCode(); code == 130 {
			return
		} else if code != -1 {
			t.Fatalf("exit code = %d, want 130", code)
		}
	}
}
