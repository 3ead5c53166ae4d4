package folder

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

func systemAttributes(info fs.FileInfo) attributes {
	if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Flags&unix.SF_DATALESS != 0 {
		return attrRecall
	}
	return 0
}
