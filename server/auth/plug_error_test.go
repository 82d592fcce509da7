package auth

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/ovn-vpc/ovn-vpc/model"
	"github.com/ovn-vpc/ovn-vpc/model/api"
)

func TestRedactHidesPlugErrorDetailsFromTenants(t *testing.T) {
	const detail = "prefix overlaps attachment bank/db"
	o := &api.Object{
		Resource: &model.Resource{Kind: model.KindAttachment, Spec: &model.AttachmentSpec{}},
		Status:   &model.AttachmentStatus{PlugError: detail},
	}
	for vpc, want := range map[string]string{"shop": redactedPlugError, "*": detail} {
		document := Principal{Role: Viewer, VPCs: []string{vpc}}.Redact(o)
		assert.Equal(t, want, document.Status.(*model.AttachmentStatus).PlugError)
	}
}
