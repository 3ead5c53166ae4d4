//go:build secondtier

package clients

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/features/publish"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// must runs a command on the peer, and returns its output.
func (p *peer) must(args ...string) string {
	p.t.Helper()
	out, code := p.pinfold(args...)
	if code != 0 {
		p.t.Fatalf("pinfold %v: %s", args, out)
	}
	return out
}

func TestPublishedStateRebuildsTheCluster(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	onKubo := []string{"ipfs.node=kubo", "ipfs.api=" + kubo.API}
	admin := startClusterWith(t, [][]string{onKubo})[0]
	file := filepath.Join(t.TempDir(), "letter")
	if err := os.WriteFile(file, []byte("dear archive"), 0o644); err != nil {
		t.Fatal(err)
	}

	admin.must("add", file)
	admin.must("rule", "add", "all", "--replication", "4")
	if out, code := admin.pinfold("state", "publish"); code == 0 || !strings.Contains(out, "public=true") {
		t.Fatalf("a private cluster publishes: %s", out)
	}

	admin.must("policy", "set", "--yes", "public=true")
	publishNow := func() (p publish.Published) {
		if err := json.Unmarshal([]byte(admin.must("--json", "state", "publish")), &p); err != nil {
			t.Fatal(err)
		}
		return p
	}

	first := publishNow()
	if again := publishNow(); again.CID != first.CID || first.Pins != 1 {
		t.Errorf("without a change: %+v, then %+v", first, again)
	}

	content := strings.Fields(admin.must("add", "-Q", "--cid-version", "1", "--name", "copy", file))[0]
	second := publishNow()
	if root := kubo.Run("dag", "get", second.CID); !strings.Contains(root, `"parent":"`+first.CID) || !strings.Contains(root, `"units"`) {
		t.Errorf("root: %s", root)
	}
	if refs := kubo.Run("refs", "-r", second.CID); strings.Contains(refs, content) {
		t.Errorf("the state links to content: %s", refs)
	}
	if page := kubo.Run("cat", "/ipfs/"+second.CID+"/page"); !strings.Contains(page, "pinfold volunteer "+second.Share) {
		t.Errorf("page: %s", page)
	}

	successor := startClusterWith(t, [][]string{onKubo})[0]
	if out := successor.must("state", "import", second.CID); !strings.Contains(out, "2 items added") || !strings.Contains(out, "signed by") {
		t.Errorf("import: %s", out)
	}

	kubotest.Eventually(t, testTimeout, "the imported rule applies", func() error {
		if out := successor.must("status", "explain", "letter"); !strings.Contains(out, "4 copies, 20 B each, because of rule all") {
			return errors.New(out)
		}
		return nil
	})
}

func TestPublishedStateIsFoundByName(t *testing.T) {
	t.Parallel()
	admin := startClusterWith(t, [][]string{nil})[0]
	admin.must("policy", "set", "--yes", "public=true")
	admin.must("pin", "add", "--name", "empty", "bafkqaaa")
	name := strings.Fields(admin.must("state", "publish"))[4]
	if out := admin.must("state", "import", "--dry-run", name); !strings.Contains(out, "1 already pinned") {
		t.Errorf("import of %s: %s", name, out)
	}
	admin.must("state", "publish", "--stop")
}
