package ipfsclient

import (
	"encoding/json"
	"errors"
	"testing"
)

func TestOnlyKuboInThePublicNetworkIsPublic(t *testing.T) {
	const usual, quic = `{"Bootstrap": ["auto"]}`, `{"Addresses": ["/ip4/192.168.1.2/udp/4001/quic-v1"]}`
	for _, tc := range []struct {
		name, config, id string
		want             bool
	}{
		{"default", usual, quic, true},
		{"older default", `{"Bootstrap": ["/dnsaddr/bootstrap.libp2p.io/p2p/Qm"]}`, quic, true},
		{"offline", usual, `{}`, false},
		{"swarm key", usual, `{"Addresses": ["/ip4/192.168.1.2/tcp/4001"]}`, false},
		{"loopback", usual, `{"Addresses": ["/ip4/127.0.0.1/udp/4001/quic-v1"]}`, false},
		{"own bootstrap nodes", `{"Bootstrap": ["/ip4/10.0.0.1/tcp/4001/p2p/Qm"]}`, quic, false},
		{"mended list", `{"Bootstrap": ["/ip4/11.0.0.1/tcp/4001/p2p/Qm"]}`, quic, true},
		{"mended list with a name", `{"Bootstrap": ["/dns4/ipfs.example.org/tcp/4001/p2p/Qm"]}`, quic, true},
		{"no routing", `{"Bootstrap": ["auto"], "Routing": {"Type": "none"}}`, quic, false},
		{"no bitswap server", `{"Bootstrap": ["auto"], "Bitswap": {"ServerEnabled": false}}`, quic, false},
	} {
		var k kuboExposure
		if err := errors.Join(json.Unmarshal([]byte(tc.config), &k.config), json.Unmarshal([]byte(tc.id), &k.id)); err != nil {
			t.Fatal(err)
		}
		if got := k.isPublic(); got != tc.want {
			t.Errorf("%s: public is %v", tc.name, got)
		}
	}
}

func TestSettingsThatSilenceKubo(t *testing.T) {
	for config, want := range map[string]string{
		`{"Provide": {"Enabled": null, "Strategy": null}}`: "",
		`{"Provide": {"Strategy": "pinned+mfs"}}`:          "",
		`{"Provide": {"Enabled": false}}`:                  "Provide.Enabled",
		`{"Provide": {"Strategy": "mfs"}}`:                 "Provide.Strategy",
		`{"Routing": {"Type": "none"}}`:                    "Routing.Type",
	} {
		var k kuboExposure
		if err := json.Unmarshal([]byte(config), &k.config); err != nil {
			t.Fatal(err)
		}
		if got := k.silencedBy(); got != want {
			t.Errorf("%s: got %q, want %q", config, got, want)
		}
	}
}
