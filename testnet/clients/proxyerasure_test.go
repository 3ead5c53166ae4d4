//go:build secondtier

package clients

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// The owner of one member's Kubo has the file. That Kubo then loses its shards.
func TestCodedPinOnKuboAndEmbeddedNodes(t *testing.T) {
	t.Parallel()
	kubo := kubotest.Start(t)
	file := filepath.Join(t.TempDir(), "f")
	data := make([]byte, 5<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(file, data, 0o644); err != nil {
		t.Fatal(err)
	}

	root := strings.TrimSpace(kubo.Run("add", "-Q", file))
	peers := startClusterWith(t, [][]string{{"give=40MB"}, {"give=40MB"}, {"give=40MB", "ipfs.node=kubo", "ipfs.api=" + kubo.API}})
	a := peers[0]
	if out, code := a.pinfold("pin", "add", "--raid", "4+2", root); code == 0 || !strings.Contains(out, "needs 6 members") {
		t.Errorf("4+2 on three members: %s", out)
	}

	a.must("pin", "add", "--name", "scans", "--raid", "2+1", root)
	kubotest.Eventually(t, tiertest.Hang, "the shards are on their members", func() error {
		if out, _ := a.pinfold("--json", "status", root); !strings.Contains(out, `"complete":true`) || !strings.Contains(out, `"short":0,"members"`) {
			return errors.New(out)
		}
		return nil
	})

	kubo.Run("pin", "rm", root)
	if out := a.must("status", "explain", "scans"); !strings.Contains(out, "stored as 2+1") {
		t.Errorf("explain: %s", out)
	}

	shards := strings.Fields(kubo.Run("pin", "ls", "-q", "--type=recursive"))
	shards = slices.DeleteFunc(shards, func(k string) bool { return strings.HasPrefix(k, "Qm") }) // a new Kubo pins the empty folder
	kubo.Run(append([]string{"pin", "rm"}, shards...)...)
	kubo.Run("repo", "gc")
	if got := a.must("cat", "scans"); got != string(data) {
		t.Errorf("cat returns %d other bytes", len(got))
	}

	peers[2].must("queue", "recover", "scans") // without it, the peer looks at Kubo's pins only once a minute
	kubotest.Eventually(t, tiertest.Hang, "Kubo has its shards again", func() error {
		out := kubo.Run("pin", "ls", "-q", "--type=recursive")
		for _, k := range shards {
			if !strings.Contains(out, k) {
				return errors.New(k + " is missing")
			}
		}
		return nil
	})
}

// Only a Kubo outside the cluster has the file, which is larger than what the member lends who pins it.
func TestCodingAForeignFileKeepsKubosQuota(t *testing.T) {
	t.Parallel()
	stranger := kubotest.Start(t)
	kubo := kubotest.Start(t)
	file := filepath.Join(t.TempDir(), "f")
	data := make([]byte, 30<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(file, data, 0o644); err != nil {
		t.Fatal(err)
	}

	root := strings.TrimSpace(stranger.Run("add", "-Q", file))
	kubotest.Connect(t, kubo, stranger)
	peers := startClusterWith(t, [][]string{{"give=5MB", "ipfs.node=kubo", "ipfs.api=" + kubo.API}, {"give=90MB"}, {"give=90MB"}, {"give=90MB"}})
	peers[0].must("pin", "add", "--raid", "2+1", root)
	kubotest.Eventually(t, tiertest.Hang, "what Kubo has fetched counts as used", func() error {
		var used uint64
		for p, err := range restclient.New(peers[0].dir.Socket(), "").Peers(t.Context()) {
			if err == nil && p.Lent == 5e6 {
				used = p.Used
			}
		}
		if used < 4e6 {
			return fmt.Errorf("%d bytes are used", used)
		}
		return nil
	})
	if blocks := strings.Fields(kubo.Run("refs", "local")); len(blocks) > 60 {
		t.Errorf("Kubo has %d of the 120 blocks", len(blocks))
	}
}
