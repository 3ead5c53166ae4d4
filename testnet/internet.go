package testnet

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/pinset"
)

//go:embed internet.sh
var internetScript string

// Places are the kinds of places where a host of an Internet can be:
//
//   - port-restricted: at home, behind an ordinary router
//   - symmetric: at home, behind a router that does not allow hole punching
//   - upnp: at home, behind a router that opens ports on request
//   - ipv6: at home with an IPv6 address only, behind a firewall
//   - public: directly on the Internet
var Places = []string{"port-restricted", "symmetric", "upnp", "ipv6", "public"}

// Internet is a simulated Internet. Each host is a Linux network namespace, which cannot
// reach this computer or the real Internet. The hosts share the file system.
type Internet struct {
	name string

	mu    sync.Mutex
	hosts int
}

// NewInternet starts a simulated Internet. It first removes an older one with the same
// name.
func NewInternet(ctx context.Context, name string) (*Internet, error) {
	if os.Geteuid() != 0 {
		return nil, pinset.Errorf(pinset.KindForbidden, "only root can create the simulated homes and routers").WithHint("use sudo")
	}
	for _, program := range []string{"bash", "ip", "nft"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, pinset.Errorf(pinset.KindUnavailable, "the program %s, which builds the routers, is not installed", program).
				WithHint("on Debian and Ubuntu: apt install iproute2 nftables")
		}
	}
	n := &Internet{name: name}
	return n, errors.Join(n.Close(), n.run(ctx, "start"))
}

// Close kills all programs on the hosts, and removes the hosts.
func (n *Internet) Close() error { return n.run(context.Background(), "stop") }

// AddHost adds a host in one of Places and returns its number. A public host has the
// addresses 11.NUMBER.0.1 and 2a11:NUMBER::1.
func (n *Internet) AddHost(ctx context.Context, host, place string) (number int, err error) {
	if !slices.Contains(Places, place) {
		return 0, pinset.Invalid("unknown kind of router %q: use %s", place, strings.Join(Places, ", "))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts++
	return n.hosts, n.run(ctx, "add", host, place, fmt.Sprint(n.hosts))
}

// Move gives a host at home a new public address, as some providers do every night.
func (n *Internet) Move(ctx context.Context, host string) error { return n.run(ctx, "move", host) }

func (n *Internet) run(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-c", internetScript, "internet.sh", n.name}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// Command returns a command that runs on the given host of the simulated Internet. Close
// kills the command if it is still running.
func (n *Internet) Command(host string, args ...string) *exec.Cmd {
	return exec.Command("ip", append([]string{"netns", "exec", n.name + "-" + host}, args...)...)
}

// libp2p trusts a public address after four nodes have seen it.
const publicNodes = 4

// StartIPFS starts Kubo nodes as a public IPFS network and returns their addresses.
func (n *Internet) StartIPFS(ctx context.Context, dir string) (bootstrap []string, err error) {
	if _, err := exec.LookPath("ipfs"); err != nil {
		return nil, pinset.Errorf(pinset.KindUnavailable, "the simulated Internet needs Kubo, but the program ipfs is not on the PATH").
			WithHint("install it: https://docs.ipfs.tech/install/command-line/")
	}

	addrs := make([][]string, publicNodes)
	errs := make([]error, publicNodes)
	if addrs[0], errs[0] = n.startPublicNode(ctx, dir, 1, nil); errs[0] != nil {
		return nil, errs[0]
	}

	var started sync.WaitGroup
	for i := 1; i < publicNodes; i++ {
		started.Go(func() { addrs[i], errs[i] = n.startPublicNode(ctx, dir, i+1, addrs[0]) })
	}

	started.Wait()
	return slices.Concat(addrs...), errors.Join(errs...)
}

func (n *Internet) startPublicNode(ctx context.Context, dir string, i int, bootstrap []string) (addrs []string, err error) {
	host := fmt.Sprintf("public%d", i)
	number, err := n.AddHost(ctx, host, "public")
	if err != nil {
		return nil, err
	}

	repo := filepath.Join(dir, host)
	if err := n.StartKubo(ctx, host, repo, bootstrap,
		[]string{"config", "Routing.Type", "dhtserver"},
		[]string{"config", "Internal.Libp2pForceReachability", "public"}, // without this setting, the node becomes a relay only after some time
		// Remove Kubo's limit of 30 AutoNAT requests per minute, which parallel tests exceed.
		// A peer starts its relay service only after AutoNAT has confirmed that it is reachable.
		[]string{"config", "--json", "AutoNAT.Throttle", `{"GlobalLimit": 0, "PeerLimit": 3}`},
	); err != nil {
		return nil, err
	}

	id, err := kuboID(repo)
	return []string{
		fmt.Sprintf("/ip4/11.%d.0.1/tcp/4001/p2p/%s", number, id),
		fmt.Sprintf("/ip4/11.%d.0.1/udp/4001/quic-v1/p2p/%s", number, id),
		fmt.Sprintf("/ip6/2a11:%d::1/tcp/4001/p2p/%s", number, id),
		fmt.Sprintf("/ip6/2a11:%d::1/udp/4001/quic-v1/p2p/%s", number, id),
	}, err
}

// StartKubo starts a Kubo daemon on a host. If the repository is new, it first runs the
// ipfs commands in setup.
func (n *Internet) StartKubo(ctx context.Context, host, repo string, bootstrap []string, setup ...[]string) error {
	command := func(args ...string) *exec.Cmd { return n.Command(host, args...) }
	_, _, err := startKubo(ctx, repo, command, append(internetKubo(bootstrap), setup...))
	return err
}
