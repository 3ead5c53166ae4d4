package background

import (
	"net"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
)

func TestDaemonOfAnotherUserIsFound(t *testing.T) {
	dir, err := os.MkdirTemp("", "pfc") // use a short path, because the path of a Unix socket has a maximum length
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)

	socket := filepath.Join(dir, "api.sock")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	defer func() { _ = os.Chmod(dir, 0o700) }()

	runs := make(chan bool)
	go func() {
		runtime.LockOSThread() // do not unlock the thread, so that it ends together with its changed user ID
		_, _, _ = syscall.RawSyscall(syscall.SYS_SETFSUID, 65534, 0, 0)
		_ = os.Chmod(dir, 0) // needed if the test is not allowed to change its user ID
		runs <- Listening(socket)
	}()
	if !<-runs {
		t.Error("a socket that may not be seen passes for none")
	}
}
