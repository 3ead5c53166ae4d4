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
	"time"

	"github.com/pinfold/pinfold/internal/daemon/config"
	"github.com/pinfold/pinfold/internal/storage/disk"
	"github.com/pinfold/pinfold/pinset"
)

// Certificate loads a TLS certificate and its key from two files, and also returns the
// certificate's SHA-256 fingerprint. If both paths are empty, it uses files in the data
// directory, and creates them at the first start.
func (d Dir) Certificate(cert, key string, hosts []string) (cfg *tls.Config, fingerprint string, err error) {
	if cert == "" && key == "" {
		cert, key = d.Path("proxy.crt"), d.Path("proxy.key")
		if _, err := os.Stat(cert); errors.Is(err, fs.ErrNotExist) {
			if err := makeCertificate(cert, key, hosts); err != nil {
				return nil, "", pinset.Wrap(pinset.KindUnavailable, err, "create a certificate")
			}
		}
	}

	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return nil, "", pinset.Invalid("proxy.certificate %q and proxy.certificate_key %q: %w", cert, key, err).
			WithHint("restore both files. If pinfold has made them, you can also remove both, and it makes new ones")
	}

	// Do not offer HTTP/2, where parallel requests of a Kubo client would block each other.
	cfg = &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
	return cfg, fmt.Sprintf("%x", sha256.Sum256(pair.Certificate[0])), nil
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
