// Package tlsfiles reads TLS keys and certificates at each handshake, so that
// they can be rotated without a restart.
package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/textfile"
)

// ExpiryWarning is how long before its expiry a certificate causes a warning. The alert rules use the same time.
const ExpiryWarning = 30 * 24 * time.Hour

// ReadPool returns the CA certificates in a PEM file.
func ReadPool(path string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the CA certificate: %w", err)
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(textfile.Decode(pem)) {
		return nil, fmt.Errorf("no certificate in %s", path)
	}
	return pool, nil
}

// ReadKeyPair returns the certificate and the private key in two PEM files.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := os.ReadFile(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(textfile.Decode(cert), textfile.Decode(key))
}

// SetClientCertificate makes config read the client's certificate and key at
// each handshake. It returns an error if they cannot be read now.
func SetClientCertificate(config *tls.Config, certFile, keyFile string) error {
	config.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := ReadKeyPair(certFile, keyFile)
		if err != nil {
			return nil, fmt.Errorf("reading certificate %s and its private key: %w", certFile, err)
		}
		if request != nil && request.SupportsCertificate(&pair) != nil {
			return &tls.Certificate{}, nil // as crypto/tls does with Config.Certificates
		}
		return &pair, nil
	}

	// Read the files once now, so that a wrong path is reported before the first connection.
	_, err := config.GetClientCertificate(nil)
	return err
}

// VerifyServer verifies a server's certificate against the current content of
// caFile, and against name unless that is empty. It is meant for
// tls.Config.VerifyConnection.
func VerifyServer(state tls.ConnectionState, caFile, name string) error {
	roots, err := ReadPool(caFile)
	if err != nil {
		return err
	}

	options := x509.VerifyOptions{Roots: roots, DNSName: name, Intermediates: x509.NewCertPool()}
	for _, c := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := state.PeerCertificates[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
	}
	return nil
}

// PeerName returns the common name of the peer's certificate, without the ID
// that ovs-pki appends unless it runs with -u. The peer must have sent a certificate.
func PeerName(state tls.ConnectionState) string {
	name, _, _ := strings.Cut(state.PeerCertificates[0].Subject.CommonName, " id:")
	return name
}
