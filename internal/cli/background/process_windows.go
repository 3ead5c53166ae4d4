package background

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// detached gives a process a hidden console of its own, so that it does not end with the terminal.
func detached() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NO_WINDOW | windows.CREATE_NEW_PROCESS_GROUP}
}
