// Command lab-node lets the demo generate traffic in the guests of a hypervisor container.
//
// "lab-node serve" runs the RPC server of package node on a Unix socket. Without arguments,
// lab-node connects its standard input and output to that socket, so that a client can reach the
// server through "docker exec".
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/ovn-vpc/ovn-vpc/internal/lab"
	"github.com/ovn-vpc/ovn-vpc/internal/lab/node"
)

const socketPath = "/run/lab-node.sock"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	run := relayStdio
	if slices.Equal(os.Args[1:], []string{"serve"}) {
		run = runServer
	}
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "lab-node:", err)
		stop()
		os.Exit(1)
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
func relayStdio(context.Context) error {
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
