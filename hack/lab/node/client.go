package node

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"net/rpc"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
)

// Client controls the guests of one hypervisor through its Server. It is safe for concurrent use.
type Client struct {
	// Name is the chassis name.
	Name string
	rpc  *rpc.Client
}

// NewClient returns a client for the named chassis. The client takes ownership of conn.
func NewClient(name string, conn io.ReadWriteCloser) *Client {
	return &Client{Name: name, rpc: rpc.NewClient(conn)}
}

// Close closes the connection. The server stops the client's measurements but keeps the guests.
func (c *Client) Close() error { return c.rpc.Close() }

// callMethod makes an RPC call. Canceling ctx abandons the call but does not cancel it on the
// server.
func callMethod[Result any](ctx context.Context, c *Client, method string, args any) (Result, error) {
	var result Result
	pending := c.rpc.Go(serviceName+"."+method, args, &result, make(chan *rpc.Call, 1))
	select {
	case <-ctx.Done():
		return *new(Result), fmt.Errorf("%s on %s: %w", method, c.Name, ctx.Err())
	case <-pending.Done:
	}
	if pending.Error != nil {
		return *new(Result), fmt.Errorf("%s on %s: %w", method, c.Name, pending.Error)
	}
	return result, nil
}

func callWithoutResult(ctx context.Context, c *Client, method string, args any) error {
	_, err := callMethod[Empty](ctx, c, method, args)
	return err
}

// Plug creates a guest, or waits for the agent to create it. It does nothing if the guest already
// exists with the same configuration.
func (c *Client) Plug(ctx context.Context, spec lab.GuestSpec) error {
	return callWithoutResult(ctx, c, "Plug", spec)
}

// Unplug removes a guest, or waits for the agent to remove it. It ignores unknown guests.
func (c *Client) Unplug(ctx context.Context, guest string) error {
	return callWithoutResult(ctx, c, "Unplug", guest)
}

// WaitInstalled waits until the flows of the guest's port are installed.
func (c *Client) WaitInstalled(ctx context.Context, guest string) error {
	return callWithoutResult(ctx, c, "WaitInstalled", guest)
}

// Revalidate waits until the cached datapath flows reflect the installed OpenFlow flows.
func (c *Client) Revalidate(ctx context.Context) error {
	return callWithoutResult(ctx, c, "Revalidate", Empty(false))
}

// FetchPage fetches a web page from the guest, which resolves the URL's host through dnsServer.
func (c *Client) FetchPage(ctx context.Context, guest string, dnsServer netip.AddrPort, url string) (string, error) {
	return callMethod[string](ctx, c, "FetchPage", FetchArgs{TrafficArgs{guest, dnsServer}, url})
}

// Disconnect cuts the hypervisor's links until Reconnect or Close is called.
func (c *Client) Disconnect(ctx context.Context) error {
	return callWithoutResult(ctx, c, "Disconnect", Empty(false))
}

// Reconnect restores the links that Disconnect cut.
func (c *Client) Reconnect(ctx context.Context) error {
	return callWithoutResult(ctx, c, "Reconnect", Empty(false))
}

// CutUplink silently cuts only the link to the provider network, until RestoreUplink or Close is called.
func (c *Client) CutUplink(ctx context.Context) error {
	return callWithoutResult(ctx, c, "CutUplink", Empty(false))
}

// RestoreUplink restores the link that CutUplink cut.
func (c *Client) RestoreUplink(ctx context.Context) error {
	return callWithoutResult(ctx, c, "RestoreUplink", Empty(false))
}

// StopWebServer stops the server that every guest runs on port 80. It is idempotent.
func (c *Client) StopWebServer(ctx context.Context, guest string) error {
	return callWithoutResult(ctx, c, "StopWebServer", guest)
}

// StartWebServer reverses StopWebServer. It is idempotent.
func (c *Client) StartWebServer(ctx context.Context, guest string) error {
	return callWithoutResult(ctx, c, "StartWebServer", guest)
}

// Listen starts a TCP echo server that runs until the guest is removed. It is idempotent.
func (c *Client) Listen(ctx context.Context, guest string, port uint16) error {
	return callWithoutResult(ctx, c, "Listen", TrafficArgs{guest, netip.AddrPortFrom(netip.IPv4Unspecified(), port)})
}

// Probe tests whether the guest can reach a TCP echo server.
func (c *Client) Probe(ctx context.Context, guest string, to netip.AddrPort) (lab.Outcome, error) {
	return callMethod[lab.Outcome](ctx, c, "Probe", TrafficArgs{guest, to})
}

// Ping sends count echo requests 100 ms apart and returns the number of replies.
func (c *Client) Ping(ctx context.Context, guest string, to netip.Addr, count int) (int, error) {
	return callMethod[int](ctx, c, "Ping", PingArgs{TrafficArgs{guest, netip.AddrPortFrom(to, 0)}, count})
}

// WaitPing pings from the guest until a reply arrives.
func (c *Client) WaitPing(ctx context.Context, guest string, to netip.Addr) error {
	return callWithoutResult(ctx, c, "WaitPing", TrafficArgs{guest, netip.AddrPortFrom(to, 0)})
}

// SendRARP announces the guest on this hypervisor, as QEMU does after live migration.
func (c *Client) SendRARP(ctx context.Context, guest string) error {
	return callWithoutResult(ctx, c, "SendRARP", guest)
}

// Measurement is a TCP stream, ping or packet count that runs in the background until Stop is
// called.
type Measurement struct {
	client *Client
	id     int
}

func (c *Client) startMeasurement(ctx context.Context, method string, args any) (*Measurement, error) {
	id, err := callMethod[int](ctx, c, method, args)
	if err != nil {
		return nil, err
	}
	return &Measurement{c, id}, nil
}

// StartStream opens a TCP connection to an echo server and sends a message every 10 ms.
func (c *Client) StartStream(ctx context.Context, guest string, to netip.AddrPort) (*Measurement, error) {
	return c.startMeasurement(ctx, "StartStream", TrafficArgs{guest, to})
}

// StartDownload starts an endless download from a web server of the lab. The guest sends nothing by itself.
func (c *Client) StartDownload(ctx context.Context, guest string, from netip.AddrPort) (*Measurement, error) {
	return c.startMeasurement(ctx, "StartDownload", TrafficArgs{guest, from})
}

// StartPing starts sending 20 echo requests per second from the guest.
func (c *Client) StartPing(ctx context.Context, guest string, to netip.Addr) (*Measurement, error) {
	return c.startMeasurement(ctx, "StartPing", TrafficArgs{guest, netip.AddrPortFrom(to, 0)})
}

// StartCounter starts counting the tunneled ICMP packets between two addresses on the hypervisor's
// underlay interface.
func (c *Client) StartCounter(ctx context.Context, a, b netip.Addr) (*Measurement, error) {
	return c.startMeasurement(ctx, "StartCounter", AddrPair{a, b})
}

// Stats returns the current statistics. It works only for measurements from StartStream and StartDownload.
func (m *Measurement) Stats(ctx context.Context) (Stats, error) {
	return callMethod[Stats](ctx, m.client, "Stats", m.id)
}

// Stop stops the measurement and returns its final statistics.
func (m *Measurement) Stop(ctx context.Context) (Stats, error) {
	return callMethod[Stats](ctx, m.client, "Stop", m.id)
}
