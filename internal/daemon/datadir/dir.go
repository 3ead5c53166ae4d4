package datadir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/gofrs/flock"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Dir is the path of a peer's data directory. Only the user who runs the peer can read
// the directory (mode 0700). It contains:
//
//	format            the number of the directory's format
//	config.toml       the user's settings
//	choices.json      the settings that pinfold has chosen
//	config.lock       locked while the configuration changes and the peer does not run
//	identity.key      this peer's private key
//	admin.token       the administrator's token for the REST API on TCP
//	tokens            the API tokens that this peer accepts
//	api.sock          the Unix socket of the REST API
//	lock              locked while a daemon runs
//	service.log       the log of `pinfold service`
//	service.error     why `pinfold service run` has failed last, for the command that has started it
//	link              the invite for the cluster that this peer uses as its IPFS node, and the space there
//	public-nodes      nodes of the public IPFS network that this peer remembers
//	join-failed       exists if the last attempt to join a cluster has failed
//	node              the settings of the IPFS node at the last start
//	ledger/           a list of the pins that pinfold made on the IPFS node
//	split-pins.json   the split pins, unless the embedded IPFS node keeps them next to its blocks
//	ipfs/             the embedded IPFS node; its blocks are elsewhere if ipfs.path is set
//	clusters/ID/      founding record, rendezvous keys, ticket, addresses of members, ports, state/, members/, follows/
//	more/NAME/        the data directories of further peers, one for each further cluster
//	default           the ID of the cluster that commands use without --cluster
//	up.lock           locked while `pinfold up` runs the peers
//	service.lock      locked while the system's service is the program that runs them
//	background.lock   locked while the program that runs them was started in the background, without a service
//	watcher.lock      on Windows, locked by the process that starts the service again after a failure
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

// ServiceError returns the path of the file in which `pinfold service run` leaves the reason of its failure.
func (d Dir) ServiceError() string { return d.Home().Path("service.error") }

// Log returns the path of the log file that `pinfold service` writes.
func (d Dir) Log() string { return d.Path("service.log") }

// KeyFile returns the path of this peer's private key.
func (d Dir) KeyFile() string { return d.Path("identity.key") }

// LinkFile returns the path of the file that WriteLink writes.
func (d Dir) LinkFile() string { return d.Path("link") }

// PublicNodesFile returns the path of the remembered nodes of the public IPFS network.
func (d Dir) PublicNodesFile() string { return d.Path("public-nodes") }

// JoinFailedFile returns the path of a file that exists if the last attempt to join has failed.
func (d Dir) JoinFailedFile() string { return d.Path("join-failed") }

// IPFS returns the directory of the embedded IPFS node.
func (d Dir) IPFS() string { return d.Path("ipfs") }

// blocksOnOtherDisk is the name of the folder of blocks in ipfs.path.
const blocksOnOtherDisk = "pinfold-blocks"

// Blocks returns the directory in which the embedded IPFS node stores its blocks.
func (d Dir) Blocks(cfg config.Config) string {
	if cfg.IPFS.Path == "" {
		return filepath.Join(d.IPFS(), "blocks")
	}
	return filepath.Join(cfg.IPFS.Path, blocksOnOtherDisk)
}

// Program returns the beginning of a command that uses this directory, such as "pinfold
// --dir DIR". Messages to users contain such commands as advice.
func (d Dir) Program() string { return d.Home().Command() + d.Selector() }

// Do returns an action for the peer in this directory.
func (d Dir) Do(kind pinset.ActionKind, args ...any) pinset.Action {
	return kind.With(args...).At(d.Program())
}

// ProgramFor is like Program, for a cluster that the computer is not in yet.
func (d Dir) ProgramFor(cluster string) string {
	return d.Home().Command() + " --cluster " + shortName(cluster)
}

// Command is like Program, but does not select one of the clusters in the directory.
func (d Dir) Command() string {
	if def, err := DefaultDir(); err == nil && string(d) == def {
		return "pinfold"
	}
	return pinset.DoWithDir.With(d).String()
}

