//go:build secondtier

package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

func TestFileOfAnotherUserIsRefused(t *testing.T) {
	tiertest.Root(t, "to give files to another user")
	for name, isRefused := range map[string]bool{
		"config.toml": true, "clusters/a/founding": true, "more/blocks/config.toml": true,
		"link": true, "../target": true, "ipfs/blocks/AB": false,
	} {
		dir := Dir(filepath.Join(t.TempDir(), "peer"))
		noError(t, os.Mkdir(string(dir), 0o700))
		noError(t, os.Symlink("../target", dir.Path("link")))
		noError(t, os.MkdirAll(filepath.Dir(dir.Path(name)), 0o700))
		noError(t, os.WriteFile(dir.Path(name), nil, 0o600))
		if err := os.Lchown(dir.Path(name), 12345, 12345); err != nil {
			t.Skip(err) // root of a user namespace may know no other user
		}

		lock, err := dir.Lock()
		if err == nil {
			noError(t, lock.Unlock())
		}
		if got := err != nil && strings.Contains(err.Error(), "belongs to the user"); got != isRefused {
			t.Errorf("%s: %v, want it refused: %v", name, err, isRefused)
		}
	}
}
