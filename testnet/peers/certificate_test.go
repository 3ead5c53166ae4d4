package peers_test

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/pinfold/pinfold/api"
	"github.com/pinfold/pinfold/internal/daemon/daemontest"
	"github.com/pinfold/pinfold/internal/daemon/datadir"
	"github.com/pinfold/pinfold/internal/health/healthtest"
)

func TestRenewedCertificateIsServedAndBrokenOneIsNot(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"proxy.listen": "127.0.0.1:0", "proxy.tls": "true", "web.listen": "127.0.0.1:0"}
	p := daemontest.NewOverTCP(t, 1, settings).Peers[0]
	phone := func() api.PhoneAccess { return daemontest.Must(p.Get(t.Context(), api.GetPhoneAccess)) }

	wantServed := func(want string) {
		t.Helper()
		for _, url := range []string{p.Daemon.StartInfo(t.Context()).Proxy[0], phone().Address} {
			conn := daemontest.Must(tls.Dial("tcp", strings.TrimPrefix(url, "https://"), &tls.Config{InsecureSkipVerify: true}))
			got := fmt.Sprintf("%x", sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw))
			conn.Close()
			if got != want {
				t.Errorf("%s serves the certificate %s, want %s", url, got, want)
			}
		}
		if got := phone().Fingerprint; got != want {
			t.Errorf("people are shown the fingerprint %s, want %s", got, want)
		}
	}
	first := phone().Fingerprint
	wantServed(first)

	issuer := datadir.Dir(t.TempDir())
	_, renewed, err := issuer.Certificate("", "", nil).Open()
	daemontest.NoError(t, err)
	install := func(name string) {
		daemontest.NoError(t, os.WriteFile(p.Dir.Path(name), daemontest.Must(os.ReadFile(issuer.Path(name))), 0o600))
	}

	install("proxy.crt") // it does not match the old key
	wantServed(first)
	alarm := healthtest.Raised(t, "certificate-broken", p.Warnings(t))

	daemontest.NoError(t, os.Remove(p.Dir.Path("proxy.key")))
	wantServed(first)

	install("proxy.key")
	wantServed(renewed)
	alarm.Ended(p.Warnings(t))
}
