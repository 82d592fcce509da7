package sbdb

// The models in this file implement nbdb.Row. A table such as Port_Binding has several models, each with only
// the columns that its readers need, so that the server sends no others.

const (
	bindingTable  = "Port_Binding"
	datapathTable = "Datapath_Binding"
	flowTable     = "Logical_Flow"
)

// baseRow implements the common part of nbdb.Row. Monitored models cannot use
// it, because libovsdb does not look for _uuid in embedded structs.
type baseRow struct {
	UUID string `ovsdb:"_uuid"`
}

func (r *baseRow) ID() string           { return r.UUID }
func (*baseRow) IDs() map[string]string { return nil }

type bindingRow struct {
	baseRow
	LogicalPort   string            `ovsdb:"logical_port"`
	Chassis       *string           `ovsdb:"chassis"`
	Additional    []string          `ovsdb:"additional_chassis"`
	Requested     *string           `ovsdb:"requested_chassis"`
	VirtualParent *string           `ovsdb:"virtual_parent"`
	Up            *bool             `ovsdb:"up"`
	Options       map[string]string `ovsdb:"options"`
}

func (*bindingRow) Table() string { return bindingTable }

type macRow struct {
	baseRow
	LogicalPort string   `ovsdb:"logical_port"`
	MAC         []string `ovsdb:"mac"`
}

func (*macRow) Table() string { return bindingTable }

type requestRow struct {
	UUID        string            `ovsdb:"_uuid"`
	LogicalPort string            `ovsdb:"logical_port"`
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*requestRow) Table() string            { return bindingTable }
func (r *requestRow) ID() string             { return r.UUID }
func (r *requestRow) IDs() map[string]string { return r.ExternalIDs }

type placedBindingRow struct {
	UUID                string            `ovsdb:"_uuid"`
	LogicalPort         string            `ovsdb:"logical_port"`
	MAC                 []string          `ovsdb:"mac"`
	Datapath            string            `ovsdb:"datapath"`
	TunnelKey           int               `ovsdb:"tunnel_key"`
	Chassis             *string           `ovsdb:"chassis"`
	Additional          []string          `ovsdb:"additional_chassis"`
	Requested           *string           `ovsdb:"requested_chassis"`
	RequestedAdditional []string          `ovsdb:"requested_additional_chassis"`
	ExternalIDs         map[string]string `ovsdb:"external_ids"`
}

func (*placedBindingRow) Table() string            { return bindingTable }
func (r *placedBindingRow) ID() string             { return r.UUID }
func (r *placedBindingRow) IDs() map[string]string { return r.ExternalIDs }

type datapathRow struct {
	UUID        string            `ovsdb:"_uuid"`
	TunnelKey   int               `ovsdb:"tunnel_key"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*datapathRow) Table() string          { return datapathTable }
func (r *datapathRow) ID() string           { return r.UUID }
func (*datapathRow) IDs() map[string]string { return nil }

type namedDatapathRow struct {
	baseRow
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*namedDatapathRow) Table() string { return datapathTable }

type datapathGroupRow struct {
	UUID      string   `ovsdb:"_uuid"`
	Datapaths []string `ovsdb:"datapaths"`
}

func (*datapathGroupRow) Table() string          { return "Logical_DP_Group" }
func (r *datapathGroupRow) ID() string           { return r.UUID }
func (*datapathGroupRow) IDs() map[string]string { return nil }

type flowOwnerRow struct {
	UUID     string  `ovsdb:"_uuid"`
	Datapath *string `ovsdb:"logical_datapath"`
	Group    *string `ovsdb:"logical_dp_group"`
	Priority int     `ovsdb:"priority"`
}

func (*flowOwnerRow) Table() string          { return flowTable }
func (r *flowOwnerRow) ID() string           { return r.UUID }
func (*flowOwnerRow) IDs() map[string]string { return nil }

type flowRow struct {
	baseRow
	Priority    int               `ovsdb:"priority"`
	Match       string            `ovsdb:"match"`
	Actions     string            `ovsdb:"actions"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*flowRow) Table() string { return flowTable }

