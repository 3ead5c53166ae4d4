package publicaddr

import (
	"testing"

	ma "github.com/multiformats/go-multiaddr"
)

func TestOnlyAddressesOnTheInternetArePublic(t *testing.T) {
	for want, addresses := range map[bool][]string{
		true: {"/ip4/8.8.8.8", "/ip6/2606:4700::1111", "/ip6/64:ff9b::8.8.8.8", "/dns4/example.org"},
		false: {
			"/ip4/127.0.0.1", "/ip4/0.0.0.0", "/ip4/10.0.0.1", "/ip4/172.16.0.1", "/ip4/192.168.0.1", "/ip4/100.64.0.1",
			"/ip4/169.254.169.254", "/ip4/224.0.0.1", "/ip4/192.0.0.2", "/dns4/localhost", "/dns4/nas.local",
			"/ip6/::", "/ip6/::1", "/ip6/::ffff:10.0.0.1", "/ip6/fd00::1", "/ip6zone/eth0/ip6/fe80::1",
			"/ip6/64:ff9b::10.0.0.5", "/ip6zone/eth0/ip6/64:ff9b::10.0.0.5", "/ip6/64:ff9b:1::1", "/ip6/2002:a00:1::",
		},
	} {
		for _, a := range addresses {
			if Is(ma.StringCast(a+"/tcp/1")) != want {
				t.Errorf("%s: want %t", a, want)
			}
		}
	}
}
