package datadir

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Certificate is the TLS certificate of a peer's listeners. It reads its files for each handshake, as etcd
// does, so that a renewal needs no restart. While they are broken, it keeps the last good pair. It is safe
// for concurrent use.
type Certificate struct {
	certFile, keyFile string
	isOwn             bool // whether pinfold makes the files
	hosts             []string

	mu     sync.Mutex
	good   *tls.Certificate  // nil until Open has succeeded
	source [sha256.Size]byte // hash of the files from which good was parsed
}

// Certificate returns the certificate in two PEM files, and does not read them yet. If both paths are
// empty, it uses files in the data directory, which Open creates for these hosts.
func (d Dir) Certificate(cert, key string, hosts []string) *Certificate {
	if cert == "" && key == "" {
		return &Certificate{certFile: d.Path("proxy.crt"), keyFile: d.Path("proxy.key"), isOwn: true, hosts: hosts}
	}
	return &Certificate{certFile: cert, keyFile: key}
}

// Open returns the configuration for a listener, and the SHA-256 fingerprint of the certificate that it
// serves now. The error has KindInvalid if the files have never been good.
func (c *Certificate) Open() (cfg *tls.Config, fingerprint string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := os.Stat(c.certFile); c.isOwn && errors.Is(err, fs.ErrNotExist) {
		if err := makeCertificate(c.certFile, c.keyFile, c.hosts); err != nil {
			return nil, "", pinset.Wrap(pinset.KindUnavailable, err, "create a certificate")
		}
	}

	err = c.reload()
	if c.good == nil {
		return nil, "", pinset.Invalid("%w", err).
			WithHint("restore both files. If pinfold has made them, you can also remove both, and it makes new ones")
	}

	// Do not offer HTTP/2, where parallel requests of a Kubo client would block each other.
	cfg = &tls.Config{GetCertificate: c.forHandshake, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
	return cfg, fmt.Sprintf("%x", sha256.Sum256(c.good.Certificate[0])), nil
}

// Check returns why the listeners cannot use the files as they are now. It returns nil until Open has succeeded.
func (c *Certificate) Check() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.good == nil {
		return nil
	}
	return c.reload()
}

func (c *Certificate) forHandshake(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.reload() // Check reports the error
	return c.good, nil
}

// reload replaces c.good if the files have changed, and are a pair. c.mu must be held.
func (c *Certificate) reload() (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("proxy.certificate %q and proxy.certificate_key %q: %w", c.certFile, c.keyFile, err)
		}
	}()

	certPEM, err := os.ReadFile(c.certFile)
	if err != nil {
		return err
	}
	keyPEM, err := os.ReadFile(c.keyFile)
	if err != nil {
		return err
	}

	// Parsing a key costs as much as a handshake, and the times of files can miss a change.
	source := sha256.Sum256(slices.Concat(certPEM, keyPEM))
	if source == c.source {
		return nil
	}

	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return err
	}
	c.good = &pair
	c.source = source
	return nil
}

// makeCertificate creates a self-signed TLS certificate. It writes the key first, so that
// a crash leaves no certificate without its key.
func makeCertificate(certFile, keyFile string, hosts []string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}

	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return err
	}

	now := time.Now()
	form := &x509.Certificate{
		SerialNumber: serial, Subject: pkix.Name{CommonName: "pinfold"},
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(10, 0, 0), // valid for ten years, because clients recognise the peer by the fingerprint
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
		DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback},
	}
	if ip := net.ParseIP(config.OwnIP()); !ip.IsLoopback() { // programs such as rclone check the address for phones
		form.IPAddresses = append(form.IPAddresses, ip)
	}
	if name, err := os.Hostname(); err == nil {
		form.DNSNames = append(form.DNSNames, name)
	}

	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			form.IPAddresses = append(form.IPAddresses, ip)
		} else {
			form.DNSNames = append(form.DNSNames, h)
		}
	}

	raw, err := x509.CreateCertificate(rand.Reader, form, form, key.Public(), key)
	if err != nil {
		return err
	}

	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := disk.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})); err != nil {
		return err
	}
	return disk.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw}))
}
