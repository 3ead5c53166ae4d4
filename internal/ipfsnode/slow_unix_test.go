//go:build unix && secondtier

package ipfsnode

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/pinset"
)

// A node on a slow machine, which only runs 30 % of the time, fetches many small blocks.
// Bitswap must not conclude from late answers that the other node lacks the blocks.
func TestSlowMachineFetchesManySmallBlocks(t *testing.T) {
	tiertest.Second(t, "takes 15 seconds")
	source := testNode(t)
	root := add(t, source, file(noise(60, 5<<20)), pinset.AddOptions{CIDVersion: 1, Chunker: "size-1000"}, "x")
	id, err := source.Identity(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	slow := startChild(t, t.TempDir())
	if _, err := fmt.Fprintf(slow.in, "connect %s\npin %s\n", id.Addresses[0], root); err != nil {
		t.Fatal(err)
	}

	progress := time.Now()
	for done := false; !done; {
		for _, step := range []struct {
			signal syscall.Signal
			time   time.Duration
		}{{syscall.SIGSTOP, 70 * time.Millisecond}, {syscall.SIGCONT, 30 * time.Millisecond}} {
			if err := slow.cmd.Process.Signal(step.signal); err != nil {
				t.Fatal(err)
			}
			time.Sleep(step.time)
		}

		for len(slow.lines) > 0 {
			line, _ := slow.next(t)
			done = done || strings.HasPrefix(line, "done pin")
			progress = time.Now()
		}

		if time.Since(progress) > 30*time.Second {
			t.Fatal("no block has arrived for 30 seconds")
		}
	}
}
