package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/ovn-vpc/ovn-vpc/internal/ovs"
	"github.com/ovn-vpc/ovn-vpc/nbdb"
)

// keepAnnounced announces the agent in ovn-cms-options, and does so again if an administrator has
// overwritten that setting. It returns when ctx is canceled or the database fails.
func (a *Agent) keepAnnounced(ctx context.Context, chassis string) error {
	for {
		err := a.announce(ctx, chassis)
		if errors.As(err, new(*nbdb.ConflictError)) { // the uplink checks write the same setting
			continue
		}
		if err != nil {
			return fmt.Errorf("updating %s: %w", ovs.CMSOptions, err)
		}
		if err := sleepContext(ctx, resyncInterval); err != nil {
			return err
		}
	}
}

// announce writes only if the announcement is missing or outdated.
func (a *Agent) announce(ctx context.Context, chassis string) error {
	ctx, cancel := context.WithTimeout(ctx, a.opts.Timeout)
	defer cancel()
	vswitch := ovs.OpenVSwitch{Client: a.ovs}
	settings, err := vswitch.ReadSettings(ctx)
	if err != nil {
		return err
	}
	url, err := a.findAPIURL(ctx, chassis)
	if err != nil {
		return err
	}
	key := ovs.SettingKey(settings, chassis, ovs.CMSOptions)
	options := ovs.AgentAnnouncement{Owner: a.opts.Owner, Services: a.opts.Services, URL: url}.MergeInto(settings[key])
	if options == settings[key] {
		return nil
	}
	return vswitch.ReplaceSetting(ctx, key, settings[key], options)
}
