package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// networkTypes has the file systems whose files are on another computer.
var networkTypes = []string{"nfs", "nfs4", "cifs", "smb3", "ceph"}

// Outlives reports whether a file is shown to lie on another physical disk or computer than dir, so that it survives the
// loss of that disk. Another partition, subvolume or volume, an image and a file in memory do not.
func Outlives(file, dir string) bool {
	m := mountOf(file)
	if m != nil && slices.Contains(networkTypes, m.FSType) {
		own := mountOf(dir)
		return own != nil && serverOf(own) != serverOf(m)
	}

	there, here := disksOf(file), disksOf(dir)
	isShared := slices.ContainsFunc(there, func(disk string) bool { return slices.Contains(here, disk) })
	return len(there) > 0 && len(here) > 0 && !isShared
}

// serverOf returns the host in a source such as nas:/photos or //nas/photos.
func serverOf(m *mountinfo.Info) string {
	host, _, _ := strings.Cut(strings.TrimLeft(m.Source, "/"), "/")
	return strings.TrimSuffix(host, ":")
}

// mountOf returns nil after an error.
func mountOf(path string) (found *mountinfo.Info) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return nil
	}
	above, _ := mountinfo.GetMounts(mountinfo.ParentsFilter(path)) // after an error, there are none
	for _, m := range above {
		isAbove := strings.HasPrefix(path+"/", strings.TrimSuffix(m.Mountpoint, "/")+"/") // the filter compares only the texts
		if isAbove && (found == nil || len(m.Mountpoint) >= len(found.Mountpoint)) {
			found = m
		}
	}
	return found
}

// disksOf returns the physical disks below a path, or nil if they are not known.
func disksOf(path string) []string {
	m := mountOf(path)
	if m == nil {
		return nil
	}

	major, minor := uint32(m.Major), uint32(m.Minor)
	var source unix.Stat_t
	if unix.Stat(m.Source, &source) == nil && source.Mode&unix.S_IFMT == unix.S_IFBLK { // btrfs and FUSE show a made-up device
		major, minor = unix.Major(uint64(source.Rdev)), unix.Minor(uint64(source.Rdev))
	}
	return disksBelow(fmt.Sprintf("/sys/dev/block/%d:%d", major, minor))
}

// disksBelow follows a block device in sysfs through partitions, images and the device mapper.
func disksBelow(device string) (disks []string) {
	device, err := filepath.EvalSymlinks(device)
	if err != nil {
		return nil
	}
	if Exists(filepath.Join(device, "partition")) {
		device = filepath.Dir(device)
	}
	if image, err := os.ReadFile(filepath.Join(device, "loop", "backing_file")); err == nil {
		return disksOf(strings.TrimSuffix(string(image), "\n"))
	}

	parts, _ := filepath.Glob(filepath.Join(device, "slaves", "*")) // the pattern is valid
	for _, part := range parts {
		below := disksBelow(part)
		if below == nil {
			return nil
		}
		disks = append(disks, below...)
	}
	if len(parts) == 0 && !strings.Contains(device, "/virtual/") { // such as a disk in memory
		return []string{device}
	}
	return disks
}
