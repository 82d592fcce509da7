data "ovnvpc_external_network" "internet" {
  name = "internet"
}
