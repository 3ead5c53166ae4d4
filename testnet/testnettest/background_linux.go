package testnettest

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/pinfold/pinfold/ipfsclient/kubotest"
)

// RunInBackground runs a command until the test or this process ends.
func RunInBackground(t testing.TB, cmd *exec.Cmd, logFile string) {
	t.Helper()
	log, err := os.Create(logFile)
	if err != nil {
		t.Fatal(err)
	}

	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	over := make(chan struct{})
	go func() {
		runtime.LockOSThread()         // the kernel kills the child when this thread ends
		defer runtime.UnlockOSThread() // otherwise it would end, and with it the children that it has started for others
		defer close(over)
		defer log.Close()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // killed
		}
	}()
	if err := <-started; err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails if it has stopped already
		<-over
	})
}

// Interrupt stops a command of RunInBackground as Ctrl-C does, and waits until it has ended.
func Interrupt(t testing.TB, cmd *exec.Cmd) {
	t.Helper()
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	kubotest.Eventually(t, Timeout, cmd.Path+" has stopped", func() error {
		if cmd.Process.Signal(syscall.Signal(0)) == nil {
			return errors.New("it is still running")
		}
		return nil
	})
}
