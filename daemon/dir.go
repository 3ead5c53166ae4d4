package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/gofrs/flock"
	ds "github.com/ipfs/go-datastore"

	"github.com/pinfold/pinfold/cluster/audit"
	"github.com/pinfold/pinfold/crdtstate"
	"github.com/pinfold/pinfold/identity"
	"github.com/pinfold/pinfold/internal/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Dir is the path of a peer's data directory. Only the user who runs the peer can read
// the directory (mode 0700). It contains:
//
//	format            the number of the directory's format
//	config.toml       the configuration
//	identity.key      this peer's private key
//	admin.token       the administrator's token for the REST API on TCP
//	tokens            the API tokens that this peer accepts
//	api.sock          the Unix socket of the REST API
//	lock              locked while a daemon runs
//	service.log       the log of `pinfold service`
//	link              the invite for the cluster that this peer uses as its IPFS node, and the space there
//	join-failed       exists if the last attempt to join a cluster has failed
//	ledger/           a list of the pins that pinfold made on the IPFS node
//	archives.json     the split pins, unless the embedded IPFS node keeps them next to its blocks
//	ipfs/             the embedded IPFS node; its blocks are elsewhere if ipfs.path is set
//	clusters/ID/      founding record, secrets, ticket, addresses of members, ports, state/, members/, follows/
//	more/NAME/        the data directories of further peers, one for each further cluster
//	default           the ID of the cluster that commands use without --cluster
//	up.lock           locked while `pinfold up` runs the peers
type Dir string

// Path returns the path of a file in the directory.
func (d Dir) Path(parts ...string) string {
	return filepath.Join(append([]string{string(d)}, parts...)...)
}

// Has reports whether a file exists in the directory.
func (d Dir) Has(parts ...string) bool { return disk.Exists(d.Path(parts...)) }

// Config returns the path of the configuration file.
func (d Dir) Config() string { return d.Path("config.toml") }

// Socket returns the path of the REST API's Unix socket.
func (d Dir) Socket() string { return d.Path("api.sock") }

// Token returns the path of the file with the administrator's token.
func (d Dir) Token() string { return d.Path("admin.token") }

// Log returns the path of the log file that `pinfold service` writes.
func (d Dir) Log() string { return d.Path("service.log") }

// KeyFile returns the path of this peer's private key.
func (d Dir) KeyFile() string { return d.Path("identity.key") }

// LinkFile returns the path of the file that WriteLink writes.
func (d Dir) LinkFile() string { return d.Path("link") }

// JoinFailedFile returns the path of a file that exists if the last attempt to join has failed.
func (d Dir) JoinFailedFile() string { return d.Path("join-failed") }

// IPFS returns the directory of the embedded IPFS node.
func (d Dir) IPFS() string { return d.Path("ipfs") }

// Blocks returns the directory in which the embedded IPFS node stores its blocks.
func (d Dir) Blocks(cfg Config) string {
	if cfg.IPFS.Path == "" {
		return filepath.Join(d.IPFS(), "blocks")
	}
	return filepath.Join(cfg.IPFS.Path, "pinfold-blocks")
}

// Program returns the beginning of a command that uses this directory, such as "pinfold
// --dir DIR". Messages to users contain such commands as advice.
func (d Dir) Program() string { return d.Home().Command() + d.Selector() }

// ProgramFor is like Program, for a cluster that the computer is not in yet.
func (d Dir) ProgramFor(cluster string) string {
	return d.Home().Command() + " --cluster " + shortName(cluster)
}

// Command is like Program, but does not select one of the clusters in the directory.
func (d Dir) Command() string {
	if def, err := DefaultDir(); err == nil && string(d) == def {
		return "pinfold"
	}
	return "pinfold --dir " + string(d)
}

// Lock creates and locks the directory, and upgrades it to the format of this version.
func (d Dir) Lock() (*flock.Flock, error) {
	if err := d.CheckUser(); err != nil {
		return nil, err
	}
	if err := d.RefuseNewer(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, d.WriteError("make directory", err)
	}
	l := d.flock()
	ok, err := l.TryLock()
	if err != nil {
		return nil, d.WriteError("lock", err)
	}
	if !ok {
		return nil, d.alreadyRunning()
	}
	if err := d.checkPermissions(); err != nil {
		return nil, errors.Join(err, l.Unlock())
	}
	if err := d.upgrade(upgrades); err != nil {
		return nil, errors.Join(err, l.Unlock())
	}
	return l, nil
}

