package uplink

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The report has the result for each external network. The Checker keeps it in the setting ovn-cms-options of Open
// vSwitch. ovn-controller copies that setting to the Chassis row, where the server reads it.

// noBridge is the bridge of a physical network that the host does not map.
const noBridge = ""

// hostSettings holds the settings of ovn-controller that concern the uplinks.
type hostSettings struct {
	vswitchdb.Host
	bridges    map[string]string // by physical network
	optionsKey string            // the key of options in external_ids
	options    string            // the value of sbdb.CMSOptions
}

func (h hostSettings) report() sbdb.UplinkReport { return sbdb.ParseUplinkReport(h.options) }

// parseHostSettings reads the external_ids of Open_vSwitch.
func parseHostSettings(externalIDs map[string]string, overrides vswitchdb.Host) hostSettings {
	host := overrides.WithDefaults(externalIDs)
	return hostSettings{
		Host:       host,
		bridges:    sbdb.ParseBridgeMappings(vswitchdb.Setting(externalIDs, host.Chassis, "ovn-bridge-mappings")),
		optionsKey: vswitchdb.SettingKey(externalIDs, host.Chassis, sbdb.CMSOptions),
		options:    vswitchdb.Setting(externalIDs, host.Chassis, sbdb.CMSOptions),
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
func (c *Checker) updateReport(ctx context.Context, edit func(sbdb.UplinkReport)) error {
	for {
		host, err := c.readHost(ctx)
		if err != nil {
			return err
		}

		report := host.report()
		edit(report)
		maps.DeleteFunc(report, func(_ string, result sbdb.UplinkResult) bool { return result == sbdb.UplinkUnchecked })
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
func (c *Checker) removeOwnResults(report sbdb.UplinkReport, networks map[string]network) {
	for name := range report {
		if n, exists := networks[name]; !exists || n.Owner == c.opts.Owner {
			delete(report, name)
		}
	}
}
