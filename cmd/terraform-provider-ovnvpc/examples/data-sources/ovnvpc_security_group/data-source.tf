data "ovnvpc_security_group" "web" {
  vpc  = "shop"
  name = "web"
}
