package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// A computer has one complete peer for each of its clusters. The data directory of the first
// peer is the home directory, and those of the others are in its subdirectory "more".
const (
	moreDir     = "more"
	defaultFile = "default"    // in the home directory: ID of the cluster that commands use without --cluster
	NameFile    = "local-name" // in a cluster's directory: its name on this computer, if that is not the founder's
	FurtherFile = "further"    // in the directory of a further peer: ID of the cluster that it was made to join, if any
)

// Home returns the directory that contains all peers of the program: d itself, unless d
// belongs to a further peer.
func (d Dir) Home() Dir {
	if more := filepath.Dir(filepath.Clean(string(d))); filepath.Base(more) == moreDir && d.Has(FurtherFile) {
		return Dir(filepath.Dir(more))
	}
	return d
}

// PeerDirs returns the home directory and those of all further peers, with or without a cluster.
func (d Dir) PeerDirs() []Dir {
	home := d.Home()
	out := []Dir{home}
	entries, _ := os.ReadDir(home.Path(moreDir)) // most computers have no further peers
	for _, e := range entries {
		if dir := Dir(home.Path(moreDir, e.Name())); dir.Has(FurtherFile) {
			out = append(out, dir)
		}
	}
	return out
}

// LocalCluster is a cluster in which this computer has a peer.
type LocalCluster struct {
	Cluster
	Name string
}

// LocalClusters returns the clusters of all peers in d's home directory, beginning with the
// default one. It changes nothing, so the peers may be running.
func (d Dir) LocalClusters() (out []LocalCluster) {
	for _, dir := range d.PeerDirs() {
		if current, _, _ := dir.ReadClusters(); len(current) > 0 {
			out = append(out, LocalCluster{current[0], current[0].LocalName()})
		}
	}
	chosen, _ := os.ReadFile(d.Home().Path(defaultFile))
	if i := slices.IndexFunc(out, func(c LocalCluster) bool { return string(c.ID) == string(chosen) }); i > 0 {
		out = slices.Concat(out[i:i+1], out[:i], out[i+1:])
	}
	return volunteersLast(out)
}

// LocalName returns the name of the cluster on this computer. It also finds one if the
// cluster's files are damaged.
func (c Cluster) LocalName() string {
	if name, _ := os.ReadFile(c.Path(NameFile)); len(name) > 0 {
		return string(name)
	}
	raw, _ := os.ReadFile(c.Path("founding"))
	if f, err := identity.ParseFounding(raw); err == nil {
		return f.Name()
	}
	return filepath.Base(string(c.Dir))
}

var notInWord = regexp.MustCompile(`[^\pL\pN]+`)

// shortName returns a form of the name that needs no quotes in a shell, such as
// "alices-archive" for "Alice's archive". Names with the same short form count as the same.
func shortName(name string) string {
	word := notInWord.ReplaceAllString(strings.ReplaceAll(strings.ToLower(name), "'", ""), "-")
	return cmp.Or(strings.Trim(word, "-"), "cluster")
}

// Find returns the cluster of this computer with the given name or ID, or an error of the kind NotFound.
func (d Dir) Find(name string) (LocalCluster, error) {
	if err := d.RefuseNewer(); err != nil {
		return LocalCluster{}, err
	}
	all := d.LocalClusters()
	if i := slices.IndexFunc(all, func(c LocalCluster) bool { return string(c.ID) == name }); i >= 0 {
		return all[i], nil
	}

	var names []string
	for _, c := range all {
		if shortName(c.Name) == shortName(name) {
			return c, nil
		}
		names = append(names, shortName(c.Name))
	}

	return LocalCluster{}, pinset.NotFound("this computer has no cluster called %q", name).
		WithHint("list the clusters with: %s", pinset.DoClusterLs.With().At(d.Home().Command())).Suggest(name, names)
}

// Select returns the data directory of the cluster with the given name or ID. For "", it
// returns that of the default cluster, or d if d is a further peer or has no cluster. An
// unknown name is an error of the kind NotFound.
func (d Dir) Select(name string) (Dir, error) {
	if name != "" {
		c, err := d.Find(name)
		return c.Dir, err
	}
	if all := d.LocalClusters(); len(all) > 0 && d.Home() == d {
		return all[0].Dir, nil
	}
	return d, nil
}

