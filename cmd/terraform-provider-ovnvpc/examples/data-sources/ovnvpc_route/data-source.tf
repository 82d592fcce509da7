data "ovnvpc_route" "office" {
  vpc  = "shop"
  name = "office"
}
