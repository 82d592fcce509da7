package plug

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
	"github.com/ovn-vpc/ovn-vpc/translate"
)

// This file has the two sides that a task compares: a desiredPlug comes from the southbound database, and a
// managedInterface from Open vSwitch. Both contain a plugConfig.

// Keys in the external_ids of the Open vSwitch interfaces that the agent creates.
const (
	keyAttachment = nbdb.KeyPrefix + "attachment"  // VPC/NAME
	keyPlugConfig = nbdb.KeyPrefix + "plug"        // plugConfig as JSON
	keyDigest     = nbdb.KeyPrefix + "spec-digest" // digest of the spec in the northbound database
	keyState      = nbdb.KeyPrefix + "state"       // one of the states below
	keySince      = nbdb.KeyPrefix + "since"       // time of the last state change, RFC 3339
	keyError      = nbdb.KeyPrefix + "error"       // last reconciliation error
	keyPostCreate = nbdb.KeyPrefix + "post-create" // Execution as JSON
	keyPostDelete = nbdb.KeyPrefix + "post-delete" // Execution as JSON
)

// The states of an interface.
const (
	statePlugging   = "plugging"
	statePlugged    = "plugged"
	stateUnplugging = "unplugging"
)

// IsBeingRemoved reports whether an agent has begun to unplug an interface.
func IsBeingRemoved(i vswitchdb.Interface) bool { return i.ExternalIDs[keyState] == stateUnplugging }

// plugConfig holds everything needed to create an attachment's interface. It is stored in the
// interface's external_ids, so that the agent can clean up after the attachment is deleted.
type plugConfig struct {
	Attachment  string             `json:"attachment"`
	InterfaceID string             `json:"interfaceID"`
	Chassis     string             `json:"chassis"` // chassis name when the interface was created
	MAC         model.MAC          `json:"mac"`
	Plug        model.PlugSpec     `json:"plug"`
	Net         translate.GuestNet `json:"net"`
}

// desiredPlug is a port that this chassis should plug. If err is set, the port's spec could not be
// parsed, and any existing interface is left unchanged.
type desiredPlug struct {
	plugConfig
	digest string
	err    error
}

// parseDesiredPlug decodes a southbound port binding. It returns nil if the port does not belong to
// owner or has no spec.plug.
func parseDesiredPlug(request sbdb.Request, owner, chassis string) *desiredPlug {
	ids := request.ExternalIDs
	if ids[translate.KeyOwner] != owner || ids[translate.KeySpec] == "" {
		return nil
	}

	want := &desiredPlug{digest: ids[translate.KeyDigest]}
	want.Chassis = chassis
	want.InterfaceID = request.LogicalPort
	want.Attachment = request.LogicalPort // placeholder name until the spec is parsed

	stored, err := model.ParseStored(model.KindAttachment, []byte(ids[translate.KeySpec]))
	if err != nil {
		want.err = fmt.Errorf("port %s: invalid attachment spec: %s", diag.Truncate(request.LogicalPort), diag.Truncate(err.Error()))
		return want
	}
	spec := stored.Spec.(*model.AttachmentSpec)
	if spec.Plug == nil {
		return nil
	}

	want.Attachment = stored.Metadata.VPC + "/" + stored.Metadata.Name
	want.MAC = spec.MAC
	want.Plug = *spec.Plug
	if want.Plug.Name == "" && want.Plug.Type == model.PlugNetns {
		want.Plug.Name = stored.Metadata.VPC + "." + stored.Metadata.Name // unambiguous: names cannot contain dots
	}

	if err := json.Unmarshal([]byte(ids[translate.KeyNet]), &want.Net); err != nil {
		want.err = fmt.Errorf("attachment %q: invalid network configuration: %w", want.Attachment, err)
	} else if len(want.Net.Addresses) == 0 {
		want.err = fmt.Errorf("attachment %q: invalid network configuration: an address is required", want.Attachment)
	}

	// Validation rejects such names, but the database may have been edited by hand.
	if strings.Contains(want.Plug.Name, "/") || strings.HasPrefix(want.Plug.Name, ".") {
		want.err = fmt.Errorf("attachment %q: invalid spec.plug.name %s", want.Attachment, diag.Quote(want.Plug.Name))
	}
	return want
}

