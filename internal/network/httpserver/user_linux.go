package httpserver

import (
	"context"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"

	"github.com/mdlayher/netlink"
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
// this process. It asks for that one socket, because a list of all takes milliseconds.
func isOwnSocket(_ context.Context, client, server netip.AddrPort) (bool, error) {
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
		return false, err
	}
	defer func() { _ = kernel.Close() }()

	answers, err := kernel.Execute(netlink.Message{Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request}, Data: data})
	if err != nil {
		return false, err
	}
	if len(answers) != 1 {
		return false, errors.New("the kernel does not describe its socket")
	}

	var socket socketInfo
	if _, err := binary.Decode(answers[0].Data, binary.NativeEndian, &socket); err != nil {
		return false, err
	}
	// A closed socket is said to be root's. In place of a missing one, the kernel describes a listener on its port.
	if socket.State != unix.BPF_TCP_ESTABLISHED {
		return false, errNotEstablished
	}
	return socket.UID == uint32(os.Geteuid()), nil
}
