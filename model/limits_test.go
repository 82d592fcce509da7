package model_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/diag"
)

// newPadded returns a resource of the VPC v that takes a little more than size bytes.
func newPadded(kind model.Kind, name string, size int) *model.Resource {
	r := model.Placeholder(model.ID{Kind: kind, VPC: "v", Name: name}).WithSpec(model.NewSpec(kind))
	r.Metadata.Annotations = map[string]string{"a": strings.Repeat("x", size)}
	return r
}

func TestStructureCannotGrowAboveItsLimit(t *testing.T) {
	const mib = 1 << 20
	type resources = []*model.Resource
	acl := func(name string, size int) *model.Resource { return newPadded(model.KindACL, name, size) }
	vpc := model.Placeholder(model.VPCID("v")).WithSpec(&model.VPCSpec{CIDRs: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")}})
	below := resources{vpc, acl("a", 3*mib)}
	above := resources{vpc, acl("a", 5*mib)}
	lost := map[model.ID]error{acl("lost", 0).ID(): assert.AnError}

	for name, c := range map[string]struct {
		stored, input resources
		blamed        string // empty if the input is accepted
	}{
		"below the limit":      {below, resources{acl("b", mib/2)}, ""},
		"sum of all kinds":     {below, resources{newPadded(model.KindAddressGroup, "g", 2*mib), acl("b", 0)}, "AddressGroup v/g"},
		"larger metadata":      {below, resources{acl("a", 5*mib)}, "ACL v/a"},
		"stored attachment":    {resources{vpc, newPadded(model.KindAttachment, "x", 5*mib)}, resources{acl("b", 0)}, ""},
		"new attachment":       {above, resources{newPadded(model.KindAttachment, "x", mib)}, ""},
		"growth above":         {above, resources{acl("b", 0)}, "ACL v/b"},
		"smaller in total":     {above, resources{acl("a", 4*mib), acl("b", mib/2)}, ""},
		"recovery":             {above, resources{acl("lost", mib)}, ""},
		"growth with recovery": {above, resources{acl("lost", mib), acl("b", 0)}, "ACL v/b"},
	} {
		stored := model.NewGraph(c.stored...)
		desired := stored.Clone()
		var input resources
		for _, r := range c.input {
			input = append(input, r.AsInput())
			desired.Put(r.AsInput())
		}
		validator := model.NewValidator(input, stored.Get)
		validator.Stored = model.WithRecovered(stored, input, lost)
		found, err := validator.Validate(t.Context(), desired, resources{vpc})
		assert.NoError(t, err, name)
		if c.blamed == "" {
			assert.Empty(t, found, name)
		} else {
			want := fmt.Sprintf(`%s: metadata.name: the resources of VPC v would take \d+ KiB, but the limit is 4096 KiB`, c.blamed)
			assert.Regexp(t, want, found.FilterByCode(diag.CodeLimit).String(), name)
		}
	}
}
