package vswitchdb

import (
	"context"
	"fmt"

	"github.com/google/uuid"

	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb/txn"
)

// OpenVSwitch reads and changes a hypervisor's Open vSwitch. The client's
// database must be nbdb.OpenVSwitch.
type OpenVSwitch struct{ *nbdb.Client }

// VSwitch is a snapshot of the configuration of Open vSwitch.
type VSwitch struct {
	ExternalIDs map[string]string // global settings, such as system-id and ovn-remote
	Bridges     map[string]Bridge // by name
}

// Bridge is a bridge with its interfaces.
type Bridge struct {
	Datapath    string // "" or "system" for the kernel datapath, "netdev" for userspace
	ExternalIDs map[string]string
	Interfaces  []Interface
}

// The keys in the external_ids of an interface that describe a guest (ovs-vswitchd.conf.db(5)).
const (
	KeyIfaceID     = "iface-id" // the logical port, which ovn-controller binds to the interface
	KeyAttachedMAC = "attached-mac"
)

// KeyZonePrefix and the name of a logical port form the key in the external_ids of the integration bridge under which
// ovn-controller publishes the port's connection tracking zone.
const KeyZonePrefix = "ct-zone-"

// Interface is an interface of a bridge.
type Interface struct {
	UUID        string
	Port        string // the UUID of its port
	Name        string
	Type        string // "" for a kernel device, or "internal"
	ExternalIDs map[string]string

	OFPort       int    // 0 until ovs-vswitchd opens the interface; negative if that failed
	Error        string // the reason for the failure
	RequestedMTU int    // in bytes, or 0
	LinkUp       bool   // whether the interface is open and has carrier
}

// IsNIC reports whether an interface of a mapped bridge is a NIC. Patch and internal ports are up regardless of the uplink.
func (i Interface) IsNIC() bool { return i.Type != "patch" && i.Type != "internal" }

// ReadVSwitch returns a consistent snapshot.
func (o OpenVSwitch) ReadVSwitch(ctx context.Context) (*VSwitch, error) {
	state, err := nbdb.Read(ctx, o, nbdb.Query{Model: &vswitchRow{}}, nbdb.Query{Model: &bridgeRow{}},
		nbdb.Query{Model: &portRow{}}, nbdb.Query{Model: &interfaceRow{}})
	if err != nil {
		return nil, err
	}
	root, err := findRoot(state)
	if err != nil {
		return nil, err
	}

	v := &VSwitch{ExternalIDs: root.ExternalIDs, Bridges: map[string]Bridge{}}
	for _, b := range nbdb.All[*bridgeRow](state) {
		v.Bridges[b.Name] = buildBridge(b, state)
	}
	return v, nil
}

func findRoot(state *nbdb.State) (*vswitchRow, error) {
	roots := nbdb.All[*vswitchRow](state)
	if len(roots) != 1 {
		return nil, fmt.Errorf("table Open_vSwitch has %d rows instead of one: Open vSwitch is not initialized", len(roots))
	}
	return roots[0], nil
}

// buildBridge omits the ports and interfaces that state lacks.
func buildBridge(b *bridgeRow, state *nbdb.State) Bridge {
	bridge := Bridge{Datapath: b.Datapath, ExternalIDs: b.ExternalIDs}
	for _, port := range b.Ports {
		for _, id := range valueOrZero(nbdb.Lookup[*portRow](state, port)).Interfaces {
			if row := nbdb.Lookup[*interfaceRow](state, id); row != nil {
				bridge.Interfaces = append(bridge.Interfaces, buildInterface(row, port))
			}
		}
	}
	return bridge
}

func buildInterface(row *interfaceRow, port string) Interface {
	return Interface{
		UUID: row.UUID, Port: port, Name: row.Name, Type: row.Type, ExternalIDs: row.ExternalIDs,
		OFPort: valueOrZero(row.OFPort), Error: valueOrZero(row.Error),
		RequestedMTU: valueOrZero(row.MTURequest), LinkUp: valueOrZero(row.LinkState) == "up",
	}
}

