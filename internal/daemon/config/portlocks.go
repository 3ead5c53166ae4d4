package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"github.com/gofrs/flock"
)

// PortLocks keeps other peers on this computer from choosing the ports of one that starts. Listening
// early would not do: go-libp2p v0.55.0 opens its own sockets, and shares their ports (SO_REUSEPORT).
// The zero value has no locks.
type PortLocks struct {
	held map[string]io.Closer // by address
}

// take locks a list of addresses, and reports whether they are free.
func (l *PortLocks) take(addrs string) bool {
	if l.held == nil {
		l.held = map[string]io.Closer{}
	}

	for addr := range strings.SplitSeq(addrs, ",") {
		if l.held[addr] != nil || len(PortsIn(addr)) == 0 {
			continue
		}
		lock, isTaken := lockAddress(addr)
		if isTaken {
			return false
		}
		if PortInUse(addr) { // only now, or this probe could be in the way of the peer that has the lock
			lock.Close()
			return false
		}
		l.held[addr] = lock
	}
	return true
}

// Release ends all locks. Call it when the peer listens, or has failed.
func (l *PortLocks) Release() {
	for _, lock := range l.held {
		lock.Close()
	}
	l.held = nil
}

// lockAddress takes a lock that ends with this process. Where locks do not work, nothing is taken.
func lockAddress(addr string) (lock io.Closer, isTaken bool) {
	sum := sha256.Sum256([]byte(addr))
	name := fmt.Sprintf("pinfold-port-%x", sum[:8])

	if runtime.GOOS != "linux" {
		file := flock.New(filepath.Join(os.TempDir(), name))
		ok, err := file.TryLock()
		return file, err == nil && !ok
	}

	// Like a port, an abstract socket belongs to a network namespace, and to no user.
	socket, err := net.Listen("unix", "@"+name)
	if err != nil {
		return io.NopCloser(nil), errors.Is(err, syscall.EADDRINUSE)
	}
	return socket, false
}
