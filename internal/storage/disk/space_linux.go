package disk

import "golang.org/x/sys/unix"

func space(dir string) (free, total uint64, err error) {
	var fs unix.Statfs_t
	err = unix.Statfs(dir, &fs)
	unit := uint64(fs.Frsize)
	return unit * uint64(max(fs.Bavail, 0)), unit * fs.Blocks, err
}