// FindAttachment returns the Status.Attachment of a port. hasPlug is false unless owner's agent must plug the port.
func FindAttachment(request sbdb.Request, owner, chassis string) (attachment string, hasPlug bool) {
	want := parseDesiredPlug(request, owner, chassis)
	if want == nil {
		return "", false
	}
	return want.Attachment, true
}

// managedInterface is an Open vSwitch interface that the agent created.
type managedInterface struct {
	vswitchdb.Interface
	config plugConfig
	bridge string
}

// parseManagedInterface decodes the external_ids of i and reports whether owner's agent created it.
func parseManagedInterface(i vswitchdb.Interface, bridge, owner string) (managedInterface, bool) {
	iface := managedInterface{Interface: i, bridge: bridge}
	if i.ExternalIDs[translate.KeyOwner] != owner || i.ExternalIDs[keyAttachment] == "" {
		return iface, false
	}
	if err := json.Unmarshal([]byte(i.ExternalIDs[keyPlugConfig]), &iface.config); err != nil {
		return iface, false
	}
	return iface, iface.config.InterfaceID != ""
}

func (iface managedInterface) state() string { return iface.ExternalIDs[keyState] }

// ownershipLabels returns the external_ids that identify the interface as the agent's. Updates and
// deletions use them as a precondition.
func (iface managedInterface) ownershipLabels() map[string]string {
	return map[string]string{translate.KeyOwner: iface.ExternalIDs[translate.KeyOwner], keyAttachment: iface.config.Attachment}
}

// needsRecreate reports whether the interface cannot be updated in place to match want.
func (iface managedInterface) needsRecreate(want *desiredPlug) bool {
	old := iface.config
	next := want.plugConfig
	isOtherDevice := old.Plug.Type != next.Plug.Type || old.Plug.Name != next.Plug.Name
	hasOtherLabels := old.Attachment != next.Attachment || old.Chassis != next.Chassis
	if isOtherDevice || hasOtherLabels {
		return true
	}

	// The MAC and the MTU of an internal port are also in its Open vSwitch row, where only addToBridge sets them.
	hasOtherSettings := old.MAC != next.MAC || old.Net.MTU != next.Net.MTU
	return next.Plug.Type == model.PlugInternal && hasOtherSettings
}

// matchesSpec reports whether the interface was last configured from want.
func (iface managedInterface) matchesSpec(want *desiredPlug) bool {
	return reflect.DeepEqual(iface.config, want.plugConfig) && iface.ExternalIDs[keyDigest] == want.digest
}

// interfaceName returns the name of the host-side interface, at most 15 characters long. Unless the
// spec sets it, the name is a hash; increment attempt to get another name after a collision.
func interfaceName(owner string, cfg plugConfig, attempt int) string {
	if cfg.Plug.Name != "" && cfg.Plug.Type != model.PlugNetns {
		return cfg.Plug.Name
	}
	return "vp" + hashStrings(owner, cfg.InterfaceID, fmt.Sprint(attempt))[:12]
}

// hashStrings returns the hex-encoded SHA-256 of the length-prefixed parts.
func hashStrings(parts ...string) string {
	h := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// ownershipAlias returns the link alias that labels a port's kernel interface and network
// namespace. It identifies them even if the Open vSwitch database is lost.
func ownershipAlias(owner, chassis, port string) string {
	return ownershipAliasPrefix(owner, chassis) + port
}

func ownershipAliasPrefix(owner, chassis string) string {
	return "ovn-vpc:" + hashStrings(owner, chassis)[:12] + ":"
}

func (cfg plugConfig) netnsPath(dir string) string { return filepath.Join(dir, cfg.Plug.Name) }
