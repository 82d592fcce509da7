package client

import "github.com/ovn-vpc/ovn-vpc/model"

// VPCOfferings returns the resources of kind VPCOffering.
func (c *Client) VPCOfferings() Collection[*model.VPCOfferingSpec, *model.OfferingStatus] {
	return Collection[*model.VPCOfferingSpec, *model.OfferingStatus]{c, model.KindVPCOffering}
}

// ExternalNetworks returns the resources of kind ExternalNetwork.
func (c *Client) ExternalNetworks() Collection[*model.ExternalNetworkSpec, *model.ExternalNetworkStatus] {
	return Collection[*model.ExternalNetworkSpec, *model.ExternalNetworkStatus]{c, model.KindExternalNetwork}
}

// VPCs returns the resources of kind VPC.
func (c *Client) VPCs() Collection[*model.VPCSpec, *model.VPCStatus] {
	return Collection[*model.VPCSpec, *model.VPCStatus]{c, model.KindVPC}
}

// AddressGroups returns the resources of kind AddressGroup.
func (c *Client) AddressGroups() Collection[*model.AddressGroupSpec, *model.AddressGroupStatus] {
	return Collection[*model.AddressGroupSpec, *model.AddressGroupStatus]{c, model.KindAddressGroup}
}

// ACLs returns the resources of kind ACL.
func (c *Client) ACLs() Collection[*model.ACLSpec, *model.ACLStatus] {
	return Collection[*model.ACLSpec, *model.ACLStatus]{c, model.KindACL}
}

// Tiers returns the resources of kind Tier.
func (c *Client) Tiers() Collection[*model.TierSpec, *model.TierStatus] {
	return Collection[*model.TierSpec, *model.TierStatus]{c, model.KindTier}
}

// SecurityGroups returns the resources of kind SecurityGroup.
func (c *Client) SecurityGroups() Collection[*model.SecurityGroupSpec, *model.SecurityGroupStatus] {
	return Collection[*model.SecurityGroupSpec, *model.SecurityGroupStatus]{c, model.KindSecurityGroup}
}

// Attachments returns the resources of kind Attachment.
func (c *Client) Attachments() Collection[*model.AttachmentSpec, *model.AttachmentStatus] {
	return Collection[*model.AttachmentSpec, *model.AttachmentStatus]{c, model.KindAttachment}
}

// VirtualIPs returns the resources of kind VirtualIP.
func (c *Client) VirtualIPs() Collection[*model.VirtualIPSpec, *model.VirtualIPStatus] {
	return Collection[*model.VirtualIPSpec, *model.VirtualIPStatus]{c, model.KindVirtualIP}
}

// Routes returns the resources of kind Route.
func (c *Client) Routes() Collection[*model.RouteSpec, NoStatus] {
	return Collection[*model.RouteSpec, NoStatus]{c, model.KindRoute}
}

// Peerings returns the resources of kind Peering.
func (c *Client) Peerings() Collection[*model.PeeringSpec, *model.PeeringStatus] {
	return Collection[*model.PeeringSpec, *model.PeeringStatus]{c, model.KindPeering}
}

// Gateways returns the resources of kind Gateway.
func (c *Client) Gateways() Collection[*model.GatewaySpec, *model.GatewayStatus] {
	return Collection[*model.GatewaySpec, *model.GatewayStatus]{c, model.KindGateway}
}

// FloatingIPs returns the resources of kind FloatingIP.
func (c *Client) FloatingIPs() Collection[*model.FloatingIPSpec, *model.FloatingIPStatus] {
	return Collection[*model.FloatingIPSpec, *model.FloatingIPStatus]{c, model.KindFloatingIP}
}

// PortForwards returns the resources of kind PortForward.
func (c *Client) PortForwards() Collection[*model.PortForwardSpec, *model.PortForwardStatus] {
	return Collection[*model.PortForwardSpec, *model.PortForwardStatus]{c, model.KindPortForward}
}

// LoadBalancers returns the resources of kind LoadBalancer.
func (c *Client) LoadBalancers() Collection[*model.LoadBalancerSpec, *model.LoadBalancerStatus] {
	return Collection[*model.LoadBalancerSpec, *model.LoadBalancerStatus]{c, model.KindLoadBalancer}
}

// Expectations returns the resources of kind Expectation.
func (c *Client) Expectations() Collection[*model.ExpectationSpec, NoStatus] {
	return Collection[*model.ExpectationSpec, NoStatus]{c, model.KindExpectation}
}
