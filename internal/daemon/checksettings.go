package daemon

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/ipfsnode"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A setting is checked in two steps. Config.Validate checks its value, however it arrives.
// checkChange then compares a new value with this computer, if somebody asks for it with a flag, a
// command, the API or the page. The file and the environment skip that step, so that a peer also starts
// on a disk that has filled up. The start then says what is wrong.

// checkChange returns an error if this computer cannot do what a change asks for. next is the
// valid configuration after the change. A value that is saved already is no change.
func (o Options) checkChange(ctx context.Context, change api.ConfigChange, next config.Config) error {
	before, _ := o.Dir.SavedConfig() // the change may be mending a mistake in the file
	for _, s := range config.Touched(change) {
		if s.Same(&before, &next) {
			continue
		}
		if err := o.Dir.CheckSetting(s, next); err != nil {
			return err
		}
		if err := o.checkSetting(ctx, s, before, next); err != nil {
			return err
		}
	}
	return nil
}

func (o Options) checkSetting(ctx context.Context, s config.Setting, before, next config.Config) error {
	value := s.Text(&next)
	if config.IsListenSetting(s) && value != "" && !strings.HasPrefix(value, "/") {
		if err := checkHost(s.Key, value); err != nil {
			return err
		}
	}

	isStopped := o.runningNode() == nil // otherwise the databases are in use, and the restart checks them
	switch s.Key {
	case "give":
		return o.checkGive(ctx, before.Give.Bytes, next)
	case "ipfs.node", "ipfs.api":
		if err := o.checkNextNode(ctx, next); err != nil || !isStopped {
			return err
		}
		return o.checkNodeChange(ctx, next)
	case "ipfs.path":
		err := cmp.Or(checkPath(s.Key, value), o.Dir.CheckOwnBlocks(next))
		if err == nil && isStopped && next.NodeKind().BuiltIn {
			return ipfsnode.CheckFolder(o.Dir.IPFS(), o.Dir.Blocks(next))
		}
		return err
	case "ipfs.repo":
		if err := checkPath(s.Key, value); err != nil || value == "" || disk.Exists(filepath.Join(value, "datastore_spec")) {
			return err
		}
		return pinset.Invalid("ipfs.repo: %s is no repository of Kubo that this user can enter", value).WithHint("name the directory that has the file datastore_spec, such as ~/.ipfs")
	case "proxy.certificate", "proxy.certificate_key":
		return checkPath(s.Key, value)
	case "api.listen", "pinning.listen", "api.allow_remote":
		if !next.API.AllowRemote {
			return checkLoopback("api.allow_remote", next.API.Listen, next.Pinning.Listen)
		}
	case "proxy.listen", "proxy.allow_remote", "proxy.tls":
		if !next.Proxy.AllowRemote && !next.Proxy.TLS {
			return checkLoopback("proxy.allow_remote", next.Proxy.Listen)
		}
	}
	return nil
}

// checkGive returns an error if the user wants to lend more than the free disk space plus the
// size of the IPFS node's data. before is what the peer has lent so far, in bytes.
func (o Options) checkGive(ctx context.Context, before uint64, next config.Config) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var repo pinset.RepoStat
	if node := o.runningNode(); node != nil {
		repo, _ = node.RepoStat(ctx) // checkLent accepts an unknown disk size
	} else if o.Node == nil {
		_, repo = o.measure(ctx, o.Dir, next)
	}

	give := next.Give.Bytes
	if err := checkLent(give, repo); err != nil {
		return err
	}
	if give <= before && o.Dir.ClusterName() != "" {
		return nil // lending less always helps the other clusters
	}
	return o.sharedDisk(ctx, next).check(give)
}

// checkGiveFlag refuses a --give that exceeds the disk before the user answers any questions. It
// passes what depends on the answers, so checkGive must follow.
func (o Options) checkGiveFlag(ctx context.Context, cfg config.Config) error {
	if o.Flags["give"] == "" || o.Node != nil {
		return nil
	}
	if before, _ := o.Dir.SavedConfig(); before.Give == cfg.Give { // as in checkChange
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if cfg.IPFS.Node == "auto" {
		mayChooseKubo := o.Ask != nil
		o.Ask = func(string) bool { return mayChooseKubo }
		o.Log = slog.New(slog.DiscardHandler) // the real choice comes later
		o.chooseNode(ctx, &cfg)
	}

	_, repo := o.measure(ctx, o.Dir, cfg)
	return checkLent(cfg.Give.Bytes, repo)
}

func checkPath(key, path string) error {
	if _, err := os.Stat(path); err != nil && path != "" {
		return pinset.Invalid("%s: %w", key, err).WithHint("check the path, and whether its disk is connected")
	}
	return nil
}

// checkPortIsFree is for a change that no start tries out at once.
func checkPortIsFree(s config.Setting, next config.Config) error {
	value := s.Text(&next)
	if config.IsListenSetting(s) && value != "" && slices.ContainsFunc(strings.Split(value, ","), config.PortInUse) {
		return pinset.Errorf(pinset.KindConflict, "%s %s: another program uses this port", s.Key, value).WithHint("stop that program, or choose another port")
	}
	return nil
}

// runningNode returns the IPFS node of the peer in o.Dir, if these options are from its daemon.
func (o Options) runningNode() *ipfsNode {
	if o.daemon == nil || o.daemon.opts.Dir != o.Dir {
		return nil
	}
	return o.daemon.node
}

// checkLoopback returns an error if other computers can reach one of the addresses. Its hint
// names the setting that allows this.
func checkLoopback(allow string, addrs ...string) error {
	for _, addr := range addrs {
		if at, err := net.ResolveTCPAddr("tcp", addr); addr != "" && err == nil && !at.IP.IsLoopback() {
			return pinset.Errorf(pinset.KindConflict, "address %s: without TLS, everybody on the network could read the tokens", addr).
				WithHint("use 127.0.0.1, or allow it: %s", pinset.DoConfigSet.With(allow, "true"))
		}
	}
	return nil
}

// checkHost returns an error if no program can listen at an address such as HOST:PORT.
func checkHost(key, addr string) error {
	if config.PortInUse(addr) {
		return nil // perhaps by this peer
	}

	if err := config.Probe(addr); err != nil {
		return pinset.Invalid("%s: this computer cannot listen at %s: %w", key, addr, err).
			WithHint("use one of its addresses, such as 127.0.0.1, and a port from 1024 to 65535")
	}
	return nil
}

func checkLent(give uint64, repo pinset.RepoStat) error {
	if most := repo.Used + repo.Free; repo.Free > 0 && give > most {
		return pinset.Invalid("cannot lend %s: the disk has space for %s at most", pinset.FormatSize(give), pinset.FormatSize(most)).
			WithHint("lend less, such as %s", sizeArgument(most/2))
	}
	return nil
}
