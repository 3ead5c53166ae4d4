//go:build secondtier

package kubotest_test

import (
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

func TestTwoDaemonsExchangeData(t *testing.T) {
	a, b := kubotest.Start(t), kubotest.Start(t)
	if got := a.Run("version", "-n"); "v"+strings.TrimSpace(got) != kubotest.Version && os.Getenv(kubotest.BinaryVariable) == "" {
		t.Errorf("version %q, want %s", got, kubotest.Version)
	}
	if peers := a.Run("swarm", "peers"); peers != "" {
		t.Errorf("a new daemon is connected to %q, want no peers", peers)
	}

	kubotest.Connect(t, a, b)
	if peers := a.Run("swarm", "peers"); !strings.Contains(peers, b.ID) {
		t.Errorf("connected to %q, want %s", peers, b.ID)
	}

	a.Kill()
	a.Start()
	if a.API == "" {
		t.Error("no RPC address after a restart")
	}
}

// The first test that needs Kubo builds it, which takes minutes. Run this one to do only that.
func TestKuboBuilds(t *testing.T) { kubotest.Binary(t) }
