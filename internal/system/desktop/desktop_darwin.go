package desktop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
)

// The domain exists while the user is logged in at the screen.
func check(ctx context.Context) error {
	return exec.CommandContext(ctx, "/bin/launchctl", "print", fmt.Sprintf("gui/%d", os.Getuid())).Run()
}

const script = `on run argv
display notification (item 2 of argv) with title (item 1 of argv)
end run`

func notify(ctx context.Context, title, text string) error {
	return exec.CommandContext(ctx, "/usr/bin/osascript", "-e", script, "--", title, text).Run()
}
