resource "ovnvpc_load_balancer" "www" {
  vpc       = ovnvpc_vpc.shop.name
  name      = "www"
  scheme    = "public"
  listeners = [{ port = 443 }]
  backends  = [ovnvpc_attachment.web.id]
}