// Selector returns the option that commands need to reach the peer in d, such as
// " --cluster family", or "" if the computer has no other cluster.
func (d Dir) Selector() string {
	all := d.LocalClusters()
	if i := slices.IndexFunc(all, func(c LocalCluster) bool { return c.Dir == d }); i >= 0 && len(all) > 1 {
		return " --cluster " + shortName(all[i].Name)
	}
	return ""
}

// Clusters lists the clusters in d's home directory as they are on disk, beginning with the
// default one. It calls all of them stopped.
func (d Dir) Clusters() []api.Cluster {
	out := []api.Cluster{}
	for i, c := range d.LocalClusters() {
		cfg, _ := c.LoadConfig(nil)                      // the start of the peer reports a mistake in the file
		isolated, _ := AnyIsolated([]Cluster{c.Cluster}) // and a damaged founding record
		out = append(out, api.Cluster{Isolated: isolated, Name: c.Name, ID: string(c.ID), Directory: string(c.Dir), Default: i == 0, State: "stopped", Lends: cfg.Give.Bytes})
	}
	return out
}

// SetDefault makes the named cluster the one that Select returns for "".
func (d Dir) SetDefault(name string) error {
	c, err := d.Find(name)
	if err != nil {
		return err
	}
	if c.isForVolunteer() && !d.LocalClusters()[0].isForVolunteer() {
		return pinset.Errorf(pinset.KindConflict, "%q is a volunteer's cluster, which is public, so it cannot be the default while you have another", c.Name).
			WithHint("name it in each command: %s", c.Do(pinset.DoStatus))
	}
	return pinset.Wrap(pinset.KindUnavailable, disk.WriteFile(d.Home().Path(defaultFile), []byte(c.ID)), "save the default cluster")
}

// Rename changes the name that a cluster has on this computer. Its peer may be running. A
// name that another cluster has is an error of the kind Conflict.
func (d Dir) Rename(name, to string) error {
	c, err := d.Find(name)
	if err != nil {
		return err
	}
	if err := d.CheckName(to, c.Dir); err != nil {
		return err
	}
	return pinset.Wrap(pinset.KindUnavailable, disk.WriteFile(c.Path(NameFile), []byte(to)), "save the name of the cluster")
}

// CheckName returns an error if the cluster of the given peer cannot have this name.
func (d Dir) CheckName(name string, peer Dir) error {
	if strings.TrimSpace(name) == "" || len(name) > pinset.MaxName || !config.IsPrintable(name) {
		return pinset.Invalid("name of the cluster %q: want 1 to %d bytes of text, without control characters", name, pinset.MaxName)
	}
	if other, err := d.Find(name); err == nil && other.Dir != peer {
		return pinset.Errorf(pinset.KindConflict, "this computer already has a cluster called %q", other.Name).WithHint("choose another name")
	}
	return nil
}

// FreeName returns the name, with a number at its end if the cluster of another peer than d has it.
func (d Dir) FreeName(name string) string {
	free := name
	for n := 2; pinset.KindOf(d.CheckName(free, d)) == pinset.KindConflict; n++ {
		free = fmt.Sprintf("%s %d", cut(name, pinset.MaxName-4), n)
	}
	return free
}

// cut returns at most the first n bytes of a text, and only whole characters.
func cut(text string, n int) string { return strings.ToValidUTF8(text[:min(n, len(text))], "") }

// MakeFurther creates the empty data directory of a further peer. The ID is that of the
// cluster that the peer will join, or "".
func (d Dir) MakeFurther(name string, id identity.ClusterID) (Dir, error) {
	home := d.Home()
	if err := cmp.Or(home.CheckUser(), home.RefuseNewer()); err != nil {
		return "", err
	}
	if err := os.MkdirAll(home.Path(moreDir), 0o700); err != nil {
		return "", home.WriteError("make directory in", err)
	}

	base := home.Path(moreDir, cut(shortName(name), 24)) // the path of a socket must be short
	for n, path := 2, base; ; n, path = n+1, fmt.Sprintf("%s-%d", base, n) {
		err := os.Mkdir(path, 0o700)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil {
			err = errors.Join(disk.WriteFile(Dir(path).Path(FurtherFile), []byte(id)), disk.SyncDir(home.Path(moreDir)), disk.SyncDir(string(home)))
		}
		if err != nil {
			return "", home.WriteError("make directory in", err)
		}
		return Dir(path), nil
	}
}

