package provider

import (
	"context"
	"fmt"
	"strings"

	tfdiag "github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// readStored returns a graph with the resource. For a VPC, the graph has all resources in it.
// It returns an *api.NotFoundError if the resource does not exist.
func (r *kindResource) readStored(ctx context.Context, c *client.Client, id model.ID) (*model.Graph, error) {
	filter := api.Filter{Kind: id.Kind, VPC: id.VPC, Name: id.Name}
	if len(r.members) > 0 {
		filter = api.Filter{VPC: id.Name}
	}
	objects, err := readObjects(ctx, c, id, filter)
	if err != nil {
		return nil, err
	}

	graph := model.NewGraph()
	for _, o := range objects {
		isBuiltin := o.Resource.Kind == model.KindACL && model.IsBuiltinACL(o.Resource.Metadata.Name)
		if isBuiltin {
			continue
		}
		if status, ok := o.Status.(*model.PeeringStatus); ok {
			o.Resource = model.WithDeletedPeer(o.Resource, status.PeerDeleted)
		}
		graph.Put(o.Resource)
	}
	return graph, nil
}

// Read implements resource.Resource.
func (r *kindResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	prior := r.schema.decodeObject(req.State.Raw)
	id := identify(r.root.kind, prior)
	r.session.read.Store(id, true)

	// The state keeps the key of the last update. If the resource is gone, its creation must not look like a replacement.
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, hasPriorKey, nil)...)

	var stored *model.Graph
	err := r.session.retry(ctx, noManager, func(ctx context.Context, c *client.Client) (err error) {
		stored, err = r.readStored(ctx, c, id)
		return err
	})
	if client.IsNotFound(err) {
		resp.State.RemoveResource(ctx)
		return
	}
	if err != nil {
		r.reportError(&resp.Diagnostics, prior, "Cannot read "+id.String(), err)
		return
	}

	// Another manager means that someone has deleted our resource, and created another with the same name.
	manager, isKnown := prior[managerKey].(string) // an import has none yet
	if current := stored.Get(id).Manager; isKnown && current != manager {
		resp.Diagnostics.AddWarning(id.String()+" was replaced outside of this state", fmt.Sprintf(
			"The resource with this name was created by %q, so it is no longer part of the state. To manage it here, import it.", current))
		resp.State.RemoveResource(ctx)
		return
	}

	if model.IsSuspended(stored.Get(id)) {
		r.session.suspended.Store(id, true)
	}
	warnAboutDeletedPeers(&resp.Diagnostics, stored, id.Name)

	if !isKnown {
		prior = nil
	}
	resp.Diagnostics.Append(r.root.refreshConfigured(ctx, resp.Private, prior, stored.Get(id))...)
	resp.State.Raw = r.schema.encode(req.State.Raw.Type(), r.refresh(id, prior, stored))
}

// warnAboutDeletedPeers names the peerings of a VPC that wait for new consent. A plan shows no change for them.
func warnAboutDeletedPeers(out *tfdiag.Diagnostics, stored *model.Graph, vpc string) {
	for _, peering := range model.List(stored, vpc, model.KindPeering) {
		if model.HasDeletedPeer(peering) {
			problem, _ := model.ExplainPending(peering)
			out.AddWarning(peering.ID().String()+" is pending, because "+problem, newConsentFix)
		}
	}
}

// refresh returns the state for the stored resources. prior is nil for an import.
func (r *kindResource) refresh(id model.ID, prior values, stored *model.Graph) values {
	state := r.root.refresh(prior, stored.Get(id))
	state[nameKey] = id.Name
	state[idKey] = id.Name
	state[managerKey] = stored.Get(id).Manager
	if !id.Kind.Global() {
		state[vpcKey] = id.VPC
	}

	for _, member := range r.members {
		byName := values{}
		for _, current := range model.List(stored, id.Name, member.kind) {
			if isMember(current, prior, stored) {
				byName[current.Metadata.Name] = member.refresh(findMember(prior, current.ID()), current)
			}
		}
		state[mapKeyOf(member.kind)] = byName
	}

	state[versionKey] = r.computeVersion(state, stored)
	return state
}

// isMember reports whether a stored resource belongs to the state of its VPC. That is true for all of a
// nested kind, whoever has created them, so that a plan shows the additions of others.
func isMember(current *model.Resource, prior values, stored *model.Graph) bool {
	if nestingOf(current.Kind) == model.Nested {
		return true
	}

	// The other kinds, such as expectations, can be members or separate resources. The state says which.
	if prior != nil {
		return findMember(prior, current.ID()) != nil
	}

	// An import has no state yet. It takes all that can be members, unless they were created as separate resources.
	_, mustBeSeparate := findSeparateRef(stored, current)
	return !mustBeSeparate && !strings.HasSuffix(current.Manager, separateSuffix)
}
