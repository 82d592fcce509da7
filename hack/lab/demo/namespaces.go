package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"sync"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

// NamespaceEnvironment is an Environment backed by a lab in network namespaces.
type NamespaceEnvironment struct {
	lab         *lab.Lab
	internet    *lab.Guest
	program     string
	dir         string
	hypervisors []*node.Client
	servers     sync.WaitGroup
	services    []*lab.Service

	mu  sync.Mutex
	err error
}

// LabOptions returns the options of a lab that can run the demo.
func LabOptions() lab.Options {
	return lab.Options{Hypervisors: minHypervisors, PhysicalNetwork: "physnet1"}
}

// NewNamespaceEnvironment adds the internet host and an ovn-vpc server to l. For each hypervisor, it
// starts an agent and an in-process RPC server. program is the path of ovn-vpc, and dir is the
// repository root. The caller must call Close.
func NewNamespaceEnvironment(ctx context.Context, l *lab.Lab, program, dir string) (*NamespaceEnvironment, error) {
	internet, err := startInternet(ctx, l)
	if err != nil {
		return nil, err
	}
	e := &NamespaceEnvironment{lab: l, internet: internet, program: program, dir: dir}
	if err := e.startServices(); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	for _, h := range l.Hypervisors {
		clientConn, serverConn := net.Pipe()
		e.servers.Go(func() { e.recordError(node.NewPluggingServer(h).Serve(ctx, serverConn)) })
		e.hypervisors = append(e.hypervisors, node.NewClient(h.Name, clientConn))
	}
	return e, nil
}

// firstHypervisorHost is the last octet of hv1's address on the provider network, as in the container lab.
const firstHypervisorHost = 211

// startInternet starts the internet host with its web and DNS servers. The hypervisors get addresses
// on the provider network, because their agents forward DNS queries to that host.
func startInternet(ctx context.Context, l *lab.Lab) (*lab.Guest, error) {
	internet, err := l.PlugExternal(ctx, 0, lab.GuestSpec{
		Name:      "internet",
		MAC:       "02:00:00:00:00:01",
		Addresses: []netip.Prefix{netip.MustParsePrefix("203.0.113.1/24"), netip.MustParsePrefix(lab.InternetAddress + "/32")},
	})
	if err != nil {
		return nil, err
	}
	if _, err := internet.StartWebServer(); err != nil {
		return nil, err
	}
	if err := internet.StartInternetNameServer(); err != nil {
		return nil, err
	}
	for i, h := range l.Hypervisors {
		address := netip.AddrFrom4([4]byte{203, 0, 113, byte(firstHypervisorHost + i)})
		if err := h.AddProviderAddress(ctx, netip.PrefixFrom(address, 24)); err != nil {
			return nil, err
		}
	}
	return internet, nil
}

// startServices starts the server and the agents. The agents plug nothing, because the RPC servers
// create the guests.
func (e *NamespaceEnvironment) startServices() error {
	server, err := e.lab.StartServer(e.program)
	if err != nil {
		return err
	}
	e.services = append(e.services, server)
	for _, h := range e.lab.Hypervisors {
		agent, err := h.StartAgent(e.program, "--services=uplinks,dns,observe,wake", "--uplink-recovery-time=2s", "--api-allow-http")
		if err != nil {
			return err
		}
		e.services = append(e.services, agent)
	}
	return nil
}

func (e *NamespaceEnvironment) recordError(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.err = errors.Join(e.err, err)
}

// Close stops the servers and the agents. The lab and its guests keep running.
func (e *NamespaceEnvironment) Close() error {
	for _, hypervisor := range e.hypervisors {
		e.recordError(hypervisor.Close())
	}
	e.servers.Wait()
	for _, service := range e.services {
		e.recordError(service.Stop())
	}
	return e.err
}

// Hypervisors implements Environment.
func (e *NamespaceEnvironment) Hypervisors() []*node.Client { return e.hypervisors }

// RunCurl implements Environment.
func (e *NamespaceEnvironment) RunCurl(ctx context.Context, args ...string) (string, error) {
	return e.internet.Exec(ctx, "curl", args...)
}

// RunCLI implements Environment.
func (e *NamespaceEnvironment) RunCLI(ctx context.Context, stdin string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, e.program, args...)
	cmd.Dir, cmd.Stdin = e.dir, strings.NewReader(stdin)
	cmd.Env = append(os.Environ(), e.lab.Sandbox().Env()...)
	cmd.Env = append(cmd.Env, "OVN_VPC_SERVER=", "OVN_VPC_CONFIG="+os.DevNull) // ignore the user's settings
	var stdout []byte
	err := e.lab.Do(func() (err error) { // where the agents are reachable
		stdout, err = cmd.Output()
		return err
	})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("ovn-vpc %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(exit.Stderr))
	}
	return string(stdout), err
}
