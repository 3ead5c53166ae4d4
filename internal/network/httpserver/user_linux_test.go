package httpserver

import (
	"net"
	"syscall"
	"testing"
)

func TestSocketThatIsBoundToAnInterfaceNamesItsUser(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()

	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (bindErr error) {
		if err := c.Control(func(fd uintptr) { bindErr = syscall.BindToDevice(int(fd), "lo") }); err != nil {
			return err
		}
		return bindErr
	}}
	client, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Skipf("cannot bind a socket to an interface: %v", err)
	}
	defer func() { _ = client.Close() }()

	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	if err := (Rules{}).CheckUser(requestOn(t, server)); err != nil {
		t.Error(err)
	}
}