type externalPortRow struct {
	UUID        string            `ovsdb:"_uuid"`
	Type        string            `ovsdb:"type"`
	MAC         []string          `ovsdb:"mac"`
	Tag         *int              `ovsdb:"tag"`
	Options     map[string]string `ovsdb:"options"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*externalPortRow) Table() string            { return bindingTable }
func (r *externalPortRow) ID() string             { return r.UUID }
func (r *externalPortRow) IDs() map[string]string { return r.ExternalIDs }

type routedBindingRow struct {
	UUID         string            `ovsdb:"_uuid"`
	LogicalPort  string            `ovsdb:"logical_port"`
	Type         string            `ovsdb:"type"`
	Datapath     string            `ovsdb:"datapath"`
	Chassis      *string           `ovsdb:"chassis"`
	ChassisGroup *string           `ovsdb:"ha_chassis_group"`
	MAC          []string          `ovsdb:"mac"`
	NATAddresses []string          `ovsdb:"nat_addresses"`
	Tag          *int              `ovsdb:"tag"`
	Options      map[string]string `ovsdb:"options"`
	ExternalIDs  map[string]string `ovsdb:"external_ids"`
}

func (*routedBindingRow) Table() string            { return bindingTable }
func (r *routedBindingRow) ID() string             { return r.UUID }
func (r *routedBindingRow) IDs() map[string]string { return r.ExternalIDs }

type addressedBindingRow struct {
	UUID        string            `ovsdb:"_uuid"`
	LogicalPort string            `ovsdb:"logical_port"`
	Type        string            `ovsdb:"type"`
	Chassis     *string           `ovsdb:"chassis"`
	Datapath    string            `ovsdb:"datapath"`
	MAC         []string          `ovsdb:"mac"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*addressedBindingRow) Table() string            { return bindingTable }
func (r *addressedBindingRow) ID() string             { return r.UUID }
func (r *addressedBindingRow) IDs() map[string]string { return r.ExternalIDs }

type loadBalancerRow struct {
	baseRow
	Name     string            `ovsdb:"name"`
	Protocol *string           `ovsdb:"protocol"`
	VIPs     map[string]string `ovsdb:"vips"`
}

func (*loadBalancerRow) Table() string { return "Load_Balancer" }

type chassisGroupRow struct {
	UUID    string   `ovsdb:"_uuid"`
	Members []string `ovsdb:"ha_chassis"`
}

func (*chassisGroupRow) Table() string          { return "HA_Chassis_Group" }
func (r *chassisGroupRow) ID() string           { return r.UUID }
func (*chassisGroupRow) IDs() map[string]string { return nil }

type groupMemberRow struct {
	UUID    string  `ovsdb:"_uuid"`
	Chassis *string `ovsdb:"chassis"`
}

func (*groupMemberRow) Table() string          { return "HA_Chassis" }
func (r *groupMemberRow) ID() string           { return r.UUID }
func (*groupMemberRow) IDs() map[string]string { return nil }

type chassisRow struct {
	UUID        string            `ovsdb:"_uuid"`
	Name        string            `ovsdb:"name"`
	Hostname    string            `ovsdb:"hostname"`
	Encaps      []string          `ovsdb:"encaps"`
	OtherConfig map[string]string `ovsdb:"other_config"`
}

func (*chassisRow) Table() string          { return "Chassis" }
func (r *chassisRow) ID() string           { return r.UUID }
func (*chassisRow) IDs() map[string]string { return nil }

type globalRow struct {
	baseRow
	NbCfg int `ovsdb:"nb_cfg"`
}

func (*globalRow) Table() string { return "SB_Global" }

type chassisPrivateRow struct {
	baseRow
	Name      string `ovsdb:"name"`
	NbCfg     int    `ovsdb:"nb_cfg"`
	Timestamp int    `ovsdb:"nb_cfg_timestamp"`
}

func (*chassisPrivateRow) Table() string { return "Chassis_Private" }

type serviceMonitorRow struct {
	UUID        string            `ovsdb:"_uuid"`
	LogicalPort string            `ovsdb:"logical_port"`
	IP          string            `ovsdb:"ip"`
	Protocol    *string           `ovsdb:"protocol"`
	Port        int               `ovsdb:"port"`
	Status      *string           `ovsdb:"status"`
	ExternalIDs map[string]string `ovsdb:"external_ids"`
}

func (*serviceMonitorRow) Table() string            { return "Service_Monitor" }
func (r *serviceMonitorRow) ID() string             { return r.UUID }
func (r *serviceMonitorRow) IDs() map[string]string { return r.ExternalIDs }

type guestBindingRow struct {
	UUID        string  `ovsdb:"_uuid"`
	LogicalPort string  `ovsdb:"logical_port"`
	Chassis     *string `ovsdb:"chassis"`
}

func (*guestBindingRow) Table() string          { return bindingTable }
func (r *guestBindingRow) ID() string           { return r.UUID }
func (*guestBindingRow) IDs() map[string]string { return nil }

type macBindingRow struct {
	baseRow
	LogicalPort string `ovsdb:"logical_port"`
	IP          string `ovsdb:"ip"`
	MAC         string `ovsdb:"mac"`
}

func (*macBindingRow) Table() string { return "MAC_Binding" }

type encapRow struct {
	baseRow
	Type string `ovsdb:"type"`
	IP   string `ovsdb:"ip"`
}

func (*encapRow) Table() string { return "Encap" }

func valueOrZero[T any](optional *T) (value T) {
	if optional != nil {
		value = *optional
	}
	return value
}
