package background

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"syscall"

	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/restclient"
	"github.com/pinfold/pinfold/internal/storage/disk"
)

// Listening reports whether a daemon listens on the socket. It also returns true if the
// user has no access to the socket.
func Listening(socket string) bool {
	conn, err := disk.WithSocketPath(socket, func(at string) (net.Conn, error) { return net.Dial("unix", at) })
	if err == nil {
		_ = conn.Close() // nothing was sent
	}

	const windowsRefused = syscall.Errno(10061)
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, windowsRefused) {
		return false
	}

	// Windows does not report a missing socket as a missing file, so look for the file.
	_, missing := os.Lstat(socket)
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(missing, fs.ErrNotExist)
}

// AnyPeer returns a client of one of the running peers in dir's home directory, or nil.
func AnyPeer(dir datadir.Dir) *restclient.Client {
	if socket := dir.Socket(); len(dir.Clusters()) == 0 && Listening(socket) { // it waits for the other hosts
		return restclient.New(socket, "")
	}
	for _, k := range dir.Clusters() {
		if socket := datadir.Dir(k.Directory).Socket(); Listening(socket) {
			return restclient.New(socket, "")
		}
	}
	return nil
}
