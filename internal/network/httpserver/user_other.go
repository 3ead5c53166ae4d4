//go:build !linux

package httpserver

import (
	"context"
	"errors"
	"net/netip"
	"os"

	"github.com/shirou/gopsutil/v4/net"
	"github.com/shirou/gopsutil/v4/process"
)

// isOwnSocket reports whether the socket at client that is connected to server belongs to the user of
// this process.
func isOwnSocket(ctx context.Context, client, server netip.AddrPort) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, HeaderTimeout)
	defer cancel()
	sockets, err := net.ConnectionsWithContext(ctx, "tcp")
	if err != nil {
		return false, err
	}

	for _, s := range sockets {
		if !isAt(s.Laddr, client) || !isAt(s.Raddr, server) {
			continue
		}
		if s.Status != "ESTABLISHED" {
			return false, errNotEstablished
		}
		return isOwnProcess(ctx, s.Pid)
	}
	return false, errors.New("the system does not list its connection") // macOS hides those of other users, but lsof can also have timed out
}

func isAt(a net.Addr, want netip.AddrPort) bool {
	ip, err := netip.ParseAddr(a.IP)
	return err == nil && ip.Unmap() == want.Addr().Unmap() && a.Port == uint32(want.Port())
}

func isOwnProcess(ctx context.Context, pid int32) (bool, error) {
	self, err := (&process.Process{Pid: int32(os.Getpid())}).UsernameWithContext(ctx)
	if err != nil {
		return false, err
	}
	user, err := (&process.Process{Pid: pid}).UsernameWithContext(ctx)
	return err == nil && user == self, err
}
