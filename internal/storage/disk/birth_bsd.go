//go:build darwin || freebsd

package disk

import "golang.org/x/sys/unix"

// BirthOf follows no symbolic link.
func BirthOf(path string) Birth {
	var st unix.Stat_t
	if unix.Lstat(path, &st) != nil {
		return Birth{}
	}
	return Birth{st.Btim.Nano(), st.Ino}
}
