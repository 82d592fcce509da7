package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
)

// Migration is the result of pinging a guest during live migration.
type Migration struct {
	From, To       string // chassis names
	Sent, Received int    // echo requests and replies
	// Chassis is the attachment's status.chassis after the migration.
	Chassis string
}

// migratingGuest is the attachment that migrates to the third hypervisor.
const migratingGuest = "app-1"

// attachmentYAML is formatted with the name, the VPC and additional spec fields.
const attachmentYAML = `apiVersion: ovn-vpc/v1
kind: Attachment
metadata: {name: %s, vpc: %s}
spec: {tier: app, %s}`

func (r *runner) thirdHypervisor() *node.Client { return r.env.Hypervisors()[minHypervisors-1] }

// showMigration migrates a guest while another guest pings it, and then moves it back.
func (r *runner) showMigration(ctx context.Context) (m Migration, err error) {
	client, source, err := r.findGuestPair("web-2", migratingGuest)
	if err != nil {
		return m, err
	}
	target := &guest{GuestSpec: source.GuestSpec, plug: source.plug, hypervisor: r.thirdHypervisor()}
	m.From, m.To = source.hypervisor.Name, target.hypervisor.Name
	r.printLine("%s pings %s, which migrates from %s to %s.\n", client.Name, source.Name, m.From, m.To)
	err = r.migrateWhilePinging(ctx, client, source, target, &m)
	// Restore first. That removes the migrated guest, whose interface ID would otherwise conflict
	// with the recreated original.
	return m, errors.Join(err, r.restoreVPC(ctx), r.startGuests(ctx))
}

// applyAttachment applies the guest's attachment with additional "key: value" spec fields.
func (r *runner) applyAttachment(ctx context.Context, g *guest, fields ...string) error {
	fields = append(fields, fmt.Sprintf("plug: {type: %s, name: %s}", g.plug.Type, g.plug.Name))
	return r.applyYAML(ctx, fmt.Sprintf(attachmentYAML, g.Name, r.vpc, strings.Join(fields, ", ")))
}

func (r *runner) migrateWhilePinging(ctx context.Context, client, source, target *guest, m *Migration) error {
	if err := client.hypervisor.WaitPing(ctx, client.Name, source.primaryAddress()); err != nil {
		return err
	}
	pings, err := client.hypervisor.StartPing(ctx, client.Name, source.primaryAddress())
	if err != nil {
		return err
	}
	err = r.migrateGuest(ctx, source, target, m)
	stats, stopErr := pings.Stop(ctx)
	if err := errors.Join(err, stopErr); err != nil {
		return err
	}
	m.Sent, m.Received = stats.Sent, stats.Received
	r.printLine("Result: %s migrated from %s to %s. Pings: %d sent, %d received, %d lost.",
		source.Name, m.From, m.To, m.Sent, m.Received, m.Sent-m.Received)
	return nil
}

// migrateGuest performs the network steps of a live migration.
func (r *runner) migrateGuest(ctx context.Context, source, target *guest, m *Migration) error {
	if err := r.applyAttachment(ctx, source, "chassis: "+m.From, "migratingTo: "+m.To); err != nil {
		return err
	}
	if err := r.startGuest(ctx, target); err != nil {
		return err
	}
	if err := target.hypervisor.WaitInstalled(ctx, target.Name); err != nil {
		return err
	}
	r.printLine("%s starts on %s and sends a RARP announcement to activate its port.", source.Name, m.To)
	err := waitUntil(ctx, "the port is active on "+m.To, func(ctx context.Context) (bool, error) {
		// Repeat the announcement, as QEMU does, because a frame may be lost.
		if err := target.hypervisor.SendRARP(ctx, target.Name); err != nil {
			return false, err
		}
		received, err := target.hypervisor.Ping(ctx, target.Name, target.Gateways[0], 1)
		return received > 0, err
	})
	if err != nil {
		return err
	}
	if err := r.applyAttachment(ctx, source, "chassis: "+m.To); err != nil {
		return err
	}
	if err := source.hypervisor.Unplug(ctx, source.Name); err != nil {
		return err
	}
	return waitUntil(ctx, "the attachment status reports chassis "+m.To, func(ctx context.Context) (bool, error) {
		attachments, err := listResources[attachment](ctx, r, "attachment")
		for _, a := range attachments {
			if a.Metadata.Name == source.Name {
				m.Chassis = a.Status.Chassis
			}
		}
		return m.Chassis == m.To, err
	})
}