// ReadInterface returns the interface that has the same name as its port, or nil if it does not exist.
func (o OpenVSwitch) ReadInterface(ctx context.Context, name string) (*Interface, error) {
	byName := map[string]any{"name": name}
	rows, err := o.Select(ctx, nbdb.Query{Model: &interfaceRow{}, Where: byName}, nbdb.Query{Model: &portRow{}, Where: byName})
	if err != nil || len(rows[0]) == 0 || len(rows[1]) == 0 {
		return nil, err
	}
	return new(buildInterface(rows[0][0].(*interfaceRow), rows[1][0].ID())), nil
}

// ReadBridge returns a bridge, or nil if it does not exist. Unlike ReadVSwitch, it reads nothing of
// other bridges. It may omit a port that is removed during the call.
func (o OpenVSwitch) ReadBridge(ctx context.Context, name string) (*Bridge, error) {
	bridges, err := o.Select(ctx, nbdb.Query{Model: &bridgeRow{}, Where: map[string]any{"name": name}})
	if err != nil || len(bridges[0]) == 0 {
		return nil, err
	}
	row := bridges[0][0].(*bridgeRow)

	var queries []nbdb.Query
	for _, id := range row.Ports {
		queries = append(queries, nbdb.Query{Model: &portRow{}, UUID: id})
	}
	ports, err := nbdb.Read(ctx, o, queries...)
	if err != nil {
		return nil, err
	}

	// Read the ports again together with their interfaces, so that one state has both.
	for _, port := range nbdb.All[*portRow](ports) {
		for _, id := range port.Interfaces {
			queries = append(queries, nbdb.Query{Model: &interfaceRow{}, UUID: id})
		}
	}
	state, err := nbdb.Read(ctx, o, queries...)
	if err != nil {
		return nil, err
	}
	return new(buildBridge(row, state)), nil
}

// ReadSettings returns the global settings, which are also in VSwitch.ExternalIDs.
func (o OpenVSwitch) ReadSettings(ctx context.Context) (map[string]string, error) {
	root, err := o.readRoot(ctx)
	if err != nil {
		return nil, err
	}
	return root.ExternalIDs, nil
}

// ReadUUID returns the UUID of the Open_vSwitch row. It differs between hosts, and survives a reboot.
func (o OpenVSwitch) ReadUUID(ctx context.Context) (string, error) {
	root, err := o.readRoot(ctx)
	if err != nil {
		return "", err
	}
	return root.UUID, nil
}

// SettingKey returns the key under which ovn-controller finds a global setting. A key with the chassis
// name as a suffix overrides the plain key (ovn-controller(8)).
func SettingKey(settings map[string]string, chassis, key string) string {
	if _, ok := settings[key+"-"+chassis]; ok {
		return key + "-" + chassis
	}
	return key
}

// Setting returns the value of the key that SettingKey returns.
func Setting(settings map[string]string, chassis, key string) string {
	return settings[SettingKey(settings, chassis, key)]
}

// TLSFiles holds the paths of PEM files.
type TLSFiles struct {
	PrivateKey, Certificate, CACert string
}

// ReadTLSFiles returns the files of "ovs-vsctl set-ssl", or the zero value if none are set.
func (o OpenVSwitch) ReadTLSFiles(ctx context.Context) (TLSFiles, error) {
	rows, err := o.Select(ctx, nbdb.Query{Model: &sslRow{}})
	if err != nil || len(rows[0]) == 0 {
		return TLSFiles{}, err
	}
	row := rows[0][0].(*sslRow)
	return TLSFiles{PrivateKey: row.PrivateKey, Certificate: row.Certificate, CACert: row.CACert}, nil
}

