package lab

import (
	"fmt"
	"io"
	"net"
	"net/http"
)

// ServePage runs a web server until the listener is closed. Its page shows the given name and the
// client's address.
func ServePage(listener net.Listener, name string) error {
	server := &http.Server{ReadHeaderTimeout: operationTimeout}
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client, _, _ := net.SplitHostPort(r.RemoteAddr)
		fmt.Fprintf(w, "Hello from %s to %s\n", name, client)
	})
	server.SetKeepAlivesEnabled(false) // a load balancer then selects a backend for each request
	return server.Serve(listener)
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