// CheckUser returns an error if root is about to write to the directory of another user, who
// could then no longer open the files. For a new directory, the one that will contain it decides.
func (d Dir) CheckUser() error {
	path, err := filepath.Abs(string(d))
	if err != nil || os.Geteuid() != 0 {
		return nil
	}
	for !disk.Exists(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&fs.ModeSticky != 0 { // a directory for temporary files is everybody's
		return nil
	}
	uid, known := disk.Owner(path)
	if !known || uid == 0 {
		return nil
	}
	name := "#" + strconv.Itoa(uid)
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		name = u.Username
	}
	return pinset.Invalid("%s belongs to the user %s, who could not open the files that root writes there", path, name).
		WithHint("run pinfold as that user, without sudo or with: sudo -u '%s' pinfold --dir %s …", name, d)
}

func (d Dir) alreadyRunning() error {
	return pinset.Errorf(pinset.KindConflict, "pinfold is already running in %s", d).
		WithHint("to see its state, use `pinfold status`. To change it, stop it first with `pinfold down`. To run a second peer, use another directory: pinfold --dir DIR up")
}

func (d Dir) flock() *flock.Flock { return flock.New(d.Path("lock")) }

// checkPermissions returns an error if other users could replace the keys.
func (d Dir) checkPermissions() error {
	_ = os.Chmod(d.Path("lock"), 0o600)  // undoes a chmod -R, so that the mode tells whether the file system has permissions
	lock, err := os.Stat(d.Path("lock")) // package flock creates this file with the mode 0600, unless the file system has no permissions
	if err != nil {
		return d.WriteError("read", err)
	}
	dir, err := os.Stat(string(d))
	if err != nil {
		return d.WriteError("read", err)
	}
	switch {
	case runtime.GOOS == "windows":
	case lock.Mode().Perm()&0o077 != 0:
		return pinset.Invalid("%s is on a file system without permissions and sockets, such as exFAT or FAT", d).
			WithHint("store only the IPFS data on this disk, and pinfold's keys on another one: pinfold config set ipfs.node embedded ipfs.path %s", d)
	case dir.Mode().Perm()&0o022 != 0:
		return pinset.Invalid("other users can change the files in %s", d).WithHint("chmod -R go-rwx %s", d)
	}
	return nil
}

// WriteError returns an error of the kind Unavailable for a failed operation in the directory.
func (d Dir) WriteError(verb string, err error) error {
	return pinset.Errorf(pinset.KindUnavailable, "%s %s: %w", verb, d, err).
		WithHint("check its permissions and the free disk space, or use another directory: pinfold --dir DIR up")
}

// AwaitEnd waits until no daemon uses this data directory.
func (d Dir) AwaitEnd(ctx context.Context) error {
	l := d.flock()
	if _, err := l.TryRLockContext(ctx, 100*time.Millisecond); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "lock %s", d)
	}
	return l.Unlock()
}

