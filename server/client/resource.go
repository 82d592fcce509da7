package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// StoredResource is a resource as stored by the server, including allocated values and status.
// Pass its Version in [WriteOptions] to detect concurrent updates.
type StoredResource struct {
	api.Object
	// Created reports whether this request created the resource.
	Created bool
	// Replayed reports whether an earlier request with the same idempotency key created it.
	Replayed bool
	// WriteReport has the warnings about a write, and its effect on traffic. Its field Pending is not
	// nil if the wait for propagation timed out. The change is committed anyway.
	api.WriteReport
}

// CreateOptions configures [Client.Create].
type CreateOptions struct {
	// IdempotencyKey, if not empty, makes Create safe to repeat, even from another process or
	// through another server. A request with the same key and resource returns the resource that
	// was created first. Reusing a key for a different resource is an error. A key has up to 255
	// printable characters.
	IdempotencyKey string
	// Wait specifies how far the change must propagate before the method returns.
	Wait api.Wait
}

// WriteOptions configures [Client.Put], [Client.Patch] and [Client.DeleteOne]. Version and
// CreateOnly are preconditions: if one does not hold, the method returns a [*PreconditionError].
type WriteOptions struct {
	// Version, if not empty, requires that the stored resource has this version.
	Version string
	// CreateOnly requires that the resource does not exist yet. Use it with Put.
	CreateOnly bool
	// Cascade makes DeleteOne also delete the resources that use the deleted resource.
	Cascade bool
	// Wait specifies how far the change must propagate before the method returns.
	Wait api.Wait
}

// newRequest returns a write request with the preconditions of opts.
func (opts WriteOptions) newRequest(method, path string, body []byte) request {
	header := http.Header{}
	if opts.Version != "" {
		header.Set("If-Match", strconv.Quote(opts.Version))
	}
	if opts.CreateOnly {
		header.Set("If-None-Match", "*")
	}

	// A conditional write is not retried: the first attempt may have invalidated the precondition.
	idempotent := opts.Version == "" && !opts.CreateOnly
	return request{method: method, path: path, header: header, body: body, wait: opts.Wait, idempotent: idempotent, overridable: true}
}

// Create creates a resource. The server generates a name if r has none, and allocates the IP and
// MAC addresses that r does not specify. If the name already exists, the error satisfies
// [IsAlreadyExists].
//
// Create is retried after a lost response only if opts has an idempotency key.
func (c *Client) Create(ctx context.Context, r *model.Resource, opts CreateOptions) (*StoredResource, error) {
	path, err := collectionPath(r.ID())
	if err != nil {
		return nil, err
	}
	body, err := encodeResource(r)
	if err != nil {
		return nil, err
	}

	req := request{method: http.MethodPost, path: path, body: body, header: http.Header{}, wait: opts.Wait, overridable: true}
	if opts.IdempotencyKey != "" {
		req.idempotent = true
		req.header.Set(api.HeaderIdempotencyKey, opts.IdempotencyKey)
	}
	return c.sendForResource(ctx, req)
}

// Put creates or replaces a resource. An existing resource keeps its IP and MAC addresses if r
// does not specify them. All other fields that r omits are reset to their defaults, including those
// of a newer server that this client does not know. Use [Client.Patch] to keep them.
func (c *Client) Put(ctx context.Context, r *model.Resource, opts WriteOptions) (*StoredResource, error) {
	path, err := resourcePath(r.ID())
	if err != nil {
		return nil, err
	}
	body, err := encodeResource(r)
	if err != nil {
		return nil, err
	}

	stored, err := c.sendForResource(ctx, opts.newRequest(http.MethodPut, path, body))
	if failed, ok := errors.AsType[*PreconditionError](err); ok {
		// With both preconditions, the status 412 does not tell which has failed.
		failed.exists = opts.CreateOnly && opts.Version == ""
	}
	return stored, err
}

