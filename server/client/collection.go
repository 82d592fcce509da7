package client

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// Collection gives typed access to the resources of one kind. Methods such as [Client.Attachments]
// return one. In all its methods, vpc must be empty for a kind that belongs to no VPC.
type Collection[Spec model.Spec, Status any] struct {
	client *Client
	kind   model.Kind
}

// Item is a stored resource whose spec and status have the types of its kind.
type Item[Spec model.Spec, Status any] struct {
	Metadata model.Metadata
	Spec     Spec
	// Status is nil if the server sent none, as in the watch events of most kinds.
	Status Status

	// CreationTime tells the resource from an earlier one with its name.
	CreationTime time.Time
	// The remaining fields are as in [StoredResource].
	Version  string
	Created  bool
	Replayed bool
	api.WriteReport
}

// NoStatus is the status type of the kinds that have no status.
type NoStatus struct{}

// Get returns a resource. See [Client.GetOne].
func (c Collection[Spec, Status]) Get(ctx context.Context, vpc, name string) (*Item[Spec, Status], error) {
	return c.fromResponse(c.client.GetOne(ctx, c.idOf(vpc, name)))
}

// List returns the resources that match the filter, whose Kind is ignored. They are sorted by VPC and name, and
// include the built-in ACLs. Corrupt and unreadable resources are skipped, and reported to Options.OnCorrupt.
func (c Collection[Spec, Status]) List(ctx context.Context, filter api.Filter) ([]*Item[Spec, Status], error) {
	filter.Kind = c.kind
	query := filterQuery(filter)
	query.Set("builtins", "true")
	objects, skipped, err := c.client.listAll(ctx, query, decodeReadableItems)
	if err != nil {
		return nil, err
	}
	c.client.reportCorrupt(skipped...)

	var items []*Item[Spec, Status]
	for _, o := range objects {
		if item, ok := c.FromObject(o); ok {
			items = append(items, item)
		}
	}
	return items, nil
}

// Create creates a resource. See [Client.Create].
func (c Collection[Spec, Status]) Create(
	ctx context.Context, metadata model.Metadata, spec Spec, opts CreateOptions,
) (*Item[Spec, Status], error) {
	return c.fromResponse(c.client.Create(ctx, &model.Resource{Kind: c.kind, Metadata: metadata, Spec: spec}, opts))
}

// Put creates or replaces a resource. See [Client.Put].
func (c Collection[Spec, Status]) Put(
	ctx context.Context, metadata model.Metadata, spec Spec, opts WriteOptions,
) (*Item[Spec, Status], error) {
	return c.fromResponse(c.client.Put(ctx, &model.Resource{Kind: c.kind, Metadata: metadata, Spec: spec}, opts))
}

// Patch applies a JSON merge patch to a resource. See [Client.Patch].
func (c Collection[Spec, Status]) Patch(ctx context.Context, vpc, name string, patch any, opts WriteOptions) (*Item[Spec, Status], error) {
	return c.fromResponse(c.client.Patch(ctx, c.idOf(vpc, name), patch, opts))
}

// Delete deletes a resource. See [Client.DeleteOne].
func (c Collection[Spec, Status]) Delete(ctx context.Context, vpc, name string, opts WriteOptions) (*api.Result, error) {
	return c.client.DeleteOne(ctx, c.idOf(vpc, name), opts)
}

// FromObject converts an object, such as that of a watch [Event]. It returns false if the object is
// empty or has another kind. The item shares the spec and the status with the object.
func (c Collection[Spec, Status]) FromObject(o api.Object) (*Item[Spec, Status], bool) {
	if o.Resource == nil {
		return nil, false
	}
	spec, ok := o.Resource.Spec.(Spec)
	if !ok {
		return nil, false
	}

	status, _ := o.Status.(Status)
	return &Item[Spec, Status]{
		Metadata:     o.Resource.Metadata,
		Spec:         spec,
		Status:       status,
		CreationTime: o.Resource.CreationTime,
		Version:      o.Version,
	}, true
}

// fromResponse converts the results of a method that returns a single resource.
func (c Collection[Spec, Status]) fromResponse(stored *StoredResource, err error) (*Item[Spec, Status], error) {
	if err != nil {
		return nil, err
	}
	item, ok := c.FromObject(stored.Object)
	if !ok {
		return nil, fmt.Errorf("decoding the response: expected kind %s, got %s", c.kind, stored.Resource.Kind)
	}

	item.Created = stored.Created
	item.Replayed = stored.Replayed
	item.WriteReport = stored.WriteReport
	return item, nil
}

func (c Collection[Spec, Status]) idOf(vpc, name string) model.ID {
	return model.ID{Kind: c.kind, VPC: vpc, Name: name}
}