// LoadKey returns this peer's key, and creates it if there is none.
func (d Dir) LoadKey() (identity.Key, error) {
	if err := d.takeRestoredKey(); err != nil {
		return identity.Key{}, err
	}
	key, err := identity.LoadKey(d.KeyFile())
	if err == nil {
		return key, nil
	}
	if errors.Is(err, identity.ErrExposed) {
		return key, pinset.Invalid("%w", err).WithHint("chmod -R go-rwx %s", d)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		away := string(d)
		if d.Has(moreDir) { // the other clusters must stay
			away = d.KeyFile() + " and " + d.Path("clusters")
		}
		return key, pinset.Invalid("%w", err).
			WithHint("restore the file from a backup. Without a backup, move %s away and join as a new member", away)
	}
	if key, err = identity.NewKey(); err != nil {
		return key, err
	}
	return key, key.Save(d.KeyFile())
}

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
		if err := os.Rename(c.Path(), c.Path()+"."+time.Now().UTC().Format("20060102T150405")); err != nil {
			return nil, err
		}
	}
	for _, c := range current {
		_ = os.Remove(c.Path("replaces")) // otherwise, this peer could never return to the clusters in this file
	}
	return current, nil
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
		if e.IsDir() && !strings.Contains(e.Name(), ".") {
			c := Cluster{d, identity.ClusterID(e.Name())}
			ids, _ := os.ReadFile(c.Path("replaces")) // written by `pinfold join`: IDs of the clusters that this peer left for the new one
			all, replaced = append(all, c), replaced+string(ids)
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
func (d Dir) CreateCluster(f *identity.Founding, secrets *identity.Secrets, files map[string][]byte) (Cluster, error) {
	c := Cluster{d, f.ID()}
	if disk.Exists(c.Path()) {
		return c, pinset.Errorf(pinset.KindConflict, "this peer is already a member of cluster %s", f.ID())
	}
	newDir := c.Path() + ".new"
	if err := os.RemoveAll(newDir); err != nil {
		return c, err
	}
	if err := os.MkdirAll(newDir, 0o700); err != nil {
		return c, err
	}
	if err := secrets.Save(filepath.Join(newDir, "secret")); err != nil {
		return c, err
	}
	files["founding"] = f.Marshal()
	for name, content := range files {
		if err := disk.WriteFile(filepath.Join(newDir, name), content); err != nil {
			return c, err
		}
	}
	if err := os.Rename(newDir, c.Path()); err != nil {
		return c, err
	}
	_ = os.Remove(d.JoinFailedFile())         // ignore the error: the file only matters while there is no cluster
	_ = disk.SyncDir(filepath.Dir(string(d))) // the data directory can be new, too; ignore errors, because its parent may be unreadable for this user
	err := errors.Join(disk.SyncDir(string(d)), disk.SyncDir(filepath.Dir(c.Path())))
	if err != nil { // the new cluster may not survive a power failure, so remove it
		err = errors.Join(err, os.RemoveAll(c.Path()))
	}
	return c, err
}

// Load reads the cluster's founding record and secrets. Its errors have the kind Invalid.
func (c Cluster) Load() (*identity.Founding, *identity.Secrets, error) {
	f, secrets, err := c.read()
	if errors.Is(err, identity.ErrExposed) {
		err = pinset.Invalid("%w", err).WithHint("chmod -R go-rwx %s", c.Dir)
	} else if err != nil {
		err = pinset.Invalid("read %s: %w", c.Path(), err).
			WithHint("restore the file from a backup, or join again: pinfold --dir OTHER join")
	}
	return f, secrets, err
}

func (c Cluster) read() (*identity.Founding, *identity.Secrets, error) {
	raw, err := os.ReadFile(c.Path("founding"))
	if err != nil {
		return nil, nil, err
	}
	f, err := identity.ParseFounding(raw)
	if err != nil {
		return nil, nil, fmt.Errorf("read founding record: %w", err)
	}
	if f.ID() != c.ID {
		return nil, nil, fmt.Errorf("the founding record belongs to another cluster, %s", f.ID())
	}
	secrets, err := identity.LoadSecrets(c.Path("secret"))
	if err != nil {
		return nil, nil, err
	}
	return f, secrets, pinset.Wrap(pinset.KindInvalid, f.CheckSecret(secrets.First()), "check the cluster's secret")
}

// openStore opens a database. If this fails, the error tells the user to move damaged
// files away. The argument consequence says what happens then.
func (d *Daemon) openStore(dir, consequence string) (ds.Batching, error) {
	store, err := crdtstate.OpenStore(dir)
	if err == nil {
		d.closers = append(d.closers, store.Close)
	} else if pinset.HintOf(err) == "" {
		err = pinset.Errorf(pinset.KindUnavailable, "open %s: %w", dir, err).
			WithHint("check the disk. If the files are damaged, move %s away and start pinfold again. %s", dir, consequence)
	}
	return store, err
}

// VerifyReceipt checks a receipt without a daemon. If a stopped peer of the receipt's cluster
// is in the directory, its state shows who the members are.
func VerifyReceipt(ctx context.Context, d Dir, doc audit.SignedReceipt) (audit.ReceiptCheck, error) {
	return audit.Verify(doc, d.Authority(ctx, doc.Claims.Cluster))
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
	return crdtstate.Open(ctx, crdtstate.Config{Dir: c.Path("state"), Store: cfg.State.Store, Founding: f, Key: key, Log: log})
}
