data "ovnvpc_acl" "web" {
  vpc  = "shop"
  name = "web"
}
