package config

import (
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"github.com/pinfold/pinfold/pinset"
)

// OtherPorts contains other ports to suggest for each setting.
var OtherPorts = map[string]string{
	"api.listen":     "127.0.0.1:9104",
	"proxy.listen":   "127.0.0.1:9105",
	"pinning.listen": "127.0.0.1:9107",
	"metrics.listen": "127.0.0.1:8898",
	"web.listen":     "0.0.0.0:9444",
	"network.listen": "/ip4/0.0.0.0/tcp/9106,/ip4/0.0.0.0/udp/9106/quic-v1",
	"ipfs.listen":    "/ip4/0.0.0.0/tcp/4021,/ip4/0.0.0.0/udp/4021/quic-v1",
}

// CheckPorts returns an error that names all configured ports that other programs use. Its
// hint contains a command that begins with program, such as "pinfold --dir DIR".
func (c Config) CheckPorts(program string) error {
	var used []string
	var instead []any
	for _, s := range Settings() {
		other, hasPorts := OtherPorts[s.Key]
		if !hasPorts {
			continue
		}
		if addrs := c.busyAddrs(s); len(addrs) > 0 {
			used = append(used, s.Key+" "+strings.Join(addrs, ", "))
			instead = append(instead, s.Key, unusedFrom(other))
		}
	}

	if len(used) == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "other programs use these ports: %s", strings.Join(used, "; ")).
		WithHint("stop these programs, or choose other ports: %s", pinset.DoConfigSet.With(instead...).At(program))
}

// unusedFrom returns the addresses with the first port that is not in use, in steps of ten.
func unusedFrom(addrs string) string {
	port := slices.Min(slices.Collect(maps.Keys(PortsIn(addrs))))
	for tries := 0; tries < 100 && slices.ContainsFunc(strings.Split(addrs, ","), PortInUse); tries++ {
		port += 10
		addrs = portInAddress.ReplaceAllString(addrs, "${1}${3}"+strconv.Itoa(port))
	}
	return addrs
}

// PortInUse reports whether another program listens at an address. libp2p would share the
// port with it (SO_REUSEPORT), and each would get some of the other's connections.
func PortInUse(addr string) bool {
	err := Probe(addr)
	const windowsInUse = syscall.Errno(10048)
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsInUse)
}

// Probe listens at an address for a moment, and returns the error of that.
func Probe(addr string) error {
	// A process that starts meanwhile would inherit the socket, and keep the port busy until it
	// runs its program. On some other systems, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		finishPidfdCheck()
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}

	l, err := listen(addr)
	if err != nil {
		return err
	}
	return l.Close()
}

// finishPidfdCheck makes package os check now whether Linux supports pidfds. That check runs once,
// usually when the first process starts, and it forks without taking syscall.ForkLock.
var finishPidfdCheck = sync.OnceFunc(func() {
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release()
	}
})

// ReservePorts occupies the ports of all listeners except the members', until release is called. So
// another peer on this computer does not choose them while this one waits for its cluster.
func (c *Config) ReservePorts() (release func()) {
	var held []io.Closer
	for _, s := range settings {
		if !IsListenSetting(s) || s.Key == "network.listen" {
			continue
		}
		for _, addr := range c.listenAddrs(s) {
			if l, err := listen(addr); err == nil { // the real listener reports an error
				held = append(held, l)
			}
		}
	}

	return func() {
		for _, l := range held {
			l.Close()
		}
	}
}

func listen(addr string) (io.Closer, error) {
	network := "tcp"
	at := addr
	if a, err := ma.NewMultiaddr(addr); err == nil {
		network, at, _ = manet.DialArgs(a)
	}

	if strings.HasPrefix(network, "udp") {
		return net.ListenPacket(network, at)
	}
	return net.Listen(network, at)
}

// IsListenSetting reports whether a setting contains addresses to listen on.
func IsListenSetting(s Setting) bool { return strings.HasSuffix(s.Key, ".listen") }

// portInAddress matches the port in a list of multiaddresses, or at the end of HOST:PORT.
var portInAddress = regexp.MustCompile(`(/tcp/|/udp/)([1-9]\d*)|(:)([1-9]\d*)$`)

// PortsIn returns the ports in the value of a setting, except for port 0.
func PortsIn(addrs string) map[int]bool {
	out := map[int]bool{}
	for _, m := range portInAddress.FindAllStringSubmatch(addrs, -1) {
		port, _ := strconv.Atoi(m[2] + m[4])
		out[port] = true
	}
	return out
}

// PickPorts moves all listeners to ports that are neither taken nor in use, in steps of ten.
// A listener that is off, or that has port 0, stays as it is.
func (c *Config) PickPorts(taken map[int]bool) error {
	for _, s := range settings {
		if !IsListenSetting(s) || len(PortsIn(s.Text(c))) == 0 {
			continue
		}
		if _, err := c.movePort(s, taken); err != nil {
			return err
		}
	}
	return nil
}

// MovedPort describes a listener whose default port was in use.
type MovedPort struct {
	Setting
	From, To int
}

// ReplaceBusyDefaults is like PickPorts, but moves only listeners whose port is in use, and whose keys
// are not among the chosen ones. With the setting peers, the others expect the members' port, so it stays.
func (c *Config) ReplaceBusyDefaults(chosen map[string]string, taken map[int]bool) (moved []MovedPort, err error) {
	for _, s := range settings {
		_, isChosen := chosen[s.Key]
		isExpected := s.Key == "network.listen" && len(c.Peers) > 0
		if !IsListenSetting(s) || isChosen || isExpected || len(c.busyAddrs(s)) == 0 {
			continue
		}

		m, err := c.movePort(s, taken)
		if err != nil {
			return nil, err
		}
		moved = append(moved, m)
	}
	return moved, nil
}

// listenAddrs returns the addresses of a listener that the peer would open.
func (c *Config) listenAddrs(s Setting) []string {
	if s.Text(c) == "" || s.Key == "ipfs.listen" && !c.NodeKind().BuiltIn {
		return nil
	}
	return strings.Split(s.Text(c), ",")
}

// busyAddrs returns those of listenAddrs that are in use.
func (c *Config) busyAddrs(s Setting) []string {
	return slices.DeleteFunc(c.listenAddrs(s), func(addr string) bool { return !PortInUse(addr) })
}

// movePort gives a listener the next free port, and marks that as taken.
func (c *Config) movePort(s Setting, taken map[int]bool) (MovedPort, error) {
	addrs := s.Text(c)
	from := slices.Min(slices.Collect(maps.Keys(PortsIn(addrs))))
	port := from
	for range 1000 {
		port += 10
		if port > 65535 {
			port -= 50000
		}

		addrs = portInAddress.ReplaceAllString(addrs, "${1}${3}"+strconv.Itoa(port))
		if !taken[port] && !slices.ContainsFunc(strings.Split(addrs, ","), PortInUse) {
			taken[port] = true
			return MovedPort{s, from, port}, s.Set(c, addrs)
		}
	}
	return MovedPort{}, pinset.Errorf(pinset.KindUnavailable, "found no free port for %s", s.Key).WithHint("stop some of the programs on this computer")
}
