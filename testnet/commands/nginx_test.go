//go:build secondtier

package commands

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipfs/boxo/files"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// TestNginx runs the nginx configurations in docs/guide/reverse-proxy.md in front of a peer.
// Without a token, clients must not be able to do anything.
func TestNginx(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, host, base string }{{"own host", "pins.example.org", ""}, {"path", "example.org", "/pinfold"}} {
		t.Run(tc.name, func(t *testing.T) {
			api := testnettest.FreePort(t)
			proxy := testnettest.FreePort(t)
			https := testnettest.FreePort(t)
			plain := testnettest.FreePort(t)
			startNginx(t, strings.NewReplacer("443 ssl", https+" ssl; listen 127.0.0.1:"+plain, "9094", api, "9095", proxy).Replace(recipe(t, tc.host)))
			public := "https://" + tc.host + ":" + https + tc.base
			// proxy.anonymous keeps its default, because the header alone must be enough.
			p := testnettest.StartPeerWith(t, map[string]string{"api.listen": "127.0.0.1:" + api, "proxy.listen": "127.0.0.1:" + proxy, "api.url": public})
			t.Run("page", func(t *testing.T) { testPageBehindNginx(t, p, public) })
			testAPIsBehindNginx(t, p, https+tc.base)
			token, _ := os.ReadFile(filepath.Join(p.Dir, "admin.token"))
			remote := "--api http://127.0.0.1:" + plain + tc.base + " --token " + strings.TrimSpace(string(token))
			p.Expect(testnettest.Command{Args: remote + " status"}, testnettest.Command{Args: remote + " pin ls", Text: []string{"file99"}})
		})
	}
}

// recipe returns the guide's configuration of the server with the given name.
func recipe(t *testing.T, host string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/guide/reverse-proxy.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, rest := range strings.Split(string(guide), "```nginx\n")[1:] {
		if server, _, _ := strings.Cut(rest, "```"); strings.Contains(server, "server_name "+host+";") {
			return server
		}
	}
	t.Fatalf("the guide has no server %s", host)
	return ""
}

// startNginx runs nginx with the given server until the test ends.
func startNginx(t *testing.T, server string) {
	t.Helper()
	nginx := tiertest.Program(t, "nginx")

	dir := t.TempDir()
	writeCertificate(t, dir)

	var folders string // only root can write into the default ones
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		folders += fmt.Sprintf("%s_temp_path %s;\n", kind, filepath.Join(dir, kind))
	}
	config := fmt.Sprintf("daemon off; master_process off; pid %s/pid; error_log stderr;\nevents {}\nhttp { access_log off;\n%s%s}\n",
		dir, folders, strings.ReplaceAll(server, "/etc/ssl", dir))
	if err := os.WriteFile(filepath.Join(dir, "conf"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(nginx, "-p", dir, "-e", "stderr", "-c", filepath.Join(dir, "conf"))
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = cmd.Process.Signal(os.Interrupt); _ = cmd.Wait() })
	kubotest.Eventually(t, testnettest.Timeout, "nginx listens", func() error {
		_, err := os.Stat(filepath.Join(dir, "pid"))
		return err
	})
}

// TestBareNginxIsNotLocal checks a configuration in which somebody has forgotten the headers.
func TestBareNginxIsNotLocal(t *testing.T) {
	t.Parallel()
	proxy, port := testnettest.FreePort(t), testnettest.FreePort(t)
	startNginx(t, "server { listen 127.0.0.1:"+port+"; location / { proxy_http_version 1.0; proxy_pass http://127.0.0.1:"+proxy+"; } }")
	testnettest.StartPeerWith(t, map[string]string{"proxy.listen": "127.0.0.1:" + proxy})
	for port, want := range map[string]int{port: 401, proxy: 200} {
		resp, err := http.Post("http://127.0.0.1:"+port+"/api/v0/pin/ls", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("status %d, want %d", resp.StatusCode, want)
		}
	}
}

