package lab

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// DownloadPath is the path of an endless download: 64-bit sequence numbers from 0, one per downloadInterval.
const DownloadPath = "/download"

const downloadInterval = 10 * time.Millisecond

// ServePage runs a web server until the listener is closed. Its page shows the given name and the
// client's address. It also serves DownloadPath.
func ServePage(listener net.Listener, name string) error {
	server := &http.Server{ReadHeaderTimeout: operationTimeout}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == DownloadPath {
			serveDownload(w)
			return
		}
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprintf(w, "Hello from %s to %s\n", name, client)
	})
	server.SetKeepAlivesEnabled(false) // a load balancer then selects a backend for each request
	return server.Serve(listener)
}

// serveDownload writes until the client has left.
func serveDownload(w http.ResponseWriter) {
	ticker := time.NewTicker(downloadInterval)
	defer ticker.Stop()
	for n := uint64(0); ; n++ {
		if binary.Write(w, binary.BigEndian, n) != nil || http.NewResponseController(w).Flush() != nil {
			return
		}
		<-ticker.C
	}
}

// StartWebServer runs ServePage on port 80 until the result is closed or the guest is unplugged.
func (g *Guest) StartWebServer() (io.Closer, error) {
	var listener net.Listener
	err := g.ns.runInside(func() (err error) {
		listener, err = net.Listen("tcp", ":80")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("start web server in %s: %w", g.Spec.Name, err)
	}
	g.ns.closeOnRelease(listener)
	go func() { _ = ServePage(listener, g.Spec.Name) }() // the client detects failures
	return listener, nil
}
