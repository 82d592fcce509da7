data "ovnvpc_address_group" "offices" {
  vpc  = "shop"
  name = "offices"
}
