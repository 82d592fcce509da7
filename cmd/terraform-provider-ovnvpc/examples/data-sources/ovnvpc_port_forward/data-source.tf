data "ovnvpc_port_forward" "https" {
  vpc  = "shop"
  name = "https"
}
