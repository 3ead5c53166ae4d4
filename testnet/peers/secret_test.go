//go:build secondtier

package peers_test

import (
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// The founder stops after it has founded the cluster, and before it has written anything else.
func TestSecretIsOpenedAfterACrashAndBringsOnlyNewcomers(t *testing.T) {
	t.Parallel()
	r := daemontest.NewOverTCP(t, 0, nil)
	port := testnettest.FreePort(t)
	set := map[string]string{"secret": hex.EncodeToString(testnettest.Random(32)), "peers": "127.0.0.1:" + port}
	friend := r.Prepare(set)
	set["name"] = "founder"
	set["network.listen"] = "/ip4/127.0.0.1/tcp/" + port
	founder := r.Prepare(set)

	daemontest.NoError(t, daemontest.Must(daemon.New(t.Context(), founder.Options())).Close())
	r.Start(founder)
	r.Start(friend)

	id := friend.ID(t)
	kubotest.Eventually(t, daemontest.Timeout, "the founder confirms the friend, but takes it for a newcomer", func() error {
		if got := founder.Daemon.Rights().Newcomers.All(); len(got) != 1 || got[0].ID != id {
			return fmt.Errorf("the newcomers are %+v", got)
		}
		return nil
	})
	if role := founder.Daemon.State().Authority().Role(id); role != identity.RoleWriter {
		t.Errorf("the friend has the role %s", role)
	}

	daemontest.AwaitMembers(t, founder, 2) // the friend's own record can arrive after its confirmation
	daemontest.NoError(t, founder.RemovePeer(t.Context(), id))
	kubotest.Eventually(t, daemontest.Timeout, "the evicted peer says that the secret is closed", func() error {
		if state, _, err := friend.Daemon.Rights().Secret.SecretInvite("", nil); state != identity.SecretClosed {
			return fmt.Errorf("it is %s: %v", state, err)
		}
		return nil
	})
}
