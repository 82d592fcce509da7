package lab

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// Cluster is a sandbox with a clustered northbound database whose network can be partitioned. Each
// server runs in its own network namespace, and a bridge connects the namespaces. Clients connect
// through Unix sockets, which a partition does not affect.
//
// A cluster requires root. If the process that created it exits without calling Purge, Sweep
// removes its namespaces and daemons.
type Cluster struct {
	*sandbox.Sandbox
	network *raftNetwork
}

const (
	// raftPort is the TCP port for Raft traffic between the servers (ovsdb(7)).
	raftPort = 6643
	// raftInterface is the name of the interface in each server's namespace.
	raftInterface = "eth0"
)

// raftAddress returns the address of the server with index i, from a range reserved for
// documentation (RFC 5737).
func raftAddress(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)}), 24)
}

// raftNetwork connects the servers of a cluster.
type raftNetwork struct {
	hub   *namespace            // holds the bridge
	nodes map[string]*namespace // by server name, which is also the name of its bridge port
}

// ClusterUp creates the network namespaces and starts a sandbox in them. o.NBServers must be at
// least 2.
func ClusterUp(ctx context.Context, o sandbox.Options) (*Cluster, error) {
	network, err := newRaftNetwork(ctx, o.NBServers)
	if err != nil {
		return nil, fmt.Errorf("start cluster: %w", err)
	}
	s, err := sandbox.UpInNetwork(ctx, o, sandbox.Network{
		RunInNamespace: network.runInNamespace,
		RaftAddress:    func(i int) string { return fmt.Sprintf("tcp:%s:%d", raftAddress(i).Addr(), raftPort) },
	})
	if err != nil {
		return nil, errors.Join(err, network.delete(ctx))
	}
	return &Cluster{Sandbox: s, network: network}, nil
}

// newRaftNetwork creates a network for the given number of servers.
func newRaftNetwork(ctx context.Context, servers int) (*raftNetwork, error) {
	hub, id, err := newUniqueNamespace(ctx, "links")
	if err != nil {
		return nil, err
	}
	n := &raftNetwork{hub: hub, nodes: map[string]*namespace{}}
	if err := n.addServers(ctx, id, servers); err != nil {
		return nil, errors.Join(fmt.Errorf("connect cluster servers: %w", err), n.delete(ctx))
	}
	return n, nil
}

func (n *raftNetwork) addServers(ctx context.Context, id string, servers int) error {
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: underlayBridge, MTU: underlayMTU}}
	if err := errors.Join(n.hub.netlink.LinkAdd(bridge), n.hub.setLinkUp(underlayBridge)); err != nil {
		return err
	}
	for i := range servers {
		name := fmt.Sprintf("nb%d", i+1)
		node, err := newNamespace(ctx, id+"-"+name)
		if err != nil {
			return err
		}
		n.nodes[name] = node
		if err := n.hub.addVeth(ctx, name, node, raftInterface, nil, underlayMTU); err != nil {
			return err
		}
		link, err := n.hub.netlink.LinkByName(name)
		if err == nil {
			err = n.hub.netlink.LinkSetMaster(link, bridge)
		}
		if err = errors.Join(err, node.addAddress(raftInterface, raftAddress(i))); err != nil {
			return err
		}
	}
	return nil
}

// runInNamespace starts each northbound server in its namespace, and other daemons on the host.
func (n *raftNetwork) runInNamespace(daemon string, start func() error) error {
	if node := n.nodes[daemon]; node != nil {
		return node.runInside(start)
	}
	return start()
}

func (n *raftNetwork) delete(ctx context.Context) error {
	var errs []error
	for _, node := range n.nodes {
		errs = append(errs, node.delete(ctx))
	}
	return errors.Join(append(errs, n.hub.delete(ctx))...)
}

// Socket returns the OVSDB remote of one server.
func (c *Cluster) Socket(server string) string {
	return "unix:" + filepath.Join(c.Dir(), server+".sock")
}

// Leader returns the name of the Raft leader, or "" if there is none. A partitioned leader keeps
// its role for a while, so the server with the highest term wins.
func (c *Cluster) Leader(ctx context.Context) string {
	leader, highestTerm := "", -1
	for _, name := range c.NBServers() {
		control := filepath.Join(c.Dir(), name+".ctl")
		// A server that does not respond is not the leader.
		status, err := c.Binaries().Run(ctx, "ovs-appctl", "--timeout=1", "-t", control, "cluster/status", "OVN_Northbound")
		if err != nil || !strings.Contains(status, "\nRole: leader\n") {
			continue
		}
		_, rest, _ := strings.Cut(status, "\nTerm: ")
		number, _, _ := strings.Cut(rest, "\n")
		if term, err := strconv.Atoi(number); err == nil && term > highestTerm {
			leader, highestTerm = name, term
		}
	}
	return leader
}

// SetLink connects a server to the other servers, or disconnects it.
func (c *Cluster) SetLink(server string, up bool) error {
	if c.network.nodes[server] == nil {
		return fmt.Errorf("set link: server %q not found", server)
	}
	hub := c.network.hub.netlink
	setState := hub.LinkSetDown
	if up {
		setState = hub.LinkSetUp
	}
	link, err := hub.LinkByName(server)
	if err == nil {
		err = setState(link)
	}
	if err != nil {
		return fmt.Errorf("set link of %s: %w", server, err)
	}
	return nil
}

// Purge purges the sandbox and deletes the network namespaces.
func (c *Cluster) Purge(ctx context.Context) error {
	return errors.Join(c.Sandbox.Purge(ctx), c.network.delete(ctx))
}