// TestNginxWithoutATraceIsNotLocal checks the default of nginx since 1.29.7, whose requests look
// like those of a program on this computer.
func TestNginxWithoutATraceIsNotLocal(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"api.url": "https://pins.example.org"}
	port := testnettest.FreePort(t)
	server := ""
	for key, path := range map[string]string{"api.listen": "/", "proxy.listen": "/api/v0/", "gateway.listen": "/ipfs/"} {
		settings[key] = "127.0.0.1:" + testnettest.FreePort(t)
		server += "location " + path + " { proxy_pass http://" + settings[key] + "; }"
	}

	startNginx(t, "server { listen 127.0.0.1:"+port+`; proxy_http_version 1.1; proxy_set_header Connection "";`+server+"}")
	const pin = "bafkqablimvwgy3y"
	testnettest.StartPeerWith(t, settings).Expect(testnettest.Command{Args: "pin add " + pin})
	for request, want := range map[string]int{
		"POST /api/v0/pin/ls": 401, "POST /api/v0/cat?arg=" + pin: 401, "POST /api/v0/pin/rm?arg=" + pin: 401,
		"GET /pins": 401, "GET /metrics": 401, "GET /ipfs/" + pin: 404,
	} {
		method, path, _ := strings.Cut(request, " ")
		r, _ := http.NewRequest(method, "http://127.0.0.1:"+port+path, nil)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: status %d, want %d", request, resp.StatusCode, want)
		}
	}
}

// testAPIsBehindNginx uses the APIs. https is the port of nginx, followed by the path.
func testAPIsBehindNginx(t *testing.T, p testnettest.Peer, https string) {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}, Timeout: testnettest.Timeout}
	defer client.CloseIdleConnections()
	ask := func(method, path, token string) (code int, body string) {
		t.Helper()
		kubotest.Eventually(t, testnettest.Timeout, "nginx answers", func() error {
			r, err := http.NewRequest(method, "https://127.0.0.1:"+https+path, nil)
			if err != nil {
				return err
			}
			if token != "" {
				r.Header.Set("Authorization", "Bearer "+token)
			}

			resp, err := client.Do(r)
			if err != nil {
				return err
			}
			defer resp.Body.Close()

			text, err := io.ReadAll(resp.Body)
			code = resp.StatusCode
			body = string(text)
			return err
		})
		return code, body
	}

	token, err := os.ReadFile(filepath.Join(p.Dir, "admin.token"))
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range []struct {
		method, path   string
		without, admin int
	}{
		{"GET", "/peers", 401, 200},
		{"GET", "/metrics", 401, 200},
		{"GET", "/health/bandwidth", 401, 200},
		{"PUT", "/pins", 401, 405},
		{"POST", "/pins/bafkqabtimvwgy3yk", 401, 200},
		{"POST", "/api/v0/pin/ls", 401, 200},
		{"POST", "/api/v0/pin/rm?arg=bafkqabtimvwgy3yk", 401, 200},
	} {
		if code, body := ask(tc.method, tc.path, ""); code != tc.without {
			t.Errorf("%s %s without a token: %d %s, want %d", tc.method, tc.path, code, body, tc.without)
		}
		if code, body := ask(tc.method, tc.path, strings.TrimSpace(string(token))); code != tc.admin {
			t.Errorf("%s %s with a token: %d %s, want %d", tc.method, tc.path, code, body, tc.admin)
		}
	}

	for _, path := range []string{"/add", "/api/v0/add"} { // nginx stops sending the request when the response begins
		many := map[string]files.Node{}
		for i := range 100 {
			many[fmt.Sprint("file", i)] = files.NewBytesFile(bytes.Repeat([]byte{byte(i)}, 100_000))
		}

		upload := files.NewMultiFileReader(files.NewMapDirectory(many), true, false)
		r, err := http.NewRequestWithContext(t.Context(), "POST", "https://127.0.0.1:"+https+path, upload)
		if err != nil {
			t.Fatal(err)
		}

		r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
		r.Header.Set("Content-Type", "multipart/form-data; boundary="+upload.Boundary())
		resp, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}

		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != 200 || !strings.Contains(string(body), `"file99"`) {
			t.Errorf("POST %s: %d %.500s, %v", path, resp.StatusCode, body, err)
		}
	}
}

// writeCertificate writes the certificate of package httptest and its key.
func writeCertificate(t *testing.T, dir string) {
	t.Helper()
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	cert := server.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(cert.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}

	for name, block := range map[string]*pem.Block{"pins.crt": {Type: "CERTIFICATE", Bytes: cert.Certificate[0]}, "pins.key": {Type: "PRIVATE KEY", Bytes: key}} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
