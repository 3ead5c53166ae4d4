package events

import (
	"context"
	"os/exec"
	"syscall"
)

// shellCommand writes the command line itself, because cmd.exe does not understand how package exec
// escapes quotes. With /S, it removes just the outer ones.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "cmd")
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + line + `"`, HideWindow: true}
	return cmd
}
