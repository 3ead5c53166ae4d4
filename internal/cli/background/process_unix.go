//go:build unix

package background

import "syscall"

// detached gives a process its own session, so that it gets no signals from the terminal.
func detached() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setsid: true} }
