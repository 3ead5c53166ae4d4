//go:build secondtier

package commands

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pinfold/pinfold/internal/tiertest"
	"github.com/pinfold/pinfold/ipfsclient/kubotest"
	"github.com/pinfold/pinfold/testnet/testnettest"
)

// Kubo's gateway searches for a block that it lacks, and answers 504 after half a minute.
func TestRescueFromKubosGatewayGetsAllLivingFiles(t *testing.T) {
	t.Parallel()
	if !kubotest.InOwnNetwork(t) {
		return
	}
	gateway := serveWithTLS(t, "127.0.0.1:8080")
	source := kubotest.Start(t, kubotest.Set("Addresses.Gateway", "/ip4/127.0.0.1/tcp/8080"))

	// Each member has a cluster of its own, so that each asks the gateway.
	kubo := kubotest.Start(t)
	members := map[string]testnettest.Peer{
		"the embedded node": testnettest.StartPeerWith(t, nil),
		"Kubo":              testnettest.StartPeerWith(t, testnettest.Settings("ipfs.node=kubo", "ipfs.api="+kubo.API)),
	}
	root, living := addTornFolder(t, source)
	list := filepath.Join(t.TempDir(), "list")
	writeOrFail(t, list, []byte(root))
	for _, p := range members {
		p.Expect(testnettest.Command{Args: "list add art " + list + " --from " + gateway})
	}

	for node, p := range members {
		testnettest.Poll(t, tiertest.Hang, "the member on "+node+" keeps a part", func() error {
			if _, out, _ := p.Run("status", root); !strings.Contains(out, "partly found") {
				return fmt.Errorf("the status is %s", out)
			}
			return nil
		})
	}

	pinFromGateway(t, members["the embedded node"], source, gateway)

	source.Kill()
	kubo.Run("repo", "gc")
	for node, p := range members {
		for _, name := range living {
			if _, out, errs := p.Run("cat", root+"/"+name); out != name {
				t.Fatalf("the member on %s lacks %s: %s", node, name, errs)
			}
		}
	}
}

// pinFromGateway checks the other commands that take a gateway with --from.
func pinFromGateway(t *testing.T, p testnettest.Peer, source *kubotest.Daemon, gateway string) {
	dir := t.TempDir()
	add := func(name string) string {
		file := filepath.Join(dir, name)
		writeOrFail(t, file, []byte(name))
		return strings.TrimSpace(source.Run("add", "-Q", "--progress=false", file))
	}
	single := add("single")
	imported := add("imported")
	packed := add("packed")

	export := filepath.Join(dir, "pins.jsonl")
	writeOrFail(t, export, []byte(`{"cid":"`+imported+`","type":"pin","mode":"recursive"}`))
	car := filepath.Join(dir, "packed.car")
	writeOrFail(t, car, []byte(source.Run("dag", "export", "--progress=false", packed)))

	p.Expect(
		testnettest.Command{Args: "pin add " + single + " --from " + gateway},
		testnettest.Command{Args: "state import " + export + " --from " + gateway},
		testnettest.Command{Args: "pin add " + car + " --from " + gateway},
		testnettest.Command{Args: "pin ls --json " + packed, Text: []string{gateway}},
	)
	for _, k := range []string{single, imported} {
		testnettest.Poll(t, tiertest.Hang, k+" arrives from the gateway", func() error {
			if _, out, _ := p.Run("status", "--local", k); !strings.Contains(out, " pinned ") {
				return fmt.Errorf("the status is %s", out)
			}
			return nil
		})
	}
}

// addTornFolder adds 300 files that contain their paths, and deletes every tenth from the node.
func addTornFolder(t *testing.T, node *kubotest.Daemon) (root string, living []string) {
	dir := filepath.Join(t.TempDir(), "art")
	for i := range 300 {
		name := fmt.Sprintf("%d/%03d.txt", i/100, i)
		writeOrFail(t, filepath.Join(dir, name), []byte(name))
	}

	remove := []string{"block", "rm"}
	for line := range strings.Lines(node.Run("add", "-r", "--pin=false", "--progress=false", dir)) {
		fields := strings.Fields(line)
		switch k, name := fields[1], fields[2]; {
		case name == "art":
			root = k
		case strings.HasSuffix(name, "5.txt"):
			remove = append(remove, k)
		case strings.HasSuffix(name, ".txt"):
			living = append(living, strings.TrimPrefix(name, "art/"))
		}
	}
	node.Run(remove...)
	return root, living
}

// serveWithTLS offers an HTTP server at a public address, with a certificate that this process trusts.
func serveWithTLS(t *testing.T, backend string) (address string) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{IPAddresses: []net.IP{{11, 1, 0, 1}}, NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	trusted := filepath.Join(t.TempDir(), "cert")
	writeOrFail(t, trusted, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	os.Setenv("SSL_CERT_FILE", trusted) // this process runs no other test

	l, err := tls.Listen("tcp", "11.1.0.1:0", &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}})
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: backend})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: proxy}}
	server.Start()
	t.Cleanup(server.Close)
	return "https://" + l.Addr().String()
}

func writeOrFail(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
		t.Fatal(err)
	}
}
