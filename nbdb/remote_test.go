package nbdb

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseRemotes(t *testing.T) {
	t.Setenv("OVS_RUNDIR", "")
	good := map[string][]string{
		"unix:/run/ovn/nb.sock":               {"unix:/run/ovn/nb.sock"},
		"unix:nb.sock":                        {"unix:/var/run/openvswitch/nb.sock"},
		"unix:/a b/50%.sock":                  {"unix:/a b/50%.sock"},
		"tcp:127.0.0.1,ssl:nb.example":        {"tcp:127.0.0.1:6640", "ssl:nb.example:6640"},
		"ssl:[fe80::1%eth0]":                  {"ssl:[fe80::1%eth0]:6640"},
		"tcp:h:1, cid:" + uid(1):              {"tcp:h:1"},
		"tcp:127.0.0.1:6641":                  {"tcp:127.0.0.1:6641"},
		"tcp:[::1]:6641, ssl:nb.example:6641": {"tcp:[::1]:6641", "ssl:nb.example:6641"},
	}
	for in, want := range good {
		got, _, err := parseRemotes(in)
		require.NoError(t, err, in)
		require.Equal(t, want, got)
	}
	for in, message := range map[string]string{
		"":                "no remote given",
		"/run/nb.sock":    "no connection method",
		"unix:":           "no file",
		"tcp:":            "no host",
		"cid:" + uid(1):   "no remote given",
		"tcp:::1:6641":    "too many colons",
		"tcp:h:0":         "1..65535",
		"tcp::6641":       "no host",
		"ssl:h:65536":     "1..65535",
		"ptcp:6641":       "to listen",
		"http:h:1":        "unknown connection method",
		"unix:/a,udp:h:1": "unknown connection method",
	} {
		_, err := Dial(testContext(t), Options{Remotes: in})
		require.ErrorContains(t, err, message, in)
		require.ErrorContains(t, err, "a remote reads unix:FILE")
		require.NotContains(t, err.Error(), "\n")
	}
}

func TestRelativeSocketIsInOVSRunDir(t *testing.T) {
	t.Setenv("OVS_RUNDIR", "/ovs")
	got, _, err := parseRemotes("unix:db.sock,unix:/db.sock")
	require.NoError(t, err)
	require.Equal(t, []string{"unix:/ovs/db.sock", "unix:/db.sock"}, got)
}

func TestNormalizeRemotesAddsPortsAndSorts(t *testing.T) {
	got, err := NormalizeRemotes("tcp:b, tcp:a:6642, cid:" + uid(1))
	require.NoError(t, err)
	require.Equal(t, "cid:"+uid(1)+",tcp:a:6642,tcp:b:6640", got)
}

func TestClusterIDRejectsOtherServers(t *testing.T) {
	t.Parallel()
	member := &server{t: t, dir: newDir(t)}
	run(t, "ovsdb-tool", "create-cluster", member.dir+"/db", copySchema(t, installedSchema()), "unix:"+member.dir+"/raft")
	member.args = []string{"--unixctl=" + member.dir + "/ctl", "--remote=punix:" + member.dir + "/db.sock", member.dir + "/db"}
	member.start()
	member.waitForDatabase()
	id := strings.TrimSpace(run(t, "ovsdb-tool", "db-cid", member.dir+"/db"))

	c := dial(t, Options{Remotes: "cid:" + strings.ToUpper(id) + "," + member.remote()})
	require.Equal(t, id, c.ReadMembers(testContext(t))[0].ClusterID)

	for remotes, message := range map[string]string{
		member.remote() + ",cid:" + uid(1):                        "not a member of the cluster cid:" + uid(1),
		startServer(t, installedSchema()).remote() + ",cid:" + id: "not a member of the cluster cid:" + id,
		member.remote() + ",cid:" + id[:4]:                        "expected one cid:UUID",
		member.remote() + ",cid:" + id + ",cid:" + uid(1):         "expected one cid:UUID",
	} {
		_, err := Dial(testContext(t), Options{Remotes: remotes})
		require.ErrorContains(t, err, message, remotes)
	}
}

func freePort(t *testing.T, host string) string {
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	require.NoError(t, err)
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return port
}

func TestTCPOverIPv6(t *testing.T) {
	port := freePort(t, "::1")
	startServer(t, installedSchema(), "--remote=ptcp:"+port+":[::1]")
	c := dial(t, Options{Remotes: "tcp:[::1]:" + port})
	commit(t, c, insertAll(sample()))
}