// ReplaceSetting changes a global setting. An empty value stands for a missing key. It returns an
// nbdb.ConflictError unless the setting has the old value.
func (o OpenVSwitch) ReplaceSetting(ctx context.Context, key, old, value string) error {
	root, err := o.readRoot(ctx)
	if err != nil {
		return err
	}

	precondition := txn.Precondition{Table: vswitchTable, Row: root.UUID, Name: "external_ids:" + key}
	if old == "" {
		precondition.Defaults = map[string]string{key: old}
	} else {
		precondition.Includes = map[string]string{key: old}
	}

	return o.commit(ctx, txn.Transaction{
		Preconditions: []txn.Precondition{precondition},
		Entries:       buildEntries(vswitchTable, root.UUID, map[string]string{key: value}),
	})
}

func (o OpenVSwitch) readRoot(ctx context.Context) (*vswitchRow, error) {
	state, err := nbdb.Read(ctx, o, nbdb.Query{Model: &vswitchRow{}})
	if err != nil {
		return nil, err
	}
	return findRoot(state)
}

// ReadOFPort returns the OpenFlow port number of an interface, or 0 if it does not exist or has none yet.
func (o OpenVSwitch) ReadOFPort(ctx context.Context, id string) (int, error) {
	state, err := nbdb.Read(ctx, o, nbdb.Query{Model: &interfaceRow{}, UUID: id})
	if err != nil {
		return 0, err
	}
	return valueOrZero(valueOrZero(nbdb.Lookup[*interfaceRow](state, id)).OFPort), nil
}

// NewInterface describes an interface to add to a bridge.
type NewInterface struct {
	Name        string
	Type        string
	MAC         string // for type internal; "" lets Open vSwitch choose
	MTU         int    // for type internal, in bytes; 0 lets Open vSwitch choose
	VLAN        *int   // the VLAN of an access port, 0 for untagged frames; nil for a trunk
	ExternalIDs map[string]string
}

// AddInterface adds an interface in a new port. It returns an nbdb.ConstraintError
// if the name is in use, and an nbdb.ConflictError if the bridge does not exist.
func (o OpenVSwitch) AddInterface(ctx context.Context, bridge string, i NewInterface) error {
	bridges, err := o.readBridgeUUIDs(ctx)
	if err != nil {
		return err
	}
	if bridges[bridge] == "" {
		return &nbdb.ConflictError{What: "bridge " + bridge + " does not exist"}
	}

	name := txn.ColumnChange{Column: "name", New: i.Name}
	columns := []txn.ColumnChange{name, {Column: "type", New: i.Type}, {Column: "external_ids", New: i.ExternalIDs}}
	if i.MAC != "" {
		columns = append(columns, txn.ColumnChange{Column: "mac", New: i.MAC})
	}
	if i.MTU > 0 {
		columns = append(columns, txn.ColumnChange{Column: "mtu_request", New: i.MTU})
	}

	id := uuid.NewString()
	port := uuid.NewString()
	portColumns := []txn.ColumnChange{name, {Column: "interfaces", New: []string{id}}}
	if i.VLAN != nil {
		portColumns = append(portColumns, txn.ColumnChange{Column: "tag", New: *i.VLAN})
	}

	return o.commit(ctx, txn.Transaction{
		Preconditions: []txn.Precondition{{Table: bridgeTable, Row: bridges[bridge], Name: bridge}},
		Rows: []txn.RowChange{
			{Op: txn.Insert, Table: interfaceTable, UUID: id, Name: i.Name, Columns: columns},
			{Op: txn.Insert, Table: portTable, UUID: port, Name: i.Name, Columns: portColumns},
		},
		Edges: []txn.EdgeChange{{Table: bridgeTable, From: bridges[bridge], Column: "ports", Add: []string{port}}},
	})
}

