package provider

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strconv"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/server/client"
)

// Create takes over a stored resource that has the user's manager. With create_before_destroy and an unchanged name,
// that is the resource which OpenTofu is replacing. The state then has two objects for one resource. OpenTofu deletes
// the old object at the end of the apply, or in a later run if the apply fails. The resource must survive that.
//
// OpenTofu does not tell a provider which object is the old one. So each takeover increments a counter in the stored
// resource, and each object remembers the counter:
//
//	stored resource     1
//	new object          1
//	old object          0   is superseded: Read drops it from the state, and Delete leaves the resource alone
//
// A plan cannot simply reject such a state, because "tofu destroy" starts with an ordinary plan.

// takeoversAnnotation holds the counter in a resource that has been taken over. The attribute annotations omits it.
const takeoversAnnotation = "ovn-vpc/opentofu-takeovers"

// errGone means that an object of the state no longer stands for a stored resource.
var errGone = errors.New("the resource is gone")

// countStoredTakeovers returns the counter of a stored resource.
func countStoredTakeovers(r *model.Resource) int {
	count, _ := strconv.Atoi(r.Metadata.Annotations[takeoversAnnotation]) // 0 without the annotation
	return count
}

// countTakeovers returns the counter of a state or a plan.
func countTakeovers(v values) int {
	number, _ := v[takeoversKey].(json.Number)
	count, _ := strconv.Atoi(string(number)) // 0 if it is null or unknown
	return count
}

// toNumber returns an integer as an element of values.
func toNumber(n int) json.Number { return json.Number(strconv.Itoa(n)) }

// setTakeovers sets the counter in a resource that will be written.
func setTakeovers(r *model.Resource, count int) {
	if count == 0 {
		return
	}
	if r.Metadata.Annotations == nil {
		r.Metadata.Annotations = map[string]string{}
	}
	r.Metadata.Annotations[takeoversAnnotation] = strconv.Itoa(count)
}

// withoutTakeovers returns metadata without the counter.
func withoutTakeovers(metadata model.Metadata) model.Metadata {
	metadata.Annotations = maps.Clone(metadata.Annotations)
	delete(metadata.Annotations, takeoversAnnotation)
	return metadata
}

// isSuperseded reports whether a newer object has taken over the stored resource of an object.
func isSuperseded(prior values, stored *model.Resource) bool {
	return countStoredTakeovers(stored) > countTakeovers(prior)
}

// readDeletable returns what the deletion of an object would delete, in the form of readStored. It returns
// errGone if the resource does not exist, has another manager, or belongs to a newer object.
func (r *kindResource) readDeletable(ctx context.Context, c *client.Client, prior values) (*model.Graph, error) {
	id := identify(r.root.kind, prior)
	manager, _ := prior[managerKey].(string)

	stored, err := r.readOwned(ctx, c, id, manager)
	switch {
	case client.IsNotFound(err), errors.As(err, new(*ownershipError)):
		return nil, errGone
	case err != nil:
		return nil, err
	case isSuperseded(prior, stored.Get(id)):
		return nil, errGone
	}
	return stored, nil
}
