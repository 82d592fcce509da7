package cli

import (
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

func TestServerAndClientRereadTLSFiles(t *testing.T) {
	ca := newTestCA(t)
	rotate := func() {
		ca.cert, ca.key = ca.issueCert("ca", nil, nil)
		ca.issueCert("server", ca.cert, ca.key)
		ca.issueCert("robot", ca.cert, ca.key)
	}
	rotate()
	flags := serveFlags{cert: ca.file("server.pem"), key: ca.file("server.key"), clientCA: ca.file("ca.pem")}
	config, err := flags.newTLSConfig()
	require.NoError(t, err)
	var last atomic.Pointer[http.Request]
	s, err := listenHTTP(t.Context(), "127.0.0.1:0", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		last.Store(r)
		w.Header().Set("Connection", "close")
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"items": []}`)
	}), config, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() { served <- s.serveUntilClosed() }()
	defer func() {
		require.NoError(t, s.Close())
		require.NoError(t, <-served)
	}()

	options := client.Options{URL: "https://" + s.listener.Addr().String(), CACert: ca.file("ca.pem"),
		Certificate: ca.file("robot.pem"), Key: ca.file("robot.key")}
	c, err := client.New(options)
	require.NoError(t, err)
	for range 2 {
		_, err = c.Get(t.Context(), api.Filter{Kind: model.KindVPC})
		require.NoError(t, err)
		require.Equal(t, 2, last.Load().ProtoMajor)
		require.True(t, ca.cert.Equal(last.Load().TLS.VerifiedChains[0][1]))
		c.Close()
		rotate()
	}

	options.URL = strings.Replace(options.URL, "127.0.0.1", "localhost", 1)
	c, err = client.New(options)
	require.NoError(t, err)
	_, err = c.Get(t.Context(), api.Filter{Kind: model.KindVPC})
	require.ErrorContains(t, err, "wanted to match localhost")
}