// Lock creates and locks the directory, and upgrades it to the format of this version.
func (d Dir) Lock() (*flock.Flock, error) {
	if err := d.CheckUser(); err != nil {
		return nil, err
	}
	if err := d.RefuseNewer(); err != nil {
		return nil, err
	}
	if err := d.create(); err != nil {
		return nil, err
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

// ErrRunning means that another process has locked the directory.
var ErrRunning = errors.New("pinfold is already running")

func (d Dir) alreadyRunning() error {
	return pinset.Errorf(pinset.KindConflict, "%w in %s", ErrRunning, d).
		WithHint("to see its state, use %q. To change it, stop it first with %q. For a setting, you need only %q. To run a second member, use another directory: %s",
			pinset.DoStatus, pinset.DoDown, pinset.DoConfigSet, pinset.DoWithDir.With("DIR", "up"))
}

func (d Dir) flock() *flock.Flock { return flock.New(d.Path("lock")) }

// TakeGroupRights undoes what fsGroup of Kubernetes does at each start: it takes the group's rights
// from the files that this user owns, and returns their number. It leaves a directory alone that
// everybody could write, or that this version refuses. Lock reports what remains.
func (d Dir) TakeGroupRights() (changed int) {
	has := func(path string, rights fs.FileMode) bool {
		info, err := os.Stat(path)
		return err == nil && info.Mode().Perm()&rights != 0
	}
	isShared := has(string(d), 0o020) || has(d.KeyFile(), 0o070)
	if !isShared || has(string(d), 0o002) || d.checkFormat() != nil {
		return 0
	}
	if d.distrustCommands() != nil {
		return 0
	}

	take := func(path string) {
		info, err := os.Stat(path)
		uid, known := disk.Owner(path)
		isOwn := err == nil && known && uid == os.Geteuid()
		if isOwn && info.Mode()&0o070 != 0 && os.Chmod(path, info.Mode().Perm()&^0o070) == nil {
			changed++
		}
	}

	// A directory without a key can be any folder of the user, whose other files are not pinfold's.
	if !disk.Exists(d.KeyFile()) {
		take(d.Config())
		take(string(d))
		return changed
	}

	_ = fs.WalkDir(os.DirFS(string(d)), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || name == "." || e.Type()&fs.ModeSymlink != 0 {
			return nil
		}
		take(d.Path(name))
		if e.IsDir() && e.Name() == "blocks" { // millions of files, which their folder protects
			return fs.SkipDir
		}
		return nil
	})

	take(string(d)) // last, so that the next start finishes a walk that was interrupted
	return changed
}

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
	case runtime.GOOS == "windows": // see create
	case lock.Mode().Perm()&0o077 != 0:
		return pinset.Invalid("%s is on a file system without permissions and sockets, such as exFAT or FAT", d).
			WithHint("store only the IPFS data on this disk, and pinfold's keys on another one: %s", pinset.DoConfigSet.With("ipfs.node", "embedded", "ipfs.path", d))
	case dir.Mode().Perm()&0o022 == 0o020: // TakeGroupRights could not change it
		return pinset.Invalid("other users can change the files in %s", d).WithHint("use a folder of your own inside it: %s", pinset.DoWithDir.With(d.Path("pinfold"), "up"))
	case dir.Mode().Perm()&0o002 != 0:
		return pinset.Invalid("other users can change the files in %s", d).WithHint("chmod -R go-rwx %s", d)
	}
	return nil
}

// WriteError returns an error of the kind Unavailable for a failed operation in the directory.
func (d Dir) WriteError(verb string, err error) error {
	return pinset.Errorf(pinset.KindUnavailable, "%s %s: %w", verb, d, err).
		WithHint("check its permissions and the free disk space, or use another directory: %s", pinset.DoWithDir.With("DIR", "up"))
}

// AwaitEnd waits until no daemon uses this data directory.
func (d Dir) AwaitEnd(ctx context.Context) error {
	l := d.flock()
	if _, err := l.TryRLockContext(ctx, 100*time.Millisecond); err != nil {
		return pinset.Wrap(pinset.KindUnavailable, err, "lock %s", d)
	}
	return l.Unlock()
}

// DefaultDir returns the data directory that pinfold uses without --dir.
func DefaultDir() (string, error) {
	if dir := config.Getenv("PINFOLD_PATH"); dir != "" {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", pinset.Wrap(pinset.KindInvalid, err, "find the home directory (you can set PINFOLD_PATH instead)")
	}
	return filepath.Join(home, ".pinfold"), nil
}
