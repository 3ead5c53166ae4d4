package datadir

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// CheckUser returns an error unless the directory and its files belong to this user or to root.
// Whoever else has put a file there could run commands as this user, or choose the peer's key.
func (d Dir) CheckUser() error {
	if err := d.checkRoot(); err != nil {
		return err
	}

	ownerOfNewFiles := sync.OnceValue(d.ownerOfNewFiles)
	return d.checkOwners(func(uid int) bool { return uid == 0 || uid == os.Geteuid() || uid == ownerOfNewFiles() })
}

// checkOwners returns an error for the first file whose owner is not trusted. For a symbolic link,
// both the link and its target count.
func (d Dir) checkOwners(isTrusted func(uid int) bool) error {
	return fs.WalkDir(os.DirFS(string(d)), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil {
			return nil // the directory is new, or this is a folder such as lost+found, whose owner was checked
		}
		isBlocks := strings.HasSuffix("/"+name, "/ipfs/blocks") || e.Name() == blocksOnOtherDisk
		if isBlocks && e.IsDir() { // millions of files, which their CIDs protect
			return fs.SkipDir
		}

		path := d.Path(name)
		for _, stat := range []func(string) (fs.FileInfo, error){os.Lstat, os.Stat} {
			info, err := stat(path)
			if err != nil {
				continue // a running peer has just removed the file
			}
			if uid, known := disk.OwnerOf(info); known && !isTrusted(uid) {
				return pinset.Invalid("%s belongs to the user %s, who could control pinfold with it", path, userName(uid)).
					WithHint("remove it. If you have checked it and trust it, make it yours: %s", pinset.DoOtherProgram.With("sudo", "chown", "-R", os.Geteuid(), path))
			}
		}
		return nil
	})
}

// ownerOfNewFiles returns the user to whom the file system gives this user's files. On a network
// disk, that can be somebody else.
func (d Dir) ownerOfNewFiles() int {
	f, err := os.CreateTemp(string(d), ".new-*")
	if err != nil {
		return os.Geteuid()
	}
	defer os.Remove(f.Name())
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return os.Geteuid()
	}
	uid, _ := disk.OwnerOf(info)
	return uid
}

// checkRoot returns an error if root is about to write to the directory of another user, who
// could then no longer open the files. For a new directory, the one that will contain it decides.
func (d Dir) checkRoot() error {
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

	name := userName(uid)
	return pinset.Invalid("%s belongs to the user %s, who could not open the files that root writes there", path, name).
		WithHint("run pinfold as that user, without sudo or with: %s", pinset.DoOtherProgram.With("sudo", "-u", name, "pinfold", "--dir", d, "…"))
}

func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "#" + strconv.Itoa(uid)
}
