data "ovnvpc_floating_ip" "web" {
  vpc  = "shop"
  name = "web"
}
