//go:build secondtier

package commands

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/internal/tiertest"
)

// scriptUnit runs the script, and then stops the container.
const scriptUnit = `[Unit]
SuccessAction=exit-force
FailureAction=exit-force

[Service]
Type=oneshot
ExecStart=/bin/sh /script
`

// userManagerUnit replaces systemd's own unit, which needs logind and the files of PAM in /etc.
const userManagerUnit = `[Service]
Type=notify
User=%i
Delegate=yes
RuntimeDirectory=user/%i
Environment=XDG_RUNTIME_DIR=/run/user/%i
ExecStart=/usr/lib/systemd/systemd --user
`

// TestServiceUnderSystemd boots this computer's /usr in a container, and runs testdata/systemd.sh there.
func TestServiceUnderSystemd(t *testing.T) {
	tiertest.Root(t, "to boot a container")
	nspawn := tiertest.Program(t, "systemd-nspawn")
	tiertest.Program(t, "curl")
	tiertest.Program(t, "setpriv")
	t.Parallel()

	tree := newContainerTree(t)
	args := []string{"--quiet", "--directory", tree, "--bind-ro=/usr", "--private-network", "--register=no", "--link-journal=no", "--console=read-only"}
	if !disk.Exists("/run/systemd/system") { // no systemd can make a unit for the container
		args = append(args, "--keep-unit")
	}

	ctx, cancel := context.WithTimeout(t.Context(), scriptTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, nspawn, append(args, "--boot", "--", "--unit=script.service")...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS} // leave no mounts behind
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 2 * time.Minute
	console, err := cmd.CombinedOutput()

	log, _ := os.ReadFile(filepath.Join(tree, "log")) // there is none if the script has not started
	if !disk.Exists(filepath.Join(tree, "booted")) {
		t.Skipf("systemd does not boot in a container here: %v\n%s\n%s", err, console, log)
	}
	if !disk.Exists(filepath.Join(tree, "passed")) {
		peerLog, _ := os.ReadFile(filepath.Join(tree, "alice/.pinfold/service.log"))
		t.Fatalf("%v\n%s\nservice.log:\n%s", err, log, peerLog)
	}
}

// newContainerTree returns a root directory with the user alice, pinfold and an empty /usr.
func newContainerTree(t *testing.T) string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	path, err := exec.LookPath("pinfold")
	check(err)
	program, err := os.ReadFile(path)
	check(err)

	tree := filepath.Join(t.TempDir(), "pinfold-test")
	for _, dir := range []string{"", "usr", "opt", "etc", "etc/systemd", "etc/systemd/system"} {
		check(os.Mkdir(filepath.Join(tree, dir), 0o755))
		check(os.Chmod(filepath.Join(tree, dir), 0o755)) // whatever the umask is
	}
	for _, dir := range []string{"bin", "sbin", "lib", "lib64"} {
		check(os.Symlink("usr/"+dir, filepath.Join(tree, dir)))
	}

	for name, content := range map[string]string{
		"opt/pinfold":                         string(program),
		"script":                              read(t, "testnet/commands/testdata/systemd.sh"),
		"etc/os-release":                      "ID=linux\n",
		"etc/machine-id":                      strings.Repeat("1", 32) + "\n",
		"etc/passwd":                          "root:x:0:0::/:/bin/sh\nalice:x:1000:1000::/alice:/bin/sh\n",
		"etc/group":                           "root:x:0:\nalice:x:1000:\n",
		"etc/systemd/system/script.service":   scriptUnit,
		"etc/systemd/system/user@.service":    userManagerUnit,
		"etc/systemd/system/pinfold@.service": strings.ReplaceAll(read(t, "packaging/pinfold@.service"), "/usr/bin/", "/opt/"),
	} {
		check(os.WriteFile(filepath.Join(tree, name), []byte(content), 0o755))
		check(os.Chmod(filepath.Join(tree, name), 0o755))
	}
	return tree
}
