package daemon_test

import (
	"net"
	"net/url"
	"os"
	"testing"

	"github.com/pinfold/pinfold/daemon/daemontest"
	"github.com/pinfold/pinfold/httpapi/api"
	"github.com/pinfold/pinfold/httpapi/client"
	"github.com/pinfold/pinfold/pinset"
)

func TestRefusedChangesLeaveTheSettingsAlone(t *testing.T) {
	t.Parallel()
	o := computerOptions(t, "ann")
	up := runComputer(t, o, "archive")
	own := client.New(o.Dir.Socket(), "")
	token := daemontest.Must(own.AddToken(t.Context(), api.Token{Scopes: []string{"admin"}}, "")).Text
	remote := client.New(daemontest.Must(url.Parse(up["archive"].Web)).Host, token)
	before := daemontest.Must(os.ReadFile(o.Dir.Config()))

	for key, value := range map[string]string{
		"notify.command": "touch owned", "ipfs.path": "/etc", "proxy.certificate": "/etc/passwd",
		"tracker.keep": "0s", "ipfs.gc": "true", "ipfs.public": "true", "api.allow_remote": "true", "api.anonymous": "admin",
	} {
		for _, change := range []api.ConfigChange{{Set: map[string]string{key: value}}, {Unset: []string{key}}} {
			if _, err := client.Call(t.Context(), remote, api.ChangeConfig, api.BodyOf(change)); pinset.KindOf(err) != pinset.KindForbidden {
				t.Errorf("%+v with a token: %v", change, err)
			}
		}
	}

	// The peer would start without its gateway.
	other := daemontest.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer other.Close()
	busy := api.ConfigChange{Set: map[string]string{"gateway.listen": other.Addr().String()}}
	if _, err := client.Call(t.Context(), own, api.ChangeConfig, api.BodyOf(busy)); pinset.KindOf(err) != pinset.KindConflict {
		t.Errorf("a gateway on the port of another program: %v", err)
	}
	if after := daemontest.Must(os.ReadFile(o.Dir.Config())); string(after) != string(before) {
		t.Errorf("the configuration has changed:\n%s", after)
	}

	rate := api.ConfigChange{Set: map[string]string{"ipfs.send_rate": "2MB"}}
	if changed, err := client.Call(t.Context(), remote, api.ChangeConfig, api.BodyOf(rate)); err != nil || !changed.Restarts {
		t.Errorf("a rate with a token: %+v, %v", changed, err)
	}
}
