package demo

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-vpc/ovn-vpc/hack/lab"
	"github.com/ovn-vpc/ovn-vpc/hack/lab/node"
	"github.com/ovn-vpc/ovn-vpc/model"
)

// resource holds the fields of "ovn-vpc get -o json" output that the demo uses.
type resource[Spec any] struct {
	Metadata struct{ Name string }
	Spec     Spec
	Status   struct {
		Addresses        []netip.Addr
		MAC, InterfaceID string
		Chassis          string
		Up               bool
	}
}

type (
	attachment = resource[struct {
		Tier, Chassis string
		Plug          *model.PlugSpec
	}]
	tier = resource[struct {
		CIDRs            []netip.Prefix
		GatewayAddresses []netip.Addr
	}]
	acl     = resource[struct{}]
	gateway struct {
		Metadata struct{ Name string }
		Status   model.GatewayStatus
	}
)

// guest is the simulated virtual machine behind an attachment.
type guest struct {
	lab.GuestSpec
	hypervisor *node.Client
	plug       *model.PlugSpec // the attachment's spec.plug
}

func (g *guest) primaryAddress() netip.Addr { return g.Addresses[0].Addr() }

// listResources returns the resources of one kind in the deployment's VPC.
func listResources[Item any](ctx context.Context, r *runner, kind string) ([]Item, error) {
	out, err := r.env.RunCLI(ctx, "", "get", kind, "--vpc", r.vpc, "-o", "json")
	if err != nil {
		return nil, err
	}
	var found struct{ Items []Item }
	if err := json.Unmarshal([]byte(out), &found); err != nil {
		return nil, fmt.Errorf(`parse output of "ovn-vpc get %s": %w`, kind, err)
	}
	return found.Items, nil
}

// loadGuests reads the applied resources, including their allocated addresses.
func (r *runner) loadGuests(ctx context.Context) error {
	attachments, err := listResources[attachment](ctx, r, "attachment")
	if err != nil {
		return err
	}
	tiers, err := listResources[tier](ctx, r, "tier")
	if err != nil {
		return err
	}
	for _, a := range attachments {
		if !slices.Contains(r.guestNames, a.Metadata.Name) {
			continue
		}
		g := &guest{plug: a.Spec.Plug}
		if g.hypervisor, err = r.findHypervisor(a.Spec.Chassis); err != nil {
			return err
		}
		g.Name, g.InterfaceID, g.MAC = a.Metadata.Name, a.Status.InterfaceID, a.Status.MAC
		for _, t := range tiers {
			if t.Metadata.Name == a.Spec.Tier {
				g.addAddresses(a.Status.Addresses, t)
			}
		}
		if len(g.Addresses) == 0 {
			return fmt.Errorf("attachment %s has no address in its tier %s", g.Name, a.Spec.Tier)
		}
		r.guests = append(r.guests, g)
	}
	return nil
}

// addAddresses adds the addresses that belong to tier t, with their prefix lengths and gateways.
func (g *guest) addAddresses(addresses []netip.Addr, t tier) {
	for _, address := range addresses {
		for i, prefix := range t.Spec.CIDRs {
			if prefix.Contains(address) {
				g.Addresses = append(g.Addresses, netip.PrefixFrom(address, prefix.Bits()))
				g.Gateways = append(g.Gateways, t.Spec.GatewayAddresses[i])
			}
		}
	}
}

// startGuests starts all guests and waits until their flows are installed.
func (r *runner) startGuests(ctx context.Context) error {
	for _, g := range r.guests {
		if err := r.startGuest(ctx, g); err != nil {
			return err
		}
	}
	for _, g := range r.guests {
		if err := g.hypervisor.WaitInstalled(ctx, g.Name); err != nil {
			return err
		}
	}
	return r.waitForHypervisors(ctx)
}

// waitForHypervisors waits until every hypervisor has processed the current port bindings.
func (r *runner) waitForHypervisors(ctx context.Context) error {
	// "apply --wait" waits even if there are no changes.
	if _, err := r.env.RunCLI(ctx, "", "apply", "-f", r.path, "--wait", "hv"); err != nil {
		return err
	}
	return r.revalidateFlows(ctx)
}

// startGuest plugs a guest and starts its servers.
func (r *runner) startGuest(ctx context.Context, g *guest) error {
	if err := g.hypervisor.Plug(ctx, g.GuestSpec); err != nil {
		return err
	}
	for _, port := range r.echoPorts {
		if err := g.hypervisor.Listen(ctx, g.Name, port); err != nil {
			return err
		}
	}
	return g.hypervisor.StartWebServer(ctx, g.Name)
}

// findGuest returns the guest of the named attachment.
func (r *runner) findGuest(name string) (*guest, error) {
	for _, g := range r.guests {
		if g.Name == name {
			return g, nil
		}
	}
	return nil, fmt.Errorf("attachment %q not found in %s", name, r.path)
}

func (r *runner) findGuestPair(first, second string) (a, b *guest, err error) {
	if a, err = r.findGuest(first); err == nil {
		b, err = r.findGuest(second)
	}
	return a, b, err
}
