resource "ovnvpc_external_network" "internet" {
  name             = "internet"
  physical_network = "physnet1"
  cidrs            = ["203.0.113.0/24"]
  chassis          = ["hv1", "hv2"]
}