// Patch applies a JSON merge patch (RFC 7396) to the labels and the spec of a resource. The patch
// is encoded with [encoding/json.Marshal], so pass JSON text as an [encoding/json.RawMessage].
// A null value removes a field:
//
//	{"spec": {"chassis": "hv2", "migratingTo": null}}
//
// Null is an error for a [model.Restriction], such as securityGroups. Use [Client.Put] to remove one.
func (c *Client) Patch(ctx context.Context, id model.ID, patch any, opts WriteOptions) (*StoredResource, error) {
	path, err := resourcePath(id)
	if err != nil {
		return nil, err
	}
	body, err := encodeJSON(patch)
	if err != nil {
		return nil, err
	}

	req := opts.newRequest(http.MethodPatch, path, body)
	req.contentType = api.MediaTypeMergePatch
	return c.sendForResource(ctx, req)
}

// GetOne returns the resource with the given ID, which may be a built-in ACL. It returns an
// [*api.NotFoundError] if the resource does not exist.
func (c *Client) GetOne(ctx context.Context, id model.ID) (*StoredResource, error) {
	path, err := resourcePath(id)
	if err != nil {
		return nil, err
	}
	return c.sendForResource(ctx, request{method: http.MethodGet, path: path, readOnly: true})
}

// DeleteOne deletes a resource. It returns an [*api.InvalidError] if the resource is in use and
// opts.Cascade is not set.
//
// DeleteOne returns an [*api.NotFoundError] if the resource does not exist. After a retry, this can
// mean that an earlier attempt deleted it.
func (c *Client) DeleteOne(ctx context.Context, id model.ID, opts WriteOptions) (*api.Result, error) {
	path, err := resourcePath(id)
	if err != nil {
		return nil, err
	}
	req := opts.newRequest(http.MethodDelete, path, nil)
	if opts.Cascade {
		req.query = url.Values{"cascade": {"true"}}
	}
	return c.sendWrite(ctx, req)
}

// sendForResource sends a request whose response is a single resource.
func (c *Client) sendForResource(ctx context.Context, req request) (*StoredResource, error) {
	resp, err := c.send(ctx, req)
	if err != nil {
		return nil, err
	}
	var body api.ResourceBody
	if err := decodeJSON(resp, &body); err != nil {
		if !namesResource(&body.Document) {
			return nil, err // a proxy may have answered, so the outcome is not known
		}
		return nil, fmt.Errorf("the request has succeeded, but its result is unreadable: %w", err)
	}

	object, known := toObject(body.Document)
	if !known {
		return nil, fmt.Errorf("decoding the response: unknown kind %q", body.Kind)
	}

	replayed := resp.header.Get(api.HeaderIdempotencyReplayed) == "true"
	created := resp.header.Get("Location") != "" && !replayed
	return &StoredResource{Object: object, WriteReport: body.WriteReport, Created: created, Replayed: replayed}, nil
}

// encodeResource encodes a resource as a request body, omitting an empty name.
func encodeResource(r *model.Resource) ([]byte, error) {
	data, err := model.MarshalDocument(r.WithoutOmittedGateways())
	if err != nil {
		return nil, fmt.Errorf("encoding the request: %w", err)
	}
	return data, nil
}

// collectionPath returns the URL path of the collection that contains a resource.
func collectionPath(id model.ID) (string, error) {
	info, ok := id.Kind.Info()
	switch {
	case !ok:
		return "", fmt.Errorf("unknown kind %q", id.Kind)
	case info.Global:
		return "/v1/" + info.Path, nil
	}
	vpc, err := escapeName(id.VPC)
	return "/v1/vpcs/" + vpc + "/" + info.Path, err
}

// resourcePath returns the URL path of a resource.
func resourcePath(id model.ID) (string, error) {
	collection, err := collectionPath(id)
	if err != nil {
		return "", err
	}
	name, err := escapeName(id.Name)
	return collection + "/" + name, err
}

// resourcePathOrNotFound is like resourcePath, but reports an invalid name as not found, like the
// engine. The server would reject the name as a bad request.
func resourcePathOrNotFound(id model.ID) (string, error) {
	if !id.HasValidNames() {
		return "", &api.NotFoundError{ID: id}
	}
	return resourcePath(id)
}

// escapeName escapes a name for use as a path segment. It rejects names such as "" and "..", which
// path cleaning would remove.
func escapeName(name string) (string, error) {
	if strings.Trim(name, ".") == "" {
		return "", fmt.Errorf("invalid name %q", name)
	}
	return url.PathEscape(name), nil
}
