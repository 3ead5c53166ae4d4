package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Cluster is the directory of one cluster, inside the data directory of its peer.
type Cluster struct {
	Dir
	ID identity.ClusterID
}

// Has reports whether a file exists in the cluster's directory.
func (c Cluster) Has(parts ...string) bool { return disk.Exists(c.Path(parts...)) }

// Path returns the path of a file in the cluster's directory.
func (c Cluster) Path(parts ...string) string {
	return c.Dir.Path(append([]string{"clusters", string(c.ID)}, parts...)...)
}

// CurrentClusters returns the clusters of this peer. It renames the directories of former
// clusters, so no cluster may be open.
func (d Dir) CurrentClusters() ([]Cluster, error) {
	current, former, err := d.ReadClusters()
	if err != nil {
		return nil, err
	}

	for _, c := range former {
		if err := c.putAside(); err != nil {
			return nil, err
		}
	}

	for _, c := range current {
		_ = os.Remove(c.Path("replaces")) // otherwise, this peer could never return to the clusters in this file
	}
	return current, nil
}

func (c Cluster) putAside() error {
	return os.Rename(c.Path(), c.Path()+"."+time.Now().UTC().Format("20060102T150405"))
}

// ReadClusters returns the clusters of this peer, and the former ones whose directories are
// not renamed yet. It changes nothing.
func (d Dir) ReadClusters() (current, former []Cluster, err error) {
	entries, err := os.ReadDir(d.Path("clusters"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}

	var all []Cluster
	replaced := "" // IDs of clusters that this peer has left by joining another one
	for _, e := range entries {
		if id, err := identity.ParseClusterID(e.Name()); err == nil && e.IsDir() { // a NAS adds folders of its own
			c := Cluster{d, id}
			ids, _ := os.ReadFile(c.Path("replaces")) // written by `pinfold join`: IDs of the clusters that this peer left for the new one
			all = append(all, c)
			replaced += string(ids)
		}
	}

	for _, c := range all {
		if !c.Has("left") && !strings.Contains(replaced, string(c.ID)) {
			current = append(current, c)
		} else {
			former = append(former, c)
		}
	}
	return current, former, nil
}

// CreateCluster creates the files of a new cluster. After a crash, either all of them exist or
// none.
func (d Dir) CreateCluster(f *identity.Founding, rendezvousKeys *identity.RendezvousKeys, files map[string][]byte) (Cluster, error) {
	c := Cluster{d, f.ID()}
	path := c.Path()
	if _, hasNewKey := files[NewKeyFile]; hasNewKey { // see TakeNextKey
		path += nextSuffix
		if err := os.RemoveAll(path); err != nil {
			return c, err
		}
	} else if disk.Exists(path) {
		return c, pinset.Errorf(pinset.KindConflict, "this computer is already a member of cluster %s", f.ID())
	}

	newDir := c.Path() + ".new"
	if err := os.RemoveAll(newDir); err != nil {
		return c, err
	}
	if err := os.MkdirAll(newDir, 0o700); err != nil {
		return c, err
	}
	if err := rendezvousKeys.Save(filepath.Join(newDir, "rendezvous")); err != nil {
		return c, err
	}

	files["founding"] = f.Marshal()
	for name, content := range files {
		if err := disk.WriteFile(filepath.Join(newDir, name), content); err != nil {
			return c, err
		}
	}

	if err := os.Rename(newDir, path); err != nil {
		return c, err
	}
	_ = os.Remove(d.Path(directionsFile))     // usually there is none
	_ = os.Remove(d.JoinFailedFile())         // ignore the error: the file only matters while there is no cluster
	_ = disk.SyncDir(filepath.Dir(string(d))) // the data directory can be new, too; ignore errors, because its parent may be unreadable for this user
	err := errors.Join(disk.SyncDir(string(d)), disk.SyncDir(filepath.Dir(c.Path())))
	if err != nil { // the new cluster may not survive a power failure, so remove it
		err = errors.Join(err, os.RemoveAll(path))
	}
	return c, err
}

// Load reads the cluster's founding record and rendezvous keys. Its errors have the kind Invalid.
func (c Cluster) Load() (*identity.Founding, *identity.RendezvousKeys, error) {
	f, rendezvousKeys, err := c.read()
	if errors.Is(err, identity.ErrExposed) {
		err = pinset.Invalid("%w", err).WithHint("chmod -R go-rwx %s", c.Dir)
	} else if err != nil {
		err = pinset.Invalid("read %s: %w", c.Path(), err).
			WithHint("restore the file from a backup, or join again: %s", pinset.DoWithDir.With("OTHER", "join"))
	}
	return f, rendezvousKeys, err
}

func (c Cluster) read() (*identity.Founding, *identity.RendezvousKeys, error) {
	raw, err := os.ReadFile(c.Path("founding"))
	if err != nil {
		return nil, nil, err
	}

	f, err := identity.ParseFounding(raw)
	if err != nil {
		return nil, nil, fmt.Errorf("read founding record %s: %w", c.Path("founding"), err)
	}
	if f.ID() != c.ID {
		return nil, nil, fmt.Errorf("the founding record belongs to another cluster, %s", f.ID())
	}

	rendezvousKeys, err := identity.LoadRendezvousKeys(c.Path("rendezvous"))
	if err != nil {
		return nil, nil, err
	}
	return f, rendezvousKeys, pinset.Wrap(pinset.KindInvalid, f.CheckRendezvousKey(rendezvousKeys.First()), "check the cluster's rendezvous key")
}

// Authority returns the members of a cluster, or nil if its state cannot be opened.
func (d Dir) Authority(ctx context.Context, cluster string) *identity.Authority {
	id, err := identity.ParseClusterID(cluster)
	c := Cluster{d, id}
	if err != nil || !c.Has("state") {
		return nil
	}

	lock, err := d.Lock()
	if err != nil {
		return nil
	}
	defer lock.Unlock()

	s, err := c.OpenState(ctx, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil
	}
	defer s.Close()
	return s.Authority()
}

// OpenState opens the state of a peer that is not running.
func (c Cluster) OpenState(ctx context.Context, log *slog.Logger) (*crdtstate.State, error) {
	f, _, err := c.Load()
	if err != nil {
		return nil, err
	}

	key, err := c.LoadKey()
	if err != nil {
		return nil, err
	}

	cfg, err := c.LoadConfig(nil)
	if err != nil {
		return nil, err
	}
	return crdtstate.Open(ctx, crdtstate.Config{Dir: c.Path("state"), Store: cfg.State.Store, Founding: f, Key: key, Log: log, PauseSigning: c.MayHaveSigned(key.ID(), f)})
}

// AnyIsolated reports whether one of the clusters is isolated.
func AnyIsolated(clusters []Cluster) (bool, error) {
	for _, c := range clusters {
		f, _, err := c.Load()
		if err != nil || f.Isolated() {
			return err == nil, err
		}
	}
	return false, nil
}

// EvictedFile exists if the others had already removed this peer when it left.
const EvictedFile = "left-evicted"

// MayHaveSigned reports whether this peer may have signed changes that are no longer on
// its disk, for example because the user has deleted the directory "state". The peer must
// get these changes from other members before it signs new ones.
func (c Cluster) MayHaveSigned(self peer.ID, f *identity.Founding) bool {
	if c.Has("joining") {
		return true
	}
	entries, err := os.ReadDir(c.Path("state"))
	begun := err == nil && slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "epoch-") })
	return !begun && (self != f.Founder() || len(c.KnownPeers()) > 0)
}

// WasIn reports whether a peer of this computer has left the cluster.
func (d Dir) WasIn(id identity.ClusterID) bool {
	for _, dir := range d.PeerDirs() {
		entries, _ := os.ReadDir(dir.Path("clusters")) // a new peer has no such folder
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), string(id)) && disk.Exists(dir.Path("clusters", e.Name(), "left")) {
				return true
			}
		}
	}
	return false
}

// HasLeft reports whether the peer in d has left any cluster.
func (d Dir) HasLeft() bool {
	entries, _ := os.ReadDir(d.Path("clusters")) // a new peer has no such folder
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return d.Has("clusters", e.Name(), "left") })
}
