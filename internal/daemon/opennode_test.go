package daemon

import (
	"os"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/pinset"
)

func TestInviteThatSaysNoKuboRefusesItBeforeAnythingIsSaved(t *testing.T) {
	dir := datadir.Dir(t.TempDir())
	if err := os.Chmod(string(dir), 0o700); err != nil {
		t.Fatal(err)
	}
	key, err := identity.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	invite := identity.Invite{Cluster: "bafyreigdmqpykrgxyaxtlafqpqhzrb7qy2rh75nldvfd4kok6gl47quzvy", Name: "friends", Key: key, MembersOnly: true, NoKubo: true}

	o := Options{Dir: dir, Flags: map[string]string{"ipfs.node": "kubo", "ipfs.api": "/ip4/127.0.0.1/tcp/1"}}
	if _, err := Join(t.Context(), o, invite.String()); pinset.KindOf(err) != pinset.KindForbidden {
		t.Errorf("error = %v, want a refusal", err)
	}
	if cfg, err := dir.SavedConfig(); err != nil || cfg.IPFS.Node == "kubo" {
		t.Errorf("the saved node is %q (%v)", cfg.IPFS.Node, err)
	}
}
