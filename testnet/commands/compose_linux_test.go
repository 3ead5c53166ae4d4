//go:build secondtier

package commands

import (
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/disk/disktest"
	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// Each peer of compose.three.yaml gets what a container has: a host name, an address of its own, the
// names of the others, and that file's environment and no more. No route leads out of their network.
func TestComposeFileFormsOneCluster(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"unshare", "nsenter", "hostname", "mount"} {
		tiertest.Program(t, name)
	}
	if !kubotest.InOwnNetwork(t) {
		return
	}

	dir := disktest.ShortDir(t)
	hosts, env := readComposeFile(t)
	var names string
	for i, host := range hosts {
		names += fmt.Sprintf("192.0.2.%d %s\n", i+1, host)
	}
	check(t, os.WriteFile(dir+"/hosts", []byte(names), 0o644))
	if out, err := exec.Command("ip", "link", "add", "compose", "up", "type", "bridge").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	for i, host := range slices.Backward(hosts) {
		script := fmt.Sprintf(`hostname %[1]s
			mount --bind %[2]s/hosts /etc/hosts
			ip link add eth0 type veth peer name %[1]s netns %[3]d
			nsenter --net --target %[3]d ip link set %[1]s master compose up
			ip address add 192.0.2.%[4]d/24 dev eth0
			ip link set eth0 up
			ip link set lo up
			exec env -i "$@"`, host, dir, os.Getpid(), i+1)
		args := slices.Concat([]string{"--net", "--uts", "--mount", "sh", "-ec", script, "sh"}, env,
			[]string{"PINFOLD_PATH=" + dir + "/" + host, testnettest.Exe, "up"}) // as in the Dockerfile
		testnettest.RunInBackground(t, exec.Command("unshare", args...), dir+"/"+host+".log")
		awaitOutput(t, testnettest.PeerIn(t, dir+"/"+host), "alive", "health", "--alive")
	}

	for _, host := range hosts {
		for _, other := range hosts {
			awaitOutput(t, testnettest.PeerIn(t, dir+"/"+host), other+" ", "peers")
		}
	}
	testnettest.PeerIn(t, dir+"/"+hosts[2]).Expect(testnettest.Command{Args: "add " + dir + "/hosts"})
}

// readComposeFile returns the host names and the environment, with a secret as from the file .env.
func readComposeFile(t *testing.T) (hosts, env []string) {
	text := read(t, "compose.three.yaml")
	for _, m := range regexp.MustCompile(`(?m)^ +hostname: (.*)`).FindAllStringSubmatch(text, -1) {
		hosts = append(hosts, m[1])
	}

	value := func(expression string) string {
		if strings.HasPrefix(expression, "PINFOLD_SECRET:") {
			return hex.EncodeToString(testnettest.Random(32))
		}
		_, fallback, _ := strings.Cut(expression, ":-")
		return fallback
	}
	for _, m := range regexp.MustCompile(`(?m)^ +([A-Z_]+): (.*)`).FindAllStringSubmatch(text, -1) {
		env = append(env, m[1]+"="+os.Expand(m[2], value))
	}

	if len(hosts) != 3 || strings.Count(text, "environment:") != 1 {
		t.Fatalf("want three hosts with one environment, not %q", hosts)
	}
	return hosts, env
}

func awaitOutput(t *testing.T, p testnettest.Peer, text string, args ...string) {
	t.Helper()
	testnettest.Poll(t, time.Minute, fmt.Sprintf("%q prints %q", args, text), func() error {
		if code, out, errs := p.Run(args...); code != 0 || !strings.Contains(out, text) {
			return errors.New(out + errs)
		}
		return nil
	})
}
