package vswitchdb

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// DefaultBridge is the integration bridge unless external_ids:ovn-bridge names another (ovn-controller(8)).
const DefaultBridge = "br-int"

// Host has the settings of ovn-controller that the agent's services follow.
type Host struct {
	Chassis string
	// Bridge is the integration bridge.
	Bridge string
	// Southbound has the remotes of the southbound database.
	Southbound string
}

// WithDefaults fills the empty fields from the external_ids of the Open_vSwitch table, as ovn-controller(8) reads them.
func (h Host) WithDefaults(settings map[string]string) Host {
	h.Chassis = cmp.Or(h.Chassis, settings["system-id"])
	h.Bridge = cmp.Or(h.Bridge, Setting(settings, h.Chassis, "ovn-bridge"), DefaultBridge)
	h.Southbound = cmp.Or(h.Southbound, Setting(settings, h.Chassis, "ovn-remote"))
	return h
}

// FindManagementSocket returns the path of a bridge's OpenFlow socket. That socket is in $OVS_RUNDIR, or else next to
// the socket of the Open vSwitch database. It returns false if the variable is not set and remote is not a Unix socket.
func FindManagementSocket(remote, bridge string) (string, bool) {
	if dir := os.Getenv("OVS_RUNDIR"); dir != "" {
		return filepath.Join(dir, bridge+".mgmt"), true
	}

	socket, isLocal := strings.CutPrefix(remote, "unix:")
	if !isLocal {
		return "", false
	}
	if !filepath.IsAbs(socket) {
		socket = filepath.Join(nbdb.DefaultOVSRunDir, socket)
	}
	return filepath.Join(filepath.Dir(socket), bridge+".mgmt"), true
}

// ProbeBridge returns an error if ovs-vswitchd does not listen on a bridge's OpenFlow socket. The database cannot show
// that, because it keeps the last state when ovs-vswitchd stops. It returns nil if FindManagementSocket finds no socket.
func ProbeBridge(ctx context.Context, remote, bridge string) error {
	socket, isKnown := FindManagementSocket(remote, bridge)
	if !isKnown {
		return nil
	}

	// ovs-vswitchd logs a warning for each connection that ends without an OpenFlow handshake. A datagram
	// socket opens none: the kernel answers EPROTOTYPE if a process still has the stream socket (unix(7)).
	conn, err := new(net.Dialer).DialContext(ctx, "unixgram", socket)
	if errors.Is(err, syscall.EPROTOTYPE) {
		return nil
	}
	if err != nil {
		return err
	}
	return conn.Close()
}
