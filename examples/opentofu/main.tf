terraform {
  required_providers {
    ovnvpc = { source = "ovn-vpc/ovnvpc" }
  }
}

# The provider reads $OVN_VPC_SERVER and $OVN_VPC_TOKEN_FILE.
provider "ovnvpc" {}

resource "ovnvpc_external_network" "internet" {
  name             = "store-internet"
  physical_network = "physnet2"
  cidrs            = ["192.0.2.0/24"]
  pools            = ["192.0.2.10-192.0.2.200"]
  chassis          = ["hv1", "hv2", "hv3"]
}

# Everything in this resource changes in one transaction.
resource "ovnvpc_vpc" "store" {
  name  = "store"
  cidrs = ["10.60.0.0/16"]

  tier "web" {
    cidrs = ["10.60.1.0/24"]
    acl   = "web"
  }
  tier "db" {
    cidrs = ["10.60.2.0/24"]
    acl   = "db"
  }

  acl "web" {
    rule {
      number   = 10
      protocol = "tcp"
      ports    = [443]
    }
  }
  acl "db" {
    defaults { egress = "deny" }
    rule {
      number   = 10
      protocol = "tcp"
      ports    = [5432]
      tiers    = ["web"]
    }
  }

  gateway "internet" {
    network = ovnvpc_external_network.internet.name
  }

  # A plan that violates one of these fails.
  expectation "web-reaches-db" {
    from    = "web"
    to      = "db"
    traffic = "tcp/5432"
    expect  = "allow"
  }
  expectation "db-is-private" {
    from   = "outside"
    to     = "db"
    expect = "deny"
  }
}

resource "ovnvpc_attachment" "web" {
  count = 2

  vpc  = ovnvpc_vpc.store.name
  name = "web-${count.index + 1}"
  tier = "web"
}

resource "ovnvpc_attachment" "db" {
  vpc       = ovnvpc_vpc.store.name
  name      = "db-1"
  tier      = "db"
  addresses = ["10.60.2.10"]
}

resource "ovnvpc_load_balancer" "www" {
  vpc    = ovnvpc_vpc.store.name
  name   = "www"
  scheme = "public"

  listener { port = 443 }

  # With id instead of name, a replaced attachment becomes a backend again in the same apply.
  backends = ovnvpc_attachment.web[*].id
}

data "ovnvpc_exposure" "store" {
  vpc        = ovnvpc_vpc.store.name
  depends_on = [ovnvpc_load_balancer.www]
}

output "public_address" {
  value = ovnvpc_load_balancer.www.address
}

output "exposed" {
  value = distinct([for e in data.ovnvpc_exposure.store.items : "${e.address} ${e.traffic}"])
}

# A VM needs these values for its network interface.
output "interfaces" {
  value = {
    for a in concat(ovnvpc_attachment.web, [ovnvpc_attachment.db]) :
    a.name => { interface_id = a.interface_id, mac = a.mac, addresses = a.addresses }
  }
}
