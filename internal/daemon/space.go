package daemon

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/work/wait"
	"github.com/pinfold/pinfold/ipfsclient"
	"github.com/pinfold/pinfold/pinset"
)

// sharedDisk describes a disk that several clusters of this computer may use, in bytes.
type sharedDisk struct {
	room   uint64 // free space, plus the data of all IPFS nodes on the disk; 0 if not known
	others uint64 // space that the other clusters are lent on this disk
}

// check returns an error if the disk is too small to lend this much besides what the other
// clusters are lent.
func (s sharedDisk) check(give uint64) error {
	if s.others == 0 || s.room == 0 || give <= s.left() {
		return nil
	}
	hint := pinset.Advise("lend less to another cluster first: %s", pinset.DoWithCluster.With("NAME", "config", "set", "give", "SIZE"))
	if s.left() >= 2*config.MinGive {
		hint = pinset.Advise("lend less, such as %s, or %s", sizeArgument(s.left()/2), hint)
	}
	return pinset.Invalid("cannot lend %s: the disk has space for %s, and you lend %s of it to other clusters",
		pinset.FormatSize(give), pinset.FormatSize(s.room), pinset.FormatSize(s.others)).WithHint("%s", hint)
}

// left returns the space that is not lent to other clusters.
func (s sharedDisk) left() uint64 { return s.room - min(s.room, s.others) }

// sizeArgument writes 10GB instead of 10 GB, so that the shell passes the size as one argument.
func sizeArgument(bytes uint64) string { return strings.ReplaceAll(pinset.FormatSize(bytes), " ", "") }

// sharedDisk measures the disk of the peer with the given configuration. It returns the zero
// value if the program runs no other cluster.
func (o Options) sharedDisk(ctx context.Context, cfg config.Config) (s sharedDisk) {
	others := slices.DeleteFunc(o.Dir.LocalClusters(), func(c datadir.LocalCluster) bool { return c.Dir == o.Dir })
	if len(others) == 0 || o.Node != nil || o.IsLibrary {
		return s
	}

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	node, own := o.measure(ctx, o.Dir, cfg)
	if own.Free == 0 {
		return s
	}

	s.room = own.Free + own.Used
	counted := map[string]bool{node: true}
	for _, c := range others {
		cfg, err := c.LoadConfig(nil)
		if err != nil {
			continue
		}
		node, repo := o.measure(ctx, c.Dir, cfg)
		if !counted[node] {
			if !sameDisk(own.Free, repo.Free) {
				continue
			}
			counted[node] = true
			s.room += repo.Used
		}
		s.others += cfg.Give.Bytes
	}
	return s
}

// sameDisk reports whether two IPFS nodes with this much free space seem to use the same disk.
// Kubo can run in a container or on another machine, so paths would not tell.
func sameDisk(a, b uint64) bool {
	const writtenMeanwhile = 128 << 20
	return b > 0 && max(a, b)-min(a, b) <= writtenMeanwhile
}

// measure returns a text that identifies the IPFS node of a peer, and the node's disk space.
// The space is zero if it is unknown, or not on a disk of the user.
func (o Options) measure(ctx context.Context, dir datadir.Dir, cfg config.Config) (node string, repo pinset.RepoStat) {
	switch {
	case cfg.NodeKind().Remote:
		return string(dir), repo
	case cfg.IPFS.Node == "kubo":
		client, err := ipfsclient.New(ipfsclient.Config{API: kuboAddress(ctx, cfg), Auth: cfg.IPFS.Auth, Repo: cfg.IPFS.Repo})
		if err != nil {
			return string(dir), repo
		}
		defer client.Close()
		id, err := client.Identity(ctx)
		if err != nil {
			return string(dir), repo
		}
		repo, _ = client.RepoStat(ctx)
		return id.Peer.String(), repo
	}

	if r := o.peer(dir); r.Daemon != nil {
		repo, _ = r.Daemon.node.RepoStat(ctx)
		return string(dir), repo
	}

	repo.Free, _ = disk.Free(cmp.Or(cfg.IPFS.Path, string(dir)))
	repo.Used = sizeOfFiles(dir.Blocks(cfg))
	return string(dir), repo
}

// defaultGive returns half of the IPFS node's free space that is not lent to other clusters, but nothing of the reserve, plus the
// blocks that an embedded node has already. The result is not set if Kubo does not report its space.
func (o Options) defaultGive(ctx context.Context, cfg config.Config) (give config.OptionalSize, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	var free, stored uint64
	if cfg.IPFS.Node == "kubo" && o.Node == nil {
		_, repo := o.measure(ctx, o.Dir, cfg)
		free = cmp.Or(repo.Free, repo.Max-min(repo.Max, repo.Used)) // a restricted API shows only Datastore.StorageMax
		if free == 0 {
			return give, nil
		}
	} else if free, err = disk.Free(cmp.Or(cfg.IPFS.Path, string(o.Dir))); err != nil {
		return give, pinset.Errorf(pinset.KindUnavailable, "measure free disk space: %w", err).
			WithHint("check that the disk is mounted, or say how much you lend: %s", pinset.DoConfigSetGive.With("500GB"))
	}

	if shared := o.sharedDisk(ctx, cfg); shared.others > 0 {
		if err := shared.check(config.MinGive); err != nil {
			return give, err
		}
		free = min(free, shared.left())
	}
	if cfg.NodeKind().BuiltIn && o.Node == nil {
		stored = sizeOfFiles(o.Dir.Blocks(cfg)) // a disk from another computer can have data already
	}
	if free+stored == 0 {
		return give, pinset.Invalid("the disk of %s is full", cmp.Or(cfg.IPFS.Path, string(o.Dir))).
			WithHint("free some space, or say how much you lend: %s", pinset.DoConfigSetGive.With("500GB"))
	}
	usable := free - min(free, cfg.Tracker.Reserve)
	return config.SizeOf(max(stored+min(free/2, usable), config.MinGive)), nil
}

// sizeOfFiles returns the total size of the readable files below a directory, in bytes.
func sizeOfFiles(dir string) (size uint64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			if info, err := e.Info(); err == nil {
				size += uint64(info.Size())
			}
		}
		return nil
	})
	return size
}

// diskWatch warns if the clusters of this computer together are lent more than their disk has.
type diskWatch struct {
	*base
	last atomic.Pointer[sharedDisk]
}

func (w *diskWatch) run(ctx context.Context) error {
	wait.Every(ctx, time.Minute, func() { w.measure(ctx) })
	return nil
}

func (w *diskWatch) measure(ctx context.Context) {
	s := w.opts.sharedDisk(ctx, w.settings.config())
	w.last.Store(&s)
}

func (w *diskWatch) health() []health.Finding {
	s := w.last.Load()
	give := w.settings.lent()
	if s == nil || s.check(give) == nil {
		return nil
	}
	return []health.Finding{kindLentTooMuch.Found(health.Args{"lent": pinset.FormatSize(give + s.others), "space": pinset.FormatSize(s.room)})}
}

// measureDisks updates the warnings of all running peers.
func (o Options) measureDisks(ctx context.Context) {
	for _, dir := range o.Dir.PeerDirs() {
		if r := o.peer(dir); r.Daemon != nil {
			r.Daemon.diskWatch.measure(ctx)
		}
	}
}
