data "ovnvpc_load_balancer" "www" {
  vpc  = "shop"
  name = "www"
}
