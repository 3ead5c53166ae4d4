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
// hint contains a command that begins with program, such as "pinfold --dir DIR". It locks the others.
func (c Config) CheckPorts(program string, locks *PortLocks) error {
	var used []string
	var instead []any
	for _, s := range Settings() {
		other, hasPorts := OtherPorts[s.Key]
		if !hasPorts {
			continue
		}
		if addrs := slices.DeleteFunc(c.listenAddrs(s), locks.take); len(addrs) > 0 {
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
	port := firstPort(addrs)
	for tries := 0; tries < 100 && !areFree(addrs); tries++ {
		port += 10
		addrs = withPort(addrs, port)
	}
	return addrs
}

// PortInUse reports whether another program listens at an address. go-libp2p v0.55.0 would share the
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
		if _, err := c.movePort(s, taken, areFree); err != nil {
			return err
		}
	}
	return nil
}

// MovedPort describes a listener that does not have its default port.
type MovedPort struct {
	Setting
	From, To int
}

// ChoosePorts gives the listeners of a new peer ports that are free, and locks these. It leaves those whose
// keys are among the chosen ones, and never moves one to a port that is taken.
//
// If all hosts in the setting peers are on this computer, the members' port is the first free one of
// theirs, and the others move by as much. Other hosts expect the usual port, so then it stays.
func (c *Config) ChoosePorts(chosen map[string]string, taken map[int]bool, locks *PortLocks) (moved []MovedPort, err error) {
	isMovable := func(s Setting) bool {
		_, isChosen := chosen[s.Key]
		return IsListenSetting(s) && !isChosen && len(c.listenAddrs(s)) > 0 && len(PortsIn(s.Text(c))) > 0
	}
	members := settings[slices.IndexFunc(settings, func(s Setting) bool { return s.Key == "network.listen" })]
	listed := c.loopbackPorts()

	shift := 0
	if isMovable(members) {
		addrs := members.Text(c)
		if i := slices.IndexFunc(listed, func(port int) bool { return locks.take(withPort(addrs, port)) }); i >= 0 {
			shift = listed[i] - firstPort(addrs)
		}
	}
	for _, port := range listed {
		taken[port] = true
	}

	for _, s := range settings {
		isMembers := s.Key == members.Key
		if !isMovable(s) || isMembers && len(listed) < len(c.Peers) {
			continue
		}

		m := MovedPort{Setting: s, From: firstPort(s.Text(c))}
		m.To = m.From + shift
		isAllowed := isMembers || m.To >= 1024 && m.To <= 65535 && !slices.Contains(listed, m.To)
		if addrs := withPort(s.Text(c), m.To); isAllowed && locks.take(addrs) {
			err = s.Set(c, addrs)
		} else {
			m, err = c.movePort(s, taken, locks.take)
		}
		if err != nil {
			return nil, err
		}
		if m.To != m.From {
			moved = append(moved, m)
		}
	}
	return moved, nil
}

// loopbackPorts returns the ports of the hosts, or nil if one of them is on another computer.
func (c *Config) loopbackPorts() (ports []int) {
	for _, host := range c.Hosts() {
		name, text, _ := net.SplitHostPort(host) // Hosts has added the ports
		port, err := strconv.Atoi(text)
		if err != nil || name != "localhost" && !net.ParseIP(name).IsLoopback() {
			return nil
		}
		ports = append(ports, port)
	}
	return ports
}

func firstPort(addrs string) int { return slices.Min(slices.Collect(maps.Keys(PortsIn(addrs)))) }

func withPort(addrs string, port int) string {
	return portInAddress.ReplaceAllString(addrs, "${1}${3}"+strconv.Itoa(port))
}

func areFree(addrs string) bool { return !slices.ContainsFunc(strings.Split(addrs, ","), PortInUse) }

// listenAddrs returns the addresses of a listener that the peer would open.
func (c *Config) listenAddrs(s Setting) []string {
	if s.Text(c) == "" || s.Key == "ipfs.listen" && !c.NodeKind().BuiltIn {
		return nil
	}
	return strings.Split(s.Text(c), ",")
}

// movePort gives a listener the next free port, and marks that as taken.
func (c *Config) movePort(s Setting, taken map[int]bool, isFree func(addrs string) bool) (MovedPort, error) {
	addrs := s.Text(c)
	from := firstPort(addrs)
	port := from
	for range 1000 {
		port += 10
		if port > 65535 {
			port -= 50000
		}

		addrs = withPort(addrs, port)
		if !taken[port] && isFree(addrs) {
			taken[port] = true
			return MovedPort{s, from, port}, s.Set(c, addrs)
		}
	}
	return MovedPort{}, pinset.Errorf(pinset.KindUnavailable, "found no free port for %s", s.Key).WithHint("stop some of the programs on this computer")
}
