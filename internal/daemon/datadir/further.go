package datadir

import (
	"cmp"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// phonePort is the first port to try for web.listen.
const phonePort = 9443

// PhoneAddress returns an address on all networks, with a port that nobody else has.
func (d Dir) PhoneAddress() string { return d.FreeAddress(phonePort) }

// FreeAddress is like PhoneAddress, and begins its search at the given port.
func (d Dir) FreeAddress(first int) (addr string) {
	taken := d.takenPorts()
	for port := first; port < first+1000; port += 10 {
		if addr = net.JoinHostPort("0.0.0.0", strconv.Itoa(port)); !taken[port] && !config.PortInUse(addr) {
			break
		}
	}
	return addr
}

// Discard removes the directory of a further peer that has never had a cluster.
func (d Dir) Discard() {
	if cfg, err := d.SavedConfig(); err == nil && cfg.IPFS.Path != "" && filepath.Base(cfg.IPFS.Path) == d.blocksFolder() {
		_ = os.Remove(cfg.IPFS.Path) // only succeeds if it is empty
	}
	_ = os.RemoveAll(string(d)) // a directory without a cluster does no harm
}

// blocksFolder is the name of a further peer's folder in the first peer's ipfs.path.
func (d Dir) blocksFolder() string { return "pinfold-more-" + filepath.Base(string(d)) }

// notInherited lists the settings that a further peer does not take from the first one.
var notInherited = []string{"api.anonymous", "api.url", "gateway.url", "give", "secret", "key_seed", "peers", "ipfs.dedicated", "ipfs.path", "metrics.listen", "pinning.listen", "network.announce", "node.listen", "node.announce", "node.private_kubo", "proxy.socket", "proxy.origins", "share.closed", "traffic.paused_until"}

// Inherit returns the configuration of the further peer in d: that of the first peer, with
// ports and a place for blocks of its own. The flags are those that the caller will apply.
func (d Dir) Inherit(first config.Config, flags map[string]string) (config.Config, error) {
	cfg := first
	defaults := config.Defaults()
	for _, s := range config.Settings() {
		if slices.Contains(notInherited, s.Key) {
			s.Copy(&cfg, &defaults)
		}
	}

	node := cmp.Or(flags["ipfs.node"], first.IPFS.Node)
	if flags["ipfs.node"] == "" && config.NodeKinds[node].Remote { // that space was given for the first cluster
		node = "embedded"
	}
	if _, otherAPI := flags["ipfs.api"]; node != first.IPFS.Node || otherAPI {
		cfg.IPFS.API = ""
		cfg.IPFS.Auth = ""
		cfg.IPFS.Repo = ""
		cfg.IPFS.ID = ""
	}

	cfg.IPFS.Node = node
	if cfg.NodeKind().BuiltIn {
		cfg.IPFS.ID = ""
		if _, given := flags["ipfs.path"]; !given && first.IPFS.Path != "" {
			cfg.IPFS.Path = filepath.Join(first.IPFS.Path, d.blocksFolder())
			if err := os.Mkdir(cfg.IPFS.Path, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
				return cfg, pinset.Errorf(pinset.KindUnavailable, "make a folder for the data: %w", err).WithHint("check whether its disk is connected")
			}
		}
	}
	return cfg, cfg.PickPorts(d.takenPorts())
}

// SaveInherited saves the result of Inherit as choices. If the first peer has a secret from a
// file, the further peer reads the same file.
func (d Dir) SaveInherited(first Dir, cfg config.Config) error {
	if err := d.SaveConfig(config.Defaults()); err != nil { // an empty file for the user
		return err
	}

	return d.changeChoices(func(all choices) {
		for key, value := range config.Diff(config.Defaults(), cfg) {
			if path := first.SecretFile(key); path != "" {
				all[key] = choice{File: path}
			} else {
				all[key] = choice{Value: value}
			}
		}
	})
}

// CheckOwnBlocks returns an error if another peer of this computer has the same ipfs.path. Each
// embedded node would delete the blocks of the other as garbage, and serve them to its own members.
func (d Dir) CheckOwnBlocks(cfg config.Config) error {
	own, err := os.Stat(cfg.IPFS.Path)
	if err != nil || !cfg.NodeKind().BuiltIn {
		return nil // no path is set, or the node reports the missing folder
	}

	for _, dir := range d.PeerDirs() {
		if filepath.Clean(string(dir)) == filepath.Clean(string(d)) || dir.ClusterName() == "" && !disk.Exists(dir.IPFS()) {
			continue
		}
		other, _ := dir.LoadConfig(nil) // a peer with a mistake in its file does not start
		if theirs, err := os.Stat(other.IPFS.Path); err == nil && os.SameFile(own, theirs) {
			return pinset.Errorf(pinset.KindConflict, "ipfs.path %s contains the data of the cluster in %s, and two clusters cannot share it", cfg.IPFS.Path, dir).
				WithHint("set ipfs.path to another folder, which can be inside this one")
		}
	}
	return nil
}

// takenPorts returns the ports in the configurations of all peers in d's home directory.
func (d Dir) takenPorts() map[int]bool {
	taken := map[int]bool{}
	for _, dir := range d.PeerDirs() {
		maps.Copy(taken, dir.ports())
	}
	return taken
}

// ports returns the ports in the configuration of the peer in d.
func (d Dir) ports() map[int]bool {
	ports := map[int]bool{}
	cfg, _ := d.LoadConfig(nil) // after a mistake in the file, this contains at least the default ports
	for _, s := range config.Settings() {
		if config.IsListenSetting(s) {
			maps.Copy(ports, config.PortsIn(s.Text(&cfg)))
		}
	}
	return ports
}

// BelongsElsewhere reports whether the peer in d must not use the invite, even if its own
// cluster seems empty. That is so if another peer of this computer is in the invite's cluster.
// It is also so if d's peer has joined a cluster, but has not received its pins and members yet,
// or if a restored key awaits the invite.
func (d Dir) BelongsElsewhere(text string) bool {
	invite, err := identity.ParseInvite(text)
	if err != nil {
		return false
	}
	if c, err := d.Find(string(invite.Cluster)); err == nil {
		return c.Dir != d
	}
	if d.RestoredPeer() != "" {
		return true
	}
	current, _, _ := d.ReadClusters()
	return len(current) > 0 && current[0].Has("joining")
}

// LoadForFurther returns the configuration that a further peer inherits from the peer in d. It
// has the usual defaults, also if that peer's cluster is isolated.
func (d Dir) LoadForFurther() (config.Config, error) {
	return d.loadOver(config.Defaults(), d.Environment())
}

// ForgetIdentity removes the name, place and tags that a further peer has taken from the first
// one, so that recallSettings brings back its own.
func (d Dir) ForgetIdentity() error {
	return d.changeChoices(func(all choices) {
		for _, key := range []string{"name", "region", "household", "tags"} {
			delete(all, key)
		}
	})
}
