package kubotest

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/internal/tiertest"
)

// InOwnNetwork runs the test in a second process. This process has a network of its own,
// with the public addresses 11.1.0.1 to 11.3.0.1. IPFS nodes refuse to use private
// addresses for the public DHT. The function reports whether it was called in the second
// process.
func InOwnNetwork(t *testing.T) bool {
	t.Helper()
	tiertest.Program(t, "ip")
	Binary(t) // the second process has no network to download it

	const env = "PINFOLD_TEST_OWN_NETWORK"
	if os.Getenv(env) != "" {
		for _, args := range []string{"link set lo up", "addr add 11.1.0.1/32 dev lo", "addr add 11.2.0.1/32 dev lo", "addr add 11.3.0.1/32 dev lo"} {
			if out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput(); err != nil {
				t.Skipf("ip %s: %v\n%s", args, err, out)
			}
		}
		return true
	}

	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=15m")
	cmd.Env = append(os.Environ(), env+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}

	runtime.LockOSThread() // the kernel kills the child when this thread ends
	defer runtime.UnlockOSThread()

	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		tiertest.Root(t, "for a network namespace on this system")
		t.Skipf("this system does not allow a network namespace: %v", err)
	}

	err := cmd.Wait()
	t.Log(out.String())
	if err != nil {
		t.Error(err)
	} else if strings.Contains(out.String(), "--- SKIP") {
		t.Skip("the second process has skipped the test, for the reason above")
	}
	return false
}
