//go:build secondtier

package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ipfs/go-cid"

	"github.com/pinfold/pinfold/internal/cluster/rights"
	"github.com/pinfold/pinfold/internal/features/follow"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/ipfsclienttest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/pinset"
)

func TestOwnerCanUnpinAfterPinAddAlone(t *testing.T) {
	t.Parallel()
	tiertest.Second(t, "needs Kubo; TestWrapperOutlivesTheOwnersPin is cheaper")

	for _, give := range []string{"give=8GB", "give=1.5MB", "give=0"} {
		t.Run(give, func(t *testing.T) {
			t.Parallel()
			kubo := kubotest.Start(t)
			p := startPeer(t, kubo, give)
			invite, err := restclient.New(p.dir.Socket(), "").Call(t.Context(), rights.Invite, rights.DefaultInvite())
			check(t, err)
			friend := joinPeer(t, invite.Text, "name=p2")
			kubotest.Eventually(t, testTimeout, "the friend is online", func() error { return seesConnected(t, p, 2) })
			friend.stop()
			kubotest.Eventually(t, testTimeout, "the friend is offline", func() error { return seesConnected(t, p, 1) })

			first := kuboFile(t, kubo, string(ipfsclienttest.Noise("first", 2<<20)))
			second := kuboFile(t, kubo, string(ipfsclienttest.Noise("second", 2<<20)))
			direct := kuboFile(t, kubo, "one block")
			for _, path := range []string{"pin/add?arg=" + first, "pin/update?unpin=false&arg=" + first + "&arg=" + second, "pin/add?recursive=false&arg=" + direct} {
				if r := ask(t, p.api, request{path: path}); r.status != 200 {
					t.Fatalf("%s: %d %s", path, r.status, r.body)
				}
			}

			kubo.Run("pin", "rm", first, second, direct)
			mustKeep := func() {
				kubo.Run("repo", "gc")
				kubo.Run("--offline", "cat", first, second, direct)
			}
			mustKeep()
			for line := range strings.Lines(kubo.Run("pin", "ls", "--type=recursive", "--names")) {
				k, name, _ := strings.Cut(line, " recursive")
				if follow.IsOwnersPin(pinset.NodePin{CID: cid.MustParse(k), Name: strings.TrimSpace(name)}) {
					t.Errorf("a follower of the node would take %s", line)
				}
			}

			for _, k := range []string{first, second, direct} {
				p.must("queue", "recover", k)
				kubotest.Eventually(t, testTimeout, "the copy is pinfold's", func() error {
					s := statusOf(t, p, k)
					for _, h := range s.Holdings {
						if h.Status == pinset.StatusPinned && !h.External {
							return nil
						}
					}
					return fmt.Errorf("holdings = %+v", s.Holdings)
				})
			}
			mustKeep()
		})
	}
}