// VacantFor returns a directory without a cluster whose peer has been in the given cluster or
// has tried to join it, or "". The cluster may know that peer's key, and its IPFS node may
// still have data.
func (d Dir) VacantFor(id identity.ClusterID) Dir {
	for _, dir := range d.PeerDirs() {
		current, _, err := dir.ReadClusters()
		if err != nil || len(current) > 0 {
			continue
		}

		madeFor, _ := os.ReadFile(dir.Path(FurtherFile))
		known := string(madeFor) == string(id)
		entries, _ := os.ReadDir(dir.Path("clusters"))
		if known || slices.ContainsFunc(entries, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), string(id)) }) {
			return dir
		}
	}
	return ""
}

// IsUp reports whether a program runs the peers in d's home directory, or is starting them.
func (d Dir) IsUp() bool { return isLocked(d.Home().Path("up.lock")) }

// IsServiceUp reports whether the system's service is the program that runs the peers, or is starting them.
func (d Dir) IsServiceUp() bool { return isLocked(d.Home().Path("service.lock")) }

// LockService makes IsServiceUp report true, until unlock is called or the process ends.
func (d Dir) LockService() (unlock func(), err error) {
	l := flock.New(d.Home().Path("service.lock"))
	if err := l.Lock(); err != nil {
		return nil, d.Home().WriteError("lock", err)
	}
	return func() { _ = l.Unlock() }, nil
}

// IsInBackground reports whether a process holds the lock of LockBackground.
func (d Dir) IsInBackground() bool { return isLocked(d.Home().Path("background.lock")) }

// LockBackground marks the program as one that runs in the background without a service, until unlock
// is called or the process ends. Only advice depends on that, so it ignores errors.
func (d Dir) LockBackground() (unlock func()) {
	l := flock.New(d.Home().Path("background.lock"))
	_, _ = l.TryLock()
	return func() { _ = l.Unlock() }
}

// IsWatched reports whether a process holds the lock of LockWatcher.
func (d Dir) IsWatched() bool { return isLocked(d.Home().Path("watcher.lock")) }

// LockWatcher makes sure that only one process starts the service again after a failure.
func (d Dir) LockWatcher(ctx context.Context) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // IsWatched takes the lock for a moment
	defer cancel()

	l := flock.New(d.Home().Path("watcher.lock"))
	if _, err := l.TryLockContext(ctx, 10*time.Millisecond); err != nil {
		return nil, d.Home().WriteError("lock", err)
	}
	return func() { _ = l.Unlock() }, nil
}

func isLocked(path string) bool {
	l := flock.New(path, flock.SetFlag(os.O_RDONLY)) // root must not create the file in a user's directory
	ok, err := l.TryRLock()
	_ = l.Unlock()
	return err == nil && !ok
}

// LockHome makes sure that only one program runs the peers of a home directory.
func (d Dir) LockHome() (unlock func(), err error) {
	home := d.Home()
	if err := home.CheckUser(); err != nil {
		return nil, err
	}
	if err := home.create(); err != nil {
		return nil, err
	}

	l := flock.New(home.Path("up.lock"))
	if ok, err := l.TryLock(); err != nil {
		return nil, home.WriteError("lock", err)
	} else if !ok {
		return nil, home.alreadyRunning()
	}
	return func() { _ = l.Unlock() }, nil
}

// ClusterName returns the name of the peer's cluster on this computer, or "" if it has none.
func (d Dir) ClusterName() string {
	if current, _, _ := d.ReadClusters(); len(current) > 0 {
		return current[0].LocalName()
	}
	return ""
}
