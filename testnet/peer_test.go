package testnet

import (
	"slices"
	"testing"
)

func TestPeersIgnoreTheUsersSettings(t *testing.T) {
	t.Setenv("PINFOLD_IPFS_PATH", "blocks")
	if slices.Contains(new(Peer).command("pinfold").Environ(), "PINFOLD_IPFS_PATH=blocks") {
		t.Error("a peer gets the user's folder of blocks")
	}
}
