data "ovnvpc_gateway" "internet" {
  vpc  = "shop"
  name = "internet"
}
