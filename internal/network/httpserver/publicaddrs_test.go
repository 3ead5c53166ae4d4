package httpserver

import "testing"

func TestPublicAddrs(t *testing.T) {
	const id = "/p2p/12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf"
	for addr, want := range map[string]bool{
		"/ip4/8.8.8.8/tcp/4001":                       true,
		"/ip6/2606:4700::1/udp/4001/quic-v1":          true,
		"/ip4/8.8.8.8/tcp/4001" + id + "/p2p-circuit": true,

		"/ip4/127.0.0.1/tcp/22":       false,
		"/ip4/0.0.0.0/tcp/22":         false,
		"/ip4/192.168.1.1/tcp/80":     false,
		"/ip4/100.64.0.1/tcp/80":      false,
		"/ip4/169.254.169.254/tcp/80": false,
		"/ip6/::1/tcp/80":             false,
		"/ip6/fd00::1/tcp/80":         false,
		"/ip6/::ffff:10.0.0.1/tcp/80": false,
		"/dns4/example.org/tcp/80":    false,
		"/ip6/64:ff9b::a00:5/tcp/80":  false,
		"/ip6/2002:a00:5::1/tcp/80":   false,
		"/dnsaddr/example.org":        false,

		"/ip4/8.8.8.8/tcp/4001" + id + "/p2p-circuit/ip4/10.0.0.1/tcp/80": false,
	} {
		if got := len(PublicAddrs([]string{addr + id})) == 1; got != want {
			t.Errorf("%s: public = %v, want %v", addr, got, want)
		}
	}
}
