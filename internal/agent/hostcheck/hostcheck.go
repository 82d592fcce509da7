// Package hostcheck checks the hypervisor on which it runs, and suggests a fix for each problem.
// It changes nothing, and does not use the northbound database.
//
// It implements "ovn-vpc doctor --host". Run first collects the facts in a host, and then lists all checks. A
// check records each problem in a check.Result, as a finding or as a mere warning. The first argument of
// AddFinding and AddWarning is the fix, and the others describe the problem.
package hostcheck

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/condition"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/dns"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/doctor/check"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// requestTimeout limits the reads of each daemon, so that one that hangs leaves time for the others.
const requestTimeout = 5 * time.Second

// Options configures Run.
type Options struct {
	// OVS is the remote of the Open vSwitch database.
	OVS string
	// Controller has the directories of ovn-controller.
	Controller vswitchdb.ControllerDirs
	// Southbound overrides ovn-remote, if it is not empty.
	Southbound string
	// TLS is used if the files of ovn-controller are unknown.
	TLS vswitchdb.TLSFiles
	// Owner and NetnsDir are the agent's options.
	Owner    string
	NetnsDir string
	// Now is the time at which certificates must be valid.
	Now time.Time
}

// host holds the facts that the checks examine.
type host struct {
	opts       Options
	vswitch    *vswitchdb.VSwitch
	chassis    string
	bridge     string // the integration bridge
	remotes    string // of the southbound database
	tls        vswitchdb.TLSFiles
	conditions []api.Condition

	isChassisCertain bool // ovn-controller's command line is visible

	controller    *controller // nil if controllerErr is set
	controllerErr error
	southbound    *southbound // nil if southboundErr is set
	southboundErr error
}

// Run runs all checks. Errors become findings.
func Run(ctx context.Context, opts Options) *api.DoctorReport {
	h := &host{opts: opts}
	vswitchErr := h.readVSwitch(ctx)
	if vswitchErr == nil {
		h.controller, h.controllerErr = queryController(ctx, opts.Controller.SocketPattern())
		if h.controller != nil {
			h.tls = cmp.Or(h.tls, h.controller.tls) // the SSL table overrides ovn-controller's options
		}
		h.tls = cmp.Or(h.tls, opts.TLS)
		h.southbound, h.southboundErr = h.readSouthbound(ctx)
	}

	// These checks need Open vSwitch. If it cannot be read, only the first of them reports that.
	run := func(name string, step func(*check.Result)) api.DoctorCheck {
		c := check.New(name)
		switch {
		case vswitchErr == nil:
			step(c)
		case isOnlyCentral(certificateDir):
			c.Skip("this central node is not a hypervisor")
		case name == "bridge":
			c.AddFinding("run the command as root on a hypervisor, start Open vSwitch, or correct --ovs",
				"cannot read the Open vSwitch database: %s", vswitchErr)
		default:
			c.Skip("the Open vSwitch database is not available")
		}
		return c.DoctorCheck
	}

	return &api.DoctorReport{Checks: []api.DoctorCheck{
		run("bridge", func(c *check.Result) { h.checkIntegrationBridge(ctx, c) }),
		run("datapath", h.checkDatapath),
		run("tls", h.checkTLS),
		run("chassis", h.checkChassis),
		run("monitor-all", h.checkMonitorAll),
		run("tunnel-mtu", h.checkTunnelMTU),
		run("uplinks", func(c *check.Result) { h.checkUplinks(ctx, c) }),
		run("routes", h.checkRoutes),
		run("agent", h.checkAgent),
		run("interfaces", h.checkInterfaces),
		h.checkFirewall(),
	}}
}

// certificateDir is where the playbook installs one certificate for each role of a host.
const certificateDir = "/etc/ovn-vpc"

// isOnlyCentral reports whether dir has the certificate of a central node, but not that of a hypervisor.
func isOnlyCentral(dir string) bool {
	_, centralErr := os.Stat(filepath.Join(dir, "central.pem"))
	_, hypervisorErr := os.Stat(filepath.Join(dir, "hypervisor.pem"))
	return centralErr == nil && errors.Is(hypervisorErr, fs.ErrNotExist)
}

func (h *host) readVSwitch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	client, err := nbdb.Dial(ctx, nbdb.Options{Remotes: h.opts.OVS, Database: nbdb.OpenVSwitch})
	if err != nil {
		return err
	}
	defer client.Close()

	db := vswitchdb.OpenVSwitch{Client: client}
	if h.vswitch, err = db.ReadVSwitch(ctx); err != nil {
		return err
	}

	chassis, isCertain := h.opts.Controller.FindChassisOverride()
	settings := vswitchdb.Host{Chassis: chassis, Southbound: h.opts.Southbound}.WithDefaults(h.vswitch.ExternalIDs)
	h.chassis = settings.Chassis
	h.isChassisCertain = isCertain
	h.bridge = settings.Bridge
	h.remotes = settings.Southbound

	if h.tls, err = db.ReadTLSFiles(ctx); err != nil {
		return err
	}
	h.conditions, err = condition.Datapath{DB: db, Remote: h.opts.OVS, Bridge: h.bridge}.Read(ctx)
	return err
}

// setting returns a setting of ovn-controller.
func (h *host) setting(key string) string {
	return vswitchdb.Setting(h.vswitch.ExternalIDs, h.chassis, key)
}

// listSetting returns the elements of a comma-separated setting.
func (h *host) listSetting(key string) []string {
	return strings.FieldsFunc(h.setting(key), func(r rune) bool { return r == ',' || r == ' ' })
}

// listGuests returns the interfaces of the integration bridge that name a logical port, except those of resolvers.
func (h *host) listGuests() []vswitchdb.Interface {
	var guests []vswitchdb.Interface
	for _, i := range h.vswitch.Bridges[h.bridge].Interfaces {
		if logicalPort(i) != "" && !dns.IsResolverPort(i) {
			guests = append(guests, i)
		}
	}
	return guests
}

func logicalPort(i vswitchdb.Interface) string { return i.ExternalIDs[vswitchdb.KeyIfaceID] }

// setCommand returns the command that changes a setting of ovn-controller.
func setCommand(key, value string) string {
	return "ovs-vsctl set Open_vSwitch . external_ids:" + key + "=" + value
}
