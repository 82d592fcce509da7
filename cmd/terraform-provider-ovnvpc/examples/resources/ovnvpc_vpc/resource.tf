resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.10.0.0/16"]

  tiers = {
    web = { cidrs = ["10.10.1.0/24"], acl = "web" }
  }
  acls = {
    web = { rules = [{ number = 10, protocol = "tcp", ports = [443] }] }
  }
  gateways = {
    internet = { network = ovnvpc_external_network.internet.name }
  }
  expectations = {
    no-ssh = { from = "outside", to = "web", traffic = "tcp/22", expect = "deny" }
  }
}
