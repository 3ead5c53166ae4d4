package httpproxy_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// A folder on one member's Kubo is larger than what any member lends.
func TestPinThatFitsNoMemberIsSplit(t *testing.T) {
	t.Parallel()
	kubo, source := kubotest.Start(t), t.TempDir()
	data := make([]byte, 12<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	for i := range 4 {
		if err := os.WriteFile(filepath.Join(source, fmt.Sprint(i)), data[i*3<<20:(i+1)*3<<20], 0o644); err != nil {
			t.Fatal(err)
		}
	}
	root := strings.TrimSpace(kubo.Run("add", "-rQ", source))
	peers := startClusterWith(t, [][]string{{"give=10MB"}, {"give=10MB"}, {"give=10MB"}, {"give=10MB", "ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	a, b := peers[0], peers[1]
	isSafe := func(what string) {
		t.Helper()
		kubotest.Eventually(t, 90*time.Second, what, func() error {
			if out, _ := b.pinfold("--json", "status", root); !strings.Contains(out, `"complete":true`) || !strings.Contains(out, `"short":0,"members"`) {
				return errors.New(out)
			}
			return nil
		})
	}
	a.must("pin", "add", "--name", "films", "--replication", "2", root)
	isSafe("the parts have their copies")
	kubo.Run("pin", "rm", root)
	kubo.Run("repo", "gc")
	if out := b.must("pin", "ls"); strings.Count(out, "\n") != 1 {
		t.Errorf("pin ls: %s", out)
	}
	b.must("pin", "rm", root)
	b.must("pin", "restore", "films")
	isSafe("the parts are back")
	if got := a.must("cat", "films/3"); !bytes.Equal([]byte(got), data[9<<20:]) {
		t.Errorf("cat returns %d other bytes", len(got))
	}
}
