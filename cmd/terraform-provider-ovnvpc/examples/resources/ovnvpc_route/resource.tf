resource "ovnvpc_attachment" "vpn" {
  vpc               = ovnvpc_vpc.shop.name
  name              = "vpn-1"
  tier              = "web"
  allowed_addresses = ["172.16.0.0/16"]
}

resource "ovnvpc_route" "office" {
  vpc         = ovnvpc_vpc.shop.name
  name        = "office"
  destination = "172.16.0.0/16"

  next_hop { attachment = ovnvpc_attachment.vpn.name }

  # An attachment cannot be replaced while a route names it.
  # Do not do this for a route with tiers, which are unprotected while it is replaced. Use a virtual IP as its next hop.
  lifecycle {
    replace_triggered_by = [ovnvpc_attachment.vpn.id]
  }
}
