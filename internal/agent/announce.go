package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/agent/vswitchdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sbdb"
	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// The announcement tells the server and the CLI that a chassis has an agent, which services it runs, and where its
// API is. The agent writes it to the setting ovn-cms-options of the local Open vSwitch. From there, ovn-controller
// copies it to the Chassis row in the southbound database.

// announceInterval is the time between two checks of the announcement.
const announceInterval = 10 * time.Second

// keepAnnounced announces the agent in ovn-cms-options, and does so again if an administrator has
// overwritten that setting. It returns when ctx is canceled or the database fails.
func (a *Agent) keepAnnounced(ctx context.Context, chassis string) error {
	for {
		err := a.announce(ctx, chassis)
		if errors.As(err, new(*nbdb.ConflictError)) { // the uplink checks write the same setting
			continue
		}
		if err != nil {
			return fmt.Errorf("updating %s: %w", sbdb.CMSOptions, err)
		}

		if !sleep.For(ctx, announceInterval) {
			return ctx.Err()
		}
	}
}

// announce writes only if the announcement is missing or outdated.
func (a *Agent) announce(ctx context.Context, chassis string) error {
	ctx, cancel := context.WithTimeout(ctx, a.opts.Timeout)
	defer cancel()

	vswitch := vswitchdb.OpenVSwitch{Client: a.ovs}
	settings, err := vswitch.ReadSettings(ctx)
	if err != nil {
		return err
	}
	url, err := a.findAPIURL(ctx, chassis)
	if err != nil {
		return err
	}

	key := vswitchdb.SettingKey(settings, chassis, sbdb.CMSOptions)
	options := sbdb.AgentAnnouncement{Owner: a.opts.Owner, Services: a.opts.Services, URL: url}.MergeInto(settings[key])
	if options == settings[key] {
		return nil
	}
	return vswitch.ReplaceSetting(ctx, key, settings[key], options)
}
