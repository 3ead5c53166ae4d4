package config

import (
	"errors"
	"io"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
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
	var used, instead []string
	for _, s := range Settings() {
		other, hasPorts := OtherPorts[s.Key]
		if !hasPorts || s.Key == "ipfs.listen" && !c.NodeKind().BuiltIn {
			continue
		}
		addrs := slices.DeleteFunc(strings.Split(s.Text(&c), ","), func(addr string) bool { return !PortInUse(addr) })
		if len(addrs) > 0 {
			used = append(used, s.Key+" "+strings.Join(addrs, ", "))
			instead = append(instead, s.Key+" "+unusedFrom(other))
		}
	}

	if len(used) == 0 {
		return nil
	}
	return pinset.Errorf(pinset.KindConflict, "other programs use these ports: %s", strings.Join(used, "; ")).
		WithHint("stop these programs, or choose other ports: %s config set %s", program, strings.Join(instead, " "))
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
	network, at := "tcp", addr
	if a, err := ma.NewMultiaddr(addr); err == nil {
		network, at, _ = manet.DialArgs(a)
	}

	var l io.Closer
	var err error
	if strings.HasPrefix(network, "udp") {
		l, err = net.ListenPacket(network, at)
	} else {
		l, err = net.Listen(network, at)
	}
	if err == nil {
		l.Close()
	}

	const windowsInUse = syscall.Errno(10048)
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsInUse)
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
	for _, s := range Settings() {
		addrs := s.Text(c)
		if !IsListenSetting(s) || len(PortsIn(addrs)) == 0 {
			continue
		}

		port := slices.Min(slices.Collect(maps.Keys(PortsIn(addrs))))
		for tries := 0; taken[port] || tries == 0 || slices.ContainsFunc(strings.Split(addrs, ","), PortInUse); tries++ {
			if tries == 1000 {
				return pinset.Errorf(pinset.KindUnavailable, "found no free port for %s", s.Key).WithHint("stop some of the programs on this computer")
			}
			port += 10
			if port > 65535 {
				port -= 50000
			}
			addrs = portInAddress.ReplaceAllString(addrs, "${1}${3}"+strconv.Itoa(port))
		}

		taken[port] = true
		if err := s.Set(c, addrs); err != nil {
			return err
		}
	}
	return nil
}
