package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/sandbox"
)

// Hypervisor is one chassis: Open vSwitch and ovn-controller in a network
// namespace.
type Hypervisor struct {
	// Name is the chassis name, as used in options:requested-chassis.
	Name string

	lab      *Lab
	number   int    // as in the name
	dir      string // run directory
	db       string // remote of the Open vSwitch database
	vswitchd string // ovs-appctl target for ovs-vswitchd
	port     string // underlay interface
	underlay netip.Prefix
	ns       *namespace

	controllerBin *sandbox.Binaries // locates ovn-controller; nil means that of the lab
}

// underlayPort is the hypervisor's interface to the underlay.
const underlayPort = "phy0"

// schemaOVS is the schema of Open vSwitch's own database.
const schemaOVS = "/usr/share/openvswitch/vswitch.ovsschema"

func (l *Lab) newHypervisor(number int) *Hypervisor {
	name := "hv" + strconv.Itoa(number)
	dir := filepath.Join(l.dir, name)
	return &Hypervisor{
		Name: name, lab: l, dir: dir, db: "unix:" + filepath.Join(dir, "ovsdb.sock"), vswitchd: filepath.Join(dir, "vswitchd.ctl"),
		number: number, port: underlayPort, underlay: underlayAddr(number),
	}
}

// listDaemons returns the hypervisor's daemons in start order.
func (h *Hypervisor) listDaemons() []sandbox.Daemon {
	db, remote := filepath.Join(h.dir, "ovsdb.db"), h.db
	vswitchdArgs := []string{remote}
	if !h.lab.options.KernelDatapath {
		vswitchdArgs = []string{"--disable-system", remote}
	}
	return []sandbox.Daemon{
		{
			Name: "ovsdb", Program: "ovsdb-server", Args: []string{"--remote=p" + remote, db}, Dir: h.dir, Binaries: h.lab.bin,
			Prepare: func(ctx context.Context) error {
				if _, err := os.Lstat(db); err == nil {
					return nil
				}
				_, err := h.lab.bin.Run(ctx, "ovsdb-tool", "create", db, h.lab.bin.Root+schemaOVS)
				return err
			},
		},
		{Name: "vswitchd", Program: "ovs-vswitchd", Args: vswitchdArgs, Dir: h.dir, Binaries: h.lab.bin},
		{Name: "controller", Program: "ovn-controller", Args: []string{remote}, NoUnixctl: true, Dir: h.dir,
			Binaries: cmp.Or(h.controllerBin, h.lab.bin), Preload: h.lab.options.Preload},
	}
}

func (h *Hypervisor) setUp(ctx context.Context) error {
	if err := h.connectToUnderlay(ctx); err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}
	if err := h.Start(ctx, "ovsdb"); err != nil {
		return err
	}
	externalID := func(key, value string) string { return "external_ids:" + key + "=" + strconv.Quote(value) }
	if _, err := h.Vsctl(ctx, "--no-wait", "init", "--", "set", "Open_vSwitch", ".",
		externalID("system-id", h.Name), externalID("hostname", h.Name),
		externalID("ovn-remote", fmt.Sprintf("tcp:%s:%d", underlayAddr(0).Addr(), sbPort)),
		externalID("ovn-encap-type", h.lab.options.Encap), externalID("ovn-encap-ip", h.underlay.Addr().String()),
		externalID("ovn-monitor-all", "true"), externalID("ovn-bridge-datapath-type", h.lab.datapathType())); err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}
	if err := h.avoidEndlessRecompute(ctx); err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}

	if err := h.Start(ctx, "vswitchd"); err != nil {
		return err
	}
	if err := h.configureUnderlay(ctx); err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}
	if err := h.addIntegrationBridge(ctx); err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}

	if err := h.Start(ctx, "controller"); err != nil {
		return err
	}
	if _, err := h.lab.sandbox.SBCtl(ctx, "wait-until", "Chassis", h.Name); err != nil {
		return fmt.Errorf("start %s: wait for the chassis to register: %w", h.Name, err)
	}
	return nil
}

