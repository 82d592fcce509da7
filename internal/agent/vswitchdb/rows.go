// Package vswitchdb accesses the database of a hypervisor's Open vSwitch (ovs-vswitchd.conf.db(5))
// through an nbdb.Client, and the control sockets of the daemons on that host.
//
// Start with OpenVSwitch in vswitch.go. The "settings" are the external_ids of the table Open_vSwitch, which
// configure ovn-controller.
package vswitchdb

// The models in this file have only the columns that the package reads.

const (
	vswitchTable   = "Open_vSwitch"
	bridgeTable    = "Bridge"
	portTable      = "Port"
	interfaceTable = "Interface"
)

// baseRow implements the common part of nbdb.Row.
type baseRow struct {
	UUID string `ovsdb:"_uuid"`
}

func (r *baseRow) ID() string           { return r.UUID }
func (*baseRow) IDs() map[string]string { return nil }

type vswitchRow struct {
	baseRow
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*vswitchRow) Table() string { return vswitchTable }

type sslRow struct {
	baseRow
	PrivateKey  string `ovsdb:"private_key"`
	Certificate string `ovsdb:"certificate"`
	CACert      string `ovsdb:"ca_cert"`
}

func (*sslRow) Table() string { return "SSL" }

type bridgeRow struct {
	baseRow
	Name        string            `ovsdb:"name"`
	Datapath    string            `ovsdb:"datapath_type"`
	Ports       []string          `ovsdb:"ports"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*bridgeRow) Table() string { return bridgeTable }

type portRow struct {
	baseRow
	Interfaces []string `ovsdb:"interfaces"`
}

func (*portRow) Table() string { return portTable }

type interfaceRow struct {
	baseRow
	Name        string            `ovsdb:"name"`
	Type        string            `ovsdb:"type"`
	OFPort      *int              `ovsdb:"ofport"`
	Error       *string           `ovsdb:"error"`
	MTURequest  *int              `ovsdb:"mtu_request"`
	LinkState   *string           `ovsdb:"link_state"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*interfaceRow) Table() string { return interfaceTable }

type tunnelRow struct {
	baseRow
	Name      string            `ovsdb:"name"`
	Options   map[string]string `ovsdb:"options"`
	BFDStatus map[string]string `ovsdb:"bfd_status"`
}

func (*tunnelRow) Table() string { return interfaceTable }

type labeledPortRow struct {
	baseRow
	Name        string            `ovsdb:"name"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*labeledPortRow) Table() string { return portTable }

func valueOrZero[T any](optional *T) (value T) {
	if optional != nil {
		value = *optional
	}
	return value
}
