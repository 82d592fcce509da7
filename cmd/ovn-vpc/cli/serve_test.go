package cli

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/server/auth"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

// testCA issues certificates into a temporary directory.
type testCA struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(t *testing.T) *testCA {
	a := &testCA{t: t, dir: t.TempDir()}
	a.cert, a.key = a.issueCert("ca", nil, nil)
	return a
}

// issueCert writes NAME.pem and NAME.key. If parent is nil, the certificate is a self-signed CA.
func (a *testCA) issueCert(name string, parent *x509.Certificate, signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(a.t, err)
	serial, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	require.NoError(a.t, err)
	template := &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: parent == nil, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature}
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	require.NoError(a.t, err)
	private, err := x509.MarshalECPrivateKey(key)
	require.NoError(a.t, err)
	for extension, block := range map[string]*pem.Block{".pem": {Type: "CERTIFICATE", Bytes: der}, ".key": {Type: "EC PRIVATE KEY", Bytes: private}} {
		require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, name+extension), pem.EncodeToMemory(block), 0o600))
	}
	cert, err := x509.ParseCertificate(der)
	require.NoError(a.t, err)
	return cert, key
}

func (a *testCA) file(name string) string { return filepath.Join(a.dir, name) }

// newClient returns a client that trusts the CA. Unless name is empty, it presents that
// certificate.
func (a *testCA) newClient(name string) *http.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(a.cert)
	if name != "" {
		pair, err := tls.LoadX509KeyPair(a.file(name+".pem"), a.file(name+".key"))
		require.NoError(a.t, err)
		config.Certificates = []tls.Certificate{pair}
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: time.Minute}
}

func findFreeAddress(t *testing.T) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, listener.Close())
	return listener.Addr().String()
}

func TestServeAuthenticatesClientsOverTLS(t *testing.T) {
	ca := newTestCA(t)
	ca.issueCert("server", ca.cert, ca.key)
	ca.issueCert("robot", ca.cert, ca.key)
	ca.issueCert("stranger", ca.cert, ca.key)
	token, credential, err := auth.NewToken(rand.Reader)
	require.NoError(t, err)
	tokens := "one viewer * " + credential + "\ntwo viewer * cert:CN=robot\n"
	require.NoError(t, os.WriteFile(ca.file("tokens"), []byte(tokens), 0o600))
	address := findFreeAddress(t)

	var out, log bytes.Buffer
	a := newTestApp(&out, &log)
	a.flags.nb, a.flags.owner = "unix:"+ca.file("none.sock"), "default"
	f := serveFlags{driftInterval: defaultDriftInterval, listen: address, cert: ca.file("server.pem"), key: ca.file("server.key"), clientCA: ca.file("ca.pem"), tokens: ca.file("tokens")}
	require.NoError(t, f.validate())
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- a.runServe(ctx, f) }()

	get := func(client *http.Client, headers ...string) (*http.Response, error) {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+address+"/v1/vpcs", nil)
		require.NoError(t, err)
		for i := 0; i < len(headers); i += 2 {
			request.Header.Set(headers[i], headers[i+1])
		}
		response, err := client.Do(request)
		if err == nil {
			require.NoError(t, response.Body.Close())
		}
		return response, err
	}
	require.Eventually(t, func() bool {
		_, err := get(ca.newClient(""))
		return err == nil
	}, testflag.Scale(10*time.Second), 10*time.Millisecond)
	for _, c := range []struct {
		client  string
		headers []string
		status  int // 503 means authenticated, because there is no database
	}{
		{"", nil, 401}, {"", []string{"Authorization", "Bearer " + token}, 503}, {"", []string{"Authorization", "Bearer x"}, 401},
		{"robot", nil, 503}, {"stranger", nil, 401},
	} {
		response, err := get(ca.newClient(c.client), c.headers...)
		require.NoError(t, err)
		require.Equal(t, c.status, response.StatusCode, "%+v", c)
	}
	old, err := get(ca.newClient(""))
	require.NoError(t, err)
	ca.issueCert("server", ca.cert, ca.key)
	renewed, err := get(ca.newClient(""))
	require.NoError(t, err)
	require.NotEqual(t, old.TLS.PeerCertificates[0].SerialNumber, renewed.TLS.PeerCertificates[0].SerialNumber, "the server did not reload its certificate")

	stop()
	require.NoError(t, <-done)
	require.NotContains(t, log.String(), token)
}

func TestServeNotifiesSystemdOnceItListens(t *testing.T) {
	dir := t.TempDir()
	socket, err := net.ListenPacket("unixgram", filepath.Join(dir, "n"))
	require.NoError(t, err)
	defer socket.Close()
	t.Setenv("NOTIFY_SOCKET", filepath.Join(dir, "n"))
	a := newTestApp(&bytes.Buffer{}, &bytes.Buffer{})
	a.flags.nb, a.flags.owner = "unix:"+filepath.Join(dir, "none.sock"), "default"
	f := serveFlags{driftInterval: defaultDriftInterval, listen: findFreeAddress(t)}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error, 1)
	go func() { done <- a.runServe(ctx, f) }()

	require.NoError(t, socket.SetReadDeadline(time.Now().Add(testflag.Scale(time.Minute))))
	message := make([]byte, 100)
	n, _, err := socket.ReadFrom(message)
	require.NoError(t, err)
	require.Equal(t, "READY=1", string(message[:n]))
	conn, err := net.Dial("tcp", f.listen)
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	stop()
	require.NoError(t, <-done)
}

func TestShutdownDrainsRequestsAndClosesListener(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	started, release := make(chan struct{}), make(chan struct{})
	s, err := listenHTTP(ctx, "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(started)
		<-release
		_, _ = io.WriteString(w, "complete")
	}), nil, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	url := "http://" + s.listener.Addr().String()
	var stopped atomic.Bool
	done := make(chan error, 1)
	go func() {
		done <- runServers(ctx, func(ctx context.Context) error {
			<-ctx.Done()
			stopped.Store(true)
			return ctx.Err()
		}, []*httpServer{s})
	}()
	text := make(chan string, 1)
	go func() {
		response, err := http.Get(url)
		if err != nil {
			text <- err.Error()
			return
		}
		defer response.Body.Close()
		data, _ := io.ReadAll(response.Body)
		text <- string(data)
	}()
	<-started
	stop()
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", s.listener.Addr().String())
		if err == nil {
			_ = conn.Close()
		}
		return err != nil && stopped.Load()
	}, testflag.Scale(10*time.Second), time.Millisecond)
	close(release)
	require.Equal(t, "complete", <-text)
	require.NoError(t, <-done)
}

func TestServersStopWhenBackgroundTaskFails(t *testing.T) {
	s, err := listenHTTP(t.Context(), "127.0.0.1:0", http.NotFoundHandler(), nil, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	require.ErrorIs(t, runServers(t.Context(), func(context.Context) error { return io.ErrUnexpectedEOF }, []*httpServer{s}), io.ErrUnexpectedEOF)
}
