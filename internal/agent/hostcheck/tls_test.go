package hostcheck

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/test/support/testflag"
)

func TestTLSCheckFindsFaults(t *testing.T) {
	testflag.FullOnly(t)
	testflag.SkipIfShort(t, "needs ovs-pki")
	dir := t.TempDir()
	for _, args := range []string{"init", "-u req+sign hv1 switch", "req+sign hv2 switch"} {
		cmd := exec.CommandContext(t.Context(), "ovs-pki", strings.Fields("--batch --dir=pki --log=log "+args)...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
	}
	const (
		ca       = "pki/switchca/cacert.pem"
		lifetime = 3650 * 24 * time.Hour // of the certificates of ovs-pki
	)
	for _, tc := range []struct {
		key, cert, ca string
		age           time.Duration
		status        api.CheckStatus
		problem       string
	}{
		{"hv1-privkey.pem", "hv1-cert.pem", ca, 0, api.CheckOK, ""},
		{"missing.pem", "hv1-cert.pem", ca, 0, api.CheckFailed, "no such file"},
		{"hv1-privkey.pem", "hv1-cert.pem", "missing.pem", 0, api.CheckFailed, "no such file"},
		{"hv2-privkey.pem", "hv1-cert.pem", ca, 0, api.CheckFailed, "does not match"},
		{"hv2-privkey.pem", "hv2-cert.pem", ca, 0, api.CheckWarning, `has the common name "hv2 id:`},
		{"hv1-privkey.pem", "hv1-cert.pem", "pki/controllerca/cacert.pem", 0, api.CheckOK, ""},
		{"hv1-privkey.pem", "hv1-cert.pem", ca, -time.Hour, api.CheckFailed, "is not valid before"},
		{"hv1-privkey.pem", "hv1-cert.pem", ca, lifetime - time.Hour, api.CheckWarning, "expires on"},
		{"hv1-privkey.pem", "hv1-cert.pem", ca, lifetime + time.Hour, api.CheckFailed, "expired on"},
	} {
		h := &host{opts: Options{Now: time.Now().Add(tc.age)}, chassis: "hv1", remotes: "ssl:192.0.2.1:6642", tls: vswitchdb.TLSFiles{
			PrivateKey: filepath.Join(dir, tc.key), Certificate: filepath.Join(dir, tc.cert), CACert: filepath.Join(dir, tc.ca),
		}}
		c := check.New("test")
		h.checkTLS(c)
		require.Equal(t, tc.status, c.Status, "%+v: %+v", tc, c.Findings)
		if tc.status != api.CheckOK {
			require.Len(t, c.Findings, 1)
			require.Contains(t, c.Findings[0].Problem, tc.problem)
		}
	}
}

func TestTLSCheckAcceptsKeyAndCertificateInOneFile(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	now := time.Now()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "hv1"}, NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(1, 0, 0)}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})

	path := filepath.Join(t.TempDir(), "hv1.pem")
	for _, content := range [][]byte{slices.Concat(certPEM, keyPEM), slices.Concat(keyPEM, certPEM)} {
		require.NoError(t, os.WriteFile(path, content, 0o600))
		files := vswitchdb.TLSFiles{PrivateKey: path, Certificate: path, CACert: path}
		h := &host{opts: Options{Now: now}, chassis: "hv1", remotes: "ssl:192.0.2.1:6642", tls: files}
		c := check.New("test")
		h.checkTLS(c)
		require.Empty(t, c.Findings)
		require.Contains(t, c.Summary, "valid until")
	}
}

func TestTLSFilesAreFoundOnTheCommandLine(t *testing.T) {
	args := strings.Fields("ovn-controller unix:db.sock --private-key=key.pem -c cert.pem --ca-cert=ca.pem --detach -p")
	require.Equal(t, vswitchdb.TLSFiles{PrivateKey: "key.pem", Certificate: "cert.pem", CACert: "ca.pem"}, parseTLSOptions(args[:len(args)-1]))
	require.Empty(t, parseTLSOptions(args).PrivateKey, "an option without a value")
}
