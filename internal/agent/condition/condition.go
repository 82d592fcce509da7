// Package condition reads the state of a hypervisor's datapath: whether it forwards packets, whether its tunnels work,
// whether it can track more connections, and whether it has meters. It only reports; package health draws the conclusions.
package condition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/openflow"
	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// requestTimeout limits the reads of the database, and each request to ovs-vswitchd.
const requestTimeout = 3 * time.Second

// fullPercent is the usage from which a connection tracking table is nearly full.
const fullPercent = 90

// stuckInFlowRestore is the message for an ovs-vswitchd that was started with other_config:flow-restore-wait. It
// then handles no new flows until that key is cleared.
const stuckInFlowRestore = "ovs-vswitchd is stuck in flow-restore-wait, " +
	"which OVN 24.03.8, 25.03.3, 25.09.3 and 26.03.1 cause when it restarts on a gateway chassis"

// noMeters is the message for a bridge that supports no meters.
const noMeters = "Open vSwitch offers no meters, " +
	"so bandwidth limits, the limits on floods and logs, and the guard against router advertisements do not work"

// Datapath is the Open vSwitch of this host.
type Datapath struct {
	DB vswitchdb.OpenVSwitch
	// Remote is the remote of DB. The sockets of ovs-vswitchd must be in the same directory.
	Remote string
	// Bridge is the integration bridge.
	Bridge string
}

// Read returns the present conditions: forwarding, conntrack, meters, and then the tunnels, sorted by chassis.
// The error is that of the database.
func (d Datapath) Read(ctx context.Context) ([]api.Condition, error) {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	datapathType, exists, err := d.DB.ReadDatapathType(limited, d.Bridge)
	if err != nil {
		return nil, err
	}
	if !exists {
		return []api.Condition{{Type: api.ConditionForwarding, State: model.PathDown, Message: "bridge " + d.Bridge + " does not exist"}}, nil
	}

	tunnels, err := d.DB.ReadTunnels(limited)
	if err != nil {
		return nil, err
	}

	datapathType = cmp.Or(datapathType, "system")
	forwarding := d.checkForwarding(ctx, datapathType)
	conditions := []api.Condition{forwarding}
	if forwarding.State != model.PathDown {
		conditions = append(conditions, d.checkConntrack(ctx, datapathType), d.checkMeters(ctx))
	}
	return append(conditions, describeTunnels(tunnels, forwarding)...), nil
}

