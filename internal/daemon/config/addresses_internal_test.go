package config

import "testing"

func TestLocalIPIsNeverThatOfTheContainer(t *testing.T) {
	const own = "172.17.0.2"
	for name, row := range map[string]struct {
		container string
		announce  []string
		want      string
	}{
		"no container":          {"", []string{"/ip4/192.168.1.5/tcp/9096"}, own},
		"nothing announced":     {own, nil, "127.0.0.1"},
		"only the router":       {own, []string{"/dns4/home.example.org/tcp/9096", "/ip4/203.0.113.7/tcp/9096"}, "127.0.0.1"},
		"the computer is named": {own, []string{"/dns4/home.example.org/tcp/9096", "/ip4/192.168.1.5/tcp/9096"}, "192.168.1.5"},
	} {
		if got := localIP(own, row.container, AddrsIn(row.announce)); got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}
