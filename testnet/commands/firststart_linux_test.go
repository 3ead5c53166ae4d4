//go:build secondtier

package commands

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/testnet/testnettest"
)

// freshComputer has an empty home directory, and runs pinfold as a program of its own.
type freshComputer struct {
	t   *testing.T
	env []string
}

func newFreshComputer(t *testing.T) freshComputer {
	api := "127.0.0.1:" + testnettest.FreePort(t) // the page needs a port that stays when the peer restarts
	c := freshComputer{t, []string{"HOME=" + filepath.Dir(testnettest.NewDir(t)), "PATH=" + os.Getenv("PATH"), "PINFOLD_API_LISTEN=" + api,
		"PINFOLD_NETWORK_LISTEN=/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_LISTEN=/ip4/127.0.0.1/tcp/0", "PINFOLD_IPFS_NODE=embedded", "PINFOLD_GATEWAY_LISTEN=",
		"PINFOLD_PROXY_LISTEN=", "PINFOLD_NETWORK_MDNS=false", "PINFOLD_NETWORK_BOOTSTRAP=", "PINFOLD_NETWORK_PORT_MAP=false"}}
	t.Cleanup(func() { c.pinfold("down") })
	return c
}

func (c freshComputer) command(args ...string) *exec.Cmd {
	cmd := exec.Command("pinfold", args...)
	cmd.Env = c.env
	return cmd
}

func (c freshComputer) pinfold(args ...string) string {
	c.t.Helper()
	cmd := c.command(args...)
	errs := new(bytes.Buffer)
	cmd.Stderr = errs
	out, err := cmd.Output()
	if err != nil {
		c.t.Fatalf("pinfold %s: %v\n%s", args, err, errs)
	}
	return strings.TrimSpace(string(out))
}

func (c freshComputer) prints(text string, args ...string) {
	c.t.Helper()
	testnettest.Poll(c.t, testnettest.Timeout, "pinfold prints "+text, func() error {
		if out, _ := c.command(args...).Output(); !strings.Contains(string(out), text) {
			return fmt.Errorf("it prints %s", out)
		}
		return nil
	})
}

// A pin makes the cluster worth keeping, even if the user has never seen the page.
func TestFirstStartEndsWithTheFirstPin(t *testing.T) {
	t.Parallel()

	c := newFreshComputer(t)
	c.pinfold("web")
	c.prints(`"first_start":true`, "--json", "cluster", "ls")
	c.pinfold("pin", "add", "bafkqablimvwgy3y")
	if all := c.pinfold("--json", "cluster", "ls"); strings.Contains(all, "first_start") {
		t.Errorf("the page would offer to replace the cluster: %s", all)
	}

	busy := newFreshComputer(t)
	busy.env = append(busy.env, c.env[2])
	if out, err := busy.command("web").CombinedOutput(); err == nil || !strings.Contains(string(out), "other programs use these ports") {
		t.Errorf("with a port that is in use: %v\n%s", err, out)
	}
}

func TestFirstStartEndsWithAFollowedFolder(t *testing.T) {
	t.Parallel()

	c := newFreshComputer(t)
	folder := t.TempDir()
	if err := os.WriteFile(filepath.Join(folder, "letter"), []byte("Dear Bob"), 0o600); err != nil {
		t.Fatal(err)
	}

	c.pinfold("web")
	c.pinfold("follow", "add", folder)
	if all := c.pinfold("--json", "cluster", "ls"); strings.Contains(all, "first_start") {
		t.Errorf("the page would offer to replace the cluster: %s", all)
	}
}
