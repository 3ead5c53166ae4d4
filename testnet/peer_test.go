//go:build secondtier

package testnet_test

import (
	"os"
	"testing"

	"github.com/pinfold/pinfold/testnet"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestPeersIgnoreTheUsersSettings(t *testing.T) {
	blocks := t.TempDir()
	t.Setenv("PINFOLD_IPFS_PATH", blocks)
	testnettest.Start(t, testnet.Options{Peers: 2})

	if entries, err := os.ReadDir(blocks); err != nil || len(entries) > 0 {
		t.Errorf("the user's folder of blocks has %d entries (%v), want none", len(entries), err)
	}
}