// SetInterface sets keys in an interface's external_ids; an empty value removes
// the key. It returns an nbdb.ConflictError unless the interface has the expected pairs.
func (o OpenVSwitch) SetInterface(ctx context.Context, id string, expected, set map[string]string) error {
	return o.commit(ctx, txn.Transaction{
		Preconditions: []txn.Precondition{{Table: interfaceTable, Row: id, Includes: expected}},
		Entries:       buildEntries(interfaceTable, id, set),
	})
}

// SetInterfaceMTU requests an MTU, in bytes. It returns an nbdb.ConflictError if the interface no longer
// exists, or if its RequestedMTU has changed.
func (o OpenVSwitch) SetInterfaceMTU(ctx context.Context, i Interface, mtu int) error {
	columns := []txn.ColumnChange{{Column: "mtu_request", New: mtu}}
	if i.RequestedMTU > 0 {
		columns[0].Old = i.RequestedMTU
	}
	return o.commit(ctx, txn.Transaction{Rows: []txn.RowChange{{Op: txn.Update, Table: interfaceTable, UUID: i.UUID, Columns: columns}}})
}

// ReplaceInterfaceType changes the type of an interface. It returns an nbdb.ConflictError unless the
// interface exists and has the old type.
func (o OpenVSwitch) ReplaceInterfaceType(ctx context.Context, id, old, value string) error {
	columns := []txn.ColumnChange{{Column: "type", Old: old, New: value}}
	return o.commit(ctx, txn.Transaction{Rows: []txn.RowChange{{Op: txn.Update, Table: interfaceTable, UUID: id, Columns: columns}}})
}

// SetBridge sets keys in a bridge's external_ids; an empty value removes the key.
// It does nothing if the bridge does not exist.
func (o OpenVSwitch) SetBridge(ctx context.Context, bridge string, set map[string]string) error {
	bridges, err := o.readBridgeUUIDs(ctx)
	if err != nil {
		return err
	}
	return o.commit(ctx, txn.Transaction{Entries: buildEntries(bridgeTable, bridges[bridge], set)})
}

// RemoveInterface removes an interface's port from whichever bridge has it, and
// does SetBridge in the same transaction. It returns an nbdb.ConflictError unless
// the interface's external_ids have the expected pairs.
func (o OpenVSwitch) RemoveInterface(ctx context.Context, i Interface, expected map[string]string, bridge string,
	set map[string]string) error {
	bridges, err := o.readBridgeUUIDs(ctx)
	if err != nil {
		return err
	}

	t := txn.Transaction{
		Preconditions: []txn.Precondition{{Table: interfaceTable, Row: i.UUID, Name: i.Name, Includes: expected}},
		Entries:       buildEntries(bridgeTable, bridges[bridge], set),
	}
	for _, id := range bridges {
		t.Edges = append(t.Edges, txn.EdgeChange{Table: bridgeTable, From: id, Column: "ports", Remove: []string{i.Port}})
	}
	return o.commit(ctx, t)
}

func (o OpenVSwitch) readBridgeUUIDs(ctx context.Context) (map[string]string, error) {
	rows, err := o.Select(ctx, nbdb.Query{Model: &bridgeRow{}, Columns: []string{"name"}})
	if err != nil {
		return nil, err
	}
	byName := map[string]string{}
	for _, row := range rows[0] {
		byName[nbdb.NameOf(row)] = row.ID()
	}
	return byName, nil
}

func (o OpenVSwitch) commit(ctx context.Context, t txn.Transaction) error {
	_, err := o.Commit(ctx, t, false)
	return err
}

// buildEntries returns the change that sets keys in the external_ids of a row; an empty value removes the key. row
// is a UUID. If it is empty, because the row does not exist, there is no change.
func buildEntries(table, row string, set map[string]string) []txn.EntryChange {
	if row == "" {
		return nil
	}

	change := txn.EntryChange{Table: table, Row: row, Set: map[string]string{}}
	for key, value := range set {
		if value == "" {
			change.Remove = append(change.Remove, key)
		} else {
			change.Set[key] = value
		}
	}
	return []txn.EntryChange{change}
}
