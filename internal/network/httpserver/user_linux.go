package httpserver

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/mdlayher/netlink"
	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// These are the structures of sock_diag(7). Ports and addresses are big-endian.
type (
	socketID struct {
		Port, PeerPort [2]byte
		Addr, PeerAddr [16]byte
		Interface      uint32
		Cookie         uint64
	}
	socketRequest struct {
		Family, Protocol, _, _ uint8
		States                 uint32
		ID                     socketID
	}
	socketInfo struct {
		_, State, _, _ uint8
		ID             socketID
		_, _, _, UID   uint32
	}
)

// isOwnSocket reports whether the socket at client that is connected to server belongs to the user of
// this process. It first asks for that one socket, because a list of all takes milliseconds.
func isOwnSocket(_ context.Context, client, server netip.AddrPort) (bool, error) {
	uid, err := askKernel(client, server)
	if err != nil { // the question misses a socket that is bound to an interface, and some kernels lack it
		uid, err = findInList(client, server)
	}
	if err == nil && strconv.Itoa(int(uid)) == overflowUser() {
		err = errors.New("pinfold runs in a user namespace, in which that user has no number")
	}
	return err == nil && uid == uint32(os.Geteuid()), err
}

// overflowUser returns the number that stands for all users who have none in this process's
// user namespace, or "" if all have one.
var overflowUser = sync.OnceValue(func() string {
	ranges, err := os.ReadFile("/proc/self/uid_map")
	if err != nil || slices.Contains(strings.Fields(string(ranges)), "4294967295") { // without the file, there are no namespaces
		return ""
	}
	number, _ := os.ReadFile("/proc/sys/kernel/overflowuid") // after an error, it has its default
	return cmp.Or(strings.TrimSpace(string(number)), "65534")
})

// findInList returns the user of a socket from /proc/net.
func findInList(client, server netip.AddrPort) (uid uint32, err error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0, err
	}
	//lint:ignore SA1019 what it advises has just failed
	sockets, err := proc.NetTCP() //nolint:staticcheck // as above
	//lint:ignore SA1019 the same
	more, _ := proc.NetTCP6() //nolint:staticcheck // as above; the kernel can lack IPv6

	isAt := func(ip net.IP, port uint64, want netip.AddrPort) bool {
		return ip.Equal(want.Addr().AsSlice()) && port == uint64(want.Port())
	}
	for _, s := range append(sockets, more...) {
		if s.St == unix.BPF_TCP_ESTABLISHED && isAt(s.LocalAddr, s.LocalPort, client) && isAt(s.RemAddr, s.RemPort, server) {
			return uint32(s.UID), nil
		}
	}
	return 0, cmp.Or(err, errNotEstablished)
}

// askKernel returns the user of a socket through sock_diag.
func askKernel(client, server netip.AddrPort) (uid uint32, err error) {
	const anyCookie = 1<<64 - 1
	request := socketRequest{Family: unix.AF_INET6, Protocol: unix.IPPROTO_TCP, ID: socketID{Cookie: anyCookie}}
	if client.Addr().Unmap().Is4() { // this also finds the IPv6 sockets with which Java connects to IPv4
		request.Family = unix.AF_INET
	}
	binary.BigEndian.PutUint16(request.ID.Port[:], client.Port())
	binary.BigEndian.PutUint16(request.ID.PeerPort[:], server.Port())
	copy(request.ID.Addr[:], client.Addr().Unmap().AsSlice())
	copy(request.ID.PeerAddr[:], server.Addr().Unmap().AsSlice())
	data, _ := binary.Append(nil, binary.NativeEndian, request) // cannot fail for fields of a fixed size

	kernel, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return 0, err
	}
	defer func() { _ = kernel.Close() }()

	answers, err := kernel.Execute(netlink.Message{Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request}, Data: data})
	if err != nil {
		return 0, err
	}
	if len(answers) != 1 {
		return 0, errors.New("the kernel does not describe its socket")
	}

	var socket socketInfo
	if _, err := binary.Decode(answers[0].Data, binary.NativeEndian, &socket); err != nil {
		return 0, err
	}
	// A closed socket is said to be root's. In place of a missing one, the kernel describes a listener on its port.
	if socket.State != unix.BPF_TCP_ESTABLISHED {
		return 0, errNotEstablished
	}
	return socket.UID, nil
}
