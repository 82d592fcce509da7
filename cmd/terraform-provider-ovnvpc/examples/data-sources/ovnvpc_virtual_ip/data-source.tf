data "ovnvpc_virtual_ip" "web" {
  vpc  = "shop"
  name = "web"
}
