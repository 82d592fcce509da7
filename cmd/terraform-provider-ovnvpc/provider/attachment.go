package provider

import "github.com/ovn-vpc/ovn-vpc/model"

// rename returns a copy of a resource with another name.
//
// An attachment with the default interface ID gets the default of its new name. Otherwise the server would take
// "shop/web" for a custom interface ID of the attachment "web-replacement", and only an operator may set that.
func rename(r *model.Resource, name string) *model.Resource {
	renamed := new(*r)
	renamed.Metadata.Name = name

	attachment, ok := r.Spec.(*model.AttachmentSpec)
	if ok && attachment.InterfaceID == r.Metadata.VPC+"/"+r.Metadata.Name {
		attachment = new(*attachment)
		attachment.InterfaceID = r.Metadata.VPC + "/" + name
		renamed.Spec = attachment
	}
	return renamed
}
