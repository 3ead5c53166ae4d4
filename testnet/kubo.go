package testnet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/pinfold/pinfold/pinset"
)

// loopbackKubo contains the ipfs commands that set up a Kubo node on this computer. The
// node does not look for other nodes.
var loopbackKubo = [][]string{
	{"init", "--profile=test,autoconf-off"},
	{"bootstrap", "rm", "--all"},
	{"config", "Routing.Type", "none"},
	{"config", "Addresses.Gateway", "/ip4/127.0.0.1/tcp/0"},
	{"config", "Addresses.API", "/ip4/127.0.0.1/tcp/0"},
	{"config", "--json", "Addresses.Swarm", `["/ip4/127.0.0.1/tcp/0"]`},
	{"config", "--json", "Discovery.MDNS.Enabled", "false"},
}

// internetKubo returns the ipfs commands that set up a Kubo node on a simulated Internet.
// The node knows only the given bootstrap addresses, and no servers of the real Internet.
func internetKubo(bootstrap []string) [][]string {
	addrs, _ := json.Marshal(append([]string{}, bootstrap...)) // ignore the error, because strings can always be encoded
	return [][]string{
		{"init", "--profile=autoconf-off"},
		{"config", "--json", "Bootstrap", string(addrs)},
		{"config", "--json", "AutoTLS.Enabled", "false"},
	}
}

func kuboID(repo string) (string, error) {
	var cfg struct{ Identity struct{ PeerID string } }
	raw, err := os.ReadFile(filepath.Join(repo, "config"))
	if err == nil {
		err = json.Unmarshal(raw, &cfg)
	}
	return cfg.Identity.PeerID, err
}

func kuboEnv(repo string) []string {
	return append(os.Environ(), "IPFS_PATH="+repo, "IPFS_TELEMETRY=off")
}

// startKubo starts Kubo, and returns the address of its API once the API is ready. The
// caller creates the command that starts Kubo, so that Kubo can run on a host in a
// simulated Internet.
func startKubo(ctx context.Context, repo string, command func(...string) *exec.Cmd, setup [][]string) (api string, _ *process, err error) {
	exe, err := exec.LookPath("ipfs")
	if err != nil {
		return "", nil, pinset.Wrap(pinset.KindUnavailable, err, "find `ipfs` on the PATH")
	}
	if _, err := os.Stat(filepath.Join(repo, "config")); errors.Is(err, os.ErrNotExist) {
		for _, args := range setup {
			cmd := exec.CommandContext(ctx, exe, args...)
			cmd.Env = kuboEnv(repo)
			if out, err := cmd.CombinedOutput(); err != nil {
				return "", nil, fmt.Errorf("ipfs %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
			}
		}
	}

	_ = os.Remove(filepath.Join(repo, "api")) // the new daemon is ready when it writes this file, so delete the file of an earlier daemon
	cmd := command(exe, "daemon")
	cmd.Env = kuboEnv(repo)
	p, err := startProcess(cmd)
	if err == nil {
		err = p.await(ctx, func(context.Context) error {
			raw, err := os.ReadFile(filepath.Join(repo, "api"))
			if api = strings.TrimSpace(string(raw)); api == "" && err == nil {
				err = errors.New("its API is not ready")
			}
			return err
		})
	}
	if err != nil {
		return "", p, fmt.Errorf("start Kubo in %s: %w", repo, err)
	}
	return api, p, nil
}