// addIntegrationBridge creates br-int with the settings that ovn-controller would choose.
//
// If ovn-controller created it, its pinctrl thread would try to connect before the bridge exists,
// and again only a second later. That thread answers DHCP and resolves next hops, so a test's first packets would be lost.
func (h *Hypervisor) addIntegrationBridge(ctx context.Context) error {
	// Without a fixed address, the first port would change the datapath ID, which disconnects ovn-controller.
	mac := fmt.Sprintf("02:b1:00:00:00:%02x", h.number)

	_, err := h.Vsctl(ctx, "add-br", "br-int", "--", "set", "Bridge", "br-int",
		"datapath_type="+h.lab.datapathType(), "fail_mode=secure", "other_config:disable-in-band=true", "other_config:hwaddr="+mac)
	return err
}

// avoidEndlessRecompute turns off the logical flow cache of ovn-controller 25.03.0, as the playbook does.
// With the cache, a gateway chassis can repeat these steps for ever:
//
//  1. A recompute gives new conjunction IDs to the cached flows that several switches share.
//  2. Thousands of changed flows wait to be sent to ovs-vswitchd.
//  3. Meanwhile, a stale entry in the list of postponed port claims makes the engine node "route" recompute.
//     That is not allowed while flows are waiting, so ovn-controller schedules a full recompute.
//
// OVN's commit 0a9906c82, in 25.03.1, removes step 3 for routers without dynamic routing. Older releases lack that node.
func (h *Hypervisor) avoidEndlessRecompute(ctx context.Context) error {
	version, err := h.lab.bin.Run(ctx, "ovn-controller", "--version")
	if err != nil {
		return err
	}
	if !strings.Contains(version, "ovn-controller 25.03.0") {
		return nil
	}

	_, err = h.Vsctl(ctx, "--no-wait", "set", "Open_vSwitch", ".", "external_ids:ovn-enable-lflow-cache=false")
	return err
}

// configureUnderlay assigns the tunnel address. The userspace datapath sends
// tunnel packets only through one of its own bridges.
func (h *Hypervisor) configureUnderlay(ctx context.Context) error {
	if h.lab.options.KernelDatapath {
		return h.ns.addAddress(h.port, h.underlay)
	}
	if _, err := h.Vsctl(ctx, "add-br", "br-phy", "--", "set", "Bridge", "br-phy", "datapath_type=netdev",
		"--", "add-port", "br-phy", h.port); err != nil {
		return err
	}
	return errors.Join(h.ns.disableChecksumOffload(ctx, "br-phy"), h.ns.addAddress("br-phy", h.underlay), h.ns.setLinkUp("br-phy"))
}

// connectToUnderlay creates the hypervisor's directory and namespace, and connects the namespace to
// the underlay bridge.
func (h *Hypervisor) connectToUnderlay(ctx context.Context) (err error) {
	if err := os.Mkdir(h.dir, 0o700); err != nil {
		return fmt.Errorf("create run directory: %w", err)
	}
	if h.ns, err = newNamespace(ctx, h.lab.id+"-"+h.Name); err != nil {
		return err
	}
	central := h.lab.central
	if err := h.ns.addVeth(ctx, h.port, central, h.Name, nil, underlayMTU); err != nil {
		return err
	}
	port, err := central.netlink.LinkByName(h.Name)
	if err == nil {
		err = central.netlink.LinkSetMaster(port, h.lab.bridge)
	}
	if err != nil {
		return fmt.Errorf("add %s to underlay bridge: %w", h.Name, err)
	}
	return nil
}

