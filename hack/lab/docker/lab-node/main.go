// Command lab-node runs servers and generates traffic in the containers of the Compose lab.
//
//	lab-node serve            run the RPC server of package node, and a web server in each guest
//	lab-node                  connect standard input and output to the RPC server, for "docker exec"
//	lab-node stop-web GUEST   stop a guest's web server
//	lab-node start-web GUEST  start it again
//	lab-node serve-page NAME  run a web server in the container itself
//	lab-node serve-dns        run the DNS server of the lab's internet
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

const (
	socketPath = "/run/lab-node.sock"
	// syncInterval is the time between checks for new and removed guests.
	syncInterval = 200 * time.Millisecond
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := runCommand(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "lab-node:", err)
		stop()
		os.Exit(1)
	}
}

func runCommand(ctx context.Context, args []string) error {
	switch {
	case len(args) == 0:
		return relayStdio()
	case len(args) == 1 && args[0] == "serve":
		return runServer(ctx)
	case len(args) == 2 && args[0] == "serve-page":
		return servePage(ctx, args[1])
	case len(args) == 1 && args[0] == "serve-dns":
		return serveDNS(ctx)
	case len(args) == 2 && args[0] == "stop-web":
		return callServer(func(c *node.Client) error { return c.StopWebServer(ctx, args[1]) })
	case len(args) == 2 && args[0] == "start-web":
		return callServer(func(c *node.Client) error { return c.StartWebServer(ctx, args[1]) })
	}
	return errors.New("usage: lab-node [serve | serve-page NAME | serve-dns | stop-web GUEST | start-web GUEST]")
}

func callServer(call func(*node.Client) error) error {
	conn, err := net.Dial("unix", socketPath)
	if err != nil {
		return fmt.Errorf("connect to server: %w", err)
	}
	defer conn.Close()
	return call(node.NewClient(os.Getenv("LAB_CHASSIS"), conn))
}

// servePage runs a web server until ctx is done.
func servePage(ctx context.Context, name string) error {
	listener, err := net.Listen("tcp", ":80")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	if err := lab.ServePage(listener, name); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// serveDNS runs a DNS server until ctx is done.
func serveDNS(ctx context.Context) error {
	conn, err := net.ListenPacket("udp", ":53")
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := lab.ServeInternetName(conn); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func syncGuests(ctx context.Context, server *node.Server) {
	for ; ctx.Err() == nil; time.Sleep(syncInterval) {
		if err := server.SyncGuests(ctx); err != nil {
			fmt.Fprintln(os.Stderr, "lab-node:", err)
		}
	}
}

// runServer accepts connections until ctx is done.
func runServer(ctx context.Context) error {
	l, err := lab.OpenLocal(lab.LocalOptions{
		Name: os.Getenv("LAB_CHASSIS"), Encap: os.Getenv("LAB_ENCAP"), Port: os.Getenv("LAB_PORT"), Dir: os.Getenv("OVS_RUNDIR"),
	})
	if err != nil {
		return err
	}
	server := node.NewAdoptingServer(l.Hypervisors[0])
	listener, err := net.Listen("unix", socketPath)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go syncGuests(ctx, server)
	for {
		conn, err := listener.Accept()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("accept connection: %w", err)
		}
		go func() {
			if err := server.Serve(ctx, conn); err != nil {
				fmt.Fprintln(os.Stderr, "lab-node:", err)
			}
		}()
	}
}

// relayStdio relays standard input and output to the server until either side closes.
func relayStdio() error {
	conn, err := net.Dial("unix", socketPath)
	if err != nil {
		return fmt.Errorf("connect to server: %w", err)
	}
	defer conn.Close()
	done := make(chan error, 2)
	go func() {
		_, err := io.Copy(conn, os.Stdin)
		done <- err
	}()
	go func() {
		_, err := io.Copy(os.Stdout, conn)
		done <- err
	}()
	if err := <-done; err != nil && !errors.Is(err, net.ErrClosed) {
		return fmt.Errorf("relay data: %w", err)
	}
	return nil
}
