package folder

import (
	"io/fs"
	"syscall"
)

func changeOf(info fs.FileInfo) (ctime int64, inode uint64) {
	st := info.Sys().(*syscall.Stat_t)
	return st.Ctim.Nano(), st.Ino
}
