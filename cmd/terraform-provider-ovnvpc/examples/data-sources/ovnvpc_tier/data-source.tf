data "ovnvpc_tier" "web" {
  vpc  = "shop"
  name = "web"
}
