//go:build unix

package cli

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// discardInput drops what a terminal has received, and what follows without a pause.
func discardInput(terminal *os.File) {
	fd := int(terminal.Fd())
	before, err := term.MakeRaw(fd) // so that an unfinished line can be read
	if err != nil {
		return
	}
	defer func() { _ = term.Restore(fd, before) }() // fails only if the terminal is gone

	for {
		var readable unix.FdSet
		readable.Set(fd)
		pause := unix.NsecToTimeval(int64(100 * time.Millisecond))
		n, err := unix.Select(fd+1, &readable, nil, nil, &pause)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n == 0 {
			return
		}
		if _, err := terminal.Read(make([]byte, 1024)); err != nil {
			return
		}
	}
}