// checkForwarding asks ovs-vswitchd whether it handles new flows. The key flow-restore-wait does not show that:
// ovs-vswitchd obeys it only at its start, and some versions of OVN keep it set on a working gateway chassis.
func (d Datapath) checkForwarding(ctx context.Context, datapathType string) api.Condition {
	describe := func(state model.PathState, message string) api.Condition {
		return api.Condition{Type: api.ConditionForwarding, State: state, Message: message}
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := vswitchdb.ProbeBridge(ctx, d.Remote, d.Bridge); err != nil {
		return describe(model.PathDown, fmt.Sprintf("ovs-vswitchd does not run bridge %s: %s", d.Bridge, err))
	}

	upcalls, err := d.callVSwitchd(ctx, "upcall/show")
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() {
		return describe(model.PathDown, fmt.Sprintf("ovs-vswitchd hangs: it has not answered within %s", requestTimeout))
	}
	if err != nil {
		return describe(model.PathUnknown, "cannot ask ovs-vswitchd: "+err.Error())
	}

	if !hasRevalidators(upcalls, datapathType) {
		return describe(model.PathDown, stuckInFlowRestore)
	}
	return describe(model.PathUp, "")
}

// hasRevalidators reports whether the output of upcall/show lists a thread of a datapath. ovs-vswitchd
// starts the threads that handle new flows when flow-restore-wait ends. For example:
//
//	system@ovs-system:
//	  flows         : (current 12) (avg 11) (max 40) (limit 200000)
//
//	  4: (keys 12)
func hasRevalidators(upcalls, datapathType string) bool {
	isInDatapath := false
	for line := range strings.Lines(upcalls) {
		if strings.Contains(line, "@") {
			isInDatapath = strings.HasPrefix(line, datapathType+"@")
		} else if isInDatapath && strings.Contains(line, "(keys ") {
			return true
		}
	}
	return false
}

func (d Datapath) checkConntrack(ctx context.Context, datapathType string) api.Condition {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	used, limit, err := d.readConntrackUsage(ctx, datapathType)
	switch {
	case err != nil:
		return api.Condition{Type: api.ConditionConntrack, State: model.PathUnknown, Message: "cannot count the connections: " + err.Error()}
	case limit > 0 && 100*used >= fullPercent*limit: // 0 is no limit
		usage := fmt.Sprintf("%d of %d entries are in use", used, limit)
		return api.Condition{Type: api.ConditionConntrack, State: model.PathDown, Message: usage}
	}
	return api.Condition{Type: api.ConditionConntrack, State: model.PathUp}
}

// readConntrackUsage returns the entries of the table. The kernel datapath shares its table with the host's firewall.
func (d Datapath) readConntrackUsage(ctx context.Context, datapathType string) (used, limit int, err error) {
	var usedText, limitText string
	if datapathType == "system" {
		if usedText, err = readNetfilterSetting("nf_conntrack_count"); err == nil {
			limitText, err = readNetfilterSetting("nf_conntrack_max")
		}
	} else {
		datapath := datapathType + "@ovs-" + datapathType
		if usedText, err = d.callVSwitchd(ctx, "dpctl/ct-get-nconns", datapath); err == nil {
			limitText, err = d.callVSwitchd(ctx, "dpctl/ct-get-maxconns", datapath)
		}
	}
	if err != nil {
		return 0, 0, err
	}

	if used, err = strconv.Atoi(usedText); err != nil {
		return 0, 0, err
	}
	limit, err = strconv.Atoi(limitText)
	return used, limit, err
}

func readNetfilterSetting(name string) (string, error) {
	data, err := os.ReadFile("/proc/sys/net/netfilter/" + name)
	return strings.TrimSpace(string(data)), err
}

// checkMeters asks the bridge whether it supports meters, as ovn-controller does. If the bridge supports none,
// ovn-controller leaves every meter out of its flows, and all packets pass without a limit.
//
// That happens if a crash of ovs-vswitchd leaves more than 1,017 meters in the kernel. Before 3.5.3, the next
// ovs-vswitchd then fails to create its two test meters, and concludes that the kernel's meters are broken.
func (d Datapath) checkMeters(ctx context.Context) api.Condition {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	maxMeters, err := d.readMaxMeters(ctx)
	switch {
	case err != nil:
		return api.Condition{Type: api.ConditionMeters, State: model.PathUnknown, Message: "cannot ask ovs-vswitchd for meters: " + err.Error()}
	case maxMeters == 0:
		return api.Condition{Type: api.ConditionMeters, State: model.PathDown, Message: noMeters}
	}
	return api.Condition{Type: api.ConditionMeters, State: model.PathUp}
}

func (d Datapath) readMaxMeters(ctx context.Context) (uint32, error) {
	socket, err := d.findManagementSocket()
	if err != nil {
		return 0, err
	}
	return openflow.ReadMaxMeters(ctx, socket)
}

func (d Datapath) findManagementSocket() (string, error) {
	socket, isLocal := vswitchdb.FindManagementSocket(d.Remote, d.Bridge)
	if !isLocal {
		return "", fmt.Errorf("its control socket is unknown, because %s is not a Unix socket", d.Remote)
	}
	return socket, nil
}

func (d Datapath) callVSwitchd(ctx context.Context, command string, args ...string) (string, error) {
	socket, err := d.findManagementSocket()
	if err != nil {
		return "", err
	}

	// The usual name is ovs-vswitchd.PID.ctl.
	reply, err := vswitchdb.CallDaemon(ctx, filepath.Join(filepath.Dir(socket), "*vswitchd*.ctl"), command, args...)
	return reply.Text, err
}

// describeTunnels returns one condition for each chassis. Like OVN, it counts a chassis with several tunnels as reachable if one is up.
func describeTunnels(tunnels []vswitchdb.Tunnel, forwarding api.Condition) (conditions []api.Condition) {
	byChassis := map[string]api.Condition{}
	for _, tunnel := range tunnels {
		c := api.Condition{Type: api.ConditionTunnel, Subject: tunnel.Chassis, State: model.PathUp}
		if forwarding.State != model.PathUp {
			c.State = model.PathUnknown
			c.Message = "the BFD state says nothing about the tunnel unless ovs-vswitchd works"
		} else if !tunnel.IsUp {
			c.State = model.PathDown
			c.Message = "BFD gets no answer from " + tunnel.RemoteIP
		}

		if byChassis[tunnel.Chassis].State != model.PathUp {
			byChassis[tunnel.Chassis] = c
		}
	}

	for _, chassis := range slices.Sorted(maps.Keys(byChassis)) {
		conditions = append(conditions, byChassis[chassis])
	}
	return conditions
}