// Start starts the named daemons unless they are running. The valid names, in start order, are
// "ovsdb", "vswitchd" and "controller".
func (h *Hypervisor) Start(ctx context.Context, names ...string) error {
	for _, d := range h.listDaemons() {
		if !slices.Contains(names, d.Name) {
			continue
		}
		err := h.ns.runInside(func() error {
			if running, err := d.Running(); err != nil || running {
				return err
			}
			return d.Start(ctx)
		})
		if err != nil {
			return fmt.Errorf("start %s on %s: %w", d.Name, h.Name, err)
		}
	}
	return nil
}

// Kill simulates a crash by sending SIGKILL to the named daemons (see Start). State that they
// installed elsewhere, such as flows, remains.
func (h *Hypervisor) Kill(ctx context.Context, names ...string) error {
	var errs []error
	for _, d := range slices.Backward(h.listDaemons()) {
		if slices.Contains(names, d.Name) {
			errs = append(errs, d.Kill(ctx))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("kill daemons on %s: %w", h.Name, err)
	}
	return nil
}

// ReplaceController restarts ovn-controller from another OVN installation; see sandbox.Binaries. The Chassis row
// remains, as in an upgrade with "ovn-ctl restart_controller".
func (h *Hypervisor) ReplaceController(ctx context.Context, root string) error {
	bin, err := sandbox.FindBinaries(root, "ovn-controller")
	if err != nil {
		return err
	}
	if err := h.Kill(ctx, "controller"); err != nil {
		return err
	}

	h.controllerBin = bin
	return h.Start(ctx, "controller")
}

// tearDown kills the hypervisor's processes and deletes its namespace.
func (h *Hypervisor) tearDown(ctx context.Context) error {
	switch {
	case h.ns == nil:
		return nil
	case h.lab.id == "": // from OpenLocal, so the lab does not own the namespace
		return h.ns.release()
	}
	return h.ns.delete(ctx)
}

// DB returns the remote of the hypervisor's Open vSwitch database.
func (h *Hypervisor) DB() string { return h.db }

// TunnelAddress returns the hypervisor's address on the underlay.
func (h *Hypervisor) TunnelAddress() netip.Addr { return h.underlay.Addr() }

// Do calls f in the hypervisor's network namespace. Processes that f starts are killed by Lab.Down.
func (h *Hypervisor) Do(f func() error) error { return h.ns.runInside(f) }

// Run runs an OVN or Open vSwitch program on the hypervisor and returns its standard output.
func (h *Hypervisor) Run(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, operationTimeout)
	defer cancel()
	cmd := h.lab.bin.Command(ctx, program, args...)
	cmd.Env = append(os.Environ(), "OVS_RUNDIR="+h.dir, "OVN_RUNDIR="+h.dir)
	var out string
	err := h.ns.runInside(func() (err error) {
		out, err = sandbox.RunCommand(cmd, program, args)
		return err
	})
	if err != nil {
		return out, fmt.Errorf("on %s: %w", h.Name, err)
	}
	return out, nil
}

// Vsctl runs ovs-vsctl(8) on the hypervisor's database.
func (h *Hypervisor) Vsctl(ctx context.Context, args ...string) (string, error) {
	return h.Run(ctx, "ovs-vsctl", append([]string{"--db=" + h.db}, args...)...)
}

// Appctl runs ovs-appctl(8) on the hypervisor's ovs-vswitchd.
func (h *Hypervisor) Appctl(ctx context.Context, args ...string) (string, error) {
	return h.Run(ctx, "ovs-appctl", append([]string{"--target=" + h.vswitchd}, args...)...)
}

// CountFlows returns the number of OpenFlow flows on the integration bridge.
func (h *Hypervisor) CountFlows(ctx context.Context) (int, error) {
	out, err := h.Run(ctx, "ovs-ofctl", "--protocols=OpenFlow15", "dump-aggregate", "br-int")
	if err != nil {
		return 0, err
	}
	match := regexp.MustCompile(`flow_count=(\d+)`).FindStringSubmatch(out)
	if match == nil {
		return 0, fmt.Errorf("on %s: flow_count not found in ovs-ofctl output: %q", h.Name, out)
	}
	return strconv.Atoi(match[1])
}
