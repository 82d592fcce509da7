package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/model/manifest"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// This example connects to a server and attaches a virtual machine to a tier.
//
// All examples run against a test server that has the VPC "shop" with the tier "web" (10.10.1.0/24),
// the ACL "web", and the attachment "web-1" on chassis "hv1".
func Example() {
	url, stop := startExampleServer()
	defer stop()

	// In production, also set Token: client.TokenFile(path) and, for a private CA, CACert.
	c, err := client.New(client.Options{URL: url})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	// Omitted fields have their defaults, as in YAML.
	spec := &model.AttachmentSpec{Tier: "web"}
	nic, err := c.Attachments().Create(ctx, model.Metadata{VPC: "shop", Name: "web-2"}, spec, client.CreateOptions{})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println("addresses:", nic.Status.Addresses)
	fmt.Println("OVS iface-id:", nic.Status.InterfaceID)
	fmt.Println("port security:", nic.Spec.HasPortSecurity())
	// Output:
	// addresses: [10.10.1.23]
	// OVS iface-id: shop/web-2
	// port security: true
}

// With an idempotency key, an orchestrator can repeat a request after a crash without creating a
// second attachment.
func ExampleCollection_Create() {
	c, stop := newExampleClient()
	defer stop()

	metadata := model.Metadata{VPC: "shop"} // without a name, so the server generates one
	opts := client.CreateOptions{IdempotencyKey: "vm-42/nic-0"}
	for range 2 {
		nic, err := c.Attachments().Create(context.Background(), metadata, &model.AttachmentSpec{Tier: "web"}, opts)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s created=%t replayed=%t\n", nic.Status.Addresses, nic.Created, nic.Replayed)
	}
	// Output:
	// [10.10.1.134] created=true replayed=false
	// [10.10.1.134] created=false replayed=true
}

// Passing the version that was read prevents a write from overwriting a concurrent update.
func ExampleCollection_Put() {
	c, stop := newExampleClient()
	defer stop()
	ctx := context.Background()

	nic, err := c.Attachments().Get(ctx, "shop", "web-1")
	if err != nil {
		log.Fatal(err)
	}
	// The first write changes the version, so the second one fails.
	for _, hostname := range []string{"first", "second"} {
		nic.Spec.Hostname = hostname
		_, err := c.Attachments().Put(ctx, nic.Metadata, nic.Spec, client.WriteOptions{Version: nic.Version})
		var stale *client.PreconditionError
		switch {
		case errors.As(err, &stale):
			fmt.Println(hostname, "write rejected: read the resource again and retry")
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println(hostname, "write committed")
		}
	}
	// Output:
	// first write committed
	// second write rejected: read the resource again and retry
}

// A live migration takes two patches: one before the virtual machine moves, and one after.
func ExampleCollection_Patch() {
	c, stop := newExampleClient()
	defer stop()

	for _, patch := range []string{
		`{"spec": {"migratingTo": "hv2"}}`,
		`{"spec": {"chassis": "hv2", "migratingTo": null}}`,
	} {
		nic, err := c.Attachments().Patch(context.Background(), "shop", "web-1", json.RawMessage(patch), client.WriteOptions{})
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("chassis=%q migratingTo=%q\n", nic.Spec.Chassis, nic.Spec.MigratingTo)
	}
	// Output:
	// chassis="hv1" migratingTo="hv2"
	// chassis="hv2" migratingTo=""
}

// A deletion that may be repeated treats a missing resource as success.
func ExampleIsNotFound() {
	c, stop := newExampleClient()
	defer stop()

	for range 2 {
		_, err := c.Attachments().Delete(context.Background(), "shop", "web-1", client.WriteOptions{})
		switch {
		case client.IsNotFound(err):
			fmt.Println("already deleted")
		case err != nil:
			log.Fatal(err)
		default:
			fmt.Println("deleted")
		}
	}
	// Output:
	// deleted
	// already deleted
}

// A rule without a number is appended to the ACL, whose last rule has the number 10 here.
func ExampleClient_AddRule() {
	c, stop := newExampleClient()
	defer stop()

	acl := model.ID{Kind: model.KindACL, VPC: "shop", Name: "web"}
	rule, err := c.AddRule(context.Background(), acl, model.Rule{
		Action:    model.Allow,
		Direction: model.Ingress,
		Protocol:  model.ProtoTCP,
		Ports:     []model.PortRange{{First: 443, Last: 443}},
	}, api.WaitNone)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("added rule", rule.Number)
	// Output: added rule 11
}

// This example previews a change and then applies it.
func ExampleClient_Plan() {
	c, stop := newExampleClient()
	defer stop()
	ctx := context.Background()

	set, diags := manifest.Load(manifest.Input{Name: "db.yaml", Data: []byte(`
apiVersion: ovn-vpc/v1
kind: Tier
metadata: {name: db, vpc: shop}
spec: {cidrs: [10.10.2.0/24]}
`)})
	if diags.HasErrors() {
		log.Fatal(diags)
	}
	plan, err := c.Plan(ctx, set, false)
	if err != nil {
		log.Fatal(err)
	}
	for _, vpc := range plan.VPCs {
		for _, change := range vpc.Changes {
			fmt.Println(change)
		}
	}

	result, err := c.Apply(ctx, set, false, api.WaitNone)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("changed:", result.Changed())
	// Output:
	// create Tier shop/db
	// changed: true
}

// This example maintains a cache of the attachments on one hypervisor.
func ExampleClient_Watch() {
	c, stop := newExampleClient()
	defer stop()

	cache := map[model.ID]api.Object{}
	opts := client.WatchOptions{Filter: api.Filter{Chassis: "hv1"}}
	for event, err := range c.Watch(context.Background(), opts) {
		if err != nil {
			log.Fatal(err)
		}
		switch event.Type {
		case client.Added, client.Modified:
			fmt.Println(event.Type, event.Object.Resource.ID())
			cache[event.Object.Resource.ID()] = event.Object
		case client.Deleted:
			delete(cache, event.Object.Resource.ID())
		case client.Reset:
			clear(cache)
		case client.Synced:
			fmt.Println("attachments on hv1:", len(cache))
			return // A controller would keep watching.
		}
	}
	// Output:
	// added Attachment shop/web-1
	// attachments on hv1: 1
}
