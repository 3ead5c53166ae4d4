package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/pinfold/pinfold/pinset"
)

// Mounts is the table of mounted file systems. A subvolume of btrfs has a device of its own, but is not in it.
type Mounts []*mountinfo.Info

// ReadMounts returns an empty table on a system that has none.
func ReadMounts() (Mounts, error) { return mountinfo.GetMounts(nil) }

// of returns the mount that has a result of Resolved, or nil.
func (all Mounts) of(path string) *mountinfo.Info {
	for ; ; path = filepath.Dir(path) {
		for _, m := range slices.Backward(all) { // a later one hides an earlier one
			if m.Mountpoint == path {
				return m
			}
		}
		if filepath.Dir(path) == path {
			return nil
		}
	}
}

// Crossing reports whether an entry is on another file system than its folder. isDisk says that this is a disk or a network share.
func (all Mounts) Crossing(path string) (crosses, isDisk bool) {
	m := all.of(Resolved(path))
	if m == nil || m == all.of(Resolved(filepath.Dir(path))) {
		return false, false
	}
	return true, slices.Contains(diskTypes, m.FSType) && !isContainer(m)
}

// diskTypes has the file systems of disks and of network shares, on Linux, macOS and FreeBSD.
var diskTypes = strings.Fields(`apfs bcachefs btrfs cd9660 exfat ext2 ext3 ext4 f2fs fuse.mergerfs fuseblk hfs hfsplus iso9660 jfs msdos
	msdosfs ntfs ntfs3 udf ufs vfat xfs zfs 9p afpfs ceph cifs fuse.glusterfs nfs nfs4 smb3 smbfs virtiofs`)

// isContainer reports whether an ordinary file system lies in a file or is encrypted, as that of a vault is.
func isContainer(m *mountinfo.Info) bool {
	if strings.HasPrefix(m.Source, "/dev/loop") {
		return true
	}
	mapping, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/dm/uuid", m.Major, m.Minor)) // only the device mapper has this
	return strings.HasPrefix(string(mapping), "CRYPT-") || strings.HasPrefix(m.Source, "/dev/mapper/veracrypt")
}

// MountsBelow returns those of some full paths that lie below a root, as Reply.Mounts wants them.
func MountsBelow(root string, paths []string) (below []string, _ error) {
	for _, path := range paths {
		if _, err := os.Stat(path); err != nil {
			return nil, pinset.NotFound("--mount %s: %w", path, errors.Unwrap(err)).WithHint("give its path as you would to cd")
		}
		// The path can be a symbolic link that the scan follows.
		at, err := filepath.Rel(Resolved(root), filepath.Join(Resolved(filepath.Dir(path)), filepath.Base(path)))
		if err == nil && filepath.IsLocal(at) {
			below = append(below, filepath.ToSlash(at))
		}
	}
	return below, nil
}
