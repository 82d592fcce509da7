resource "ovnvpc_load_balancer" "www" {
  vpc      = ovnvpc_vpc.shop.name
  name     = "www"
  scheme   = "public"
  backends = [ovnvpc_attachment.web.id]

  listener { port = 443 }
}
