package uplink

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// noBridge is the bridge of a physical network that the host does not map.
const noBridge = ""

// hostSettings holds the settings of ovn-controller that concern the uplinks.
type hostSettings struct {
	ovs.Host
	bridges    map[string]string // by physical network
	optionsKey string            // the key of options in external_ids
	options    string            // the value of ovs.CMSOptions
}

func (h hostSettings) report() ovs.UplinkReport { return ovs.ParseUplinkReport(h.options) }

// parseHostSettings reads the external_ids of Open_vSwitch.
func parseHostSettings(externalIDs map[string]string, overrides ovs.Host) hostSettings {
	host := overrides.WithDefaults(externalIDs)
	return hostSettings{
		Host:       host,
		bridges:    ovs.ParseBridgeMappings(ovs.Setting(externalIDs, host.Chassis, "ovn-bridge-mappings")),
		optionsKey: ovs.SettingKey(externalIDs, host.Chassis, ovs.CMSOptions),
		options:    ovs.Setting(externalIDs, host.Chassis, ovs.CMSOptions),
	}
}

func (c *Checker) readHost(ctx context.Context) (hostSettings, error) {
	externalIDs, err := c.ovs.ReadSettings(ctx)
	if err != nil {
		return hostSettings{}, err
	}
	return parseHostSettings(externalIDs, c.opts.Host), nil
}

// updateReport lets edit change the report in Open vSwitch. It writes only if the report differs,
// and starts again if another program has changed the option in the meantime.
func (c *Checker) updateReport(ctx context.Context, edit func(ovs.UplinkReport)) error {
	for {
		host, err := c.readHost(ctx)
		if err != nil {
			return err
		}
		report := host.report()
		edit(report)
		maps.DeleteFunc(report, func(_ string, result ovs.UplinkResult) bool { return result == ovs.UplinkUnchecked })
		if maps.Equal(report, host.report()) {
			return nil
		}
		err = c.ovs.ReplaceSetting(ctx, host.optionsKey, host.options, report.MergeInto(host.options))
		if errors.As(err, new(*nbdb.ConflictError)) {
			continue
		}
		if err != nil {
			return fmt.Errorf("reporting the uplinks: %w", err)
		}
		return nil
	}
}

// removeOwnResults removes all results except those that the agent of another installation may have
// written. The names of networks are unique across installations, as are the names of their ports.
func (c *Checker) removeOwnResults(report ovs.UplinkReport, networks map[string]network) {
	for name := range report {
		if n, exists := networks[name]; !exists || n.Owner == c.opts.Owner {
			delete(report, name)
		}
	}
}
