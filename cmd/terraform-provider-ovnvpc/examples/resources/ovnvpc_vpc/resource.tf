resource "ovnvpc_vpc" "shop" {
  name  = "shop"
  cidrs = ["10.10.0.0/16"]

  tier "web" {
    cidrs = ["10.10.1.0/24"]
    acl   = "web"
  }
  acl "web" {
    rule {
      number   = 10
      protocol = "tcp"
      ports    = [443]
    }
  }
  gateway "internet" {
    network = ovnvpc_external_network.internet.name
  }
  expectation "no-ssh" {
    from    = "outside"
    to      = "web"
    traffic = "tcp/22"
    expect  = "deny"
  }
}