type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t, dir: newDir(t)}
	a.cert, a.key = a.issue("ca", true, nil, nil)
	return a
}

func (a *authority) file(name string) string { return filepath.Join(a.dir, name+".pem") }

func (a *authority) issue(name string, isCA bool, parent *x509.Certificate, signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(a.t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: isCA, BasicConstraintsValid: true,
	}
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	require.NoError(a.t, err)
	cert, err := x509.ParseCertificate(der)
	require.NoError(a.t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(a.t, err)
	a.write(name, "CERTIFICATE", der)
	a.write(name+"-key", "PRIVATE KEY", private)
	return cert, key
}

func (a *authority) write(name, kind string, der []byte) {
	block := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
	require.NoError(a.t, os.WriteFile(a.file(name), block, 0o600))
}

func TestTLSVerifiesBothPeers(t *testing.T) {
	ours, theirs := newAuthority(t), newAuthority(t)
	for _, name := range []string{"server", "client"} {
		ours.issue(name, false, ours.cert, ours.key)
		theirs.issue(name, false, theirs.cert, theirs.key)
	}
	port := freePort(t, "127.0.0.1")
	startServer(t, installedSchema(), "--remote=pssl:"+port+":127.0.0.1", "--private-key="+ours.file("server-key"),
		"--certificate="+ours.file("server"), "--ca-cert="+ours.file("ca"))
	o := Options{Remotes: "ssl:127.0.0.1:" + port, PrivateKey: ours.file("client-key"), Certificate: ours.file("client"), CACert: ours.file("ca")}
	c := dial(t, o)
	commit(t, c, insertAll(sample()))
	startRecorder(t, c, allTables()...).requireCurrent()
	pair, err := tls.LoadX509KeyPair(ours.file("server"), ours.file("server-key"))
	require.NoError(t, err)
	require.Equal(t, pair.Leaf.NotAfter, c.ReadMembers(testContext(t))[0].CertificateExpiry)
	unchecked := o
	unchecked.CACert = "none"
	dial(t, unchecked)

	rejected := map[string]func(*Options){
		"signed by unknown authority":                     func(o *Options) { o.CACert = theirs.file("ca") },
		"(give the certificate of its CA by -C)":          func(o *Options) { o.CACert = theirs.file("ca") },
		"needs -p KEY":                                    func(o *Options) { o.PrivateKey = "" },
		"no such file":                                    func(o *Options) { o.Certificate = ours.file("absent") },
		"no certificate in":                               func(o *Options) { o.CACert = ours.file("client-key") },
		"connecting to":                                   func(o *Options) { o.PrivateKey, o.Certificate = theirs.file("client-key"), theirs.file("client") },
		"(does it know the CA of the certificate of -c?)": func(o *Options) { o.PrivateKey, o.Certificate = theirs.file("client-key"), theirs.file("client") },
		"private key does not match":                      func(o *Options) { o.PrivateKey = theirs.file("client-key") },
	}
	for message, change := range rejected {
		wrong := o
		change(&wrong)
		_, err := Dial(testContext(t), wrong)
		require.ErrorContains(t, err, message)
		require.False(t, strings.Contains(err.Error(), "PRIVATE KEY"), "a key in a message")
		require.NotContains(t, err.Error(), "\n")
	}
}

func TestTLSFilesAreReadAtEachConnection(t *testing.T) {
	old, next := newAuthority(t), newAuthority(t)
	old.issue("client", false, old.cert, old.key)
	next.issue("client", false, next.cert, next.key)
	next.issue("server", false, next.cert, next.key)
	port := freePort(t, "127.0.0.1")
	startServer(t, installedSchema(), "--remote=pssl:"+port+":127.0.0.1", "--private-key="+next.file("server-key"),
		"--certificate="+next.file("server"), "--ca-cert="+next.file("ca"))
	c, err := New(Options{Remotes: "ssl:127.0.0.1:" + port, PrivateKey: old.file("client-key"), Certificate: old.file("client"), CACert: old.file("ca")})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	for _, name := range []string{"ca", "client", "client-key"} {
		_, err := c.connect(testContext(t))
		require.ErrorAs(t, err, new(*UnreachableError), "before %s is replaced", name)
		data, err := os.ReadFile(next.file(name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(old.file(name), data, 0o600))
	}
	commit(t, c, insertAll(sample()))
	startRecorder(t, c, allTables()...).requireCurrent()
}
