package server

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// authority is a CA for client certificates.
type authority struct {
	t           *testing.T
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t}
	c := a.sign("authority", true)
	a.certificate, a.key = c.Leaf, c.PrivateKey.(*ecdsa.PrivateKey)
	return a
}

// sign issues a certificate. The first certificate of an authority is self-signed.
func (a *authority) sign(name string, ca bool) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(a.t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: ca, BasicConstraintsValid: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign}
	parent, signer := a.certificate, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	require.NoError(a.t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(a.t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func TestWatchOverHTTP2WithClientCertificate(t *testing.T) {
	trusted, other := newAuthority(t), newAuthority(t)
	s := newUnstartedWatchServer(t, "agents viewer shop cert:CN=agent")
	s.hub.Limits.WriteTimeout, s.hub.Limits.HeartbeatInterval = 200*time.Millisecond, 500*time.Millisecond
	roots := x509.NewCertPool()
	roots.AddCert(trusted.certificate)
	s.httpServer.TLS = &tls.Config{ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: roots}
	s.httpServer.EnableHTTP2 = true
	s.httpServer.StartTLS()
	newClient := func(certificates ...tls.Certificate) *http.Client {
		client := s.httpServer.Client()
		transport := client.Transport.(*http.Transport).Clone()
		transport.TLSClientConfig.Certificates = certificates
		t.Cleanup(transport.CloseIdleConnections)
		return &http.Client{Transport: transport}
	}
	get := func(client *http.Client) (*http.Response, error) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.httpServer.URL+watchPath, nil)
		require.NoError(t, err)
		response, err := client.Do(r)
		if err == nil {
			t.Cleanup(func() { _ = response.Body.Close() })
		}
		return response, err
	}
	for _, client := range []*http.Client{newClient(), newClient(trusted.sign("unknown", false))} {
		response, err := get(client)
		require.NoError(t, err)
		require.Equal(t, http.StatusUnauthorized, response.StatusCode)
	}
	_, err := get(newClient(other.sign("agent", false)))
	require.Error(t, err, "the listener must reject certificates from another CA")

	response, err := get(newClient(trusted.sign("agent", false)))
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode)
	require.Equal(t, 2, response.ProtoMajor)
	w := newWatchClient(t, response)
	w.requireEvents("synced")
	// An idle stream must outlive the write timeout.
	for range 2 {
		line, err := w.lines.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, ":\n", line)
		_, err = w.lines.ReadString('\n')
		require.NoError(t, err)
	}
	s.put("other", "a", "h1", "1")
	s.put("shop", "a", "h1", "1")
	w.requireEvents("added a 1")
	s.hub.Close()
	w.requireEvents("end")
}
