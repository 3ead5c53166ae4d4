package cli

import (
	"os"

	"golang.org/x/sys/windows"
)

// discardInput drops what a terminal has received.
func discardInput(terminal *os.File) {
	_ = windows.FlushConsoleInputBuffer(windows.Handle(terminal.Fd())) // there is no other way to try
}
