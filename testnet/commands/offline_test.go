//go:build secondtier

package commands

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

func TestListsTellOfItemsWithoutACopyOnline(t *testing.T) {
	tiertest.Second(t, "starts five peers")
	t.Parallel()

	start := func(name, give, invite string) testnettest.Peer {
		return testnettest.StartPeerIn(t, testnettest.NewDir(t), invite, map[string]string{
			"name": name, "give": give, "proxy.listen": "127.0.0.1:0", "network.heartbeat": "1s", "tracker.reserve": "0B",
		})
	}
	ann := start("ann", "1GB", "")
	holders := []testnettest.Peer{ann, start("bob", "1GB", ann.Invite()), start("cleo", "1GB", ann.Invite())}
	reader := start("dan", "0B", ann.Invite())
	witness := start("eve", "0B", ann.Invite())

	for i, option := range []string{"--split=false", "--split", "--raid=2+1"} {
		file := filepath.Join(t.TempDir(), fmt.Sprint("item", i))
		if err := os.WriteFile(file, testnettest.Random(3_000_000+i), 0o600); err != nil {
			t.Fatal(err)
		}
		testnettest.Poll(t, testnettest.Timeout, "the members have space", func() error {
			if code, _, errs := ann.Run("add", option, file); code != 0 {
				return fmt.Errorf("add exits with %d, want 0: %s", code, errs)
			}
			return nil
		})
	}
	for _, p := range append(holders, reader, witness) {
		awaitLists(t, p, "", `"Ok":true`)
	}

	for _, p := range holders {
		p.Stop()
	}
	awaitLists(t, reader, "no copy online", "no copy online")

	// A member that hears nobody cannot tell who is offline.
	witness.Stop()
	awaitLists(t, reader, "unknown", "BadNodes")
}

// awaitLists waits until `pin ls` gives a state to all three items, and pin/verify a result.
func awaitLists(t *testing.T, p testnettest.Peer, state, result string) {
	t.Helper()
	testnettest.Poll(t, tiertest.Hang, "the lists", func() error {
		_, out, _ := p.Run("pin", "ls")
		if strings.Count(out, "item") != 3 {
			return fmt.Errorf("pin ls prints %s", out)
		}
		for line := range strings.Lines(out) {
			const before = 3 // the name, and the size with its unit
			if words := strings.Fields(line); len(words) <= before || strings.Join(words[before:len(words)-1], " ") != state {
				return fmt.Errorf("pin ls prints %s", out)
			}
		}

		response, err := http.Post(p.Proxy+"/api/v0/pin/verify?verbose=true", "", nil)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		body, err := io.ReadAll(response.Body)
		if strings.Count(string(body), result) != 3 {
			return fmt.Errorf("pin/verify answers %s", body)
		}
		return err
	})
}
