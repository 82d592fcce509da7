package cli

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/ovn-vpc/ovn-vpc/internal/sleep"
	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

// This file serves the commands that read one resource, modify it and write it back: patch, "acl rule" and edit.
// Their write names the version, a hash, of the resource that was read. If someone else has changed the
// resource since, the write fails with api.ErrModified. Then edit gives up, and the others start over.

// maxRetryDelay limits the random delay of retryIfModified.
const maxRetryDelay = 100 * time.Millisecond

// retryIfModified reads the resource that a filter names, and passes it to write. While write fails with
// api.ErrModified, it repeats both steps. Any other outcome of write is returned as it is.
func (a *app) retryIfModified(ctx context.Context, b backend, f api.Filter,
	write func(stored *model.Resource) (*api.Result, error)) (*api.Result, error) {
	for {
		stored, err := findEditable(ctx, b, f)
		if err != nil {
			return nil, err
		}
		f.VPC = stored.Metadata.VPC // a retry must not find the same name in another VPC

		result, err := write(stored)
		if !errors.Is(err, api.ErrModified) {
			return result, err
		}

		if !sleep.For(ctx, rand.N(maxRetryDelay)) {
			return nil, err
		}
		a.newLogger().Info("retrying", "error", err)
	}
}

// findEditable returns the only resource that matches a filter with a name. It rejects built-in resources.
func findEditable(ctx context.Context, b backend, f api.Filter) (*model.Resource, error) {
	if isBuiltin(filterToID(f)) {
		return nil, usageErrorf("%s is built in and cannot be changed", filterToID(f))
	}

	objects, err := b.Get(ctx, f)
	if err != nil {
		return nil, err
	}
	if len(objects) == 1 {
		return objects[0].Resource, nil
	}

	// The name is unknown or ambiguous. With all resources of the kind, matchObject's error can suggest names.
	sameKind, err := b.Get(ctx, api.Filter{Kind: f.Kind, VPC: f.VPC})
	if err != nil {
		return nil, err
	}
	object, err := matchObject(f, sameKind)
	return object.Resource, err
}
