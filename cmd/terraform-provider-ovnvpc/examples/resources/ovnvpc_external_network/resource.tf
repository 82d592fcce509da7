resource "ovnvpc_external_network" "internet" {
  name             = "internet"
  physical_network = "physnet1"
  cidrs            = ["203.0.113.0/24"]
  pools            = ["203.0.113.10-203.0.113.200"]
  chassis          = ["hv1", "hv2", "hv3"]
}

# A block of addresses that is routed to the chassis. Guests cannot reach the management network.
resource "ovnvpc_external_network" "fabric" {
  name             = "fabric"
  mode             = "routed"
  physical_network = "physnet2"
  cidrs            = ["198.51.100.0/29"]
  pools            = ["198.51.100.0-198.51.100.7"]
  blocked_prefixes = ["192.0.2.0/24", "100.64.0.0/10"]
  chassis          = ["hv1", "hv2", "hv3"]
}
