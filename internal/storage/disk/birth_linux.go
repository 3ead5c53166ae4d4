package disk

import "golang.org/x/sys/unix"

// BirthOf follows no symbolic link.
func BirthOf(path string) Birth {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME|unix.STATX_INO, &st) != nil || st.Mask&unix.STATX_BTIME == 0 {
		return Birth{}
	}
	return Birth{st.Btime.Sec*1e9 + int64(st.Btime.Nsec), st.Ino}
}
